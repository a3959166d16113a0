import { expect, it, onTestFinished, vi } from 'vitest';
import { AccountEraser } from '../../../../protocol/erasure/eraser.js';
import { silentLogger } from '../../../../protocol/runtime/logging/logger.js';
import { ManualClock } from '../../../support/manual-clock.js';
import { MemoryStore } from '../../../support/memory-store.js';

it('erases the files after one that cannot be deleted, and leaves the erasure unfinished', async () => {
  const stored = new Set(['stuck', 'second', 'third']);
  const remove = async (blob: string) => {
    if (blob === 'stuck') throw new Error('EIO');
    return stored.delete(blob);
  };
  const transition = vi.fn();
  const finish = vi.fn();
  const eraser = new AccountEraser({
    tombstones: {
      size: 1,
      at: (stage: string) => (stage === 'records-erased' ? [{ account: 'anna' }] : []),
      onChange: () => () => {},
      transition,
    } as never,
    files: { add: vi.fn() },
    store: new MemoryStore(),
    log: () => ({}),
    blobs: () => ({ has: (blob) => stored.has(blob), remove }),
    usage: { refresh: vi.fn() },
    holder: {
      personalKeys: [],
      forget: vi.fn(),
      unsharedFiles: async (_account, after) => (after === undefined ? [...stored] : []),
      isNeeded: async () => false,
      busySince: undefined,
      finish,
    },
    clock: new ManualClock(),
    logger: silentLogger,
  });
  onTestFinished(() => eraser.stop());
  await eraser.start();
  await expect.poll(() => [...stored]).toEqual(['stuck']);
  await eraser.stop();
  expect([finish.mock.calls, transition.mock.calls]).toEqual([[], []]);
});
