/**
 * The folders of one blob store: which has each blob, and which gets the next. Locations are not stored, because
 * startup lists every folder anyway. With one folder, every answer is that folder.
 */
import { sep } from 'node:path';
import type { BlobId, BlobRef } from './blob.js';
import type { BlobIndex } from './blob-index.js';
import { chooseFolder, type FileToPlace, getWorkSpaceBytes, sumRoomBytes } from './folder-choice.js';
import type { DiskSpaceOptions } from './space.js';
import { FIRST_FOLDER_ID, type FolderOutage, StorageFolder, type StorageFolderDeps } from './storage-folder.js';

/** The damage of a blob whose folder is missing. It is noted only in memory. */
export const FOLDER_AWAY_REASON = 'its storage folder is not available';

export interface StorageFolderSetDeps extends Pick<StorageFolderDeps, 'clock' | 'random' | 'disk' | 'log'> {
  index: Pick<BlobIndex, 'has' | 'bytes' | 'blobs' | 'damage' | 'noteDamage'>;
}

export class StorageFolderSet {
  readonly first: StorageFolder;
  readonly added: StorageFolder[] = [];
  /** The last outage of each folder that was abandoned or has moved, which jobs that still run may have noticed. */
  readonly removedOutages: FolderOutage[] = [];

  constructor(
    private readonly deps: StorageFolderSetDeps,
    private readonly options: DiskSpaceOptions,
    root: string,
  ) {
    this.first = this.create({ id: FIRST_FOLDER_ID, path: root, root, use: 'open' });
  }

  get all(): StorageFolder[] {
    return [this.first, ...this.added];
  }

  get hasSeveral(): boolean {
    return this.added.length > 0;
  }

  create(record: ConstructorParameters<typeof StorageFolder>[1], watch?: StorageFolderDeps['watch']): StorageFolder {
    const storedBytes = () => this.deps.index.bytes + this.reservedBytes - folder.space.reserved;
    const deps = { ...this.deps, storedBytes, ...(watch && { watch }) };
    const folder: StorageFolder = new StorageFolder(deps, record, this.options);
    return folder;
  }

  /** Returns the folder from which a blob is read. */
  of(id: BlobId): StorageFolder {
    for (const folder of this.added) if (folder.blobs.has(id)) return folder;
    return this.first;
  }

  /** Returns the added folder that contains a path, and otherwise the first folder. */
  containing(path: string): StorageFolder {
    return this.added.find(({ root }) => path.startsWith(root + sep)) ?? this.first;
  }

  assign({ blob, size }: BlobRef, folder: StorageFolder): void {
    this.release(blob);
    if (folder.isFirst) return;
    folder.blobs.set(blob, size);
    folder.bytes += size;
  }

  release(id: BlobId): void {
    for (const folder of this.added) {
      folder.bytes -= folder.blobs.get(id) ?? 0;
      folder.blobs.delete(id);
    }
  }

  /** Completes an assignment after the blob's commit, during which the folder may have gone missing. */
  confirm(ref: BlobRef, folder: StorageFolder): void {
    if (!this.deps.index.has(ref.blob)) this.release(ref.blob);
    else if (folder.isReadable) this.assign(ref, folder);
    else this.noteAway(ref);
  }

  noteAway({ blob, size }: BlobRef): void {
    this.deps.index.noteDamage({ id: blob, size, reason: FOLDER_AWAY_REASON });
  }

  isAway(id: BlobId): boolean {
    return this.deps.index.damage(id)?.reason === FOLDER_AWAY_REASON;
  }

  /** Whether the disk of one of the blobs went missing in the last `ms`, so that a tool may have read too little. */
  async wasAnyAway(ids: readonly BlobId[], ms: number): Promise<boolean> {
    const since = this.deps.clock.monotonic() - ms;
    const used = this.added.filter(({ blobs, surplus }) => ids.some((id) => blobs.has(id) || surplus.has(id)));
    await Promise.all(used.map((folder) => folder.check()));
    const outages = [...this.added.flatMap(({ outage }) => outage ?? []), ...this.removedOutages];
    return ids.some((id) => this.isAway(id) || outages.some(({ at, blobs }) => at > since && blobs.has(id)));
  }

