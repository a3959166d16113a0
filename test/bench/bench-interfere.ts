/**
 * Measures API latency through the network address while the home node replicates a large dataset to the repository and
 * another node with default settings. Also measures replication throughput with and without API requests.
 */
import type { RunningDemoNode } from '../../bin/demo/network.js';
import { sleep, systemClock } from '../../protocol/runtime/clock.js';
import { type BenchResultRow, BenchResults, percentile } from './rows.js';
import { MiB, SmallNetwork } from './small-network.js';

export interface InterferenceBenchOptions {
  runs: number;
  largeMib: number;
  /** API requests per second. */
  requests: number;
  /** How long to measure the API on an idle node: half before replication, half after. */
  seconds: number;
  say: (line: string) => void;
  signal: AbortSignal;
}

const COPIES = 2;
const DATASETS = 20;
/** Number of requests that warm up the JIT compiler. Cold code would inflate the idle latency and flatter the ratio. */
const WARM_UP_REQUESTS = 1000;
/** Time after the last request until a node considers its API idle. */
const QUIET_MS = 5000;

export async function benchReplicationInterference(options: InterferenceBenchOptions): Promise<BenchResultRow[]> {
  const figures = new BenchResults();
  for (let run = 0; run < options.runs; run++) {
    const rows = await SmallNetwork.run(options, (network, home) => interfere(network, home, options));
    for (const row of rows) figures.add(row);
  }
  return figures.medians();
}

async function interfere(
  network: SmallNetwork,
  home: RunningDemoNode,
  options: InterferenceBenchOptions,
): Promise<BenchResultRow[]> {
  const { largeMib, requests, seconds, say, signal } = options;
  const { user, history } = network;
  await network.addNode('Holder');
  for (let count = 0; count < DATASETS; count++) await user.paste(history, `line ${count}\n`);
  // Mimic an active page: mostly reads, with an occasional fsynced write.
  const request = (turn: number) =>
    turn % 10 === 0 ? user.rename(history, `name ${systemClock.now()}`) : user.contents(history);
  const pause = (isPaused: boolean) => home.command('config', 'set', 'replication.paused', String(isPaused));
  const prepare = async () => {
    await pause(true);
    await network.upload(largeMib);
    await sleep(systemClock, QUIET_MS, signal);
  };
  const copyRate = async () => {
    const begun = systemClock.monotonic();
    await network.untilSafe(home);
    return (COPIES * largeMib * MiB) / 1000 / (systemClock.monotonic() - begun);
  };
  const measureIdle = () => measureLatencies(sleep(systemClock, seconds * 500, signal), requests, request);

  say(`replicating ${largeMib} MiB without API requests`);
  await prepare();
  await pause(false);
  const rateAlone = await copyRate();

  say('sending requests to the idle node');
  for (let turn = 0; turn < WARM_UP_REQUESTS; turn++) await request(turn);
  const before = await measureIdle();

  say('sending requests during replication');
  await prepare();
  // The user is already active when replication resumes. Discard these latencies: the resume command itself uses CPU.
  await measureLatencies(pause(false), requests, request);
  const rate = copyRate();
  const replicating = await measureLatencies(rate, requests, request);
  const rest = [...before, ...(await measureIdle())];
  say(`${rest.length} requests while idle, ${replicating.length} while replicating`);
  const row = (metric: string, value: number, unit: string): BenchResultRow => ({ case: 'ours', metric, value, unit });
  return [
    row('p99_rest', percentile(rest, 0.99), 'ms'),
    row('p99_replicating', percentile(replicating, 0.99), 'ms'),
    row('p50_rest', percentile(rest, 0.5), 'ms'),
    row('p50_replicating', percentile(replicating, 0.5), 'ms'),
    row('rate', await rate, 'MB/s'),
    row('rate_alone', rateAlone, 'MB/s'),
  ];
}

/**
 * Returns request latencies while `work` runs. Requests are sent at a fixed rate, so a stall counts for every request
 * it delays.
 */
async function measureLatencies(
  work: Promise<unknown>,
  perSecond: number,
  request: (turn: number) => Promise<unknown>,
): Promise<number[]> {
  const waits: Promise<number>[] = [];
  const send = () => {
    const sent = systemClock.monotonic();
    const wait = request(waits.length).then(() => systemClock.monotonic() - sent);
    wait.catch(() => {}); // `Promise.all` below rethrows the error.
    waits.push(wait);
  };
  send();
  await work.finally(systemClock.every(1000 / perSecond, send));
  return Promise.all(waits);
}
