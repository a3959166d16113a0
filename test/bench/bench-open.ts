/**
 * Measures how long a new home node takes to open a large account: from the coordinator's assignment until the
 * histories and the newest datasets are readable. Stores, logs and libp2p hosts are real; the former home is down. In
 * the case `log partner` the new home already has the log; in `stranger` it must fetch the log from that partner.
 */
import type { DraftLogEntry } from '../../protocol/account/entry.js';
import { sleep, systemClock } from '../../protocol/runtime/clock.js';
import { HOMES_TEST_ACCOUNT_ID, HomesTestCluster, type TestNode } from '../support/homes-cluster.js';
import { generateAccountLogEntries } from './open/entries.js';
import { type BenchResultRow, BenchResults } from './rows.js';

export interface OpenBenchOptions {
  entries: number;
  seed: number;
  runs: number;
  /** Whether to also measure a new home node that has no copy of the account log. */
  stranger?: boolean;
  say: (line: string) => void;
  signal: AbortSignal;
}

const ENTRIES_PER_APPEND = 1000;
const ENTRIES_PER_PROGRESS_LINE = 50_000;
const RUN_BYTES = 2 ** 20;

export async function benchOpenLargeAccount({
  entries,
  seed,
  runs,
  stranger,
  say,
  signal,
}: OpenBenchOptions): Promise<BenchResultRow[]> {
  const figures = new BenchResults();
  const world = await HomesTestCluster.create();
  try {
    say(`writing ${entries} entries and replicating them to a log partner`);
    const partner = await world.node('partner');
    await fill(world, partner, { entries, seed, say, signal });
    let epoch = 2;
    for (let run = 0; run < runs; run++) {
      await partner.restart();
      await world.meet();
      figures.add(seconds('log partner', await timeFirstResponse(world, partner, epoch++)));
    }
    if (stranger) {
      say('repeating at a node without a copy of the log');
      const node = await world.node('stranger');
      await world.meet();
      figures.add(seconds('stranger', await timeFirstResponse(world, node, epoch)));
    }
  } finally {
    await world.end();
  }
  return figures.medians();
}

/** Writes the account's entries at a home node and passes them to the log partner, as replication would. */
async function fill(
  world: HomesTestCluster,
  partner: TestNode,
  { entries, seed, say, signal }: Pick<OpenBenchOptions, 'entries' | 'seed' | 'say' | 'signal'>,
): Promise<void> {
  const home = await world.node('home');
  const { epoch, token } = world.lease(HOMES_TEST_ACCOUNT_ID, 1, home);
  await home.leases.grant(HOMES_TEST_ACCOUNT_ID, epoch, token);
  const key = { account: HOMES_TEST_ACCOUNT_ID, epoch, writer: home.log.writer };
  let drafts: DraftLogEntry[] = [];
  let replicated = 0;
  const flush = async () => {
    signal.throwIfAborted();
    const batch = drafts;
    drafts = [];
    await home.log.append(HOMES_TEST_ACCOUNT_ID, () => batch);
    for (;;) {
      const run = await home.log.read(key, replicated + 1, RUN_BYTES);
      if (run === undefined || run.entries.length === 0) return;
      replicated = (await partner.log.receive(run)).seq;
    }
  };
  for (const draft of generateAccountLogEntries(HOMES_TEST_ACCOUNT_ID, { seed, entries })) {
    drafts.push(draft);
    if (drafts.length < ENTRIES_PER_APPEND) continue;
    await flush();
    if (replicated % ENTRIES_PER_PROGRESS_LINE === 0) say(`${replicated} entries written`);
  }
  if (drafts.length > 0) await flush();
  await home.stop();
}

async function timeFirstResponse(world: HomesTestCluster, node: TestNode, epoch: number): Promise<number> {
  // A real repository already has the log. The test repository would receive and apply all of it inside the measured
  // process.
  node.logReplicator.setPaused(true);
  const from = systemClock.monotonic();
  // The node retries by itself if the first attempt fails.
  await node.homes
    .adopt(HOMES_TEST_ACCOUNT_ID, undefined, world.lease(HOMES_TEST_ACCOUNT_ID, epoch, node))
    .catch(() => {});
  while (node.homes.status(HOMES_TEST_ACCOUNT_ID).at !== 'here') await sleep(systemClock, 10);
  const view = await node.log.view(HOMES_TEST_ACCOUNT_ID);
  const newest = [...view.list('history')].at(-1);
  const { datasets } = view.items(newest?.id ?? '');
  if (datasets.length === 0) throw new Error('the adopted account has no datasets');
  return systemClock.monotonic() - from;
}

function seconds(name: string, ms: number): BenchResultRow {
  return { case: name, metric: 'first_answer', value: ms / 1000, unit: 's' };
}