  contentOf(folder: StorageFolder): { files: number; bytes: number } {
    if (!folder.isFirst) return { files: folder.blobs.size, bytes: folder.bytes };
    const { blobs, bytes } = this.deps.index;
    return {
      files: Math.max(0, blobs - this.added.reduce((sum, one) => sum + one.blobs.size, 0)),
      bytes: Math.max(0, bytes - this.added.reduce((sum, one) => sum + one.bytes, 0)),
    };
  }

  /** Returns the folder for a new file. If none has space, that is the first one, whose own check then decides. */
  async choose(file: FileToPlace): Promise<StorageFolder> {
    return (this.hasSeveral ? await this.chooseAmong(file, () => true) : undefined) ?? this.first;
  }

  /** Returns an allowed folder with space whose disk has just responded and taken a file. */
  async chooseAmong(file: FileToPlace, isAllowed: (folder: StorageFolder) => boolean) {
    for (;;) {
      const folder = chooseFolder(this.listCandidates(isAllowed), file)?.folder;
      await folder?.check();
      if (folder?.takesFiles) await folder.guard(folder.refusal.tryWrite()).catch(() => {});
      if (folder === undefined || folder.takesFiles) return folder;
    }
  }

  /** Passes on the result of a write to `file`. If its disk refuses it, later files go to the other folders. */
  watchWrite<T>(file: string, write: Promise<T>): Promise<T> {
    return this.hasSeveral ? this.containing(file).refusal.watch(write) : write;
  }

  /** Runs a write that can be repeated, in the next folder whenever a disk refuses it or is lost meanwhile. */
  async writeAnywhere<T>(file: FileToPlace, write: (folder: StorageFolder) => Promise<T>): Promise<T> {
    const failed = new Set<StorageFolder>();
    for (let folder = await this.choose(file); ; ) {
      try {
        return await write(folder);
      } catch (error) {
        await folder.check();
        if (folder.isWritable && folder.refusal.reason === undefined) throw error;
        failed.add(folder);
        folder = (await this.chooseAmong(file, (one) => !failed.has(one))) ?? this.first;
        if (failed.has(folder)) throw error;
      }
    }
  }

  /** Returns a folder into which a file of that file system may be cloned or linked, and otherwise the first one. */
  onDevice(device: number): StorageFolder {
    return this.all.find((one) => one.takesFiles && one.disk?.device === device) ?? this.first;
  }

  /** Returns the free space of the allowed folders that take new files. */
  room(isAllowed: (folder: StorageFolder) => boolean = () => true): number {
    return this.hasSeveral ? sumRoomBytes(this.listCandidates(isAllowed)) : this.first.space.room();
  }

  roomForCopies(): number {
    if (!this.hasSeveral) return this.first.space.roomForCopies();
    const offered = (this.options.capacityBytes ?? Number.POSITIVE_INFINITY) - this.deps.index.bytes;
    return Math.max(0, Math.min(this.room(), offered - this.reservedBytes));
  }

  get workBytes(): number {
    return getWorkSpaceBytes(this.first.disk?.sizeBytes ?? 0);
  }

  private get reservedBytes(): number {
    return this.added.reduce((sum, { space }) => sum + space.reserved, this.first.space.reserved);
  }

  private listCandidates(isAllowed: (folder: StorageFolder) => boolean) {
    return this.all
      .filter((folder) => folder.takesFiles && isAllowed(folder))
      .map((folder) => {
        const device = folder.disk?.device;
        const workBytes = device === this.first.disk?.device ? this.workBytes : 0;
        return { folder, isFirst: folder.isFirst, roomBytes: folder.space.room(), workBytes, device };
      });
  }
}
