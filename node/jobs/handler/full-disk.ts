/**
 * Determines which run filled the disk. That run fails, because each retry would fill the disk again and affect other
 * jobs. A run that merely found the disk full waits for space (disk-space.ts).
 */
import { lstat, readdir, stat } from 'node:fs/promises';
import { dirname, join } from 'node:path';
import { findJobProcessesUnderFolder } from '../run-folder/process-sweep.js';
import { listPersistedJobRunStates } from '../run-folder/run-state.js';
import { getLocalRunPath } from '../run-folder/shared-run.js';
import type { JobRunSpec } from '../run-spec.js';

/** Free space below which a tool's "disk full" error is trusted. Not zero, as space may have been freed since. */
const FULL_DISK_BYTES = 64 * 2 ** 20;
/** Minimum size of a run's folder for the run to count as the cause of a full disk. */
const FILLING_BYTES = 16 * 2 ** 20;
/** Maximum number of files counted when measuring a run's folder. */
const FILES_COUNTED_MAX = 100_000;

export function isDiskFull(freeBytes: number, { limits }: JobRunSpec): boolean {
  return freeBytes < Math.max(limits.minFreeBytes ?? 0, FULL_DISK_BYTES);
}

export type DiskFullCulpritJob = 'itself' | 'another' | 'nobody';

/** Returns which run filled the disk, assuming that it is the one with the largest folder. */
export async function findDiskFullCause(run: JobRunSpec): Promise<DiskFullCulpritJob> {
  const { folder } = run;
  const own = await measureRunBytes(folder);
  for (const { spec } of listPersistedJobRunStates(dirname(getLocalRunPath(run)))) {
    const isBeside = spec.folder !== folder && dirname(spec.folder) === dirname(folder);
    if (isBeside && (await measureRunBytes(spec.folder)) > Math.max(own, FILLING_BYTES)) return 'another';
  }
  return own >= FILLING_BYTES ? 'itself' : 'nobody';
}

/** Whether tools can no longer write, because of another run. The node's own reserve does not stop them. */
export async function isFilledByAnother(freeBytes: number, run: JobRunSpec): Promise<boolean> {
  return freeBytes < FULL_DISK_BYTES && (await findDiskFullCause(run)) === 'another';
}

/** Detects a tool that is filling the disk, so that it can be stopped while the node and other jobs can still write. */
export class DiskFillingJobDetector {
  private last: { free: number; own: number } | undefined;

  constructor(
    private readonly freeBytes: (folder: string) => Promise<number>,
    private readonly spec: JobRunSpec,
  ) {}

  /**
   * Whether free space is below half of `minFreeBytes` (where the node stops writing) and this run caused most of the
   * drop.
   */
  async isFilling(): Promise<boolean> {
    const { folder, limits } = this.spec;
    const free = await this.freeBytes(folder).catch(() => Number.POSITIVE_INFINITY);
    const { last } = this;
    if (free >= (limits.minFreeBytes ?? 0) / 2) this.last = undefined;
    else if (last === undefined || free < last.free) {
      const own = await measureRunBytes(folder);
      this.last = { free, own };
      return last !== undefined && own >= FILLING_BYTES && own - last.own > (last.free - free) / 2;
    }
    return false;
  }
}

/** Returns a run's disk usage, including the temporary files that its processes hold open without a name. */
async function measureRunBytes(folder: string): Promise<number> {
  const device = (await stat(folder).catch(() => undefined))?.dev;
  const unnamed = new Map<number, number>();
  for (const pid of findJobProcessesUnderFolder(folder)) {
    for (const descriptor of await readdir(`/proc/${pid}/fd`).catch(() => [])) {
      const file = await stat(`/proc/${pid}/fd/${descriptor}`).catch(() => undefined);
      if (file?.nlink === 0 && file.dev === device) unnamed.set(file.ino, file.blocks * 512);
    }
  }
  return [...unnamed.values()].reduce((sum, bytes) => sum + bytes, await measureFolderBytes(folder));
}

/** Returns a folder's disk usage. Does not follow links, and ignores files that disappear meanwhile. */
export async function measureFolderBytes(root: string): Promise<number> {
  let bytes = 0;
  let counted = 0;
  const folders = [root];
  for (const folder of folders) {
    for (const name of await readdir(folder).catch(() => [])) {
      if (++counted > FILES_COUNTED_MAX) return bytes;
      const path = join(folder, name);
      const found = await lstat(path).catch(() => undefined);
      if (found?.isDirectory()) folders.push(path);
      else bytes += (found?.blocks ?? 0) * 512;
    }
  }
  return bytes;
}
