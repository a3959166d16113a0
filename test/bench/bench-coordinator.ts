/** Measures the unit costs from which docs/operate/sizing.md derives how large a network one coordinator carries. */

import { setMaxListeners } from 'node:events';
import { join } from 'node:path';
import { setFlagsFromString } from 'node:v8';
import { runInNewContext } from 'node:vm';
import { SimulatedUser } from '../../bin/demo/simulated-user.js';
import { createLogSegmentAuthenticator } from '../../protocol/log/segment-trust.js';
import { openAccountLog } from '../../protocol/log/store-account-log.js';
import { USAGE_STATS_COLLECT_DELAY_MS } from '../../protocol/ops/usage/usage.js';
import { sleep, systemClock } from '../../protocol/runtime/clock.js';
import { silentLogger } from '../../protocol/runtime/logging/logger.js';
import { systemRandom } from '../../protocol/runtime/random.js';
import { openStore } from '../../protocol/runtime/store/store.js';
import { createNodeKey } from '../../protocol/trust/identity.js';
import { isNeverErased } from '../support/open-guards.js';
import { getThreadCpuMs } from './process-tree.js';
import { type BenchResultRow, BenchResults } from './rows.js';
import { BENCH_STEP_TIMEOUT_MS, SmallNetwork } from './small-network.js';
import { LoadTestCluster } from './thousand/cluster.js';
import { createLoadTestUsers, runJobs, verifyJobs } from './thousand/crowd.js';
import { sum } from './thousand/summary.js';

interface CoordinatorBenchOptions {
  runs: number;
  /** Jobs per user and run. */
  jobs: number;
  say: (line: string) => void;
  signal: AbortSignal;
}

const USERS = 30;
const REQUESTS_PER_USER = 30;
const SIGN_INS = 10;
const IDLE_SECONDS = 5;
const ADDED_NODES = 5;

export async function benchCoordinator(options: CoordinatorBenchOptions): Promise<BenchResultRow[]> {
  if (process.platform !== 'linux') throw new Error('This benchmark reads CPU times from /proc. Run it on Linux.');
  // Every request in progress listens to the signal.
  setMaxListeners(0, options.signal);
  const results = new BenchResults();
  for (const row of await LoadTestCluster.run(options.signal, (one) => measureLoad(one, options))) results.add(row);
  // The load test's cluster hashes passwords cheaply, so sign-ins need a network with default settings.
  await SmallNetwork.run(options, async (network) => {
    for (const measure of [measureIdleNodes, measureSignIns])
      for (const row of await measure(network, options)) results.add(row);
  });
  return results.medians();
}

async function measureLoad(cluster: LoadTestCluster, { runs, jobs, say, signal }: CoordinatorBenchOptions) {
  const pid = cluster.pids[0] as number;
  const users = await createLoadTestUsers(cluster.site, { count: USERS, signal });
  const submit = async () => {
    await runJobs(users, jobs, signal);
    if (!(await cluster.settle(BENCH_STEP_TIMEOUT_MS, { includesFiles: true })))
      throw new Error('some copies were not confirmed');
    await sleep(systemClock, USAGE_STATS_COLLECT_DELAY_MS, signal);
  };
  const poll = async () => {
    for (let round = 0; round < REQUESTS_PER_USER; round++) await Promise.all(users.map((user) => user.look()));
  };
  const rows: BenchResultRow[] = [];
  try {
    say('warming up');
    await poll();
    await submit();
    for (let run = 1; run <= runs; run++) {
      say(`run ${run}`);
      rows.push(
        ...(await measureCpu(pid, 'request', USERS * REQUESTS_PER_USER, poll)),
        ...(await measureCpu(pid, 'job', USERS * jobs, submit)),
      );
    }
    await verifyJobs(users);
  } finally {
    for (const user of users) user.leave();
  }
  const jobsPerUser = (runs + 1) * jobs;
  const value = (await measureCacheBytes(await cluster.stopCoordinator(), USERS * jobsPerUser)) / USERS / 1000;
  return [...rows, { case: `account of ${jobsPerUser} jobs`, metric: 'memory', value, unit: 'kB' }];
}

