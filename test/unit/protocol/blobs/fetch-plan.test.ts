import * as fc from 'fast-check';
import { describe, expect, it } from 'vitest';
import { BlobChunkBitmap } from '../../../../protocol/blobs/bitmap.js';
import { CHUNKS_BEFORE_DUPLICATE_FETCH, ChunkFetchScheduler } from '../../../../protocol/blobs/fetch-plan.js';

describe('a fetch plan', () => {
  it('assigns each missing chunk only once while unassigned chunks remain', () => {
    const plan = new ChunkFetchScheduler(BlobChunkBitmap.of(10, [0, 4, 5]));
    expect(plan.left).toBe(7);
    expect(plan.take('a', 16)).toEqual({ start: 1, count: 3 });
    expect(plan.take('b', 2)).toEqual({ start: 6, count: 2 });
    expect(plan.take('a', 16)).toEqual({ start: 8, count: 2 });
    expect(plan.unasked).toBe(0);
  });

  it('continues from the chunk that a reader waits for, and returns to the skipped ones later', () => {
    const plan = new ChunkFetchScheduler(BlobChunkBitmap.empty(8));
    plan.take('a', 2);
    plan.want(5);
    expect([1, 2, 3, 4].map(() => plan.take('a', 2)?.start)).toEqual([5, 7, 2, 4]);
  });

  it('asks another source for a reader’s chunk once many others have overtaken it', () => {
    const plan = new ChunkFetchScheduler(BlobChunkBitmap.empty(1000));
    plan.take('hangs', 2);
    plan.want(0);
    for (let chunk = 2; chunk < 2 + CHUNKS_BEFORE_DUPLICATE_FETCH; chunk++) {
      expect(plan.take('b', 1)?.start).toBe(chunk);
      plan.got(chunk);
    }
    expect(plan.take('b', 4)).toEqual({ start: 0, count: 2 });
    expect(plan.take('c', 1)?.start).toBe(2 + CHUNKS_BEFORE_DUPLICATE_FETCH);
  });

  it('reassigns the chunks that a dropped source did not deliver', () => {
    const plan = new ChunkFetchScheduler(BlobChunkBitmap.empty(4));
    plan.take('a', 16);
    plan.got(1);
    plan.drop('a');
    expect(plan.take('b', 16)).toEqual({ start: 0, count: 1 });
    expect(plan.take('b', 16)).toEqual({ start: 2, count: 2 });
    expect(plan.take('b', 16)).toBeUndefined();
  });

  it("assigns a slow source's outstanding chunks to at most one idle source", () => {
    const plan = new ChunkFetchScheduler(BlobChunkBitmap.empty(3));
    plan.take('slow', 16);
    expect(plan.take('quick', 2)).toEqual({ start: 0, count: 2 });
    expect(plan.take('third', 16)).toEqual({ start: 2, count: 1 });
    expect(plan.take('third', 16)).toBeUndefined();
  });

  it('completes for any sequence of deliveries and dropped sources', async () => {
    const step = fc.record({ source: fc.integer({ min: 0, max: 3 }), brings: fc.nat(8), drops: fc.boolean() });
    await fc.assert(
      fc.property(fc.integer({ min: 0, max: 60 }), fc.array(step, { maxLength: 60 }), (chunks, steps) => {
        const plan = new ChunkFetchScheduler(BlobChunkBitmap.empty(chunks));
        for (const { source, brings, drops } of steps) {
          const run = plan.take(`${source}`, 7);
          for (let index = 0; run !== undefined && index < Math.min(brings, run.count); index++)
            plan.got(run.start + index);
          if (drops) plan.drop(`${source}`);
        }
        for (const source of ['0', '1', '2', '3']) plan.drop(source);
        for (let run = plan.take('last', 5); run !== undefined; run = plan.take('last', 5)) {
          for (let chunk = run.start; chunk < run.start + run.count; chunk++) plan.got(chunk);
        }
        expect(plan.isComplete).toBe(true);
        expect(plan.left).toBe(0);
      }),
    );
  });
});
