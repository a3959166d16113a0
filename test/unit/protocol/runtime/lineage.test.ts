import { describe, expect, it } from 'vitest';
import { continuesFromStart, DataFolderLineage } from '../../../../protocol/runtime/store/lineage.js';
import { ManualClock } from '../../../support/manual-clock.js';
import { MemoryStore } from '../../../support/memory-store.js';

const op = (key: string) => [{ ns: 'work', key, value: 'x' }];
const turn = () => new Promise((resolve) => setImmediate(resolve));

/** What a backup of the store would hold. */
async function copyOf(store: MemoryStore): Promise<MemoryStore> {
  const copy = new MemoryStore();
  for (const ns of ['work', 'lineage']) {
    for await (const [key, value] of store.iterate(ns)) await copy.commit([{ ns, key, value }]);
  }
  return copy;
}

describe('the lineage of a data folder', () => {
  it('shows that a start goes on from the last one, also from one that nobody heard of in between', async () => {
    const [disk, clock] = [new MemoryStore(), new ManualClock()];
    const first = await DataFolderLineage.open(disk, clock, 'first');
    await first.announce();
    for (const key of ['a', 'b', 'c']) {
      await first.store.commit(op(key));
      clock.advance(6000);
      await turn();
    }
    const heard = first.now;
    expect(heard.mark).toBeGreaterThan(2);
    const unheard = await DataFolderLineage.open(disk, clock, 'unheard');
    await unheard.store.commit(op('d'));
    const next = await DataFolderLineage.open(disk, clock, 'next');
    expect(continuesFromStart(heard, next.starts)).toBe(true);
  });

  it('gives away a backup of a stopped process, of a running one, and a copy that runs beside it', async () => {
    const [disk, clock] = [new MemoryStore(), new ManualClock()];
    const running = await DataFolderLineage.open(disk, clock, 'running');
    await running.announce();
    await running.store.commit(op('a'));
    const hot = await copyOf(disk);
    clock.advance(10_000);
    await running.store.commit(op('b'));
    expect(continuesFromStart(running.now, (await DataFolderLineage.open(hot, clock, 'from the hot one')).starts)).toBe(
      false,
    );
    const cold = await copyOf(disk);
    const original = await DataFolderLineage.open(disk, clock, 'original');
    await original.announce();
    const copy = await DataFolderLineage.open(cold, clock, 'copy');
    await copy.announce();
    expect(continuesFromStart(original.now, copy.starts)).toBe(false);
    expect(continuesFromStart(copy.now, original.starts)).toBe(false);
    // However often it is started again.
    expect(continuesFromStart(original.now, (await DataFolderLineage.open(cold, clock, 'again')).starts)).toBe(false);
  });

  it('marks also the last writes of a burst, and writes nothing at rest', async () => {
    const [disk, clock] = [new MemoryStore(), new ManualClock()];
    const lineage = await DataFolderLineage.open(disk, clock, 'n');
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
    expect((await DataFolderLineage.open(disk, clock, 'm')).noted('heard')).toBe('something');
  });

  it('never forgets the start that others go by, however many come after it', async () => {
    const [disk, clock] = [new MemoryStore(), new ManualClock()];
    const first = await DataFolderLineage.open(disk, clock, 'first');
    await first.announce();
    const welcome = await DataFolderLineage.open(disk, clock, 'welcome');
    await welcome.announce();
    await welcome.keep();
    await welcome.store.commit(op('a'));
    for (let start = 0; start < 1005; start++)
      await (await DataFolderLineage.open(disk, clock, `refused ${start}`)).announce();
    const now = await DataFolderLineage.open(disk, clock, 'now');
    expect(now.starts.length).toBeLessThanOrEqual(1001);
    expect(continuesFromStart(welcome.now, now.starts)).toBe(true);
    // In a message there is room for few: the newest, that one, and one that was asked for.
    const few = now.earlierStarts(4, 'refused 900').map(({ nonce }) => nonce);
    expect(few).toEqual(['welcome', 'refused 900', 'refused 1003', 'refused 1004']);
    expect(now.earlierStarts(3, 'unknown').map(({ nonce }) => nonce)).toEqual([
      'welcome',
      'refused 1003',
      'refused 1004',
    ]);
  });

  it('marks at once what others must soon know of, and never what is noted of their marks', async () => {
    const [disk, clock] = [new MemoryStore(), new ManualClock()];
    const lineage = await DataFolderLineage.open(disk, clock, 'n', ({ key }) => key === 'number');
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

  it('tells nobody of a mark that is not on the disk', async () => {
    const [disk, clock] = [new MemoryStore(), new ManualClock()];
    const lineage = await DataFolderLineage.open(disk, clock, 'n');
    disk.failure = new Error('full');
    await expect(lineage.store.commit(op('a'))).rejects.toThrow('full');
    expect(lineage.now.mark).toBe(0);
  });
});
