/**
 * The index of local blobs: which are available, and why the others are not. Records are read on demand
 * (record-table.ts). Manifests have their own namespace so that scans do not read them, and very large ones are split.
 * A small blob's content is also stored in a row until its file is synced (backlog.ts). A recorded blob is damaged if
 * - its record says that it is quarantined;
 * - a note in memory says that its file was not found;
 * - it is stranded: its record names a folder that is missing or unknown. That takes no memory, however much is lost.
 * The synchronous methods throw while the store is being reopened, unless `records.read` has cached the record.
 */

import type { KeyValueWriteOp } from '../runtime/store/store.js';
import type { BlobId, BlobRef, BlobRefWithLastKeptTime, DamagedBlob } from './blob.js';
import { blobErrors } from './errors.js';
import { getBlobManifestByteLength, hashSmallBlob } from './manifest.js';
import {
  BLOB_INDEX_DB_NAMESPACE,
  type BlobRecord,
  type BlobRecordStore,
  BlobRecordTable,
  FIRST_FOLDER_ID,
  getRecordPlace,
  parseBlobRecord,
  QUARANTINE_PLACE,
  type RecordChange,
  type RecordEdit,
  type RecordTableLimits,
} from './record-table.js';
import { type FileTotals, RecordTally } from './record-tally.js';
import type { SmallFileIo } from './small-files.js';

export { BLOB_INDEX_DB_NAMESPACE };
export const BLOB_MANIFEST_DB_NAMESPACE = 'blob-manifest';
export const SMALL_BLOB_CONTENT_DB_NAMESPACE = 'blob-bytes';
/** Maximum size of a small blob, for which writing the content twice is cheaper than syncing its file and folder. */
export const SMALL_BLOB_BYTES_MAX = 32 * 1024;
/** Takes the place of a folder in the record of a file that was not found. */
const NO_FOLDER = 'none';
const PIECE_BYTES = 1024 * 1024;

export interface BlobIndexLimits extends RecordTableLimits {
  /** The number of damaged blobs of each kind, missing or stranded, that are kept in memory. */
  listedDamages: number;
  /** A store with at most this many records is compared with its folders before it serves. */
  smallStoreRecords: number;
  /** The pause after each page of a comparison in the background. */
  pauseMs: number;
}

export const BLOB_INDEX_LIMITS: BlobIndexLimits = {
  cachedRecords: 100_000,
  pageSize: 256,
  listedDamages: 10_000,
  smallStoreRecords: 5000,
  pauseMs: 1,
};

/** The cache has one record for this many bytes of the account cache, about one for each record there. */
const ACCOUNT_CACHE_BYTES_PER_RECORD = 2560;

/** A node that has little memory for accounts also caches fewer records of files. */
export function fitBlobIndexToMemory(accountCacheBytes: number): BlobIndexLimits {
  const fitting = Math.floor(accountCacheBytes / ACCOUNT_CACHE_BYTES_PER_RECORD);
  return { ...BLOB_INDEX_LIMITS, cachedRecords: Math.min(BLOB_INDEX_LIMITS.cachedRecords, fitting) };
}

/** For callers that rely on `has` and `damaged` as soon as the store is open. */
export const BLOCKING_BLOB_INDEX_LIMITS: BlobIndexLimits = {
  ...BLOB_INDEX_LIMITS,
  listedDamages: Number.POSITIVE_INFINITY,
  smallStoreRecords: Number.POSITIVE_INFINITY,
};

export interface BlobToIndex extends BlobRef {
  manifest: Uint8Array;
  /** The blob's content, if its file has not been synced. */
  bytes?: Uint8Array;
  /** The storage folder that has the file. Defaults to the first. */
  place?: string | undefined;
}

export interface BlobIndexDeps {
  store: BlobRecordStore;
  files?: Pick<SmallFileIo, 'either'>;
}

export class BlobIndex {
  readonly records: BlobRecordTable;
  /** Returns why the blobs of a storage folder are stranded, if they are. */
  explainStranded: (place: string) => string | undefined = () => undefined;
  private readonly notes = new Map<BlobId, { damage: DamagedBlob; record: BlobRecord | undefined }>();
  private readonly notedTally = new RecordTally();
  /** The quarantined and stranded blobs that have been seen. */
  private readonly seenDamaged = new Map<BlobId, BlobRecord>();
  /** Blobs whose records are being deleted. */
  private readonly leaving = new Set<BlobId>();

  private constructor(
    private readonly deps: BlobIndexDeps,
    private readonly limits: BlobIndexLimits,
  ) {
    this.records = new BlobRecordTable(deps.store, limits);
    this.records.changes.add((change) => this.follow(change));
  }

