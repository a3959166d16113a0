/**
 * The users' files on a volunteer. Inputs and outputs stay for later steps of a workflow, until they expire, their
 * space is needed, or the sponsor asks for their deletion. This replaces a node's blob maintenance.
 */
import { readdir } from 'node:fs/promises';
import { join } from 'node:path';
import type { BlobStore } from '../../protocol/blobs/blob.js';
import { isBlobId } from '../../protocol/blobs/manifest.js';
import { VOLUNTEER_REPORTED_FILES_MAX } from '../../protocol/calls/volunteer.js';
import { DAY_MS } from '../../protocol/deletion/decision.js';
import type { Clock } from '../../protocol/runtime/clock.js';
import type { LifecycleService } from '../../protocol/runtime/lifecycle.js';
import type { KeyValueStore } from '../../protocol/runtime/store/store.js';
import { Semaphore } from '../../protocol/runtime/waiting/semaphore.js';
import type { SupplyShelf } from './supply/shelf.js';

/** A file is deleted this long after its last use. */
export const VOLUNTEER_FILE_LIFETIME_MS = DAY_MS;
/** How long deleted records and small files may remain in the store's own files. */
const COMPACTION_INTERVAL_MS = 60 * 60_000;
/** A time that lies before every lifetime and interval. */
const EXPIRED = Number.MIN_SAFE_INTEGER;

export interface CachedFile {
  size: number;
  /** Unix milliseconds. */
  usedAt: number;
}

/** Returns the files to delete: the expired ones, and then the least recently used until `bytesMax` holds. */
export function selectFilesToDrop(
  files: ReadonlyMap<string, CachedFile>,
  needed: { has(blob: string): boolean },
  { bytesMax, now }: { bytesMax: number; now: number },
): string[] {
  let bytes = sum([...files.values()].map(({ size }) => size));
  const dropped: string[] = [];
  for (const [blob, { size, usedAt }] of sortByUse(files)) {
    if (needed.has(blob) || (bytes <= bytesMax && now - usedAt < VOLUNTEER_FILE_LIFETIME_MS)) continue;
    dropped.push(blob);
    bytes -= size;
  }
  return dropped;
}

/** What the volunteer's runs need of the disk. */
export interface RunFileNeeds {
  /** The sizes of the inputs and undelivered outputs of all runs, also of inputs that have not arrived. */
  files(): Map<string, number>;
  /** Whether `files` has the blob, without listing thousands of them. */
  needsFile(blob: string): boolean;
  /** Whether a run is storing outputs that `files` does not list yet. */
  isStoring(): boolean;
  /** The size of the running jobs' folders. */
  workBytes(): number;
}

export interface VolunteerFileCacheDeps {
  blobs: Pick<BlobStore, 'has' | 'size' | 'list' | 'onAdded' | 'remove' | 'removeRemnants' | 'room' | 'usage'>;
  store: Pick<KeyValueStore, 'compact'>;
  needs: RunFileNeeds;
  /** The tools, programs and reference data, which share the owner's limit. Cached files are dropped before them. */
  installed: Pick<SupplyShelf, 'usedBytes' | 'evictableBytes' | 'evict'>;
  clock: Pick<Clock, 'now' | 'monotonic'>;
}

export class VolunteerFileCache implements LifecycleService {
  /** Counts the sweeps that dropped files, so that the sponsor is told of each. */
  drops = 0;
  private readonly files = new Map<string, CachedFile>();
  private readonly sweeps = new Semaphore(1);
  private compactedAt = Number.NEGATIVE_INFINITY;
  private isCompactionDue = false;

  constructor(
    private readonly deps: VolunteerFileCacheDeps,
    private readonly options: { diskBytes: number; blobFolder: string },
  ) {}

  async start(): Promise<void> {
    const { blobs, clock } = this.deps;
    this.compactedAt = clock.monotonic();
    blobs.onAdded(({ blob }) => this.use([blob]));
    for await (const { blob, size, keptAt } of blobs.list()) this.files.set(blob, { size, usedAt: keptAt });
    await this.sweep();
  }

  /** A stopped volunteer could not delete files when they expire, so it keeps none. */
  async stop(): Promise<void> {
    this.expireAll();
    await this.sweep();
  }

