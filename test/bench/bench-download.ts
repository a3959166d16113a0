/** Measures the servers' CPU time for downloading a file that the home node has: directly, and through the coordinator. */
import type { RunningDemoNode } from '../../bin/demo/network.js';
import { SimulatedUser } from '../../bin/demo/simulated-user.js';
import { systemClock } from '../../protocol/runtime/clock.js';
import { getProcessTreeCpuMs } from './process-tree.js';
import { type BenchResultRow, BenchResults } from './rows.js';
import { BENCH_STEP_TIMEOUT_MS, SmallNetwork } from './small-network.js';

export interface DownloadBenchOptions {
  runs: number;
  largeMib: number;
  say: (line: string) => void;
  signal: AbortSignal;
}

export function benchDownload(options: DownloadBenchOptions): Promise<BenchResultRow[]> {
  if (process.platform !== 'linux') throw new Error('This benchmark reads CPU times from /proc. Run it on Linux.');
  const setting = { signal: options.signal, homeArguments: ['--set', 'replication.copies=1'] };
  return SmallNetwork.run(setting, (small, home) => compare(small, home, options));
}

async function compare(small: SmallNetwork, home: RunningDemoNode, { runs, largeMib, say }: DownloadBenchOptions) {
  say(`uploading ${largeMib} MiB and waiting for replication`);
  const file = await small.upload(largeMib);
  await small.untilSafe(home);
  const proxied = small.user;
  const direct = new SimulatedUser(home.ready.url, { timeoutMs: BENCH_STEP_TIMEOUT_MS });
  direct.apiKey = await proxied.api<string>(`/api/users/${(await proxied.whoAmI()).id}/api_key`, {
    method: 'POST',
    headers: { origin: new URL(proxied.base).origin },
  });
  const readCpuMs = () => ({
    node: getProcessTreeCpuMs([home.ready.pid]) as number,
    coordinator: getProcessTreeCpuMs([small.network.coordinator?.child.pid as number]) as number,
  });
  const results = new BenchResults();
  const measure = async (name: string, user: SimulatedUser) => {
    const [before, start] = [readCpuMs(), systemClock.monotonic()];
    const { sha256, bytes } = await user.download(file.id);
    const [ms, after] = [systemClock.monotonic() - start, readCpuMs()];
    if (sha256 !== file.sha256) throw new Error(`the ${name} download differs from the upload`);
    const perGb = (program: keyof typeof before) => ((after[program] - before[program]) * 1e6) / bytes;
    const cpu = { node: perGb('node'), coordinator: user === direct ? 0 : perGb('coordinator') };
    results.add({ case: name, metric: 'rate', value: bytes / 1000 / ms, unit: 'MB/s' });
    for (const [program, value] of Object.entries(cpu))
      results.add({ case: name, metric: `cpu_${program}`, value, unit: 's/GB' });
    return cpu.node + cpu.coordinator;
  };
  // The first download fills the page cache, which would otherwise count against the direct case.
  await direct.download(file.id);
  for (let run = 1; run <= runs; run++) {
    say(`run ${run} of ${runs}`);
    const floor = await measure('direct', direct);
    results.add({
      case: 'proxied',
      metric: 'cpu_ratio',
      value: (await measure('proxied', proxied)) / floor,
      unit: 'ratio',
    });
  }
  return results.medians();
}
