/** Encodes and decodes `/galaxy/blob/1` frames, enforces list limits and batches chunks into packets. */
import { isDomainError } from '../runtime/errors.js';
import { encodeFrame, type FrameReader } from '../wire/bulk.js';
import {
  BLOB_GET_CHUNKS_MAX,
  BLOB_HAVE_IDS_MAX,
  BLOB_OFFER_CHUNKS_MAX,
  BLOB_OFFER_ITEMS_MAX,
  LIBP2P_PROTOCOL_LIMITS,
} from '../wire/limits.js';
import {
  BlobConfirm,
  BlobGetReply,
  BlobHaveReply,
  BlobOfferReply,
  BlobPiece,
  type BlobRefusal,
  BlobRequest,
} from '../wire/messages/blob.pb.js';
import { BlobChunkBitmap } from './bitmap.js';
import type { BlobId } from './blob.js';
import { blobErrors } from './errors.js';
import { BLOB_BYTES_MAX, chunkCount, getBlobManifestByteLength, isBlobId } from './manifest.js';

/** Target packet size. Small chunks and their headers are batched up to this size. */
const PACKET_BYTES = 64 * 1024;
const REASON_LENGTH_MAX = 1000;
const STORE_ID_LENGTH_MAX = 64;

export type BlobProtocolRequest =
  | { kind: 'offer'; items: OfferedBlob[]; isRefill?: boolean | undefined }
  | { kind: 'get'; id: BlobId; manifest: boolean; start: number; count: number; acceptsBrotli?: boolean | undefined }
  | { kind: 'have'; ids: BlobId[] };

export interface OfferedBlob {
  id: BlobId;
  size: number;
  /** The inline manifest. If undefined, the manifest follows the frame as raw bytes. */
  manifest: Uint8Array | undefined;
}

export type BlobOfferDecision =
  { kind: 'held' } | { kind: 'missing'; missing: BlobChunkBitmap } | { kind: 'refused'; refusal: BlobRefusal };

interface Decoder<T> {
  decode(bytes: Uint8Array, options?: { limits?: Record<string, unknown> }): T;
}

export function encodeBlobRequest(request: BlobProtocolRequest): Uint8Array {
  if (request.kind === 'offer') {
    const items = request.items.map(({ id, size, manifest }) => ({
      id,
      size,
      manifest: manifest && asUnshared(manifest),
    }));
    return BlobRequest.encode({ offer: request.isRefill ? { items, isRefill: true } : { items } });
  }
  if (request.kind === 'have') return BlobRequest.encode({ have: { ids: request.ids } });
  const { id, manifest, start, count, acceptsBrotli } = request;
  return BlobRequest.encode({ get: { id, manifest, start, count, ...(acceptsBrotli && { acceptsBrotli }) } });
}

/**
 * Reads the next request. Returns undefined at the end of the stream.
 * @throws `blobs/protocol`
 */
export async function readBlobRequest(reader: FrameReader): Promise<BlobProtocolRequest | undefined> {
  const limits = { offer: { items: BLOB_OFFER_ITEMS_MAX }, have: { ids: BLOB_HAVE_IDS_MAX } };
  const frame = await reader.readFrame(LIBP2P_PROTOCOL_LIMITS.blob.messageBytesMax);
  if (frame === undefined) return undefined;
  const { offer, get, have } = decode(BlobRequest, frame, limits);
  if ([offer, get, have].filter((part) => part !== undefined).length !== 1)
    throw createBlobProtocolError('a request must contain exactly one operation');
  if (offer !== undefined) {
    const items = offer.items.map(validateOfferItem);
    const chunks = items.reduce((sum, { size }) => sum + chunkCount(size), 0);
    if (chunks > BLOB_OFFER_CHUNKS_MAX) throw createBlobProtocolError(`too many chunks in one offer (${chunks})`);
    return offer.isRefill ? { kind: 'offer', items, isRefill: true } : { kind: 'offer', items };
  }
  if (have !== undefined) return { kind: 'have', ids: have.ids.map(validateBlobId) };
  if (get === undefined) throw createBlobProtocolError('a request must contain exactly one operation');
  if (get.count > BLOB_GET_CHUNKS_MAX) throw createBlobProtocolError(`too many chunks in one request (${get.count})`);
  const { manifest, start, count, acceptsBrotli } = get;
  return { kind: 'get', id: validateBlobId(get.id), manifest, start, count, ...(acceptsBrotli && { acceptsBrotli }) };
}

export function encodeOfferReply(
  storeId: string,
  verdicts: readonly BlobOfferDecision[],
  acceptsBrotli = false,
): Uint8Array {
  return BlobOfferReply.encode({
    storeId,
    ...(acceptsBrotli && { acceptsBrotli }),
    verdicts: verdicts.map((verdict) => {
      if (verdict.kind === 'refused') return { refusal: verdict.refusal };
      return verdict.kind === 'missing' ? { missing: asUnshared(verdict.missing.bytes) } : {};
    }),
  });
}

