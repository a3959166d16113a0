/**
 * A new home of an account that was used for years: from the coordinator's word until its histories, and the datasets of the
 * newest, can be read there. Stores, logs and libp2p hosts are real; the former home is gone. `log partner` followed the account's
 * log before, as two nodes of the network do; `stranger` has nothing of it and reads it from that one.
 */
import type { DraftEntry } from '../../protocol/account/entry.js';
import { sleep, systemClock } from '../../protocol/runtime/clock.js';
import { ACCOUNT, type TestNode, World } from '../support/homes-world.js';
import { longUsedAccount } from './open/entries.js';
import { Figures, type Row } from './rows.js';

export interface OpenOptions {
  entries: number;
  seed: number;
  runs: number;
  /** Also a new home that has nothing of the account. */
  stranger?: boolean;
  say: (line: string) => void;
  signal: AbortSignal;
}

const ENTRIES_PER_APPEND = 1000;
const ENTRIES_PER_WORD = 50_000;
const RUN_BYTES = 2 ** 20;

export async function benchOpen({ entries, seed, runs, stranger, say, signal }: OpenOptions): Promise<Row[]> {
  const figures = new Figures();
  const world = await World.create();
  try {
    say(`writing ${entries} entries, and giving them to a log partner`);
    const partner = await world.node('partner');
    await fill(world, partner, { entries, seed, say, signal });
    let epoch = 2;
    for (let run = 0; run < runs; run++) {
      await partner.restart();
      await world.meet();
      figures.add(seconds('log partner', await firstAnswer(world, partner, epoch++)));
    }
    if (stranger) {
      say('the same at a node that has nothing of it');
      const node = await world.node('stranger');
      await world.meet();
      figures.add(seconds('stranger', await firstAnswer(world, node, epoch)));
    }
  } finally {
    await world.end();
  }
  return figures.medians();
}

/** As the home's pushes would have brought them. */
async function fill(
  world: World,
  partner: TestNode,
  { entries, seed, say, signal }: Pick<OpenOptions, 'entries' | 'seed' | 'say' | 'signal'>,
): Promise<void> {
  const home = await world.node('home');
  const { epoch, token } = world.lease(ACCOUNT, 1, home);
  await home.leases.grant(ACCOUNT, epoch, token);
  const key = { account: ACCOUNT, epoch, writer: home.log.writer };
  let drafts: DraftEntry[] = [];
  let given = 0;
  const give = async () => {
    signal.throwIfAborted();
    const some = drafts;
    drafts = [];
    await home.log.append(ACCOUNT, () => some);
    for (;;) {
      const run = await home.log.read(key, given + 1, RUN_BYTES);
      if (run === undefined || run.entries.length === 0) return;
      given = (await partner.log.receive(run)).seq;
    }
  };
  for (const draft of longUsedAccount(ACCOUNT, { seed, entries })) {
    drafts.push(draft);
    if (drafts.length < ENTRIES_PER_APPEND) continue;
    await give();
    if (given % ENTRIES_PER_WORD === 0) say(`${given} entries written`);
  }
  if (drafts.length > 0) await give();
  await home.stop();
}

async function firstAnswer(world: World, node: TestNode, epoch: number): Promise<number> {
  // A real repository has the log already. This one would be sent all of it, and fold it in the process that is measured.
  node.logReplicator.setPaused(true);
  const from = systemClock.monotonic();
  // A first try that fails is followed by others.
  await node.homes.adopt(ACCOUNT, undefined, world.lease(ACCOUNT, epoch, node)).catch(() => {});
  while (node.homes.status(ACCOUNT).at !== 'here') await sleep(systemClock, 10);
  const view = await node.log.view(ACCOUNT);
  const newest = [...view.list('history')].at(-1);
  const { datasets } = view.items(newest?.id ?? '');
  if (datasets.length === 0) throw new Error('the account came without its datasets');
  return systemClock.monotonic() - from;
}

function seconds(name: string, ms: number): Row {
  return { case: name, metric: 'first_answer', value: ms / 1000, unit: 's' };
}
