import { describe, expect, it } from 'vitest';
import { DataFolderStartHistory, startHistoryIncludes } from '../../../../protocol/runtime/store/lineage.js';
import { ManualClock } from '../../../support/manual-clock.js';
import { MemoryStore } from '../../../support/memory-store.js';

const op = (key: string) => [{ ns: 'work', key, value: 'x' }];
const turn = () => new Promise((resolve) => setImmediate(resolve));

/** Returns a copy of the store, as a backup would contain it. */
async function copyOf(store: MemoryStore): Promise<MemoryStore> {
  const copy = new MemoryStore();
  for (const ns of ['work', 'lineage']) {
    for await (const [key, value] of store.iterate(ns)) await copy.commit([{ ns, key, value }]);
  }
  return copy;
}

describe('the lineage of a data folder', () => {
  it('recognises that a start continues an earlier one, even with an unannounced start in between', async () => {
    const [disk, clock] = [new MemoryStore(), new ManualClock()];
    const first = await DataFolderStartHistory.open(disk, clock, 'first');
    await first.announce();
    for (const key of ['a', 'b', 'c']) {
      await first.store.commit(op(key));
      clock.advance(6000);
      await turn();
    }
    const announced = first.now;
    expect(announced.mark).toBeGreaterThan(2);
    const unannounced = await DataFolderStartHistory.open(disk, clock, 'unheard');
    await unannounced.store.commit(op('d'));
    const next = await DataFolderStartHistory.open(disk, clock, 'next');
    expect(startHistoryIncludes(announced, next.starts)).toBe(true);
  });

  it('detects a restored hot or cold backup, and a copy that runs alongside the original', async () => {
    const [disk, clock] = [new MemoryStore(), new ManualClock()];
    const running = await DataFolderStartHistory.open(disk, clock, 'running');
    await running.announce();
    await running.store.commit(op('a'));
    const hot = await copyOf(disk);
    clock.advance(10_000);
    await running.store.commit(op('b'));
    expect(
      startHistoryIncludes(running.now, (await DataFolderStartHistory.open(hot, clock, 'from the hot one')).starts),
    ).toBe(false);
    const cold = await copyOf(disk);
    const original = await DataFolderStartHistory.open(disk, clock, 'original');
    await original.announce();
    const copy = await DataFolderStartHistory.open(cold, clock, 'copy');
    await copy.announce();
    expect(startHistoryIncludes(original.now, copy.starts)).toBe(false);
    expect(startHistoryIncludes(copy.now, original.starts)).toBe(false);
    // The copy is still detected after another restart.
    expect(startHistoryIncludes(original.now, (await DataFolderStartHistory.open(cold, clock, 'again')).starts)).toBe(
      false,
    );
  });

  it('advances the write mark after the end of a burst, and writes nothing while idle', async () => {
    const [disk, clock] = [new MemoryStore(), new ManualClock()];
    const lineage = await DataFolderStartHistory.open(disk, clock, 'n');
    for (const key of ['a', 'b', 'c']) await lineage.store.commit(op(key));
    expect(lineage.now.mark).toBe(1);
    clock.advance(5000);
    await turn();
    expect(lineage.now.mark).toBe(2);
    const { commits } = disk;
    clock.advance(3_600_000);
    await turn();
    await lineage.note('heard', 'something');
    expect([disk.commits, lineage.now.mark]).toEqual([commits + 1, 2]);
    expect((await DataFolderStartHistory.open(disk, clock, 'm')).noted('heard')).toBe('something');
  });

  it('always retains the start that peers last accepted, however many follow', async () => {
    const [disk, clock] = [new MemoryStore(), new ManualClock()];
    const first = await DataFolderStartHistory.open(disk, clock, 'first');
    await first.announce();
    const welcome = await DataFolderStartHistory.open(disk, clock, 'welcome');
    await welcome.announce();
    await welcome.keep();
    await welcome.store.commit(op('a'));
    for (let start = 0; start < 1005; start++)
      await (await DataFolderStartHistory.open(disk, clock, `refused ${start}`)).announce();
    const now = await DataFolderStartHistory.open(disk, clock, 'now');
    expect(now.starts.length).toBeLessThanOrEqual(1001);
    expect(startHistoryIncludes(welcome.now, now.starts)).toBe(true);
    // A message has space for only a few starts: the newest ones, the retained one, and the requested one.
    const few = now.earlierStarts(4, 'refused 900').map(({ nonce }) => nonce);
    expect(few).toEqual(['welcome', 'refused 900', 'refused 1003', 'refused 1004']);
    expect(now.earlierStarts(3, 'unknown').map(({ nonce }) => nonce)).toEqual([
      'welcome',
      'refused 1003',
      'refused 1004',
    ]);
  });

  it("advances the mark immediately for important writes, and never for recording peers' marks", async () => {
    const [disk, clock] = [new MemoryStore(), new ManualClock()];
    const lineage = await DataFolderStartHistory.open(disk, clock, 'n', ({ key }) => key === 'number');
    await lineage.store.commit(op('a'));
    await lineage.store.commit(op('number'));
    expect([lineage.now.mark, lineage.weightyMark]).toEqual([2, 2]);
    clock.advance(10_000);
    await turn();
    const { mark } = lineage.now;
    for (let second = 0; second < 60; second++) {
      await lineage.uncounted.commit(op('mark of another'));
      clock.advance(1000);
      await turn();
    }
    expect([lineage.now.mark, lineage.weightyMark]).toEqual([mark, 2]);
  });

  it('does not report a mark before it is on disk', async () => {
    const [disk, clock] = [new MemoryStore(), new ManualClock()];
    const lineage = await DataFolderStartHistory.open(disk, clock, 'n');
    disk.failure = new Error('full');
    await expect(lineage.store.commit(op('a'))).rejects.toThrow('full');
    expect(lineage.now.mark).toBe(0);
  });
});
