/**
 * When a queued job will start, judged by the runs that this node has seen. Where it has seen none there is no estimate.
 *
 * Rejected: a model of run time by input size. It needs many runs of each tool, and the words are coarse anyway.
 */
import { counted } from '../../../protocol/runtime/text/amounts.js';

const TOOLS_MAX = 2000;
const RUNS_OF_TOOL_MAX = 15;
const RUNS_MAX = 200;

/** The lengths of the latest runs, of each tool and of all together. */
export class RunTimes {
  /** The tool that ran last is last. */
  private readonly byTool = new Map<string, number[]>();
  private readonly latest: number[] = [];

  /** A length that cannot be one, as after the clock was set back, is left out. */
  record(tool: string, ms: number): void {
    if (!Number.isFinite(ms) || ms < 0) return;
    const runs = this.byTool.get(tool) ?? [];
    this.byTool.delete(tool);
    this.byTool.set(tool, runs);
    if (runs.push(ms) > RUNS_OF_TOOL_MAX) runs.shift();
    if (this.latest.push(ms) > RUNS_MAX) this.latest.shift();
    if (this.byTool.size > TOOLS_MAX) this.byTool.delete(this.byTool.keys().next().value as string);
  }

  /** The median of the tool's runs, so that one odd run does not move it. */
  expectedMs(tool: string): number | undefined {
    return median(this.byTool.get(tool) ?? []);
  }

  /** The mean of all runs: many jobs together take the sum of their times, the rare long ones included. */
  get usualMs(): number | undefined {
    return this.latest.length === 0 ? undefined : this.latest.reduce((sum, ms) => sum + ms, 0) / this.latest.length;
  }

  /**
   * What is left of a run, by the runs that lasted longer than it has so far: those of its tool, or all for a new tool.
   * One that has outlasted them all is given as long again, so a job that hangs is never said to be about to end.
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

export interface WaitFacts {
  /** As the queue says it. */
  ahead: { jobs: number; cost: number };
  running: readonly { tool: string; ranMs: number; cost: number }[];
  /** The cores that these jobs share. */
  slots: number;
  /** The cores that the job asks for. */
  cost: number;
}

/**
 * Each core comes free when its job ends, and again after each usual run; the job starts when enough have come free for
 * those ahead and for itself. Undefined when that depends on runs and none was seen, or when the job can never fit.
 */
export function expectedWaitMs({ ahead, running, slots, cost }: WaitFacts, runTimes: RunTimes): number | undefined {
  if (!(slots > 0 && cost <= slots)) return undefined;
  if (running.reduce((sum, run) => sum + run.cost, ahead.cost + cost) <= slots) return 0;
  const { usualMs } = runTimes;
  if (usualMs === undefined) return undefined;
  const roundMs = Math.max(1, usualMs);

  // Where more runs than there are cores, the first to end free nothing, so the cores are dealt out from the last.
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
    // Fractions of cores do not add up exactly.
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

/** Jobs of three cores leave one of four idle in each round. */
function idleCores(ahead: WaitFacts['ahead'], slots: number): number {
  const width = Math.floor(ahead.cost / ahead.jobs);
  if (!(width > 1 && width <= slots)) return 0;
  return Math.floor((ahead.jobs - 1) / Math.floor(slots / width)) * (slots % width);
}

const MINUTE_MS = 60_000;
const HOUR_MS = 60 * MINUTE_MS;
const DAY_MS = 24 * HOUR_MS;
const ROUND_FIGURES = [
  ...[1, 2, 3, 5, 10, 15, 20, 30, 45].map((count) => ({ ms: count * MINUTE_MS, words: counted(count, 'minute') })),
  ...[1, 2, 3, 4, 6, 8, 12, 18].map((count) => ({ ms: count * HOUR_MS, words: counted(count, 'hour') })),
  ...[1, 2, 3, 4, 5, 7].map((count) => ({ ms: count * DAY_MS, words: counted(count, 'day') })),
];

/** "in about 5 minutes": no finer than the estimate deserves. */
export function describeWait(ms: number): string {
  if (ms < MINUTE_MS) return 'in less than a minute';
  if (ms > 7 * DAY_MS) return 'in more than a week';
  const nearest = ROUND_FIGURES.reduce((best, one) => (Math.abs(one.ms - ms) <= Math.abs(best.ms - ms) ? one : best));
  return `in about ${nearest.words}`;
}
