/**
 * Whose fault a full disk is. A tool that has filled it would do so at each try and take the others with it, so it ends; one that
 * found it full waits for room (room.ts).
 */
import { lstat, readdir } from 'node:fs/promises';
import { dirname, join } from 'node:path';
import type { RunSpec } from '../run-spec.js';
import { keptRunsIn } from './run-state.js';

/** With less than this free, a program that found no room is believed: others may have made some meanwhile. */
const FULL_DISK_BYTES = 64 * 2 ** 20;
/** A run that has written less has found the disk full. */
const FILLING_BYTES = 16 * 2 ** 20;
/** A run with more files than this is judged by those that were counted. */
const FILES_COUNTED_MAX = 100_000;

export function isDiskFull(freeBytes: number, { limits }: RunSpec): boolean {
  return freeBytes < Math.max(limits.minFreeBytes ?? 0, FULL_DISK_BYTES);
}

export type Filler = 'itself' | 'another' | 'nobody';

/** The run with the most bytes in its folder is taken to have filled the disk. */
export async function fillerOf({ folder }: RunSpec): Promise<Filler> {
  const own = await bytesIn(folder);
  for (const { spec } of keptRunsIn(dirname(folder))) {
    if (spec.folder !== folder && (await bytesIn(spec.folder)) > Math.max(own, FILLING_BYTES)) return 'another';
  }
  return own >= FILLING_BYTES ? 'itself' : 'nobody';
}

/** Stops the tool that fills the disk before the last byte is gone, so that the node and other jobs can still write. */
export class FillingWatch {
  private last: { free: number; own: number } | undefined;

  constructor(
    private readonly freeBytes: (folder: string) => Promise<number>,
    private readonly spec: RunSpec,
  ) {}

  /** The node's own writing stops at `minFreeBytes`. Below half of that, it is the run that took most of what went. */
  async isFilling(): Promise<boolean> {
    const { folder, limits } = this.spec;
    const free = await this.freeBytes(folder).catch(() => Number.POSITIVE_INFINITY);
    const { last } = this;
    if (free >= (limits.minFreeBytes ?? 0) / 2) this.last = undefined;
    else if (last === undefined || free < last.free) {
      const own = await bytesIn(folder);
      this.last = { free, own };
      return last !== undefined && own >= FILLING_BYTES && own - last.own > (last.free - free) / 2;
    }
    return false;
  }
}

/** Links are not followed, and what goes meanwhile counts for nothing. */
async function bytesIn(root: string): Promise<number> {
  let bytes = 0;
  let counted = 0;
  const folders = [root];
  for (const folder of folders) {
    for (const name of await readdir(folder).catch(() => [])) {
      if (++counted > FILES_COUNTED_MAX) return bytes;
      const path = join(folder, name);
      const stat = await lstat(path).catch(() => undefined);
      if (stat?.isDirectory()) folders.push(path);
      else bytes += (stat?.blocks ?? 0) * 512;
    }
  }
  return bytes;
}
