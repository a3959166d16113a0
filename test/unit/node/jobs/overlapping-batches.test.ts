import { describe, expect, it } from 'vitest';
import { writeInPipelinedBatches } from '../../../../node/jobs/submit/overlapping-batches.js';
import { yieldToEventLoop } from '../../../../protocol/runtime/clock.js';

/** Starts writing ten items in batches of two. The test decides when each batch syncs or fails. */
function startWriting(rejectedIndex?: number) {
  const batches: { sync: () => void; fail: (error: Error) => void }[] = [];
  const written: number[] = [];
  const done = writeInPipelinedBatches([0, 1, 2, 3, 4, 5, 6, 7, 8, 9], 2, {
    write: (items, staged) =>
      new Promise<readonly number[]>((resolve, reject) => {
        batches.push({ sync: () => resolve(items), fail: reject });
        staged();
        if (batches.length - 1 === rejectedIndex) reject(new Error('refused'));
      }),
    written: (items) => written.push(...items),
  }).then(
    () => 'done',
    (error: Error) => error.message,
  );
  return { batches, written, done };
}

async function flushEventLoop(): Promise<void> {
  for (let turn = 0; turn < 8; turn++) await yieldToEventLoop();
}

describe('writeInPipelinedBatches', () => {
  it('prepares at most one batch while the previous one is syncing', async () => {
    const { batches, written, done } = startWriting();
    for (let synced = 0; synced < 5; synced++) {
      await flushEventLoop();
      expect(batches).toHaveLength(Math.min(5, synced + 2));
      expect(written).toHaveLength(2 * synced);
      batches[synced]?.sync();
    }
    expect(await done).toBe('done');
    expect(written).toEqual([0, 1, 2, 3, 4, 5, 6, 7, 8, 9]);
  });

  it('starts no batch after a rejected one, and reports the earlier batch as written', async () => {
    const { batches, written, done } = startWriting(1);
    await flushEventLoop();
    batches[0]?.sync();
    expect(await done).toBe('refused');
    expect([batches.length, written]).toEqual([2, [0, 1]]);
  });

  it('does not write a batch that is staged after the previous one has failed', async () => {
    const steps: (() => void)[] = [];
    const written: number[] = [];
    const done = writeInPipelinedBatches([0, 1], 1, {
      write: async (items, staged) => {
        if (items[0] === 0) staged();
        await new Promise<void>((resolve) => steps.push(resolve));
        if (items[0] === 0) throw new Error('the disk is full');
        staged();
        return items;
      },
      written: (items) => written.push(...items),
    }).catch((error: Error) => error.message);
    for (const step of [0, 1]) {
      await flushEventLoop();
      steps[step]?.();
    }
    expect([await done, written]).toEqual(['the disk is full', []]);
  });

  it('throws the error of the earliest batch, even if a later one failed first', async () => {
    const { batches, written, done } = startWriting(1);
    await flushEventLoop();
    batches[0]?.fail(new Error('whether it was saved is not known'));
    expect(await done).toBe('whether it was saved is not known');
    expect(written).toEqual([]);
  });
});
