/**
 * One folder of the blob store: what it holds, and the state of its disk. The first folder is assumed to work.
 * An added one changes freely between these states, as its probes report:
 * - ok: read, and written once it has been scanned;
 * - read-only: only read, also because another data folder owns it;
 * - missing, unresponsive: its files count as absent.
 */

import { setMaxListeners } from 'node:events';
import { basename, join } from 'node:path';
import type { Clock } from '../runtime/clock.js';
import type { Logger } from '../runtime/logging/logger.js';
import { type Random, randomHex } from '../runtime/random.js';
import { raceWithAbortSignal, runWithTimeout } from '../runtime/waiting/deadline.js';
import { Semaphore } from '../runtime/waiting/semaphore.js';
import type { BlobId } from './blob.js';
import type { DiskMeasurement, DiskOperations } from './disk.js';
import type { FolderProbe } from './folder-marker.js';
import type { AddedFolderRecord } from './location-file.js';
import type { StorageOwnership } from './ownership/storage-ownership.js';
import { FIRST_FOLDER_ID } from './record-table.js';
import { type DiskSpaceOptions, DiskSpaceTracker } from './space.js';
import { storageErrors } from './storage-errors.js';
import { WriteRefusal } from './write-refusal.js';

/** The id of a part of a shared folder that another data folder owns. It is read like an added folder, but not saved as one. */
export const FOREIGN_SHARE_ID = 'shared';
/** Time limit for a probe. Generous, because probes share Node's I/O threads with long fsyncs on other disks. */
export const FOLDER_PROBE_MS = 30_000;
const FIRST_FOLDER_LOOKUPS_MAX = 16;
/** The end of a blob's path, from the name of its storage folder's root. */
const PATH_END_PATTERN = /(?<=\/)[^/]{1,255}\/[a-z2-7]{2}\/bafkr4i[a-z2-7]{52}/g;

export type FolderHealth = FolderProbe['health'];

/** A file that the store does not read: the old copy of a moved blob, a duplicate, or a deleted blob. */
export interface SurplusFile {
  /** The monotonic time until which the file's path may have been given out. */
  since: number;
  /** Whether the copy that replaces this one was verified when it was made. */
  isReplaced?: boolean;
  /** Whether this copy has failed verification, so that it need not be read again. */
  isCorrupt?: boolean;
}

/** When a disk was lost, in monotonic time, and what it held. */
export interface FolderOutage {
  at: number;
  place: string;
  root: string;
  /** The blobs that it had, but whose records do not name it any more. If there are too many, any blob may be one. */
  others: Set<BlobId> | 'any';
}

export interface StorageFolderDeps {
  clock: Clock;
  random: Random;
  log: Logger;
  disk: Pick<DiskOperations, 'freeBytes'>;
  /** The bytes that count against `capacityBytes`, apart from this folder's reservations. */
  storedBytes(): number;
  /** Absent for the first folder. */
  watch?: { probe(): Promise<FolderProbe | undefined>; onChange(before: FolderHealth): void; signal: AbortSignal };
}

