import { syncBuiltinESMExports } from 'node:module';
import zlib from 'node:zlib';
import { expect, it, onTestFinished, vi } from 'vitest';
import { ChunkPacker } from '../../../../protocol/blobs/chunk-packer.js';

it('leaves part of the thread pool free, and lets a small file pass the large ones', async () => {
  const compress = vi.spyOn(zlib, 'brotliCompress');
  syncBuiltinESMExports();
  onTestFinished(() => {
    compress.mockRestore();
    syncBuiltinESMExports();
  });
  const [large, small] = [Buffer.alloc(2 ** 20), Buffer.alloc(20_000)];
  const begin = () =>
    new ChunkPacker({ host: { roundTripMs: () => 150 }, clock: { monotonic: () => 0 } }).begin('peer');
  // A member has one packer for its pushes, and others for the fetches that it serves.
  const transfers = [begin(), begin(), begin()];
  const packing = [large, large, large, small, small].flatMap((chunk) => transfers.map((pack) => pack(chunk)));
  const startedAtOnce = compress.mock.calls.map(([chunk]) => Buffer.byteLength(chunk));
  await Promise.all(packing);
  expect(startedAtOnce).toEqual([large.length, large.length, small.length]);
});