  use(blobs: Iterable<string>): void {
    for (const blob of blobs) {
      const size = this.deps.blobs.size(blob);
      if (size !== undefined) this.files.set(blob, { size, usedAt: this.deps.clock.now() });
    }
    this.isCompactionDue = true;
  }

  /** Lists the most recently used files. */
  list(): string[] {
    const stored = sortByUse(this.files).filter(([blob]) => this.deps.blobs.has(blob));
    return stored.slice(-VOLUNTEER_REPORTED_FILES_MAX).map(([blob]) => blob);
  }

  /** The space for further inputs, counting the files that could be dropped. Negative if the runs need too much. */
  get roomBytes(): number {
    return this.spareBytes + this.deps.installed.evictableBytes();
  }

  /** The space that tools, programs and reference data may take together. */
  get installableBytes(): number {
    return this.spareBytes + this.deps.installed.usedBytes();
  }

  /** Whether the disk has no space beyond what stays free for the rest of the machine. */
  get isDiskFull(): boolean {
    return this.deps.blobs.room() <= 0;
  }

  /** Whether files must be dropped to make space for the inputs of the runs. */
  get isOverfull(): boolean {
    return this.deps.blobs.usage().bytes > this.bytesMax;
  }

  /** Whether a file that `expireAll` has marked is still stored, because a run needs it. */
  get hasExpiredFiles(): boolean {
    return [...this.files.values()].some(({ usedAt }) => usedAt === EXPIRED);
  }

  /** Makes every file due. One that a run needs goes when the run has ended, unless a later job uses it. */
  expireAll(): void {
    for (const file of this.files.values()) file.usedAt = EXPIRED;
    this.compactedAt = EXPIRED;
    this.isCompactionDue = true;
  }

  /** Deletes the files that are due. Returns false if it must be repeated, because a run was storing its outputs. */
  sweep(): Promise<boolean> {
    return this.sweeps.run(async () => {
      const { blobs, needs, clock, store } = this.deps;
      const isUnneeded = (blob: string) => !needs.isStoring() && !needs.needsFile(blob);
      const selected = selectFilesToDrop(this.files, needs.files(), { bytesMax: this.bytesMax, now: clock.now() });
      for (const blob of selected) await blobs.remove(blob, async () => isUnneeded(blob));
      const dropped = selected.filter((blob) => !blobs.has(blob));
      for (const blob of dropped) {
        if (this.files.get(blob)?.usedAt === EXPIRED) this.compactedAt = EXPIRED;
        this.files.delete(blob);
        this.isCompactionDue = true;
      }
      if (dropped.length > 0) this.drops += 1;
      if (this.spareBytes < 0) await this.deps.installed.evict(-this.spareBytes);
      for (const blob of await this.listRemnants()) if (isUnneeded(blob)) await blobs.removeRemnants?.(blob);
      if (this.isCompactionDue && clock.monotonic() - this.compactedAt > COMPACTION_INTERVAL_MS) {
        await store.compact?.([]);
        this.isCompactionDue = false;
        this.compactedAt = clock.monotonic();
      }
      return dropped.length === selected.length;
    });
  }

  private get spareBytes(): number {
    return this.capacityBytes - sum([...this.deps.needs.files().values()]);
  }

  private get capacityBytes(): number {
    const { blobs, needs, installed } = this.deps;
    return Math.min(
      this.options.diskBytes - needs.workBytes() - installed.usedBytes(),
      blobs.usage().bytes + blobs.room(),
    );
  }

  private get bytesMax(): number {
    if (this.isDiskFull) return 0;
    const awaited = [...this.deps.needs.files()].filter(([blob]) => !this.deps.blobs.has(blob));
    return this.capacityBytes - sum(awaited.map(([, size]) => size));
  }

  /** Lists the blobs that were fetched in part or found damaged. */
  private async listRemnants(): Promise<Set<string>> {
    const list = (name: string) => readdir(join(this.options.blobFolder, name)).catch(() => []);
    const names = [...(await list('partial')), ...(await list('quarantine'))];
    return new Set(names.map((name) => name.replace(/\..*/, '')).filter(isBlobId));
  }
}

function sortByUse(files: ReadonlyMap<string, CachedFile>): [string, CachedFile][] {
  return [...files].sort(([, a], [, b]) => a.usedAt - b.usedAt);
}

function sum(numbers: readonly number[]): number {
  return numbers.reduce((total, one) => total + one, 0);
}