/**
 * Reads the receiver's decision on each offered blob.
 * @throws `blobs/protocol` if the reply does not match the offer
 */
export async function readOfferReply(
  reader: FrameReader,
  sizes: readonly number[],
): Promise<{ storeId: string; verdicts: BlobOfferDecision[]; acceptsBrotli?: boolean }> {
  const reply = await readMessage(reader, BlobOfferReply, { verdicts: BLOB_OFFER_ITEMS_MAX });
  if (reply.verdicts.length !== sizes.length)
    throw createBlobProtocolError('the reply must contain one decision per offered blob');
  const verdicts = reply.verdicts.map(({ missing, refusal }, index): BlobOfferDecision => {
    if (refusal !== undefined) return { kind: 'refused', refusal: truncateRefusal(refusal) };
    if (missing === undefined) return { kind: 'held' };
    const bitmap = BlobChunkBitmap.parse(chunkCount(sizes[index] as number), missing);
    if (bitmap === undefined) throw createBlobProtocolError('the chunk bitmap has the wrong length');
    return { kind: 'missing', missing: bitmap };
  });
  return { storeId: validateStoreId(reply.storeId), verdicts, ...(reply.acceptsBrotli && { acceptsBrotli: true }) };
}

export interface BlobChunkMessage {
  item: number;
  chunk: number;
  /** The chunk's data, or the reason why the sender aborted this blob. */
  content: Uint8Array | BlobRefusal;
  /** The compressed data, which is sent instead of `content`. */
  packed?: Uint8Array | undefined;
}

/** Encodes the header frame that precedes a chunk's data. */
export function encodeChunkHeader({ item, chunk, content, packed }: BlobChunkMessage): Uint8Array {
  if (packed !== undefined) return encodeFrame(BlobPiece.encode({ item, chunk, brotliBytes: packed.length }));
  return encodeFrame(
    BlobPiece.encode(content instanceof Uint8Array ? { item, chunk } : { item, chunk, givenUp: content }),
  );
}

/** Reads a chunk header. The chunk's data follows on the stream. */
export async function readChunkHeader(reader: FrameReader): Promise<BlobPiece> {
  return decodeChunkHeader(reader, await nextFrame(reader));
}

/** Reads a chunk header if it is already buffered. Otherwise returns undefined. */
export function readBufferedChunkHeader(reader: FrameReader): BlobPiece | undefined {
  const frame = reader.heldFrame();
  return frame && decodeChunkHeader(reader, frame);
}

function decodeChunkHeader(reader: FrameReader, frame: Uint8Array): BlobPiece {
  const piece = decodeHeader(reader, BlobPiece, frame);
  return piece.givenUp === undefined ? piece : { ...piece, givenUp: truncateRefusal(piece.givenUp) };
}

/** An it-pipe transform that drops the remaining chunks of a blob after it was aborted. */
export async function* skipAbortedBlobs(
  pieces: AsyncIterable<BlobChunkMessage>,
): AsyncGenerator<BlobChunkMessage, void, undefined> {
  const aborted = new Set<number>();
  for await (const piece of pieces) {
    if (aborted.has(piece.item)) continue;
    if (!(piece.content instanceof Uint8Array)) aborted.add(piece.item);
    yield piece;
  }
}

/** An it-pipe transform that frames chunks and batches small ones into packets. */
export async function* batchIntoPackets(
  pieces: AsyncIterable<BlobChunkMessage>,
): AsyncGenerator<Uint8Array, void, undefined> {
  let parts: Uint8Array[] = [];
  let length = 0;
  for await (const piece of pieces) {
    const content = piece.packed ?? piece.content;
    const isChunk = content instanceof Uint8Array;
    const header = encodeChunkHeader(piece);
    parts.push(header);
    length += header.length;
    if (isChunk && content.length >= PACKET_BYTES) {
      yield parts.length === 1 ? header : Buffer.concat(parts);
      yield content;
      parts = [];
      length = 0;
    } else if (isChunk) {
      parts.push(content);
      // Count the plain bytes. Gigabytes can pack into one packet, and the peer would take the silence for a stall.
      length += piece.content instanceof Uint8Array ? piece.content.length : 0;
    }
    if (length >= PACKET_BYTES) {
      yield Buffer.concat(parts);
      parts = [];
      length = 0;
    }
  }
  if (length > 0) yield Buffer.concat(parts);
}

export interface BlobPushConfirmation {
  item: number;
  failure?: BlobRefusal;
}

