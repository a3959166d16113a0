/**
 * Measures how long a new home node takes to open a large account: from the coordinator's assignment until the
 * histories and the newest datasets are readable. Stores, logs and libp2p hosts are real; the former home is down. In
 * the case `log partner` the new home already has the log; in `stranger` it must fetch the log from that partner,
 * which is the worst case. open/moves.ts adds the cases in which the network hides that fetch.
 */
import { isDeepStrictEqual } from 'node:util';
import type { DraftLogEntry } from '../../protocol/account/entry.js';
import { collectShortBatches } from '../../protocol/log/short-runs.js';
import { sleep, systemClock } from '../../protocol/runtime/clock.js';
import { HOMES_TEST_ACCOUNT_ID, HomesTestCluster, type TestNode } from '../support/homes-cluster.js';
import { generateAccountLogEntries } from './open/entries.js';
import { measureMoves } from './open/moves.js';
import { type BenchResultRow, BenchResults } from './rows.js';
import { BENCH_STEP_TIMEOUT_MS } from './small-network.js';
import { pollUntilTrue } from './transfer/programs.js';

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

/** The suffixes of the case names. Each setting has a `log partner` case and a `stranger` case. */
const SETTINGS = ['', ', planned move', ', failover'];

export async function benchOpenLargeAccount(options: OpenBenchOptions): Promise<BenchResultRow[]> {
  const figures = new BenchResults();
  await measureTakeovers(figures, options);
  if (!options.stranger) return figures.medians();
  await measureMoves(figures, options);
  for (const setting of SETTINGS) {
    const firstAnswer = (kind: string) => figures.median(kind + setting, 'first_answer');
    const value = firstAnswer('stranger') / firstAnswer('log partner');
    figures.add({ case: `stranger${setting}`, metric: 'ratio', value, unit: '×' });
  }
  return figures.medians();
}

async function measureTakeovers(figures: BenchResults, options: OpenBenchOptions): Promise<void> {
  const { entries, runs, stranger, say, signal } = options;
  const world = await HomesTestCluster.create();
  try {
    say(`writing ${entries} entries and replicating them to a log partner`);
    const partner = await world.node('partner');
    await fill(world, partner, options);
    let epoch = 2;
    for (let run = 1; run <= runs; run++) {
      signal.throwIfAborted();
      await partner.restart();
      const atPartner = await timeFirstResponse(world, partner, epoch++);
      figures.add(seconds('log partner', atPartner.ms));
      if (!stranger) continue;
      say(`run ${run}: a node without a copy of the log`);
      // The partner shares this process, so its background work must end before the stranger is timed.
      const isSettled = async () => !partner.leases.isArriving(HOMES_TEST_ACCOUNT_ID);
      await pollUntilTrue("the end of the partner's takeover", isSettled, BENCH_STEP_TIMEOUT_MS);
      const node = await world.node(`stranger ${run}`);
      const atStranger = await timeFirstResponse(world, node, epoch++);
      await node.stop();
      if (!isDeepStrictEqual(atStranger.shown, atPartner.shown)) throw new Error('the two nodes show different data');
      figures.add(seconds('stranger', atStranger.ms));
    }
  } finally {
    await world.end();
  }
}

/** Writes the account's entries at a home node and passes them to the log partner, as replication would. */
async function fill(
  world: HomesTestCluster,
  partner: TestNode,
  { entries, seed, say, signal }: Pick<OpenBenchOptions, 'entries' | 'seed' | 'say' | 'signal'>,
): Promise<void> {
  const home = await world.node('home');
  await home.blobReplicator.stop();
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
      const runs = await collectShortBatches(home.log, key, replicated + 1, RUN_BYTES);
      if (runs.length === 0) return;
      for (const run of runs) replicated = (await partner.log.receive(run)).seq;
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

async function timeFirstResponse(world: HomesTestCluster, node: TestNode, epoch: number) {
  // A real repository already has the log. The test repository would receive and apply all of it inside the measured
  // process.
  node.logReplicator.setPaused(true);
  // The generated datasets have no files, for which the node would keep searching.
  await node.blobReplicator.stop();
  await world.meet();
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
  const ms = systemClock.monotonic() - from;
  return { ms, shown: [await node.seqs(), ...datasets.map(({ applied: _, ...dataset }) => dataset)] };
}

function seconds(name: string, ms: number): BenchResultRow {
  return { case: name, metric: 'first_answer', value: ms / 1000, unit: 's' };
}
