/** Finds programs on the PATH of jobs, and notices when its folders change. */
import { accessSync, constants, statSync } from 'node:fs';
import { delimiter, join } from 'node:path';
import type { Clock } from '../../../protocol/runtime/clock.js';
import { LruCache } from '../../../protocol/runtime/lru-cache.js';

/** Minimum interval between checks for changes to the PATH folders. */
const PATH_CHECK_MS = 5000;
/**
 * Lifetime of cached PATH lookups. Covers changes that leave folder timestamps intact, such as `chmod` or symlink
 * targets.
 */
const PATH_CACHE_TTL_MS = 3 * 60_000;
const PATH_CACHE_ENTRIES_MAX = 5000;

export class PathLookup {
  /** Caches where each program is on PATH, or an empty text. Cleared when a PATH folder changes. */
  private readonly found = new LruCache<string, string>(PATH_CACHE_ENTRIES_MAX);
  private readonly folders: readonly string[];
  private checkedAt = Number.NEGATIVE_INFINITY;
  private clearedAt = Number.NEGATIVE_INFINITY;
  /** The modification times and inodes of the PATH folders at the last check. */
  private stamp: string | undefined;
  /**
   * Whether the last check found a change. If so, the cache is cleared once more, to catch changes with the same
   * timestamp.
   */
  private changedRecently = true;

  constructor(
    private readonly deps: { clock: Pick<Clock, 'monotonic'> },
    { path }: { path: string },
  ) {
    this.folders = path.split(delimiter).filter((folder) => folder !== '');
  }

  /** Makes the next lookup check the folders for changes. */
  expire(): void {
    this.checkedAt = Number.NEGATIVE_INFINITY;
  }

  /** Returns the program's file, or an empty text. */
  locate(program: string): string {
    this.expireCache();
    return this.found.getOrMake(
      program,
      () => this.folders.map((folder) => join(folder, program)).find(isProgram) ?? '',
    );
  }

  private expireCache(): void {
    const now = this.deps.clock.monotonic();
    if (now - this.checkedAt <= PATH_CHECK_MS) return;
    this.checkedAt = now;
    const stamp = this.folders.map(stampOf).join(delimiter);
    const hasChanged = stamp !== this.stamp;
    if (hasChanged || this.changedRecently || now - this.clearedAt > PATH_CACHE_TTL_MS) {
      this.found.clear();
      this.clearedAt = now;
    }
    this.stamp = stamp;
    this.changedRecently = hasChanged;
  }
}

function stampOf(folder: string): string {
  try {
    const { mtimeMs, ino } = statSync(folder);
    return `${mtimeMs} ${ino}`;
  } catch {
    return '';
  }
}

export function isProgram(path: string): boolean {
  try {
    accessSync(path, constants.X_OK);
    return statSync(path).isFile();
  } catch {
    return false;
  }
}
