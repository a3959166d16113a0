/** Compares the CPU time that a job costs a whole network with what it costs a standalone node. */
import { startCpuCounter } from '../process-tree.js';
import type { BenchResultRow } from '../rows.js';
import type { LoadTestCluster } from './cluster.js';
import { createLoadTestUsers, runJobs, verifyJobs } from './crowd.js';

/** More users would only make the batches larger, which favours the network. */
const USERS_MAX = 30;
const SETTLE_MS = 120_000;

export async function measureJobCpu(
  cluster: LoadTestCluster,
  options: { runs: number; users: number; jobs: number; say: (line: string) => void; signal: AbortSignal },
): Promise<BenchResultRow[]> {
  const { runs, jobs, say, signal } = options;
  const count = Math.min(options.users, USERS_MAX);
  const standalone = await cluster.startStandalone();
  const members = await createLoadTestUsers(cluster.site, { count, signal });
  const loners = await createLoadTestUsers(standalone.site, { count, signal });
  const runInNetwork = async () => {
    await runJobs(members, jobs, signal);
    if (!(await cluster.settle(SETTLE_MS, { includesFiles: true }))) throw new Error('some copies were not confirmed');
  };
  const rows: BenchResultRow[] = [];
  try {
    say('warming up');
    // Every node runs the same number of jobs before the measurement, whether it is a member or not.
    for (const _ of cluster.site.homeUrls) await runInNetwork();
    await runJobs(loners, jobs, signal);
    await cluster.untilUsageIsCollected();
    for (let run = 1; run <= runs; run++) {
      // Both counters span the whole run, so that work which a process postpones is counted too.
      const [networkMs, standaloneMs] = [startCpuCounter(cluster.pids), startCpuCounter([standalone.pid])];
      await runInNetwork();
      await runJobs(loners, jobs, signal);
      await cluster.untilUsageIsCollected();
      const [network, alone] = [networkMs() / (count * jobs), standaloneMs() / (count * jobs)];
      say(`run ${run}: ${network.toFixed(1)} ms in the network, ${alone.toFixed(1)} ms standalone`);
      rows.push(
        { case: 'cpu', metric: 'standalone', value: alone, unit: 'ms' },
        { case: 'cpu', metric: 'network', value: network, unit: 'ms' },
        { case: 'cpu', metric: 'ratio', value: network / alone, unit: '×' },
      );
    }
    await verifyJobs([...members, ...loners]);
    return rows;
  } finally {
    for (const user of [...members, ...loners]) user.leave();
  }
}
