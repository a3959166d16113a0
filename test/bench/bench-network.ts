/**
 * Measures a large network of real processes with default options: its cost at rest, its false verdicts, a restart of
 * everything, work during churn, and the recovery from a lack of processor time.
 */
import { setMaxListeners } from 'node:events';
import { sleep, systemClock } from '../../protocol/runtime/clock.js';
import { ensureReleaseBundled } from './bundled-release.js';
import { workThroughChurn } from './network/churn.js';
import { LargeNetwork } from './network/large-network.js';
import { NetworkUser } from './network/users.js';
import { type BenchResultRow, BenchResults } from './rows.js';
import { BENCH_STEP_TIMEOUT_MS } from './small-network.js';
import { pollUntilTrue } from './transfer/programs.js';

export const NETWORK_BENCH_CASES = ['rest', 'restart', 'churn', 'starved'];

export interface NetworkBenchOptions {
  runs: number;
  members: number;
  /** How long the large network rests, and the small one is starved. */
  seconds: number;
  only: readonly string[];
  say: (line: string) => void;
  signal: AbortSignal;
}

type AddFigure = (name: string, metric: string, value: number, unit: string) => void;

const RELEASE = '0.5.0';
const SMALL_MEMBERS = 15;
const STARVED_MEMBERS = 10;
const USERS_PER_NODE = 2;
/** The compiler and the garbage collector are busy for a while after a start. */
const SETTLE_MS = 60_000;
const CPU_SAMPLE_MS = 60_000;
/** A starved program runs for 20 ms of each 2 s, which is about what it needs at rest. */
const STARVED = { runsMs: 20, periodMs: 2000 };
const POLL_MS = 1000;

export async function benchNetwork(options: NetworkBenchOptions): Promise<BenchResultRow[]> {
  // Every program and user waits on this signal.
  setMaxListeners(0, options.signal);
  const figures = new BenchResults();
  const add: AddFigure = (name, metric, value, unit) => {
    options.say(`${name}, ${metric}: ${value.toFixed(2)} ${unit}`);
    figures.add({ case: name, metric, value, unit });
  };
  for (let run = 0; run < options.runs; run++) {
    if (options.only.some((name) => name !== 'starved')) await measureLarge(options, add);
    if (options.only.includes('starved'))
      await LargeNetwork.run(options.signal, (network) => measureStarved(network, options, add));
  }
  return figures.medians();
}

async function measureLarge(options: NetworkBenchOptions, add: AddFigure): Promise<void> {
  const { only, members, say, signal } = options;
  const releaseCpu = only.includes('rest') ? await measureRelease(options, add) : undefined;
  const floorMs = only.includes('restart') ? await measureStandaloneStart(options, add) : undefined;
  await LargeNetwork.run(signal, async (network) => {
    if (releaseCpu !== undefined) await measureRest(network, releaseCpu, options, add);
    await network.growTo(members);
    if (floorMs === undefined && !only.includes('churn')) return;
    say(`registering ${USERS_PER_NODE * members} users`);
    const users = await NetworkUser.createMany(network, USERS_PER_NODE * members);
    if (floorMs !== undefined) await measureRestart(network, users, floorMs, add);
    if (!only.includes('churn')) return;
    const outcome = await workThroughChurn(network, users, say);
    add('churn', 'requests', outcome.requests, 'count');
    add('churn', 'failed requests', outcome.failedRequests, 'count');
    add('churn', 'uploads', outcome.uploads, 'count');
    add('churn', 'lost safe', outcome.lostSafe, 'count');
    add('churn', 'lost unsafe', outcome.lostUnsafe, 'count');
  });
}

function measureRelease({ say, signal }: NetworkBenchOptions, add: AddFigure): Promise<number> {
  say(`starting ${SMALL_MEMBERS} nodes of ${RELEASE}`);
  const measure = (network: LargeNetwork) => measureSmall(network, `${RELEASE}, ${SMALL_MEMBERS} at rest`, add);
  return LargeNetwork.run(signal, measure, ensureReleaseBundled(RELEASE));
}

async function measureSmall(network: LargeNetwork, name: string, add: AddFigure): Promise<number> {
  await network.growTo(SMALL_MEMBERS);
  return measureSettled(network, SETTLE_MS, name, add);
}