  static async open(deps: BlobIndexDeps, limits: BlobIndexLimits): Promise<BlobIndex> {
    const index = new BlobIndex(deps, limits);
    await index.records.open();
    return index;
  }

  get blobs(): number {
    return this.sumPlaces((reason) => reason === undefined).files;
  }

  get bytes(): number {
    return this.sumPlaces((reason) => reason === undefined).bytes;
  }

  get hasStranded(): boolean {
    return this.sumPlaces((reason) => reason !== undefined && reason !== QUARANTINE_PLACE).files > 0;
  }

  /** Counts the blobs of a storage folder, apart from those whose files were not found. */
  totalsOf(place: string): FileTotals {
    const [recorded, noted] = [this.records.tally.totalsOf(place), this.notedTally.totalsOf(place)];
    return { files: Math.max(0, recorded.files - noted.files), bytes: Math.max(0, recorded.bytes - noted.bytes) };
  }

  countStranded(reason: string): FileTotals {
    return this.sumPlaces((other) => other === reason);
  }

  /** Counts the damaged blobs, except those that are stranded for the given reason. */
  countDamaged(except?: string): FileTotals {
    const sum = this.sumPlaces((reason) => reason !== undefined && reason !== except);
    for (const { files, bytes } of this.notedTally.totals.values()) {
      sum.files += files;
      sum.bytes += bytes;
    }
    return sum;
  }

  has(id: BlobId): boolean {
    return this.findAvailable(id) !== undefined;
  }

  size(id: BlobId): number | undefined {
    return this.findAvailable(id)?.size;
  }

  /** Returns the storage folder of an available blob. */
  placeOf(id: BlobId): string | undefined {
    const record = this.findAvailable(id);
    return record && getRecordPlace(record);
  }

  damage(id: BlobId): DamagedBlob | undefined {
    return this.describeDamage(id, this.records.get(id));
  }

  isNoted(id: BlobId): boolean {
    return this.notes.has(id);
  }

  /** Returns the damaged blobs that have been seen, with a limited number of stranded ones. */
  damaged(): DamagedBlob[] {
    for (const [id, record] of this.seenDamaged) if (!this.explainRecord(record)) this.seenDamaged.delete(id);
    const ids = new Set([...this.seenDamaged.keys(), ...this.notes.keys()]);
    return [...ids].flatMap((id) => this.describeDamage(id, this.seenDamaged.get(id)) ?? []);
  }

  /** Lists the damaged blobs. Without `among`, it scans the records, but only if `damaged` lacks some. */
  async *listDamaged(among?: ReadonlySet<BlobId>, signal?: AbortSignal): AsyncGenerator<DamagedBlob, void, undefined> {
    if (among !== undefined) {
      for (const id of among) {
        const damage = this.describeDamage(id, await this.records.read(id));
        if (damage) yield damage;
      }
      return;
    }
    const seen = this.damaged();
    if (seen.length >= this.countDamaged().files) return yield* seen;
    for await (const page of this.records.pages()) {
      signal?.throwIfAborted();
      for (const [id, record] of page) {
        const damage = this.observe(id, record) && this.damage(id);
        if (damage) yield damage;
      }
    }
  }

  /** Returns whether a scanned record is that of a damaged blob, which `damaged` then includes if it can. */
  observe(id: BlobId, scanned: BlobRecord): boolean {
    if (this.describeDamage(id, scanned) === undefined) return false;
    if (this.mayList(scanned)) this.findAvailable(id);
    return true;
  }

  /** Records new blobs in one fsynced batch. */
  record(blobs: readonly BlobToIndex[], addedAt: number): Promise<void> {
    const edits = blobs.map(({ blob, size, manifest, bytes, place }): RecordEdit => {
      const ops: KeyValueWriteOp[] = [];
      if (bytes !== undefined) ops.push({ ns: SMALL_BLOB_CONTENT_DB_NAMESPACE, key: blob, value: bytes });
      for (let start = 0, piece = 0; start < manifest.length; start += PIECE_BYTES, piece++) {
        const value = manifest.subarray(start, start + PIECE_BYTES);
        ops.push({ ns: BLOB_MANIFEST_DB_NAMESPACE, key: pieceKey(blob, piece), value });
      }
      const change = () => withPlace({ size, addedAt, state: 'here' }, place);
      return { id: blob, change, ops, onSaved: () => this.undoDamage(blob) };
    });
    return this.records.edit(edits);
  }

  /** Records that a blob's file is in another storage folder. Does nothing to a quarantined or deleted blob. */
  relocate(id: BlobId, place: string): Promise<void> {
    const change: RecordEdit['change'] = (record) =>
      record?.state === 'here' && getRecordPlace(record) !== place ? withPlace(record, place) : record;
    return this.records.edit([{ id, change }]);
  }

