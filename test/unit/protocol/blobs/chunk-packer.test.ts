import { expect, it, vi } from 'vitest';
import { ChunkPacker } from '../../../../protocol/blobs/chunk-packer.js';

/** The sizes of the chunks that were given to the thread pool, which never answers. */
const started = vi.hoisted((): number[] => []);
vi.mock('node:zlib', async (original) => ({
  ...(await original<typeof import('node:zlib')>()),
  brotliCompress: (chunk: Uint8Array) => void started.push(chunk.length),
}));

it('leaves part of the thread pool free, and lets a small file pass the large ones', () => {
  const [large, small] = [Buffer.alloc(2 ** 20), Buffer.alloc(20_000)];
  const begin = () =>
    new ChunkPacker({ host: { roundTripMs: () => 150 }, clock: { monotonic: () => 0 } }).begin('peer');
  // A member has one packer for its pushes, and others for the fetches that it serves.
  const transfers = [begin(), begin(), begin()];
  for (const chunk of [large, large, large, small, small]) for (const pack of transfers) void pack(chunk);
  expect(started).toEqual([large.length, large.length, small.length]);
});
