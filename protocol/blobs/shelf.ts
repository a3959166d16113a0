/**
 * Where finished files stand, and the two ways onto it. A blob exists once it is recorded.
 *
 *   a synced file:  rename, fsync the folder, record
 *   small bytes:    write the file, record it together with its bytes; backlog.ts syncs the file later
 *
 * Callers who wait at the same time share the folder syncs and the fsynced record (group commit).
 * A placement that fails is undone: its file is back under the name it came with, or gone if it was made here.
 */
import { mkdir, readdir, rename, rm } from 'node:fs/promises';
import { dirname, join } from 'node:path';
import { type Clock, nextTurn } from '../runtime/clock.js';
import { isDomainError } from '../runtime/errors.js';
import { makeFolders } from '../runtime/folders.js';
import type { Logger } from '../runtime/logging/logger.js';
import { type Random, randomHex, systemRandom } from '../runtime/random.js';
import { Limit } from '../runtime/waiting/limit.js';
import { Listeners } from '../runtime/waiting/listeners.js';
import type { Backlog } from './backlog.js';
import type { BlobId, BlobRef } from './blob.js';
import type { BlobIndex } from './blob-index.js';
import { asSpaceError, type Disk, errnoOf, writeSealed } from './disk.js';
import type { Keeping } from './keeping.js';

const GROUP_MAX = 512;
/** Users' changes wait for the batch of a group. */
const GROUP_BYTES_MAX = 1024 * 1024;
const SYNCS_AT_ONCE = 16;
const WRITES_AT_ONCE = 32;
const BASE32 = 'abcdefghijklmnopqrstuvwxyz234567';
/** The last letter of an id carries three bits. */
const BASE32_LAST = 'aeimquy4';

/** Has to have a blob before it is recorded here. */
export interface Elsewhere {
  put(blob: BlobRef, file: string): Promise<void>;
}

export interface Placement extends BlobRef {
  /** A finished, fsynced file on the same file system. */
  file: string;
  manifest: Uint8Array;
}

export interface SmallPlacement extends BlobRef {
  bytes: Uint8Array;
  manifest: Uint8Array;
}

/** Small ones may wait for their sync in this backlog. Without it they are synced first, like all others. */
export interface SmallWay {
  backlog: Pick<Backlog, 'hasRoom' | 'add' | 'forget'>;
  create: NonNullable<Disk['create']>;
}

type Waiting = (Placement | SmallPlacement) & {
  resolve: () => void;
  reject: (error: unknown) => void;
};

export class Shelf {
  /** Quarantines a damaged file of the blob, so that new bytes are never discarded in its favour. */
  checkExisting: ((id: BlobId) => Promise<unknown> | undefined) | undefined;
  private waiting: Waiting[] = [];
  private flushing: Promise<void> | undefined;
  private readonly placing = new Map<BlobId, Promise<void>>();
  private readonly syncs = new Limit(SYNCS_AT_ONCE);
  private readonly writes = new Limit(WRITES_AT_ONCE);
  private readonly listeners = new Listeners<BlobRef>();

  constructor(
    private readonly deps: {
      index: BlobIndex;
      keeping: Keeping;
      disk: Disk;
      clock: Clock;
      log: Logger;
      random?: Random;
      offsite?: Elsewhere | undefined;
      small?: SmallWay | undefined;
    },
    private readonly folder: string,
  ) {}

  /** All ids share their beginning, so the folders go by the end: 256 of them. */
  path(id: BlobId): string {
    return `${this.folder}/${id.slice(-2)}/${id}`;
  }

  quarantinePath(id: BlobId): string {
    return join(this.folder, 'quarantine', id);
  }

  /** A new name in the folder that each start empties. */
  tempFile(): string {
    return join(this.folder, 'tmp', randomHex(this.deps.random ?? systemRandom, 12));
  }

  /** Every folder in which a blob may stand. */
  static fans(): string[] {
    return [...BASE32].flatMap((first) => [...BASE32_LAST].map((last) => first + last));
  }

  async createFolders(): Promise<void> {
    await makeFolders(this.folder);
    const there = new Set(await readdir(this.folder));
    const lacking = ['tmp', 'partial', 'quarantine', ...Shelf.fans()].filter((name) => !there.has(name));
    for (const name of lacking) await mkdir(join(this.folder, name), { recursive: true });
    if (lacking.length > 0) await this.deps.disk.syncFolder(this.folder);
  }

  onAdded(listener: (ref: BlobRef) => void): () => void {
    return this.listeners.add(listener);
  }

  /** False: the blob was there already, and stays; a file was left where it is. */
  async place(placement: Placement | SmallPlacement): Promise<boolean> {
    const { index, keeping } = this.deps;
    const checking = this.checkExisting?.(placement.blob);
    if (checking !== undefined) await checking;
    while (true) {
      const other = this.placing.get(placement.blob);
      if (other !== undefined) await other.catch(() => {});
      else if (index.has(placement.blob)) {
        if ((await keeping.keep([placement.blob])).size > 0) return false;
      } else if (keeping.isRemoving(placement.blob)) await keeping.untilFree(placement.blob);
      else break;
    }
    this.deps.small?.backlog.forget(placement.blob);
    const placed = 'file' in placement ? this.placeFile(placement) : this.placeBytes(placement);
    this.placing.set(placement.blob, placed);
    try {
      await placed;
      return true;
    } finally {
      this.placing.delete(placement.blob);
    }
  }