  async manifestBytes(id: BlobId): Promise<Uint8Array> {
    await this.records.read(id);
    const size = this.size(id);
    if (size === undefined) throw blobErrors('not-found', { blob: id });
    const length = getBlobManifestByteLength(size);
    const pieces: Uint8Array[] = [];
    for (let start = 0, piece = 0; start < length; start += PIECE_BYTES, piece++) {
      const bytes = await this.get(BLOB_MANIFEST_DB_NAMESPACE, pieceKey(id, piece), size);
      if (bytes === undefined) throw blobErrors('bad-manifest', { blob: id, reason: 'part of it is missing' });
      pieces.push(bytes);
    }
    return pieces.length === 1 ? (pieces[0] as Uint8Array) : new Uint8Array(Buffer.concat(pieces));
  }

  /** Returns a small blob's content from its store row. Undefined if there is no row or it does not match the id. */
  async row(id: BlobId): Promise<Uint8Array | undefined> {
    const bytes = await this.deps.store.get(SMALL_BLOB_CONTENT_DB_NAMESPACE, id);
    return bytes !== undefined && hashSmallBlob(bytes).blob === id ? bytes : undefined;
  }

  async *rowIds(): AsyncGenerator<BlobId, void, undefined> {
    for await (const [id] of this.deps.store.iterate(SMALL_BLOB_CONTENT_DB_NAMESPACE)) yield id;
  }

  async dropRows(ids: readonly BlobId[]): Promise<void> {
    if (ids.length > 0)
      await this.deps.store.commit(ids.map((key) => ({ ns: SMALL_BLOB_CONTENT_DB_NAMESPACE, key, delete: true })));
  }

  /** Returns when the blob was stored or its retention was last renewed. Undefined if the blob is absent. */
  async keptAt(id: BlobId): Promise<number | undefined> {
    await this.records.read(id);
    return this.findAvailable(id)?.addedAt;
  }

  /**
   * Renews the blobs' retention timestamps, which protects them from deletion for a grace period. Even a recent one is
   * renewed, because an early deletion compares it with the time of a purge.
   */
  async promise(ids: readonly BlobId[], now: number): Promise<void> {
    const change: RecordEdit['change'] = (record) => (record?.state === 'here' ? { ...record, addedAt: now } : record);
    const edits: RecordEdit[] = [];
    for (const id of ids) {
      const keptAt = await this.keptAt(id);
      if (keptAt !== undefined && keptAt !== now) edits.push({ id, change });
    }
    await this.records.edit(edits);
  }

  /** Removes a blob from the index: immediately for readers, and durably once the promise resolves. */
  async forget(id: BlobId): Promise<void> {
    const size = this.size(id);
    if (size !== undefined) await this.deleteRecord(id, size);
  }

  async forgetDamage(id: BlobId): Promise<void> {
    const damage = this.damage(id);
    if (damage === undefined) return;
    await this.deleteRecord(id, damage.size);
    this.undoDamage(id);
  }

  /** Marks a blob as quarantined. The record is retained to show that this node should have the blob. */
  recordDamage({ id, size, reason }: DamagedBlob, addedAt: number): Promise<void> {
    return this.records.edit([{ id, change: () => ({ size, addedAt, state: 'quarantined', reason }) }]);
  }

  /** Marks a blob as damaged in memory only, since a missing file may reappear at the next start (a late mount). */
  noteDamage(damage: DamagedBlob): void {
    const record = this.records.get(damage.id);
    this.undoDamage(damage.id);
    this.notes.set(damage.id, { damage, record });
    if (record !== undefined) this.notedTally.add(damage.id, getRecordPlace(record), record.size, 1);
  }

  /** Like `noteDamage`, but strands the blob if memory has too many notes. `relocate` brings it back. */
  async noteMissing(damage: DamagedBlob): Promise<void> {
    if (this.notes.size < this.limits.listedDamages) this.noteDamage(damage);
    else await this.relocate(damage.id, NO_FOLDER);
  }

  /** Reverts `noteDamage`. */
  undoDamage(id: BlobId): void {
    const record = this.notes.get(id)?.record;
    this.notes.delete(id);
    if (record !== undefined) this.notedTally.add(id, getRecordPlace(record), record.size, -1);
  }

  /** Lists the available blobs in id order. Changes during iteration may or may not be included. */
  async *list(after?: BlobId): AsyncGenerator<BlobRefWithLastKeptTime, void, undefined> {
    for await (const page of this.records.pages(after)) {
      for (const [blob, scanned] of page) {
        const record = this.records.refresh(blob, scanned);
        if (record && this.isAvailable(blob, record)) yield { blob, size: record.size, keptAt: record.addedAt };
      }
    }
  }

