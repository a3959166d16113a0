/**
 * What a job's run has used: time, memory and bytes. No I/O.
 *
 * The figures are stored among the outcome's `metrics`, which every release passes on unchanged. A figure that was not
 * measured is absent, and never 0.
 */
import type { JsonObject } from '../../../protocol/account/entry.js';
import type { JobRecord } from '../../../protocol/account/records.js';
import { looksImported } from '../../../protocol/ops/usage/origin.js';

export interface JobUsage {
  /** User and system time of all of the tool's processes. */
  cpuSeconds?: number | undefined;
  /** The most memory that those processes held at once, without the page cache. */
  memoryPeakBytes?: number | undefined;
  /** Total size of the input datasets. */
  inputBytes?: number | undefined;
  /** Total size of the output datasets, including discovered ones. */
  outputBytes?: number | undefined;
}

export interface JobFigures extends JobUsage {
  /** The run's start and end, in Unix milliseconds. */
  startedAt?: number | undefined;
  endedAt?: number | undefined;
  runtimeSeconds?: number | undefined;
  /** Whether the job took an earlier result. All figures are then those of the job that computed it. */
  isReused: boolean;
}

/** The key of each figure in an outcome's `metrics`. Absent up to 0.6.0. */
const USAGE_METRIC_KEYS = {
  cpuSeconds: 'cpu_seconds',
  memoryPeakBytes: 'memory_peak_bytes',
  inputBytes: 'input_bytes',
  outputBytes: 'output_bytes',
} as const satisfies Record<keyof JobUsage, string>;
const USAGE_FIELDS = Object.keys(USAGE_METRIC_KEYS) as (keyof JobUsage)[];
const USAGE_KEYS: readonly string[] = Object.values(USAGE_METRIC_KEYS);
const TIME_METRIC_KEYS = ['start_epoch', 'end_epoch', 'runtime_seconds'];
/** The metrics that `getJobFigures` stands for. */
export const FIGURE_METRIC_KEYS: readonly string[] = [...TIME_METRIC_KEYS, ...USAGE_KEYS];
/** The latest time that a `Date` can hold, in seconds. */
const EPOCH_SECONDS_MAX = 8.64e12;

export function getJobFigures(job: JobRecord): JobFigures {
  const { outcome } = job;
  if (outcome === undefined || outcome.state === 'skipped') return { isReused: false };
  // Another reader's view of a job does not name the original.
  const hasOnlyOtherTimes = outcome.startedAt === null && outcome.metrics?.runtime_seconds !== undefined;
  const isReused = (job.copiedFrom ?? outcome.reusedFrom) !== undefined || hasOnlyOtherTimes;
  const usage = fromUsageMetrics(outcome.metrics);
  if (isReused) return { ...getOriginalTimes(outcome.metrics), ...usage, isReused };
  const { startedAt, endedAt } = outcome;
  // An archive has only a job's submission and end, between which it also waited.
  if (startedAt === null || (looksImported(job) && endedAt > startedAt)) return { ...usage, isReused };
  return { startedAt, endedAt, runtimeSeconds: Math.max(0, endedAt - startedAt) / 1000, ...usage, isReused };
}

/**
 * Returns when the job itself started, or null if it ran nothing. Up to 0.6.0, the outcome of a cached job has its
 * original's start and its own end.
 */
export function getOwnStartTime({ copiedFrom, outcome }: Pick<JobRecord, 'copiedFrom' | 'outcome'>): number | null {
  return copiedFrom === undefined ? (outcome?.startedAt ?? null) : null;
}

export function toUsageMetrics(usage: JobUsage): JsonObject {
  return Object.fromEntries(
    USAGE_FIELDS.flatMap((field) => (usage[field] === undefined ? [] : [[USAGE_METRIC_KEYS[field], usage[field]]])),
  );
}

/** Ignores values that are no amounts, because other nodes write outcomes too. */
export function fromUsageMetrics(metrics: JsonObject = {}): JobUsage {
  return Object.fromEntries(
    USAGE_FIELDS.flatMap((field) => {
      const value = toAmount(metrics[USAGE_METRIC_KEYS[field]]);
      return value === undefined ? [] : [[field, value]];
    }),
  );
}

/** Returns the metrics that another user's job may take over. They do not say where the original ran. */
export function selectReusableMetrics(metrics: JsonObject = {}): JsonObject {
  return Object.fromEntries(Object.entries(metrics).filter(([key]) => FIGURE_METRIC_KEYS.includes(key)));
}

/** Removes the usage, which says something about the datasets, for a reader who may not read them all. */
export function withoutUsageMetrics(metrics: JsonObject): JsonObject {
  return Object.fromEntries(Object.entries(metrics).filter(([key]) => !USAGE_KEYS.includes(key)));
}

function getOriginalTimes(metrics: JsonObject = {}): Omit<JobFigures, 'isReused'> {
  const [start, end, runtimeSeconds] = TIME_METRIC_KEYS.map((key) => toAmount(metrics[key], EPOCH_SECONDS_MAX));
  if (start === undefined || end === undefined || runtimeSeconds === undefined) return {};
  return { startedAt: start * 1000, endedAt: end * 1000, runtimeSeconds };
}

function toAmount(value: unknown, max = Number.MAX_SAFE_INTEGER): number | undefined {
  return typeof value === 'number' && value >= 0 && value <= max ? value : undefined;
}
