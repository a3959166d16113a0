/**
 * Estimates when a queued job will start, from the run times observed on this node. Input size is not modelled: that
 * would need many runs of each tool, and the displayed estimate is coarse anyway.
 */

import { LruCache } from '../../../protocol/runtime/lru-cache.js';
import { pluralise } from '../../../protocol/runtime/text/amounts.js';

const TOOLS_MAX = 2000;
const RUNS_OF_TOOL_MAX = 15;
const RUNS_MAX = 200;

/** Durations of recent runs, per tool and overall. */
export class RecentJobDurationStats {
  /** Recent durations by tool. */
  private readonly byTool = new LruCache<string, number[]>(TOOLS_MAX);
  private readonly latest: number[] = [];

  /** Records a run's duration. Ignores invalid values, for example after the clock was set back. */
  record(tool: string, ms: number): void {
    if (!Number.isFinite(ms) || ms < 0) return;
    const runs = this.byTool.getOrMake(tool, () => []);
    if (runs.push(ms) > RUNS_OF_TOOL_MAX) runs.shift();
    if (this.latest.push(ms) > RUNS_MAX) this.latest.shift();
  }

  /** Returns the tool's median run time, which is robust to outliers. */
  expectedMs(tool: string): number | undefined {
    return median(this.byTool.get(tool) ?? []);
  }

  /** The mean duration of recent runs. Unlike the median, it predicts the total time of many jobs. */
  get usualMs(): number | undefined {
    return this.latest.length === 0 ? undefined : this.latest.reduce((sum, ms) => sum + ms, 0) / this.latest.length;
  }

  /**
   * Estimates a run's remaining time from past runs that lasted longer (of the same tool, or of any tool if it is new).
   * A run that has outlasted them all is assumed to be halfway, so a hung job is never predicted to finish soon.
   */
  remainingMs(tool: string, ranMs: number): number | undefined {
    const runs = this.byTool.get(tool) ?? this.latest;
    if (runs.length === 0) return undefined;
    const whole = median(runs.filter((ms) => ms >= ranMs));
    return whole === undefined ? ranMs : whole - ranMs;
  }
}

function median(values: readonly number[]): number | undefined {
  const sorted = [...values].sort((a, b) => a - b);
  const [low, high] = [sorted[(sorted.length - 1) >> 1], sorted[sorted.length >> 1]];
  return low === undefined || high === undefined ? undefined : (low + high) / 2;
}

export interface JobWaitEstimateInput {
  /** The number of jobs ahead in the queue, and their total cores. */
  ahead: { jobs: number; cost: number };
  running: readonly { tool: string; ranMs: number; cost: number }[];
  /** Number of cores available to all jobs. */
  slots: number;
  /** The cores that the job asks for. */
  cost: number;
}

/**
 * Estimates a job's wait. Each core is freed when its job finishes and again after every average run; the job starts
 * once enough have been freed for it and the jobs ahead. Undefined without run history, or if the job can never fit.
 */
export function expectedWaitMs(
  { ahead, running, slots, cost }: JobWaitEstimateInput,
  runTimes: RecentJobDurationStats,
): number | undefined {
  if (!(slots > 0 && cost <= slots)) return undefined;
  if (running.reduce((sum, run) => sum + run.cost, ahead.cost + cost) <= slots) return 0;
  const { usualMs } = runTimes;
  if (usualMs === undefined) return undefined;
  const roundMs = Math.max(1, usualMs);

  // Running jobs may together claim more cores than exist, and the first of them to finish then free none. Model this
  // by assigning the existing cores to the jobs that finish last.
  const ends = running.map((run) => ({ cores: run.cost, atMs: runTimes.remainingMs(run.tool, run.ranMs) ?? usualMs }));
  ends.sort((a, b) => b.atMs - a.atMs).push({ cores: slots, atMs: 0 });
  let left = slots;
  for (const end of ends) {
    end.cores = Math.min(end.cores, left);
    left -= end.cores;
  }

  const needed = ahead.cost + idleCores(ahead, slots) + cost;
  const startsBy = (ms: number) => {
    let freed = 0;
    let atOnce = 0;
    for (const { cores, atMs } of ends) {
      if (atMs > ms) continue;
      freed += cores * (1 + Math.floor((ms - atMs) / roundMs));
      atOnce += cores;
    }
    // Allow for floating-point error in fractional cores.
    return freed >= needed - 1e-6 && atOnce >= cost - 1e-6;
  };
  let early = -1;
  let late = Math.ceil((ends[0]?.atMs ?? 0) + (needed / slots) * roundMs);
  if (!(late < Number.MAX_SAFE_INTEGER / 2)) return undefined;
  while (late - early > 1) {
    const middle = Math.floor((early + late) / 2);
    if (startsBy(middle)) late = middle;
    else early = middle;
  }
  return late;
}

/** Returns the cores lost to fragmentation. For example, three-core jobs leave one of four cores idle in each round. */
function idleCores(ahead: JobWaitEstimateInput['ahead'], slots: number): number {
  const width = Math.floor(ahead.cost / ahead.jobs);
  if (!(width > 1 && width <= slots)) return 0;
  return Math.floor((ahead.jobs - 1) / Math.floor(slots / width)) * (slots % width);
}

const MINUTE_MS = 60_000;
const HOUR_MS = 60 * MINUTE_MS;
const DAY_MS = 24 * HOUR_MS;
const ROUND_FIGURES = [
  ...[1, 2, 3, 5, 10, 15, 20, 30, 45].map((count) => ({ ms: count * MINUTE_MS, words: pluralise(count, 'minute') })),
  ...[1, 2, 3, 4, 6, 8, 12, 18].map((count) => ({ ms: count * HOUR_MS, words: pluralise(count, 'hour') })),
  ...[1, 2, 3, 4, 5, 7].map((count) => ({ ms: count * DAY_MS, words: pluralise(count, 'day') })),
];

/** Formats a wait as a rounded phrase, such as "in about 5 minutes". */
export function formatEstimatedJobWait(ms: number): string {
  if (ms < MINUTE_MS) return 'in less than a minute';
  if (ms > 7 * DAY_MS) return 'in more than a week';
  const nearest = ROUND_FIGURES.reduce((best, one) => (Math.abs(one.ms - ms) <= Math.abs(best.ms - ms) ? one : best));
  return `in about ${nearest.words}`;
}
