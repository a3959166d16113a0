import { randomBytes } from 'node:crypto';
import { buffer } from 'node:stream/consumers';
import { gunzipSync } from 'node:zlib';
import { expect, it } from 'vitest';
import { computeStoredGzipLength, streamGzip } from '../../../../../node/formats/archives/gzip-writer.js';

const BLOCK = 16 * 0xffff;

function gzip(content: Buffer, chunkBytes: number, storesAll = false): Promise<Buffer> {
  async function* chunks() {
    for (let at = 0; at < content.length; at += chunkBytes) yield content.subarray(at, at + chunkBytes);
  }
  return buffer(streamGzip(chunks(), { storesAll }));
}

it.each([0, 1, 0xffff, 0x10000, BLOCK, BLOCK + 1])('stores %i bytes in a file of the announced size', async (size) => {
  const content = randomBytes(size);
  const file = await gzip(content, 50_000, true);
  expect(file.length).toBe(computeStoredGzipLength(size));
  expect(gunzipSync(file).equals(content)).toBe(true);
});

it('compresses text, stores random bytes, and gives the same file for any chunks', async () => {
  const random = randomBytes(BLOCK);
  const content = Buffer.concat([Buffer.alloc(BLOCK, 'ACGT'), random, Buffer.alloc(BLOCK / 2, 'TTGA')]);
  const file = await gzip(content, 999);
  expect(gunzipSync(file).equals(content)).toBe(true);
  expect(file.length).toBeLessThan(BLOCK * 1.1);
  expect(file.includes(random.subarray(0, 0xffff))).toBe(true);
  expect(file.equals(await gzip(content, content.length))).toBe(true);
});
