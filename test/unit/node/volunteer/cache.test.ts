import { describe, expect, it } from 'vitest';
import { VOLUNTEER_FILE_LIFETIME_MS, VolunteerFileCache } from '../../../../node/volunteer/cache.js';
import type { BlobRef } from '../../../../protocol/blobs/blob.js';
import { Listeners } from '../../../../protocol/runtime/waiting/listeners.js';
import { ManualClock } from '../../../support/manual-clock.js';

async function createCache({ diskBytes = 100, freeBytes = 1e9 } = {}) {
  const clock = new ManualClock();
  const stored = new Map<string, number>();
  const added = new Listeners<BlobRef>();
  const runs = { files: new Map<string, number>(), isStoring: false, workBytes: 0 };
  const store = { compactions: 0, compact: async () => void store.compactions++ };
  const installed = {
    bytes: 0,
    usedBytes: () => installed.bytes,
    evictableBytes: () => installed.bytes,
    async evict(size: number) {
      installed.bytes -= Math.min(installed.bytes, size);
    },
  };
  const bytes = () => [...stored.values()].reduce((sum, size) => sum + size, 0);
  const cache = new VolunteerFileCache(
    {
      clock,
      store,
      installed,
      needs: {
        files: () => runs.files,
        needsFile: (blob) => runs.files.has(blob),
        isStoring: () => runs.isStoring,
        workBytes: () => runs.workBytes,
      },
      blobs: {
        has: (blob) => stored.has(blob),
        size: (blob) => stored.get(blob),
        list: async function* () {},
        onAdded: (listener) => added.add(listener),
        remove: async (blob, canDelete) => (await canDelete({ blob, size: 0, keptAt: 0 })) && stored.delete(blob),
        room: () => freeBytes - bytes(),
        usage: () => ({ blobs: stored.size, bytes: bytes(), freeBytes: 0 }),
      },
    },
    { diskBytes, blobFolder: '/nonexistent' },
  );
  await cache.start();
  for (const blob of ['a', 'b', 'c']) {
    stored.set(blob, 30);
    added.tell({ blob, size: 30 });
    clock.advance(1000);
  }
  const afterSweep = async () => {
    await cache.sweep();
    return cache.list();
  };
  return { cache, clock, runs, store, installed, afterSweep };
}

describe("a volunteer's files", () => {
  it('stay while there is space, and count as room', async () => {
    const { cache, runs, afterSweep } = await createCache();
    runs.files.set('a', 30).set('awaited', 10);
    expect(await afterSweep()).toEqual(['a', 'b', 'c']);
    expect([cache.roomBytes, cache.drops]).toEqual([60, 0]);
  });

  it.each([{ diskBytes: 100 }, { diskBytes: 1e9, freeBytes: 100 }])(
    'make space for an input, the least recently used first: %j',
    async (limits) => {
      const { cache, runs, afterSweep } = await createCache(limits);
      cache.use(['a']);
      runs.files.set('awaited', 20);
      expect(cache.isOverfull).toBe(true);
      expect(await afterSweep()).toEqual(['c', 'a']);
    },
  );

  it('make space for running jobs, but never go while a run needs them', async () => {
    const { cache, runs, afterSweep } = await createCache();
    runs.files.set('a', 30);
    runs.workBytes = 80;
    expect(await afterSweep()).toEqual(['a']);
    expect(cache.roomBytes).toBe(-10);
  });

  it('share the limit with installed programs, which go only for what runs need', async () => {
    const { cache, runs, installed, afterSweep } = await createCache();
    installed.bytes = 60;
    expect([await afterSweep(), installed.bytes, cache.roomBytes]).toEqual([['c'], 60, 100]);
    runs.files.set('awaited', 70);
    expect([await afterSweep(), installed.bytes, cache.installableBytes]).toEqual([[], 30, 30]);
  });

  it('stay while a run stores outputs, which may be any of them', async () => {
    const { cache, runs } = await createCache();
    cache.expireAll();
    runs.isStoring = true;
    expect(await cache.sweep()).toBe(false);
    expect(cache.list()).toHaveLength(3);
  });

  it('expire a day after their last use', async () => {
    const { cache, clock, afterSweep } = await createCache();
    clock.advance(1000);
    cache.use(['b']);
    clock.advance(VOLUNTEER_FILE_LIFETIME_MS - 1);
    expect(await afterSweep()).toEqual(['b']);
  });

  it("go at the sponsor's request, a running job's as soon as it has ended, also from the store's own files", async () => {
    const { cache, runs, store, afterSweep } = await createCache();
    runs.files.set('b', 30);
    cache.expireAll();
    expect([await afterSweep(), cache.hasExpiredFiles, store.compactions]).toEqual([['b'], true, 1]);
    runs.files.clear();
    expect([await afterSweep(), cache.hasExpiredFiles, store.compactions]).toEqual([[], false, 2]);
  });
});
