import { afterEach, describe, expect, it } from 'vitest';
import { type BlobDeletionDecision, DAY_MS } from '../../../../protocol/deletion/decision.js';
import { BlobGarbageCollector } from '../../../../protocol/deletion/deletion.js';
import { formatDeletionStatus } from '../../../../protocol/deletion/deletion-text.js';
import { StoreResidueRemover } from '../../../../protocol/deletion/store-residue.js';
import { silentLogger } from '../../../../protocol/runtime/logging/logger.js';
import { ManualClock } from '../../../support/manual-clock.js';
import { MemoryStore } from '../../../support/memory-store.js';

const running: BlobGarbageCollector[] = [];
afterEach(async () => {
  for (const one of running.splice(0)) await one.stop();
});

function setUp(verdicts: Record<string, BlobDeletionDecision>) {
  const clock = new ManualClock();
  const looks: number[] = [];
  const blobs = {
    async *list() {
      looks.push(clock.now());
      for (const blob of Object.keys(verdicts)) yield { blob, size: 1000, keptAt: 1 };
    },
    remove: async () => true,
  };
  const judges = {
    judge: async (some: readonly { blob: string }[]) => some.map(({ blob }) => verdicts[blob] as BlobDeletionDecision),
    mayGo: async () => true,
  };
  const deletion = new BlobGarbageCollector(
    {
      blobs,
      judges,
      clock,
      log: silentLogger,
      residue: new StoreResidueRemover({ store: new MemoryStore(), clock }),
      isPaused: undefined,
    },
    { graceMs: 30 * DAY_MS },
  );
  running.push(deletion);
  /** Advances the clock and lets the work that became due finish. */
  const pass = async (ms: number) => {
    clock.advance(ms);
    for (let turn = 0; turn < 20; turn++) await new Promise((resolve) => setImmediate(resolve));
  };
  return { deletion, looks, pass, verdicts };
}

const late: BlobDeletionDecision = { may: 'stay', because: 'reports', of: ['Oslo', 'Uppsala'] };

describe('garbage collection passes', () => {
  it('run daily, or sooner with backoff while a member blocks deletions', async () => {
    const { deletion, looks, pass, verdicts } = setUp({ a: late });
    await deletion.start();
    for (let minute = 0; minute < 60; minute++) await pass(60_000);
    expect(looks.length).toBeGreaterThan(2);
    expect(looks.length).toBeLessThan(7);
    verdicts.a = { may: 'stay', because: 'needed' };
    await pass(DAY_MS);
    const before = looks.length;
    await pass(DAY_MS / 2);
    expect(looks.length).toBe(before);
    await pass(DAY_MS / 2);
    expect(looks.length).toBe(before + 1);
  });

  it('report how much awaits deletion, and which members block it', async () => {
    const grace: BlobDeletionDecision = { may: 'stay', because: 'grace', until: 5 };
    const { deletion } = setUp({ a: late, b: grace, c: { may: 'stay', because: 'needed' }, d: { may: 'go' } });
    await deletion.look();
    const status = deletion.status();
    expect(status).toMatchObject({ waiting: { objects: 2, bytes: 2000 }, deleted: { objects: 1, bytes: 1000 } });
    expect(formatDeletionStatus(status)).toEqual([
      'To be deleted: 2 files, 2.0 kB (no longer referenced; each is deleted after its grace period)',
      'Deletion blocked by Oslo: 1 file, 1.0 kB; that node has not reported its latest changes',
      'Deletion blocked by Uppsala: 1 file, 1.0 kB; that node has not reported its latest changes',
    ]);
  });
});