export class StorageFolder {
  readonly id: string;
  /** The name by which records refer to this folder. */
  readonly place: string;
  /** The path that the administrator knows. */
  readonly path: string;
  /** The folder that has the store's layout. */
  readonly root: string;
  use: AddedFolderRecord['use'];
  health: FolderHealth;
  reason = 'it has not been checked yet';
  /** Whether the folder has been tidied, and its pending deletions loaded, since the health last changed. */
  isScanned: boolean;
  /** Whether the files have been compared with the records since then. */
  isCompared = false;
  /** Why the last comparison could not cover all of the folder. */
  comparisonProblem: string | undefined;
  /** Whether `surplus` includes the old copies from before the start, which the first comparison finds. */
  isSurplusKnown = false;
  /** Whether the folder's blobs are available again, and have yet to be announced. */
  hasReturned = false;
  disk: DiskMeasurement | undefined;
  /** The empty folder above a `path` that does not exist. */
  mountPoint: string | undefined;
  /** The number of blobs that are about to be recorded as being here. */
  receiving = 0;
  /** Limits concurrent looks at single files, which on a hung disk would occupy all of Node's I/O threads. */
  readonly lookups: Semaphore;
  readonly surplus = new Map<BlobId, SurplusFile>();
  outage: FolderOutage | undefined;
  /** Set by each scan, because a job cannot delete its staged inputs while the disk is missing or read-only. */
  mayHaveStagedInputs = false;
  /** Whether the folder has left the store. It then stays missing, so that a move in progress cannot end there. */
  isRemoved = false;
  /** When this process began to hide the folder from jobs, in monotonic time. */
  readonly knownSince: number;
  /** Why emptying does not advance. */
  obstacle: string | undefined;
  readonly space: DiskSpaceTracker;
  readonly refusal: WriteRefusal;
  /** Absent for a folder inside the data folder. */
  ownership: StorageOwnership | undefined;
  /** Bytes written since the last probe began. Asking a hung disk for its free space would block the process. */
  private writtenBytes = 0;
  private presence = createPresence();
  private checking: Promise<void> | undefined;
  private probing: Promise<FolderProbe | undefined> | undefined;

  constructor(
    private readonly deps: StorageFolderDeps,
    { id, path, use, root }: AddedFolderRecord & { root: string },
    options: DiskSpaceOptions,
  ) {
    this.id = id;
    this.place = id === FOREIGN_SHARE_ID ? `${id}:${path}` : id;
    this.lookups = new Semaphore(this.isFirst ? FIRST_FOLDER_LOOKUPS_MAX : 1);
    this.path = path;
    this.use = use;
    this.root = root;
    this.knownSince = deps.clock.monotonic();
    this.health = this.isFirst ? 'ok' : 'missing';
    this.isScanned = this.isFirst;
    this.refusal = new WriteRefusal({
      clock: deps.clock,
      tempFile: () => this.tempFile(),
      onChange: () => {
        const { reason } = this.refusal;
        if (reason === undefined) deps.log.info({ folder: path }, 'a storage folder takes new files again');
        else deps.log.warn({ folder: path, reason }, 'a storage folder takes no new files');
      },
    });
    this.space = new DiskSpaceTracker(
      {
        freeBytes: () => this.freeBytes,
        storedBytes: deps.storedBytes,
        onWritten: (bytes) => {
          this.writtenBytes += bytes;
        },
      },
      options,
    );
  }

  get isFirst(): boolean {
    return this.id === FIRST_FOLDER_ID;
  }

  get isReadable(): boolean {
    return this.health === 'ok' || this.health === 'read-only';
  }

  /** Whether the folder may have files that cannot be seen now. */
  get isAway(): boolean {
    return !this.isReadable && this.use !== 'emptied';
  }

  get awaitsComparison(): boolean {
    return this.isReadable && !this.isCompared && this.comparisonProblem === undefined;
  }

  get isWritable(): boolean {
    return this.health === 'ok' && this.isScanned;
  }

  get takesFiles(): boolean {
    return this.isWritable && this.use === 'open' && this.refusal.reason === undefined;
  }

  get freeBytes(): number {
    if (this.isFirst) return this.health === 'ok' ? this.deps.disk.freeBytes(this.root) : 0;
    return Math.max(0, (this.disk?.freeBytes ?? 0) - this.writtenBytes);
  }

  fileOf(id: BlobId): string {
    return `${this.root}/${id.slice(-2)}/${id}`;
  }

  quarantineFileOf(id: BlobId): string {
    return join(this.root, 'quarantine', id);
  }

  partialFilesOf(id: BlobId): { data: string; bitmap: string } {
    const base = join(this.root, 'partial', id);
    return { data: `${base}.data`, bitmap: `${base}.chunks` };
  }