async function measureSettled(network: LargeNetwork, settleMs: number, name: string, add: AddFigure): Promise<number> {
  await sleep(systemClock, settleMs, network.signal);
  const { node, coordinator } = await network.measureCpu(CPU_SAMPLE_MS);
  add(name, 'node', node, 'ms/s');
  add(name, 'coordinator', coordinator, 'ms/s');
  addVerdicts(network, name, add);
  return node;
}

async function measureRest(
  network: LargeNetwork,
  releaseCpu: number,
  { members, seconds, say }: NetworkBenchOptions,
  add: AddFigure,
): Promise<void> {
  const [small, large] = [`${SMALL_MEMBERS} at rest`, `${members} at rest`];
  const smallCpu = await measureSmall(network, small, add);
  add(small, 'ratio', smallCpu / releaseCpu, '×');
  if (members <= SMALL_MEMBERS) return;
  say(`growing to ${members} nodes`);
  await network.growTo(members);
  const largeCpu = await measureSettled(network, Math.max(SETTLE_MS, 1000 * seconds - CPU_SAMPLE_MS), large, add);
  add(large, 'ratio', largeCpu / smallCpu, '×');
}

function measureStandaloneStart({ members, say, signal }: NetworkBenchOptions, add: AddFigure): Promise<number> {
  say(`starting ${members + 1} standalone nodes`);
  return LargeNetwork.run(signal, async (network) => {
    // The first start creates the data folders, which a restarted member does not do.
    await Promise.all(Array.from({ length: members + 1 }, () => network.addNode()));
    const startedAt = await network.restartAll();
    const ms = systemClock.monotonic() - startedAt;
    add('standalone start', 'time', ms / 1000, 's');
    return ms;
  });
}

async function measureRestart(network: LargeNetwork, users: NetworkUser[], floorMs: number, add: AddFigure) {
  const startedAt = await network.restartAll();
  await network.untilServing();
  await Promise.all(users.map((user) => user.untilServed(network.signal)));
  const ms = systemClock.monotonic() - startedAt;
  add('restart', 'time', ms / 1000, 's');
  add('restart', 'ratio', ms / floorMs, '×');
  addVerdicts(network, 'restart', add);
}

async function measureStarved(network: LargeNetwork, { seconds, say, signal }: NetworkBenchOptions, add: AddFigure) {
  await network.growTo(STARVED_MEMBERS);
  const users = await NetworkUser.createMany(network, STARVED_MEMBERS);
  say(`starving ${STARVED_MEMBERS} nodes and the coordinator for ${seconds} s`);
  const { programs } = network;
  const end = systemClock.monotonic() + 1000 * seconds;
  const starving = programs.map(async ({ child }, index) => {
    await sleep(systemClock, (STARVED.periodMs * index) / programs.length, signal);
    while (systemClock.monotonic() < end) {
      process.kill(-(child.pid as number), 'SIGSTOP');
      await sleep(systemClock, STARVED.periodMs - STARVED.runsMs, signal);
      process.kill(-(child.pid as number), 'SIGCONT');
      await sleep(systemClock, STARVED.runsMs, signal);
    }
  });
  await Promise.all(starving);
  await network.untilServing();
  await Promise.all(users.map((user) => user.untilServed(signal)));
  await pollUntilTrue('the reconnection of all nodes', () => areAllConnected(network), BENCH_STEP_TIMEOUT_MS, POLL_MS);
  add('starved', 'time', (systemClock.monotonic() - end) / 1000, 's');
  addVerdicts(network, 'starved', add);
}

async function areAllConnected({ demo }: LargeNetwork): Promise<boolean> {
  const statuses = await Promise.all([...demo.nodes.values()].map((node) => node.status()));
  return statuses.every(({ network, peers }) => network?.registered && peers.every(({ connected }) => connected));
}

function addVerdicts(network: LargeNetwork, name: string, add: AddFigure): void {
  const { deaths, suspicions } = network.countVerdicts();
  add(name, 'deaths', deaths, 'count');
  add(name, 'suspicions', suspicions, 'count');
}
