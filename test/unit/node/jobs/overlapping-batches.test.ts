import { describe, expect, it } from 'vitest';
import { writeInPipelinedBatches } from '../../../../node/jobs/submit/overlapping-batches.js';
import { yieldToEventLoop } from '../../../../protocol/runtime/clock.js';

/** Ten items in batches of two; the test says when each batch is synced, or fails. */
function begin(refused?: number) {
  const batches: { sync: () => void; fail: (error: Error) => void }[] = [];
  const written: number[] = [];
  const done = writeInPipelinedBatches([0, 1, 2, 3, 4, 5, 6, 7, 8, 9], 2, {
    write: (some, staged) =>
      new Promise<readonly number[]>((resolve, reject) => {
        batches.push({ sync: () => resolve(some), fail: reject });
        staged();
        if (batches.length - 1 === refused) reject(new Error('refused'));
      }),
    written: (some) => written.push(...some),
  }).then(
    () => 'done',
    (error: Error) => error.message,
  );
  return { batches, written, done };
}

async function someTurns(): Promise<void> {
  for (let turn = 0; turn < 8; turn++) await yieldToEventLoop();
}

describe('batches that overlap', () => {
  it('makes one batch while the one before is synced, and no more than one', async () => {
    const { batches, written, done } = begin();
    for (let synced = 0; synced < 5; synced++) {
      await someTurns();
      expect(batches).toHaveLength(Math.min(5, synced + 2));
      expect(written).toHaveLength(2 * synced);
      batches[synced]?.sync();
    }
    expect(await done).toBe('done');
    expect(written).toEqual([0, 1, 2, 3, 4, 5, 6, 7, 8, 9]);
  });

  it('begins nothing behind a refused batch, and tells of the one before it', async () => {
    const { batches, written, done } = begin(1);
    await someTurns();
    batches[0]?.sync();
    expect(await done).toBe('refused');
    expect([batches.length, written]).toEqual([2, [0, 1]]);
  });

  it('writes no batch that reaches the store only after the one before it has failed', async () => {
    const steps: (() => void)[] = [];
    const written: number[] = [];
    const done = writeInPipelinedBatches([0, 1], 1, {
      write: async (some, staged) => {
        if (some[0] === 0) staged();
        await new Promise<void>((resolve) => steps.push(resolve));
        if (some[0] === 0) throw new Error('the disk is full');
        staged();
        return some;
      },
      written: (some) => written.push(...some),
    }).catch((error: Error) => error.message);
    for (const step of [0, 1]) {
      await someTurns();
      steps[step]?.();
    }
    expect([await done, written]).toEqual(['the disk is full', []]);
  });

  it('gives the failure of the earliest batch, though a later one failed sooner', async () => {
    const { batches, written, done } = begin(1);
    await someTurns();
    batches[0]?.fail(new Error('whether it was saved is not known'));
    expect(await done).toBe('whether it was saved is not known');
    expect(written).toEqual([]);
  });
});