export function encodeBlobPushConfirmations(items: BlobPushConfirmation[]): Uint8Array {
  return BlobConfirm.encode({ items });
}

export async function readBlobPushConfirmations(reader: FrameReader): Promise<BlobPushConfirmation[]> {
  const { items } = await readMessage(reader, BlobConfirm, { items: BLOB_OFFER_ITEMS_MAX });
  return items.map(({ item, failure }) =>
    failure === undefined ? { item } : { item, failure: truncateRefusal(failure) },
  );
}

export function encodeBlobGetReply(reply: { refusal?: BlobRefusal; size: number; count: number }): Uint8Array {
  return BlobGetReply.encode(reply);
}

export async function readBlobGetReply(reader: FrameReader, countMax: number): Promise<BlobGetReply> {
  const reply = decodeHeader(reader, BlobGetReply, await nextFrame(reader));
  if (reply.refusal !== undefined) return { ...reply, refusal: truncateRefusal(reply.refusal) };
  if (!isSize(reply.size)) throw createBlobProtocolError(`invalid blob size ${reply.size}`);
  if (reply.count > countMax) throw createBlobProtocolError('received more chunks than requested');
  return reply;
}

export function encodeBlobHaveReply(storeId: string, held: BlobChunkBitmap): Uint8Array {
  return BlobHaveReply.encode({ storeId, held: asUnshared(held.bytes) });
}

export async function readBlobHaveReply(
  reader: FrameReader,
  ids: number,
): Promise<{ storeId: string; held: BlobChunkBitmap }> {
  const { storeId, held } = await readMessage(reader, BlobHaveReply);
  const bitmap = BlobChunkBitmap.parse(ids, held);
  if (bitmap === undefined) throw createBlobProtocolError('the bitmap of held blobs has the wrong length');
  return { storeId: validateStoreId(storeId), held: bitmap };
}

/** Converts an error to a code and message for the peer, without exposing internal details. */
export function errorToBlobRefusal(error: unknown): BlobRefusal {
  if (isDomainError(error)) return { code: error.code, reason: error.message };
  return { code: 'blobs/failed', reason: 'internal error on the other node; see its log' };
}

export function createBlobProtocolError(reason: string): Error {
  return blobErrors('protocol', { reason });
}

async function readMessage<T>(
  reader: FrameReader,
  codec: Decoder<T>,
  limits: Record<string, unknown> = {},
): Promise<T> {
  return decode(codec, await nextFrame(reader), limits);
}

/** Decodes a header and recycles its buffer. This is safe because headers contain only numbers and strings. */
function decodeHeader<T>(reader: FrameReader, codec: Decoder<T>, frame: Uint8Array): T {
  const header = decode(codec, frame, {});
  reader.giveBack([frame]);
  return header;
}

async function nextFrame(reader: FrameReader): Promise<Uint8Array> {
  const frame = await reader.readFrame(LIBP2P_PROTOCOL_LIMITS.blob.messageBytesMax);
  if (frame === undefined) throw createBlobProtocolError('the stream ended unexpectedly');
  return frame;
}

function decode<T>(codec: Decoder<T>, frame: Uint8Array, limits: Record<string, unknown>): T {
  try {
    return codec.decode(frame, { limits });
  } catch (cause) {
    throw blobErrors('protocol', { reason: 'a message could not be decoded' }, { cause });
  }
}

function validateOfferItem({ id, size, manifest }: { id: string; size: number; manifest?: Uint8Array }): OfferedBlob {
  if (!isSize(size)) throw createBlobProtocolError(`invalid blob size ${size}`);
  if (manifest !== undefined && manifest.length !== getBlobManifestByteLength(size))
    throw createBlobProtocolError('the manifest has the wrong length');
  return { id: validateBlobId(id), size, manifest };
}

function validateBlobId(id: string): BlobId {
  if (!isBlobId(id)) throw createBlobProtocolError('invalid blob id');
  return id;
}

/** Limits the length of a peer's store id, which is saved with every blob that the peer confirms. */
function validateStoreId(storeId: string): string {
  if (storeId.length > STORE_ID_LENGTH_MAX)
    throw createBlobProtocolError(`the store id is too long (${storeId.length} characters)`);
  return storeId;
}

/** Casts to the non-shared buffer type that the generated code requires. This module never uses shared memory. */
function asUnshared(bytes: Uint8Array): Uint8Array<ArrayBuffer> {
  return bytes as Uint8Array<ArrayBuffer>;
}

function isSize(size: number): boolean {
  return Number.isSafeInteger(size) && size >= 0 && size <= BLOB_BYTES_MAX;
}

function truncateRefusal({ code, reason }: BlobRefusal): BlobRefusal {
  return { code: code.slice(0, 100), reason: reason.slice(0, REASON_LENGTH_MAX) };
}