  /** Returns the files that a blob may leave here besides its own. */
  remnantsOf(id: BlobId): string[] {
    const { data, bitmap } = this.partialFilesOf(id);
    return [bitmap, data, this.quarantineFileOf(id)];
  }

  tempFile(): string {
    return join(this.root, 'tmp', randomHex(this.deps.random, 12));
  }

  noteSurplus(id: BlobId): void {
    if (!this.surplus.has(id)) this.surplus.set(id, { since: this.deps.clock.monotonic() });
  }

  /** Runs `work`, which records a blob as being here. The folder does not count as empty meanwhile. */
  async whileReceiving(work: () => Promise<void>): Promise<void> {
    this.receiving += 1;
    try {
      await work();
    } finally {
      this.receiving -= 1;
    }
  }

  /**
   * Waits for an operation on the disk, but no longer than the disk is present.
   * @throws `storage/unavailable`
   */
  guard<T>(work: Promise<T>): Promise<T> {
    return this.isFirst ? work : raceWithAbortSignal(work, this.presence.signal);
  }

  /** Updates the health with a probe that begins after this call. Never rejects. */
  async check(): Promise<void> {
    if (this.deps.watch === undefined) return;
    await this.checking;
    this.checking ??= this.probe(this.deps.watch).finally(() => {
      this.checking = undefined;
    });
    await this.checking;
  }

  private async probe({ probe, onChange, signal }: NonNullable<StorageFolderDeps['watch']>): Promise<void> {
    // A probe of a hung disk occupies an I/O thread, so there is never a second one.
    if (this.probing !== undefined) return;
    const written = this.writtenBytes;
    const probing = probe().finally(() => {
      this.probing = undefined;
    });
    this.probing = probing;
    const found = await runWithTimeout(this.deps.clock, FOLDER_PROBE_MS, signal, (limit) =>
      raceWithAbortSignal(probing, limit),
    ).catch((): FolderProbe => ({ health: 'unresponsive', reason: 'its disk is not responding' }));
    if (found === undefined || signal.aborted || this.isRemoved) return;
    const before = this.health;
    this.health = found.health;
    this.mountPoint = 'disk' in found ? undefined : found.mountPoint;
    if ('disk' in found) {
      this.disk = found.disk;
      this.writtenBytes -= written;
      this.reason = explainReadOnlyFolder(this.ownership?.otherOwner, this.id);
      if (this.presence.signal.aborted) this.presence = createPresence();
    } else {
      this.reason = found.reason;
      this.presence.abort(storageErrors('unavailable', { folder: this.path, reason: found.reason }));
    }
    if (before === found.health) return;
    this.isScanned = false;
    this.isCompared = false;
    this.comparisonProblem = undefined;
    onChange(before);
  }
}

export type BlobPathMatcher = (root: string, id: BlobId) => boolean;

/** Returns a test of whether one of the texts contains the path of a blob in a storage folder. */
export function createBlobPathMatcher(texts: Iterable<string>): BlobPathMatcher {
  const ends = new Set<string>();
  for (const text of texts) for (const [end] of text.matchAll(PATH_END_PATTERN)) ends.add(end);
  return (root, id) => ends.has(`${basename(root)}/${id.slice(-2)}/${id}`);
}

function explainReadOnlyFolder(otherOwner: string | undefined, id: string): string {
  if (otherOwner !== undefined)
    return `it belongs to ${otherOwner}, and what that deletes will be missing here; a rehearsal needs no change, but if this data folder replaces that one, stop that and run \`galaxy-node storage take-over\``;
  return id === FOREIGN_SHARE_ID ? 'the node writes there only after a restart' : 'it is read-only for the node';
}

/** Every operation on the disk listens to this signal, so Node's listener leak warning is disabled. */
function createPresence(): AbortController {
  const presence = new AbortController();
  setMaxListeners(0, presence.signal);
  return presence;
}
