/** Packs and unpacks single chunks with Brotli, on the thread pool. */
import { promisify } from 'node:util';
import { brotliCompress, brotliDecompress, constants } from 'node:zlib';
import type { FrameReader } from '../wire/bulk.js';
import type { BlobPiece } from '../wire/messages/blob.pb.js';
import { createBlobProtocolError } from './frames.js';

/** The lowest quality that packs sequencing data as well as zstd's default level. */
const QUALITY = 4;
/** A window of one chunk. */
const WINDOW_BITS = 20;

export function packChunk(chunk: Uint8Array): Promise<Uint8Array> {
  return promisify(brotliCompress)(chunk, {
    chunkSize: chunk.length,
    params: { [constants.BROTLI_PARAM_QUALITY]: QUALITY, [constants.BROTLI_PARAM_LGWIN]: WINDOW_BITS },
  });
}

/**
 * Returns how many bytes follow the header of a chunk that has `plainBytes`.
 * @throws `blobs/protocol`
 */
export function getWireLength({ brotliBytes }: BlobPiece, plainBytes: number): number {
  if (brotliBytes !== undefined && brotliBytes >= plainBytes)
    throw createBlobProtocolError('a compressed chunk must be shorter than the plain one');
  return brotliBytes ?? plainBytes;
}

/**
 * Reads the chunk that follows a header, and returns its plain bytes, unverified. Bytes that are not Brotli, or unpack
 * to more than `plainBytes`, give an empty result, which fails the verification like any other corrupt chunk.
 * @throws `blobs/protocol`, `wire/truncated`
 */
export async function readPlainChunk(reader: FrameReader, piece: BlobPiece, plainBytes: number): Promise<Uint8Array[]> {
  if (piece.brotliBytes === undefined) return reader.readParts(plainBytes);
  const packed = await reader.readExactly(getWireLength(piece, plainBytes));
  // An output buffer with bytes to spare needs one pass through the thread pool.
  const options = { maxOutputLength: plainBytes, chunkSize: plainBytes + constants.Z_MIN_CHUNK };
  const plain = await promisify(brotliDecompress)(packed, options).catch(() => undefined);
  reader.giveBack([packed]);
  return plain === undefined ? [] : [plain];
}
