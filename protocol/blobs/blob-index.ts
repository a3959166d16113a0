/**
 * The index of local blobs. Records are in the store; ids and sizes are also in memory (about 130 bytes each), so `has`
 * needs no disk access. Manifests have their own namespace so that startup does not read them, and very large ones are
 * split. A small blob's content is also stored in a row until its file is synced (backlog.ts).
 */
import { z } from 'zod';
import type { KeyValueStore, KeyValueWriteOp } from '../runtime/store/store.js';
import type { BlobId, BlobRef, BlobRefWithLastKeptTime, DamagedBlob } from './blob.js';
import { blobErrors } from './errors.js';
import { getBlobManifestByteLength, hashSmallBlob } from './manifest.js';
import type { SmallFileIo } from './small-files.js';

export const BLOB_INDEX_DB_NAMESPACE = 'blob';
export const BLOB_MANIFEST_DB_NAMESPACE = 'blob-manifest';
export const SMALL_BLOB_CONTENT_DB_NAMESPACE = 'blob-bytes';
/** Maximum size of a small blob, for which writing the content twice is cheaper than syncing its file and folder. */
export const SMALL_BLOB_BYTES_MAX = 32 * 1024;
/** A `Map` takes 2^24 entries. With more records, the index could never be loaded again. */
export const INDEXED_BLOBS_MAX = 16_000_000;
const PIECE_BYTES = 1024 * 1024;
/** Minimum interval between updates of a blob's retention timestamp. */
const RENEWAL_INTERVAL_MS = 60_000;

const recordSchema = z.object({
  size: z.number().int().min(0),
  /** When the blob was stored, or last confirmed to a caller that relies on it. */
  addedAt: z.number(),
  state: z.enum(['here', 'quarantined']),
  reason: z.string().optional(),
});

type BlobRecord = z.output<typeof recordSchema>;

export interface BlobToIndex extends BlobRef {
  manifest: Uint8Array;
  /** The blob's content, if its file has not been synced. */
  bytes?: Uint8Array;
}

export interface BlobIndexDeps {
  store: Pick<KeyValueStore, 'get' | 'iterate' | 'commit'> & Partial<Pick<KeyValueStore, 'getSync'>>;
  files?: Pick<SmallFileIo, 'either'>;
}

export class BlobIndex {
  private readonly sizes = new Map<BlobId, number>();
  private readonly damages = new Map<BlobId, DamagedBlob>();
  /** The damages that are in the store, and not only in memory. */
  private readonly recordedDamages = new WeakSet<DamagedBlob>();
  private total = 0;

  private constructor(private readonly deps: BlobIndexDeps) {}

  static async load(deps: BlobIndexDeps): Promise<BlobIndex> {
    const index = new BlobIndex(deps);
    for await (const [id, value] of deps.store.iterate(BLOB_INDEX_DB_NAMESPACE)) {
      const record = readRecord(id, value);
      if (record.state === 'here') index.remember(id, record.size);
      else {
        const damage = { id, size: record.size, reason: record.reason ?? 'unknown' };
        index.damages.set(id, damage);
        index.recordedDamages.add(damage);
      }
    }
    return index;
  }

  get blobs(): number {
    return this.sizes.size;
  }

  get bytes(): number {
    return this.total;
  }

  has(id: BlobId): boolean {
    return this.sizes.has(id);
  }

  size(id: BlobId): number | undefined {
    return this.sizes.get(id);
  }

  ids(): IterableIterator<BlobId> {
    return this.sizes.keys();
  }

  damage(id: BlobId): DamagedBlob | undefined {
    return this.damages.get(id);
  }

  damaged(): DamagedBlob[] {
    return [...this.damages.values()];
  }

  /** Records new blobs in one fsynced batch. */
  async record(blobs: readonly BlobToIndex[], addedAt: number): Promise<void> {
    const ops: KeyValueWriteOp[] = [];
    for (const { blob, size, manifest, bytes } of blobs) {
      if (bytes !== undefined) ops.push({ ns: SMALL_BLOB_CONTENT_DB_NAMESPACE, key: blob, value: bytes });
      ops.push({ ns: BLOB_INDEX_DB_NAMESPACE, key: blob, value: JSON.stringify({ size, addedAt, state: 'here' }) });
      for (let start = 0, piece = 0; start < manifest.length; start += PIECE_BYTES, piece++) {
        const value = manifest.subarray(start, start + PIECE_BYTES);
        ops.push({ ns: BLOB_MANIFEST_DB_NAMESPACE, key: pieceKey(blob, piece), value });
      }
    }
    await this.deps.store.commit(ops);
    for (const { blob, size } of blobs) {
      this.remember(blob, size);
      this.damages.delete(blob);
    }
  }

  async manifestBytes(id: BlobId): Promise<Uint8Array> {
    const size = this.sizes.get(id);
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
    const size = this.sizes.get(id);
    const value = size === undefined ? undefined : await this.get(BLOB_INDEX_DB_NAMESPACE, id, size);
    return value && readRecord(id, value).addedAt;
  }