/** Measures what one more idle node costs in a second, without what the coordinator uses by itself. */
async function measureIdleNodes(small: SmallNetwork, { runs, say, signal }: CoordinatorBenchOptions) {
  say('resting');
  const { pid } = small.network.coordinatorReady;
  const rest = () => sleep(systemClock, IDLE_SECONDS * 1000, signal);
  const measureRest = async () => {
    await rest();
    const results = new BenchResults();
    for (let run = 0; run < runs; run++)
      for (const row of await measureCpu(pid, 'idle node', IDLE_SECONDS, rest)) results.add(row);
    return results.medians().filter(({ metric }) => metric === 'main');
  };
  const [before] = await measureRest();
  for (let number = 1; number <= ADDED_NODES; number++) await small.addNode(`Idle${number}`);
  return (await measureRest()).map((row) => ({ ...row, value: (row.value - (before?.value ?? 0)) / ADDED_NODES }));
}

async function measureSignIns({ network }: SmallNetwork, { runs, say }: CoordinatorBenchOptions) {
  say('signing in');
  const password = 'a password for the bench';
  await new SimulatedUser(network.networkUrl).signUp('grace@example.org', 'grace', password);
  const signIn = async () => {
    for (let count = 0; count < SIGN_INS; count++) {
      const user = new SimulatedUser(network.networkUrl);
      await user.signIn('grace', password);
      if ((await user.whoAmI()).username !== 'grace') throw new Error('a sign-in failed');
    }
  };
  await signIn();
  const rows: BenchResultRow[] = [];
  for (let run = 0; run < runs; run++)
    rows.push(...(await measureCpu(network.coordinatorReady.pid, 'sign-in', SIGN_INS, signIn)));
  return rows;
}

/** Returns the CPU time for one of `count` units of work: of the main thread, the busiest other one, and all threads. */
async function measureCpu(pid: number, name: string, count: number, work: () => Promise<void>) {
  const before = getThreadCpuMs(pid);
  await work();
  const used = new Map(Array.from(getThreadCpuMs(pid), ([id, ms]) => [id, (ms - (before.get(id) ?? 0)) / count]));
  const others = [...used].flatMap(([id, ms]) => (id === pid ? [] : ms));
  const figures = { main: used.get(pid) as number, second: Math.max(...others), all: sum([...used.values()]) };
  return Object.entries(figures).map(([metric, value]): BenchResultRow => ({ case: name, metric, value, unit: 'ms' }));
}

/** Loads a stopped coordinator's accounts with all their jobs and datasets, and returns the growth of the heap. */
async function measureCacheBytes(data: string, expectedJobs: number): Promise<number> {
  setFlagsFromString('--expose-gc');
  const collectGarbage = runInNewContext('gc') as () => void;
  const folder = join(data, 'store');
  const signer = await createNodeKey(join(data, 'bench.key'));
  const trust = createLogSegmentAuthenticator({ signer, coordinator: () => undefined, origin: undefined });
  const store = await openStore(folder);
  const leases = { current: () => undefined };
  // Each log stays in memory, because it listens to the store.
  const loadAndMeasure = async () => {
    const deps = {
      store,
      trust,
      secrets: undefined,
      releaseGate: undefined,
      isErased: isNeverErased,
      leases,
      clock: systemClock,
      random: systemRandom,
      log: silentLogger,
    };
    const log = await openAccountLog(deps, { folder });
    let found = 0;
    for await (const account of log.accounts()) {
      const view = await log.view(account);
      found += [...view.list('dataset')].filter(({ job = '' }) => view.get('job', job)?.outcome?.state === 'ok').length;
    }
    if (found !== expectedJobs) throw new Error(`the repository has ${found} of ${expectedJobs} finished jobs`);
    collectGarbage();
    return process.memoryUsage().heapUsed;
  };
  try {
    // The first load also compiles code, so only the second one is counted.
    const before = await loadAndMeasure();
    return (await loadAndMeasure()) - before;
  } finally {
    await store.close();
  }
}
