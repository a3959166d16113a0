import * as fc from 'fast-check';
import { CID } from 'multiformats/cid';
import { create as createDigest } from 'multiformats/hashes/digest';
import { describe, expect, it } from 'vitest';
import { BlobChunkBitmap } from '../../../../protocol/blobs/bitmap.js';
import {
  BLOB_BYTES_MAX,
  chunkCount,
  computeBlobId,
  isBlobId,
  manifestToBytes,
  parseManifest,
  verifyManifest,
} from '../../../../protocol/blobs/manifest.js';
import { blake3, createBlake3, createPortableBlake3 } from '../../../../protocol/runtime/blake3.js';
import { BLOB_CHUNK_BYTES } from '../../../../protocol/wire/limits.js';

const hashes = fc.uint8Array({ minLength: 32, maxLength: 32 });
const manifests = fc.array(hashes, { maxLength: 40 }).chain((chunks) =>
  fc.record({
    size:
      chunks.length === 0
        ? fc.constant(0)
        : fc.integer({ min: 1, max: BLOB_CHUNK_BYTES }).map((last) => (chunks.length - 1) * BLOB_CHUNK_BYTES + last),
    chunkSize: fc.constant(BLOB_CHUNK_BYTES),
    chunks: fc.constant(chunks),
  }),
);

describe('the id as a CID', () => {
  it('equals the CID that multiformats computes for the manifest', async () => {
    await fc.assert(
      fc.property(manifests.map(manifestToBytes), (bytes) => {
        expect(computeBlobId(bytes)).toBe(CID.createV1(0x55, createDigest(0x1e, blake3(bytes))).toString());
      }),
      { seed: 13 },
    );
  });
});

describe('BLAKE3', () => {
  it('matches the published test vector for empty input', () => {
    const hex = Buffer.from(blake3(new Uint8Array())).toString('hex');
    expect(hex).toBe('af1349b9f5f9a1a6a0404dea36dcc9499bcb25c9adc112b7cc9a93cae41f3262');
  });

  it('gives the same hash natively, portably and incrementally', async () => {
    await fc.assert(
      fc.property(fc.uint8Array({ maxLength: 5000 }), fc.nat(5000), (bytes, cut) => {
        const pieces = createBlake3().update(bytes.subarray(0, cut)).update(bytes.subarray(cut)).digest();
        expect(Buffer.compare(pieces, blake3(bytes))).toBe(0);
        const portable = createPortableBlake3().update(bytes).digest();
        expect(Buffer.compare(portable, blake3(bytes))).toBe(0);
      }),
    );
  });
});

describe('a manifest', () => {
  it('round-trips through its encoding and verifies against its blob id', async () => {
    await fc.assert(
      fc.property(manifests, (manifest) => {
        const bytes = manifestToBytes(manifest);
        const id = computeBlobId(bytes);
        expect(isBlobId(id)).toBe(true);
        expect(verifyManifest(id, bytes)).toEqual(manifest);
        expect(manifestToBytes(parseManifest(bytes))).toEqual(bytes);
      }),
    );
  });

  it('is rejected when any byte is changed', async () => {
    await fc.assert(
      fc.property(manifests, fc.nat(), fc.integer({ min: 1, max: 255 }), (manifest, position, change) => {
        const bytes = manifestToBytes(manifest);
        const id = computeBlobId(bytes);
        const at = position % bytes.length;
        bytes[at] = (bytes[at] as number) ^ change;
        expect(() => verifyManifest(id, bytes)).toThrow(expect.objectContaining({ code: 'blobs/bad-manifest' }));
      }),
    );
  });

  it('cannot be parsed from random bytes', async () => {
    await fc.assert(
      fc.property(fc.uint8Array({ maxLength: 200 }), (bytes) => {
        expect(() => parseManifest(bytes)).toThrow(expect.objectContaining({ code: 'blobs/bad-manifest' }));
      }),
    );
  });

  it('may not declare more than 16 TiB', () => {
    const bytes = manifestToBytes({ size: 0, chunkSize: BLOB_CHUNK_BYTES, chunks: [] });
    new DataView(bytes.buffer).setBigUint64(4, BigInt(BLOB_BYTES_MAX) + 1n);
    expect(() => parseManifest(bytes)).toThrow('more than 16 TiB');
  });

  it('has one hash per chunk of 1 MiB, and none for an empty blob', () => {
    expect([0, 1, BLOB_CHUNK_BYTES, BLOB_CHUNK_BYTES + 1].map(chunkCount)).toEqual([0, 1, 1, 2]);
  });
});

describe('the id of a blob', () => {
  it('is distinguished from similar invalid strings', () => {
    const id = computeBlobId(manifestToBytes({ size: 0, chunkSize: BLOB_CHUNK_BYTES, chunks: [] }));
    expect(isBlobId(id)).toBe(true);
    for (const wrong of ['', id.slice(1), `${id}a`, id.toUpperCase(), `../${id}`, `${id.slice(0, -1)}b`]) {
      expect(isBlobId(wrong)).toBe(false);
    }
  });
});

describe('a bitmap', () => {
  const bits = fc
    .integer({ min: 0, max: 300 })
    .chain((length) => fc.tuple(fc.constant(length), length === 0 ? fc.constant([]) : fc.array(fc.nat(length - 1))));

  it('preserves its bits through serialisation and inversion', async () => {
    await fc.assert(
      fc.property(bits, ([length, set]) => {
        const bitmap = BlobChunkBitmap.empty(length);
        for (const index of set) bitmap.add(index);
        const read = BlobChunkBitmap.parse(length, bitmap.bytes);
        const expected = [...new Set(set)].sort((a, b) => a - b);
        expect([...(read?.present() ?? [])]).toEqual(expected);
        expect(read?.count).toBe(expected.length);
        expect([...bitmap.inverted().missing()]).toEqual(expected);
        expect(bitmap.count + bitmap.inverted().count).toBe(length);
      }),
    );
  });

  it('is rejected with a wrong length or with bits set past its end', () => {
    expect(BlobChunkBitmap.parse(9, new Uint8Array(1))).toBeUndefined();
    expect(BlobChunkBitmap.parse(9, Uint8Array.of(255, 2))).toBeUndefined();
    expect(BlobChunkBitmap.parse(9, Uint8Array.of(255, 1))?.isFull).toBe(true);
  });
});