  /** Lists the available and the damaged blobs in id order. */
  async *listRecorded(): AsyncGenerator<BlobRef, void, undefined> {
    for await (const page of this.records.pages()) for (const [blob, { size }] of page) yield { blob, size };
  }

  private findAvailable(id: BlobId): BlobRecord | undefined {
    const record = this.records.get(id);
    if (record === undefined || this.isAvailable(id, record)) return record;
    this.rememberIfDamaged(id, record);
    return undefined;
  }

  private isAvailable(id: BlobId, record: BlobRecord): boolean {
    return !this.leaving.has(id) && !this.notes.has(id) && this.explainRecord(record) === undefined;
  }

  private describeDamage(id: BlobId, record: BlobRecord | undefined): DamagedBlob | undefined {
    if (this.leaving.has(id)) return undefined;
    const noted = this.notes.get(id)?.damage;
    if (noted !== undefined || record === undefined) return noted;
    const reason = this.explainRecord(record);
    return reason === undefined ? undefined : { id, size: record.size, reason };
  }

  private explainRecord({ state, reason = 'unknown', folder }: BlobRecord): string | undefined {
    if (state === 'quarantined') return reason;
    return folder === undefined ? undefined : this.explainStranded(folder);
  }

  private mayList({ state }: BlobRecord): boolean {
    return state === 'quarantined' || this.seenDamaged.size < this.limits.listedDamages;
  }

  private rememberIfDamaged(id: BlobId, record: BlobRecord): void {
    if (this.explainRecord(record) !== undefined && this.mayList(record)) this.seenDamaged.set(id, record);
  }

  private follow({ id, before, after }: RecordChange): void {
    if ((before && getRecordPlace(before)) !== (after && getRecordPlace(after))) this.undoDamage(id);
    this.seenDamaged.delete(id);
    if (after !== undefined) this.rememberIfDamaged(id, after);
  }

  /** Sums the places that are selected by the reason for which their blobs are unavailable. */
  private sumPlaces(isCounted: (reason: string | undefined) => boolean): FileTotals {
    const sum = { files: 0, bytes: 0 };
    for (const place of this.records.tally.totals.keys()) {
      if (!isCounted(place === QUARANTINE_PLACE ? place : this.explainStranded(place))) continue;
      const { files, bytes } = this.totalsOf(place);
      sum.files += files;
      sum.bytes += bytes;
    }
    return sum;
  }

  private async deleteRecord(id: BlobId, size: number): Promise<void> {
    this.leaving.add(id);
    try {
      await this.records.edit([{ id, change: () => undefined, ops: removalOps(id, size) }]);
    } finally {
      this.leaving.delete(id);
    }
  }

  /** Reads a store row, synchronously for small blobs where that is faster, since they are read in large numbers. */
  private get(ns: string, key: string, blobSize: number): Promise<Uint8Array | undefined> {
    const { store, files } = this.deps;
    const inThread = () => store.get(ns, key);
    if (blobSize > SMALL_BLOB_BYTES_MAX || files === undefined) return inThread();
    // Fall back to the asynchronous `get`, which waits if the store is being reopened.
    return files.either(() => store.getSync(ns, key), inThread).catch(inThread);
  }
}

/** Returns the blob, intact or damaged, that a store row records. Undefined if the row is not a blob record. */
export function parseBlobRecordRow({ ns, key }: { ns: string; key: string }, value: Uint8Array): BlobRef | undefined {
  return ns === BLOB_INDEX_DB_NAMESPACE ? { blob: key, size: parseBlobRecord(key, value).size } : undefined;
}

/** Returns the id of the small blob whose content a store row holds. Undefined for other rows. */
export function getSmallBlobIdFromDbKey({ ns, key }: { ns: string; key: string }): BlobId | undefined {
  return ns === SMALL_BLOB_CONTENT_DB_NAMESPACE ? key : undefined;
}

function pieceKey(id: BlobId, piece: number): string {
  return `${id}/${String(piece).padStart(6, '0')}`;
}

function withPlace(record: BlobRecord, place: string | undefined): BlobRecord {
  return { ...record, folder: place === FIRST_FOLDER_ID ? undefined : place };
}

function removalOps(id: BlobId, size: number): KeyValueWriteOp[] {
  const ops: KeyValueWriteOp[] = [];
  if (size <= SMALL_BLOB_BYTES_MAX) ops.push({ ns: SMALL_BLOB_CONTENT_DB_NAMESPACE, key: id, delete: true });
  for (let start = 0, piece = 0; start < getBlobManifestByteLength(size); start += PIECE_BYTES, piece++) {
    ops.push({ ns: BLOB_MANIFEST_DB_NAMESPACE, key: pieceKey(id, piece), delete: true });
  }
  return ops;
}
