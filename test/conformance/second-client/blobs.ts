/** Computes blob ids, and fetches and verifies blobs. See docs/design/protocol/blob.md. */
import assert from 'node:assert/strict';
import type { Connection } from '@libp2p/interface';
import { blake3 } from '@napi-rs/blake-hash';
import { base32 } from 'multiformats/bases/base32';
import { LengthPrefixedStream, PeerRejectionError } from './frames.js';
import { encodeProtobufFields, ProtobufFields } from './protobuf.js';

const CHUNK_BYTES = 2 ** 20;
const HEADER_BYTES = 16;
const HASH_BYTES = 32;
/** Chunks per request. The protocol allows 16; with 2, a three-chunk file already exercises a second request. */
const CHUNKS_PER_GET = 2;
/** Prefix of a blob's CID: version 1, codec `raw`, hash `blake3`, 32 bytes. */
const CID_PREFIX = Buffer.from('01551e20', 'hex');

const REQUEST = { get: 2 };
const GET = { id: 1, manifest: 2, start: 3, count: 4 };
const REPLY = { refusal: 1, size: 2, count: 3 };
const PIECE = { chunk: 2, givenUp: 3 };
const REFUSAL = { code: 1, reason: 2 };

function buildHeader(size: number): Buffer {
  const header = Buffer.alloc(HEADER_BYTES);
  header.write('GBM1');
  header.writeBigUInt64BE(BigInt(size), 4);
  header.writeUInt32BE(CHUNK_BYTES, 12);
  return header;
}

/** Builds the canonical manifest of the content: a header and the hash of each chunk. */
export function buildManifestFromContent(content: Buffer): Buffer {
  const parts = [buildHeader(content.length)];
  for (let at = 0; at < content.length; at += CHUNK_BYTES) parts.push(blake3(content.subarray(at, at + CHUNK_BYTES)));
  return Buffer.concat(parts);
}

/** The id of the blob that has this manifest. */
export function computeIdFromManifest(manifest: Buffer): string {
  return base32.encode(Buffer.concat([CID_PREFIX, blake3(manifest)]));
}

/** Encodes a request for the chunks from `start`. The first request also asks for the manifest. */
export function encodeChunkRequest(id: string, start: number): Buffer {
  const get = encodeProtobufFields({
    [GET.id]: Buffer.from(id),
    [GET.manifest]: Number(start === 0),
    [GET.start]: start,
    [GET.count]: CHUNKS_PER_GET,
  });
  return encodeProtobufFields({ [REQUEST.get]: get });
}

function throwIfRefused(refusal: Buffer | undefined): void {
  if (!refusal) return;
  const fields = new ProtobufFields(refusal);
  throw new PeerRejectionError({
    code: `${fields.bytes(REFUSAL.code) ?? ''}`,
    message: `${fields.bytes(REFUSAL.reason) ?? ''}`,
  });
}

/** The stream methods needed to fetch a blob. */
export type BlobStream = Pick<LengthPrefixedStream, 'read' | 'readRaw' | 'write'>;

async function requestChunks(stream: BlobStream, id: string, start: number): Promise<number> {
  await stream.write(encodeChunkRequest(id, start));
  const reply = new ProtobufFields(await stream.read());
  throwIfRefused(reply.bytes(REPLY.refusal));
  const size = reply.number(REPLY.size);
  const count = Math.min(CHUNKS_PER_GET, Math.ceil(size / CHUNK_BYTES) - start);
  assert(reply.number(REPLY.count) === count, 'The chunk count in the reply differs from the request.');
  return size;
}

/** Reads a blob from an open stream. Verifies the manifest against the id, and each chunk against the manifest. */
export async function readBlob(stream: BlobStream, id: string): Promise<Buffer> {
  const size = await requestChunks(stream, id, 0);
  const count = Math.ceil(size / CHUNK_BYTES);
  const manifest = await stream.readRaw(HEADER_BYTES + HASH_BYTES * count);
  assert(computeIdFromManifest(manifest) === id, 'The manifest belongs to another blob.');
  assert(buildHeader(size).equals(manifest.subarray(0, HEADER_BYTES)), 'The manifest declares another size.');
  const chunks: Buffer[] = [];
  for (let index = 0; index < count; index++) {
    if (index > 0 && index % CHUNKS_PER_GET === 0) await requestChunks(stream, id, index);
    const piece = new ProtobufFields(await stream.read());
    throwIfRefused(piece.bytes(PIECE.givenUp));
    assert(piece.number(PIECE.chunk) === index, `Received another chunk in place of ${index}.`);
    const chunk = await stream.readRaw(Math.min(CHUNK_BYTES, size - index * CHUNK_BYTES));
    const at = HEADER_BYTES + HASH_BYTES * index;
    assert(
      blake3(chunk).equals(manifest.subarray(at, at + HASH_BYTES)),
      `Chunk ${index} has the wrong bytes: its hash does not match.`,
    );
    chunks.push(chunk);
  }
  return Buffer.concat(chunks);
}

/** Gets a blob from a node or from the repository, into memory. */
export async function fetchBlob(connection: Connection, id: string): Promise<Buffer> {
  const frames = await LengthPrefixedStream.open(connection, '/galaxy/blob/1');
  try {
    return await readBlob(frames, id);
  } finally {
    await frames.close();
  }
}