  private placeFile(placement: Placement): Promise<void> {
    const { offsite } = this.deps;
    if (offsite === undefined) return this.enter(placement);
    return offsite.put(placement, placement.file).then(() => this.enter(placement));
  }

  private async placeBytes(placement: SmallPlacement): Promise<void> {
    try {
      if (await this.writes.run(() => this.createUnsynced(placement))) await this.enter(placement);
      else await this.placeSynced(placement);
    } catch (error) {
      throw asSpaceError(error, placement.size);
    }
  }

  /** False: it has to be synced first. */
  private async createUnsynced({ blob, bytes }: SmallPlacement): Promise<boolean> {
    const { small } = this.deps;
    if (!small?.backlog.hasRoom) return false;
    try {
      await small.create(this.path(blob), bytes);
      return true;
    } catch (error) {
      // What stands there may be whole and synced, so only a file that is both may replace it.
      if (errnoOf(error) === 'EEXIST') return false;
      throw error;
    }
  }

  private async placeSynced({ bytes, ...described }: SmallPlacement): Promise<void> {
    const file = this.tempFile();
    try {
      await this.writes.run(() => writeSealed(this.deps.disk, file, bytes));
      await this.placeFile({ ...described, file });
    } catch (error) {
      await rm(file, { force: true }).catch(() => {});
      throw error;
    }
  }

  private enter(placement: Placement | SmallPlacement): Promise<void> {
    return new Promise<void>((resolve, reject) => {
      this.waiting.push({ resolve, reject, ...placement });
      this.flushing ??= this.flush();
    });
  }

  async idle(): Promise<void> {
    await this.flushing;
  }

  private async flush(): Promise<void> {
    const { index, clock, small } = this.deps;
    while (this.waiting.length > 0) {
      // What has come in one packet shares a batch, and then a confirmation.
      await nextTurn();
      const moved = await this.move(this.waiting.splice(0, groupLength(this.waiting)));
      if (moved.length === 0) continue;
      try {
        const folders = new Set(
          moved.filter((waiting) => 'file' in waiting).map(({ blob }) => dirname(this.path(blob))),
        );
        await Promise.all([...folders].map((folder) => this.syncs.run(() => this.deps.disk.syncFolder(folder))));
        const healed = moved.filter((waiting) => index.damage(waiting.blob) !== undefined);
        await index.record(moved, clock.now());
        await this.dropHealed(healed);
      } catch (error) {
        await this.undo(moved, error);
        continue;
      }
      for (const waiting of moved) {
        if ('bytes' in waiting) small?.backlog.add(waiting);
        waiting.resolve();
        this.announce({ blob: waiting.blob, size: waiting.size });
      }
    }
    // In the same turn as the loop's last look: a later one would leave a caller waiting for nobody.
    this.flushing = undefined;
  }

  /** All at once: one after the other they would each wait behind the syncs of files still being written. */
  private async move(group: readonly Waiting[]): Promise<Waiting[]> {
    const failed = new Set<Waiting>();
    await Promise.all(
      group
        .filter((waiting) => 'file' in waiting)
        .map((waiting) =>
          rename(waiting.file, this.path(waiting.blob)).catch((error: unknown) => {
            failed.add(waiting);
            waiting.reject(error);
          }),
        ),
    );
    return group.filter((waiting) => !failed.has(waiting));
  }

  /** The damaged copies of blobs that are whole again. */
  private async dropHealed(healed: readonly BlobRef[]): Promise<void> {
    for (const { blob } of healed) {
      await rm(this.quarantinePath(blob), { force: true }).catch((error: unknown) =>
        this.deps.log.warn({ blob, err: error }, 'a damaged file could not be removed'),
      );
    }
  }

  private async undo(moved: readonly Waiting[], error: unknown): Promise<void> {
    // If they are recorded after all, their files must be there; if not, the next start takes them in.
    if (isDomainError(error, 'store/unknown')) {
      for (const waiting of moved) waiting.reject(error);
      return;
    }
    for (const waiting of moved) {
      try {
        await ('file' in waiting ? rename(this.path(waiting.blob), waiting.file) : rm(this.path(waiting.blob)));
      } catch (undoError) {
        // The next start finds the unrecorded file, checks it and takes it in or moves it aside.
        if (errnoOf(undoError) !== 'ENOENT') this.deps.log.warn({ err: undoError }, 'a file could not be put back');
      }
      waiting.reject(asSpaceError(error, waiting.size));
    }
  }

  private announce(ref: BlobRef): void {
    this.listeners.tell(ref, (error) => this.deps.log.error({ err: error }, 'a listener for new blobs failed'));
  }
}

/** How many of those who wait go into the next batch. */
function groupLength(waiting: readonly Waiting[]): number {
  let length = 0;
  let bytes = 0;
  for (const one of waiting) {
    length += 1;
    if ('bytes' in one) bytes += one.size;
    if (length === GROUP_MAX || bytes >= GROUP_BYTES_MAX) break;
  }
  return length;
}
