/** Timings of single jobs at two probe points: submission, and pickup by a handler. */
import { alignTableCells } from './rows.js';

/** A job's submission (`probe1`) and pickup (`probe2`) times, in seconds since the first submission of its case. */
export interface JobTimingProbe {
  case: string;
  job: number;
  probe1: number;
  probe2: number;
  difference: number;
}

/** Converts times in ms to probes. Rounds to 0.1 ms first, so that the printed difference matches the printed times. */
export function toJobTimingProbes(
  name: string,
  times: readonly { submitted: number; pickedUp: number }[],
): JobTimingProbe[] {
  const ticks = (ms: number) => Math.round((ms - (times[0]?.submitted ?? 0)) * 10);
  return times.map(({ submitted, pickedUp }, index) => ({
    case: name,
    job: index + 1,
    probe1: ticks(submitted) / 10_000,
    probe2: ticks(pickedUp) / 10_000,
    difference: (ticks(pickedUp) - ticks(submitted)) / 10_000,
  }));
}

export function formatProbeTable(probes: readonly JobTimingProbe[]): string[] {
  return alignTableCells([
    ['', 'job', 'probe 1 (s)', 'probe 2 (s)', 'difference (s)'],
    ...probes.map((one) => [
      one.case,
      String(one.job),
      ...[one.probe1, one.probe2, one.difference].map((seconds) => seconds.toFixed(4)),
    ]),
  ]);
}
