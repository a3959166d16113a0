/**
 * The folders of one blob store: which has each blob, and which gets the next. With one folder, every answer is
 * that folder.
 */
import { statSync } from 'node:fs';
import { sep } from 'node:path';
import type { BlobId } from './blob.js';
import type { BlobIndex } from './blob-index.js';
import { chooseFolder, type FileToPlace, getWorkSpaceBytes, sumRoomBytes } from './folder-choice.js';
import { isBlobId } from './manifest.js';
import { FIRST_FOLDER_ID, type RecordChange } from './record-table.js';
import type { DiskSpaceOptions } from './space.js';
import {
  type BlobPathMatcher,
  createBlobPathMatcher,
  type FolderOutage,
  StorageFolder,
  type StorageFolderDeps,
} from './storage-folder.js';

/** The damage of a blob whose folder is missing. */
export const FOLDER_AWAY_REASON = 'its storage folder is not available';
export const MISSING_FILE_REASON = 'its file is missing';
const OUTAGE_BLOBS_MAX = 100_000;

export interface StorageFolderSetDeps extends Pick<StorageFolderDeps, 'clock' | 'random' | 'disk' | 'log'> {
  index: BlobIndex;
}

export class StorageFolderSet {
  readonly first: StorageFolder;
  readonly added: StorageFolder[] = [];
  /** The last outage of each folder that was abandoned or has moved, which jobs that still run may have noticed. */
  readonly removedOutages: FolderOutage[] = [];
  /** Returns texts that contain the paths which jobs were given. */
  listJobTexts: (() => Iterable<string>) | undefined;
  private earlierJobPaths: BlobPathMatcher | undefined;

  constructor(
    private readonly deps: StorageFolderSetDeps,
    private readonly options: DiskSpaceOptions,
    root: string,
  ) {
    this.first = this.create({ id: FIRST_FOLDER_ID, path: root, root, use: 'open' });
    deps.index.explainStranded = (place) => this.explainStranded(place);
    deps.index.records.changes.add((change) => this.followOutages(change));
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
    return (this.hasSeveral && this.findReadable(this.deps.index.placeOf(id))) || this.first;
  }

  /** Looks for a blob's file without the index. It blocks, so it is only for the moments when that cannot be read. */
  findFile(id: BlobId): { path: string; size: number } | undefined {
    if (!isBlobId(id)) return undefined;
    for (const folder of this.all.filter(({ isReadable, surplus }) => isReadable && !surplus.has(id))) {
      const path = folder.fileOf(id);
      const stats = statSync(path, { throwIfNoEntry: false });
      if (stats !== undefined) return { path, size: stats.size };
    }
    return undefined;
  }

  /** Returns the added folder that contains a path, and otherwise the first folder. */
  containing(path: string): StorageFolder {
    return this.added.find(({ root }) => path.startsWith(root + sep)) ?? this.first;
  }

  /** Notes that jobs which are running now may have failed to read the folder's files. */
  noteOutage(folder: StorageFolder): void {
    const others = folder.surplus.size < OUTAGE_BLOBS_MAX ? new Set(folder.surplus.keys()) : 'any';
    folder.outage = { at: this.deps.clock.monotonic(), place: folder.place, root: folder.root, others };
  }

  isAway(id: BlobId): boolean {
    return this.added.some(({ isAway }) => isAway) && this.deps.index.damage(id)?.reason === FOLDER_AWAY_REASON;
  }

  /** Whether the disk of one of the blobs went missing in the last `ms`, so that a tool may have read too little. */
  async wasAnyAway(ids: readonly BlobId[], ms: number): Promise<boolean> {
    const since = this.deps.clock.monotonic() - ms;
    const places = new Set<string | undefined>();
    for (const id of ids) places.add((await this.deps.index.records.read(id))?.folder);
    // A job from before the start may read an old copy, which no record names and the comparison may not have seen.
    if (since < this.first.knownSince) {
      for (const { place, root } of [...this.added, ...this.removedOutages])
        if (ids.some((id) => this.mayEarlierJobRead(root, id))) places.add(place);
    }
    const used = this.added.filter(({ place, surplus }) => places.has(place) || ids.some((id) => surplus.has(id)));
    await Promise.all(used.filter(({ isReadable }) => isReadable).map((folder) => folder.check()));
    if (used.some(({ place, isAway }) => isAway && places.has(place))) return true;
    return this.outages.some(
      ({ at, place, others }) =>
        at > since && (places.has(place) || ids.some((id) => others === 'any' || others.has(id))),
    );
  }

  /** Whether a blob had a copy on a disk that was lost, and may be read from another folder since. */
  hasLostCopy(id: BlobId): boolean {
    return this.outages.some(({ others }) => others === 'any' || others.has(id));
  }

  contentOf(folder: StorageFolder): { files: number; bytes: number } {
    return folder.isReadable ? this.deps.index.totalsOf(folder.place) : { files: 0, bytes: 0 };
  }

  /** Whether no blob is read from a folder, or is about to be. */
  isUnused(folder: StorageFolder): boolean {
    return folder.isCompared && folder.receiving === 0 && this.contentOf(folder).files === 0;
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
    for (let folder = await this.choose(file); ;) {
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

  private get outages(): FolderOutage[] {
    return [...this.added.flatMap(({ outage }) => outage ?? []), ...this.removedOutages];
  }

  private mayEarlierJobRead(root: string, id: BlobId): boolean {
    if (this.listJobTexts === undefined) return true;
    this.earlierJobPaths ??= createBlobPathMatcher(this.listJobTexts());
    return this.earlierJobPaths(root, id);
  }

  private findReadable(place: string | undefined): StorageFolder | undefined {
    return this.added.find((folder) => folder.place === place && folder.isReadable);
  }

  private explainStranded(place: string): string | undefined {
    if (place === FIRST_FOLDER_ID || this.findReadable(place) !== undefined) return undefined;
    const isAway = this.added.some((folder) => folder.place === place && folder.isAway);
    return isAway ? FOLDER_AWAY_REASON : MISSING_FILE_REASON;
  }

  private followOutages({ id, before, after }: RecordChange): void {
    if (before?.folder === undefined || before.folder === after?.folder) return;
    for (const outage of this.outages) {
      if (outage.place !== before.folder || outage.others === 'any') continue;
      if (outage.others.add(id).size > OUTAGE_BLOBS_MAX) outage.others = 'any';
    }
  }

  get reservedBytes(): number {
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
