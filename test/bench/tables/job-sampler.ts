/** Watches the processes of a node's jobs in /proc. They are recognised by a variable that all of them inherit. */
import { readdirSync, readFileSync } from 'node:fs';
import { JOB_PROCESS_MARKER_ENV_VARIABLE } from '../../../node/jobs/run-spec.js';
import { systemClock } from '../../../protocol/runtime/clock.js';

const SAMPLE_MS = 50;

export class JobProcessSampler {
  private readonly olderProcesses = new Set(readdirSync('/proc'));

  /** Create the sampler before the node starts, because it ignores all processes that exist already. */
  constructor(private readonly dataFolder: string) {}

  /** Returns how long job processes ran during `work`, and the highest sum of their peak resident memory. */
  async during<T>(work: () => Promise<T>): Promise<{ result: T; toolMs: number; peakMb: number }> {
    let firstSeenAt: number | undefined;
    let toolMs = SAMPLE_MS;
    let peakMb = 0;
    const stop = systemClock.every(SAMPLE_MS, () => {
      const mb = readdirSync('/proc').reduce((total, pid) => total + this.readPeakMb(pid), 0);
      if (mb === 0) return;
      firstSeenAt ??= systemClock.monotonic();
      toolMs = systemClock.monotonic() - firstSeenAt + SAMPLE_MS;
      peakMb = Math.max(peakMb, mb);
    });
    const result = await work().finally(stop);
    return { result, toolMs, peakMb };
  }

  private readPeakMb(pid: string): number {
    if (this.olderProcesses.has(pid)) return 0;
    try {
      if (!readFileSync(`/proc/${pid}/environ`).includes(`${JOB_PROCESS_MARKER_ENV_VARIABLE}=${this.dataFolder}/`))
        return 0;
      return (Number(/^VmHWM:\s+(\d+)/m.exec(readFileSync(`/proc/${pid}/status`, 'utf8'))?.[1] ?? 0) * 1024) / 1e6;
    } catch {
      // The process has exited, or belongs to another user.
      return 0;
    }
  }
}
