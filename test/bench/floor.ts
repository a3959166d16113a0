/**
 * Measures the lower bound for the cost of a job: a synced commit, a message to a handler, a script in its own folder,
 * and a final commit. There is no log, output, supervisor or crash recovery.
 */
import { fork } from 'node:child_process';
import { once } from 'node:events';
import { mkdtemp, rm } from 'node:fs/promises';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { fileURLToPath } from 'node:url';
import type { BubblewrapInfo } from '../../node/jobs/run-spec.js';
import { bubblewrapCommand } from '../../node/jobs/runners/bubblewrap.js';
import { sleep, systemClock } from '../../protocol/runtime/clock.js';
import { type KeyValueStore, openStore } from '../../protocol/runtime/store/store.js';
import { quoteForShell } from '../../protocol/runtime/text/shell.js';
import type { BaselineJob } from './floor-handler.js';
import { JobEventTimes, listenOnNamedPipe } from './job-event-times.js';
import { getSystemMonotonicMs } from './job-pickup-recorder.js';
import { getCpuMsIncludingSelf } from './process-tree.js';
import { percentile } from './rows.js';

const HANDLER = fileURLToPath(new URL('./floor-handler.js', import.meta.url));
/** Approximate size of one job's log entries and queue record. */
const COMMIT_BYTES = 2048;
const WAIT_MS = 60_000;

export const WARM_UP_JOBS = 10;

export type MetricTimings = [metric: string, ms: number][];

/** Returns the duration of one synced store commit, in ms. */
export async function timeStoreCommit(store: KeyValueStore, key: string): Promise<number> {
  const from = systemClock.monotonic();
  await store.commit([{ ns: 'bench', key, value: 'x'.repeat(COMMIT_BYTES) }]);
  return systemClock.monotonic() - from;
}

export async function measureDispatchBaseline({
  samples,
  gapMs,
  bubblewrap,
}: {
  samples: number;
  gapMs: number;
  bubblewrap?: BubblewrapInfo | undefined;
}): Promise<MetricTimings> {
  const folder = await mkdtemp(join(tmpdir(), 'galaxy-bench-floor-'));
  const store = await openStore(join(folder, 'store'));
  const pipe = join(folder, 'words');
  const spoke = new JobEventTimes('produced output');
  const stopListening = listenOnNamedPipe(pipe, (job) => spoke.note(job));
  // The smallest useful sandbox: a job's namespaces, with a read-only machine and one writable folder.
  const mounts = ['--ro-bind', '/', '/', '--proc', '/proc', '--dev', '/dev', '--bind', folder, folder];
  const sandbox = bubblewrap ? bubblewrapCommand({ ...bubblewrap, ignoresSignals: false }, mounts, []) : [];
  const handler = fork(HANDLER, sandbox, { execArgv: [] });
  const runOne = async (job: string) => {
    await sleep(systemClock, gapMs);
    const [from, submittedAt] = [systemClock.monotonic(), getSystemMonotonicMs()];
    const commit = await timeStoreCommit(store, job);
    handler.send({ folder: join(folder, job), script: `echo ${job} >${quoteForShell(pipe)}` } satisfies BaselineJob);
    const [pickedAt] = await once(handler, 'message', { signal: AbortSignal.timeout(WAIT_MS) });
    await timeStoreCommit(store, `${job}/end`);
    return { commit, picked: pickedAt - submittedAt, spoke: (await spoke.of(job)) - from };
  };
  try {
    for (let count = 0; count < WARM_UP_JOBS; count++) await runOne(`warm-${count}`);
    const times: Awaited<ReturnType<typeof runOne>>[] = [];
    for (let count = 0; count < samples; count++) times.push(await runOne(`job-${count}`));
    // Measure CPU in a second round, as the product's benchmark does, so that both are equally warmed up.
    const cpuMs = () => getCpuMsIncludingSelf([handler.pid as number]);
    const before = cpuMs();
    for (let count = 0; count < samples; count++) await runOne(`again-${count}`);
    const after = cpuMs();
    const at = (name: 'commit' | 'picked' | 'spoke', share: number) =>
      percentile(
        times.map((one) => one[name]),
        share,
      );
    const measured: MetricTimings = [
      ['commit_p50', at('commit', 0.5)],
      ['picked_p50', at('picked', 0.5)],
      ['p50', at('spoke', 0.5)],
      ['p99', at('spoke', 0.99)],
    ];
    if (before !== undefined && after !== undefined) measured.push(['cpu', (after - before) / samples]);
    return measured;
  } finally {
    if (handler.connected) handler.disconnect();
    stopListening();
    await store.close();
    await rm(folder, { recursive: true, force: true });
  }
}