  /** Renews the blobs' retention timestamps, which protects them from deletion for a grace period. */
  async promise(ids: readonly BlobId[], now: number): Promise<void> {
    const due: BlobId[] = [];
    for (const id of ids) {
      const keptAt = await this.keptAt(id);
      if (keptAt !== undefined && Math.abs(now - keptAt) >= RENEWAL_INTERVAL_MS) due.push(id);
    }
    const ops = due.flatMap((id): KeyValueWriteOp[] => {
      const size = this.sizes.get(id);
      // The blob was quarantined after its record was read.
      if (size === undefined) return [];
      const record: BlobRecord = { size, addedAt: now, state: 'here' };
      return [{ ns: BLOB_INDEX_DB_NAMESPACE, key: id, value: JSON.stringify(record) }];
    });
    if (ops.length > 0) await this.deps.store.commit(ops);
  }

  /** Removes a blob from the index: immediately in memory, and durably once the promise resolves. */
  async forget(id: BlobId): Promise<void> {
    const size = this.sizes.get(id);
    if (size === undefined) return;
    this.sizes.delete(id);
    this.total -= size;
    try {
      await this.deps.store.commit(removalOps(id, size));
    } catch (error) {
      this.remember(id, size);
      throw error;
    }
  }

  async forgetDamage(id: BlobId): Promise<void> {
    const damage = this.damages.get(id);
    if (damage === undefined) return;
    // Forget it in memory first, so that a returning storage folder cannot bring back a blob without a record.
    this.damages.delete(id);
    try {
      await this.deps.store.commit(removalOps(id, damage.size));
    } catch (error) {
      if (!this.has(id)) this.damages.set(id, damage);
      throw error;
    }
  }

  /** Marks a blob as quarantined. The record is retained to show that this node should have the blob. */
  async recordDamage(damage: DamagedBlob, addedAt: number): Promise<void> {
    const record: BlobRecord = { size: damage.size, addedAt, state: 'quarantined', reason: damage.reason };
    await this.deps.store.commit([{ ns: BLOB_INDEX_DB_NAMESPACE, key: damage.id, value: JSON.stringify(record) }]);
    this.noteDamage(damage);
    this.recordedDamages.add(damage);
  }

  /** Marks a blob as damaged in memory only, since a missing file may reappear at the next start (a late mount). */
  noteDamage(damage: DamagedBlob): void {
    const size = this.sizes.get(damage.id);
    if (size !== undefined) this.total -= size;
    this.sizes.delete(damage.id);
    this.damages.set(damage.id, damage);
  }

  /** Reverts `noteDamage` for a blob whose file has reappeared. Returns false if its record says that it is damaged. */
  undoDamage(id: BlobId): boolean {
    const damage = this.damages.get(id);
    if (damage === undefined || this.recordedDamages.has(damage)) return false;
    this.damages.delete(id);
    this.remember(id, damage.size);
    return true;
  }

  /** Lists blobs in id order. Blobs added during iteration may or may not be included. */
  async *list(after?: BlobId): AsyncGenerator<BlobRefWithLastKeptTime, void, undefined> {
    const range = after === undefined ? {} : { gt: after };
    for await (const [blob, value] of this.deps.store.iterate(BLOB_INDEX_DB_NAMESPACE, range)) {
      const size = this.sizes.get(blob);
      if (size !== undefined) yield { blob, size, keptAt: readRecord(blob, value).addedAt };
    }
  }

  /** Reads a store row, synchronously for small blobs where that is faster, since they are read in large numbers. */
  private get(ns: string, key: string, blobSize: number): Promise<Uint8Array | undefined> {
    const { store, files } = this.deps;
    const inThread = () => store.get(ns, key);
    if (blobSize > SMALL_BLOB_BYTES_MAX || store.getSync === undefined || files === undefined) return inThread();
    // Fall back to the asynchronous `get`, which waits if the store is being reopened.
    return files.either(() => store.getSync?.(ns, key), inThread).catch(inThread);
  }

  private remember(id: BlobId, size: number): void {
    if (this.sizes.has(id)) return;
    this.sizes.set(id, size);
    this.total += size;
  }
}

/** Returns the blob, intact or damaged, that a store row records. Undefined if the row is not a blob record. */
export function parseBlobRecordRow({ ns, key }: { ns: string; key: string }, value: Uint8Array): BlobRef | undefined {
  return ns === BLOB_INDEX_DB_NAMESPACE ? { blob: key, size: readRecord(key, value).size } : undefined;
}

/** Returns the id of the small blob whose content a store row holds. Undefined for other rows. */
export function getSmallBlobIdFromDbKey({ ns, key }: { ns: string; key: string }): BlobId | undefined {
  return ns === SMALL_BLOB_CONTENT_DB_NAMESPACE ? key : undefined;
}

function pieceKey(id: BlobId, piece: number): string {
  return `${id}/${String(piece).padStart(6, '0')}`;
}

function readRecord(id: BlobId, value: Uint8Array): BlobRecord {
  try {
    return recordSchema.parse(JSON.parse(Buffer.from(value).toString('utf8')));
  } catch (cause) {
    throw blobErrors('bad-record', { blob: id }, { cause });
  }
}

function removalOps(id: BlobId, size: number): KeyValueWriteOp[] {
  const ops: KeyValueWriteOp[] = [{ ns: BLOB_INDEX_DB_NAMESPACE, key: id, delete: true }];
  if (size <= SMALL_BLOB_BYTES_MAX) ops.push({ ns: SMALL_BLOB_CONTENT_DB_NAMESPACE, key: id, delete: true });
  for (let start = 0, piece = 0; start < getBlobManifestByteLength(size); start += PIECE_BYTES, piece++) {
    ops.push({ ns: BLOB_MANIFEST_DB_NAMESPACE, key: pieceKey(id, piece), delete: true });
  }
  return ops;
}
