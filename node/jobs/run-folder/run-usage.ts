/**
 * Reads what a run's supervisor has measured (runners/usage-script.ts). Each source can miss some use, but none counts
 * too much, so the largest value is the best.
 */
import { closeSync, constants, openSync, readSync } from 'node:fs';
import type { JobUsage } from '../../data/provenance/job-figures.js';
import { getJobRunFolderPaths, type JobRunSpec, usesEngineCgroups } from '../run-spec.js';
import { getJobRunStateFilePath, USAGE_RUN_FILE } from './run-state.js';
import { resolveFileInsideJobFolder } from './work-files.js';

export type RunUsage = Pick<JobUsage, 'cpuSeconds' | 'memoryPeakBytes'>;

/** Samples are written only as the figures grow, so a job of any length has fewer. */
const FILE_BYTES_MAX = 256 * 1024;
/** `USER_HZ`, the unit of the times in /proc, which is the same on all of Linux's current architectures. */
const TICKS_PER_SECOND = 100;
/** A line of the shell's `times`: user and system time. */
const TIMES = /^(\d+)m ?(\d+(?:[.,]\d+)?)s (\d+)m ?(\d+(?:[.,]\d+)?)s$/;

const buffer = Buffer.allocUnsafe(FILE_BYTES_MAX);

/** Never rejects, because a job must not fail for its figures. */
export async function readRunUsage(spec: JobRunSpec): Promise<RunUsage> {
  const { folder } = spec;
  try {
    // An engine's containers do not descend from the supervisor, so they measure themselves.
    const file = usesEngineCgroups(spec.work)
      ? await resolveFileInsideJobFolder(folder, getJobRunFolderPaths(folder).containerUsage, 'The usage report')
      : getJobRunStateFilePath(folder, USAGE_RUN_FILE);
    if (file === undefined) return {};
    const descriptor = openSync(file, constants.O_RDONLY | constants.O_NOFOLLOW | constants.O_NONBLOCK);
    try {
      return parseRunUsage(buffer.toString('latin1', 0, readSync(descriptor, buffer)));
    } finally {
      closeSync(descriptor);
    }
  } catch {
    return {};
  }
}

export function parseRunUsage(text: string): RunUsage {
  // A full disk or a kill can cut off the last line.
  const lines = text.split('\n').slice(0, -1);
  const reports = Map.groupBy(
    lines.map((line) => line.split(' ')),
    ([label]) => label,
  );
  const read: ReadReport = (label, name = label, index = -1) => {
    const words = reports.get(label)?.at(index) ?? [];
    return words.includes(name) ? toCount(words[words.indexOf(name) + 1]) : Number.NaN;
  };
  const [, sampledKib, sampledTicks] = reports.get('sample')?.at(-1) ?? [];
  const cpuSeconds = findLargest(
    getChildrenSeconds(lines),
    toCount(sampledTicks) / TICKS_PER_SECOND,
    read('cpu', 'usage_usec') / 1e6,
    read('nanoseconds') / 1e9,
  );
  const cgroupBytes = reports.get('io')?.length === 2 ? getCgroupProgramBytes(read) : Number.NaN;
  const memoryPeakBytes = findLargest(toCount(sampledKib) * 1024, cgroupBytes);
  return {
    ...(cpuSeconds !== undefined && { cpuSeconds: Math.round(cpuSeconds * 1000) / 1000 }),
    ...(memoryPeakBytes ? { memoryPeakBytes } : {}),
  };
}

/** Returns the number after `name` in a line with the label, or NaN. */
type ReadReport = (label: string, name?: string, index?: number) => number;

/** `times` prints the shell's own line and then its children's, once before the tool and once after it. */
function getChildrenSeconds(lines: readonly string[]): number {
  const [, before, , after] = lines.flatMap((line) => {
    const [, ...parts] = TIMES.exec(line) ?? [];
    if (parts.length === 0) return [];
    return parts.reduce((sum, part, index) => sum + Number(part.replace(',', '.')) * (index % 2 === 0 ? 60 : 1), 0);
  });
  return before === undefined || after === undefined ? Number.NaN : after - before;
}

/**
 * A control group's peak misses no moment, but includes the page cache. That cannot have exceeded what the tool read
 * from disk and wrote, so the rest was the tool's own. Some file systems count no I/O, but their pages are still cached.
 */
function getCgroupProgramBytes(read: ReadReport): number {
  const moved = (index: number) => read('io', 'read_bytes:', index) + read('io', 'write_bytes:', index);
  const cached = findLargest(read('memory', 'file'), read('memory', 'cache')) ?? Number.NaN;
  const kernel = findLargest(read('kernel'), read('memory', 'kernel'), read('memory', 'slab')) ?? 0;
  return read('peak') - Math.max(cached, moved(1) - moved(0)) - kernel;
}

function toCount(word = ''): number {
  return /^\d{1,18}$/.test(word) ? Number(word) : Number.NaN;
}

function findLargest(...values: number[]): number | undefined {
  const valid = values.filter((value) => value >= 0 && value <= Number.MAX_SAFE_INTEGER);
  return valid.length === 0 ? undefined : Math.max(...valid);
}
