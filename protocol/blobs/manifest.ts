/**
 * A manifest describes a blob: its size, its chunk size and a BLAKE3 hash per chunk. The blob id is the manifest's CID,
 * so the encoding must be canonical. It is therefore a fixed layout instead of protobuf:
 * "GBM1" · size, 8 bytes big-endian · chunk size, 4 bytes big-endian · 32 bytes per chunk
 * Per-chunk hashes allow each chunk to be verified before it is written, in any order.
 */
import { base32 } from 'multiformats/bases/base32';
import { BLAKE3_BYTES, blake3, createBlake3 } from '../runtime/blake3.js';
import { BLOB_CHUNK_BYTES } from '../wire/limits.js';
import type { BlobId, BlobManifest, BlobRef, BufferOrBuffers } from './blob.js';
import { blobErrors } from './errors.js';

/** Multicodec codes for raw binary and BLAKE3. See https://github.com/multiformats/multicodec. */
const RAW_CODEC = 0x55;
const BLAKE3_CODE = 0x1e;
/** The CIDv1 prefix before the hash. Creating a CID object per id would cost more than hashing. */
const CID_HEAD = Uint8Array.of(1, RAW_CODEC, BLAKE3_CODE, BLAKE3_BYTES);

const MAGIC = 0x47424d31;
export const BLOB_MANIFEST_HEADER_BYTES = 16;
/** Maximum blob size: 16 TiB, which gives a 512 MiB manifest. */
export const BLOB_BYTES_MAX = 2 ** 44;

/**
 * Matches 'b' plus the base32 of a 4-byte prefix and 32-byte hash. `[a-h]` holds the last 2 prefix bits; the final
 * character has 2 unused bits.
 */
const BLOB_ID = /^bafkr4i[a-h][a-z2-7]{50}[aeimquy4]$/;

export function isBlobId(text: string): text is BlobId {
  return BLOB_ID.test(text);
}

export function chunkCount(size: number): number {
  return Math.ceil(size / BLOB_CHUNK_BYTES);
}

export function chunkLength(size: number, chunk: number): number {
  return Math.min(BLOB_CHUNK_BYTES, size - chunk * BLOB_CHUNK_BYTES);
}

export function getBlobManifestByteLength(size: number): number {
  return BLOB_MANIFEST_HEADER_BYTES + chunkCount(size) * BLAKE3_BYTES;
}

/** Encodes a manifest from the blob's size and its concatenated chunk hashes. */
export function encodeBlobManifest(size: number, hashes: Uint8Array): Uint8Array {
  if (!isBlobSize(size)) throw new RangeError(`invalid blob size ${size}`);
  if (hashes.length !== chunkCount(size) * BLAKE3_BYTES) throw new RangeError('expected exactly one hash per chunk');
  const bytes = new Uint8Array(BLOB_MANIFEST_HEADER_BYTES + hashes.length);
  const view = new DataView(bytes.buffer);
  view.setUint32(0, MAGIC);
  view.setBigUint64(4, BigInt(size));
  view.setUint32(12, BLOB_CHUNK_BYTES);
  bytes.set(hashes, BLOB_MANIFEST_HEADER_BYTES);
  return bytes;
}

export function manifestToBytes(manifest: BlobManifest): Uint8Array {
  if (manifest.chunkSize !== BLOB_CHUNK_BYTES) throw new RangeError(`the chunk size must be ${BLOB_CHUNK_BYTES} bytes`);
  const hashes = new Uint8Array(manifest.chunks.length * BLAKE3_BYTES);
  manifest.chunks.forEach((hash, index) => {
    if (hash.length !== BLAKE3_BYTES) throw new RangeError('a chunk hash must be 32 bytes long');
    hashes.set(hash, index * BLAKE3_BYTES);
  });
  return encodeBlobManifest(manifest.size, hashes);
}

export function computeBlobId(manifestBytes: Uint8Array): BlobId {
  return toBlobId(blake3(manifestBytes));
}

export function toBlobId(manifestHash: Uint8Array): BlobId {
  return base32.encode(Buffer.concat([CID_HEAD, manifestHash]));
}

/** Reverses `toBlobId`. */
export function getBlobIdHash(id: BlobId): Uint8Array {
  return base32.decode(id).subarray(CID_HEAD.length);
}

/** Computes the id and manifest of content that fits in one chunk. */
export function hashSmallBlob(bytes: Uint8Array): BlobRef & { manifest: Uint8Array } {
  const manifest = encodeBlobManifest(bytes.length, bytes.length === 0 ? bytes : blake3(bytes));
  return { blob: computeBlobId(manifest), size: bytes.length, manifest };
}

/**
 * Parses an untrusted manifest. The returned hashes are views of `bytes`.
 * @throws `blobs/bad-manifest`
 */
export function parseManifest(bytes: Uint8Array, id: BlobId = '?'): BlobManifest {
  const bad = (reason: string) => blobErrors('bad-manifest', { blob: id, reason });
  if (bytes.length < BLOB_MANIFEST_HEADER_BYTES) throw bad('it is too short');
  const view = new DataView(bytes.buffer, bytes.byteOffset, bytes.byteLength);
  if (view.getUint32(0) !== MAGIC) throw bad('its format is unknown');
  const size = view.getBigUint64(4);
  if (size > BigInt(BLOB_BYTES_MAX)) throw bad('it declares more than 16 TiB');
  const chunkSize = view.getUint32(12);
  if (chunkSize !== BLOB_CHUNK_BYTES) throw bad(`its chunk size of ${chunkSize} bytes is not supported`);
  const count = chunkCount(Number(size));
  if (bytes.length !== BLOB_MANIFEST_HEADER_BYTES + count * BLAKE3_BYTES)
    throw bad('it does not have one hash per chunk');
  const chunks = Array.from({ length: count }, (_, index) => {
    const start = BLOB_MANIFEST_HEADER_BYTES + index * BLAKE3_BYTES;
    return bytes.subarray(start, start + BLAKE3_BYTES);
  });
  return { size: Number(size), chunkSize, chunks };
}

/**
 * Parses a manifest and checks that it hashes to `id`.
 * @throws `blobs/malformed-id`, `blobs/bad-manifest`
 */
export function verifyManifest(id: BlobId, bytes: Uint8Array): BlobManifest {
  if (!isBlobId(id)) throw blobErrors('malformed-id', { blob: id });
  const manifest = parseManifest(bytes, id);
  if (computeBlobId(bytes) !== id)
    throw blobErrors('bad-manifest', { blob: id, reason: 'it belongs to a different blob' });
  return manifest;
}

/** Whether `bytes` match the length and hash of the given chunk in the manifest. */
export function isValidChunk(manifest: BlobManifest, chunk: number, bytes: BufferOrBuffers): boolean {
  const expected = manifest.chunks[chunk];
  if (expected === undefined || getTotalByteLength(bytes) !== chunkLength(manifest.size, chunk)) return false;
  return Buffer.compare(hashBuffers(bytes), expected) === 0;
}

export function getTotalByteLength(bytes: BufferOrBuffers): number {
  return bytes instanceof Uint8Array ? bytes.length : bytes.reduce((sum, part) => sum + part.length, 0);
}

function hashBuffers(bytes: BufferOrBuffers): Uint8Array {
  if (bytes instanceof Uint8Array) return blake3(bytes);
  if (bytes.length === 1) return blake3(bytes[0] as Uint8Array);
  const hash = createBlake3();
  for (const part of bytes) hash.update(part);
  return hash.digest();
}

function isBlobSize(size: number): boolean {
  return Number.isInteger(size) && size >= 0 && size <= BLOB_BYTES_MAX;
}
