/** Tests the `usage/` folder across crashes, restores and the passing of time. */
import { cpSync, existsSync, mkdirSync, readdirSync, rmSync, statSync, utimesSync, writeFileSync } from 'node:fs';
import { join } from 'node:path';
import { afterAll, describe, expect, it, vi } from 'vitest';
import { ACCOUNT_LOG_DB_NAMESPACES, getAccountLogEntryDbKey } from '../../../../../protocol/log/namespaces.js';
import type { DuckDbRunner } from '../../../../../protocol/ops/usage/engine.js';
import { executeDuckDbRequest } from '../../../../../protocol/ops/usage/engine-work.js';
import { listUsageBatches } from '../../../../../protocol/ops/usage/layout.js';
import {
  getUsageMergeDelayMs,
  USAGE_STATS_COLLECT_DELAY_MS,
  USAGE_STATS_COLLECT_DELAY_MS_MAX,
  USAGE_STATS_FILE_MERGE_DELAY_MS,
} from '../../../../../protocol/ops/usage/usage.js';
import {
  copyAccountLog,
  openTestLog,
  removeTestLogs,
  toHexEntityId,
} from '../../../../fixtures/protocol/log/fixture.js';
import {
  appendTestEntries,
  createUsageFixture,
  DAY,
  entityIdAtTime,
  finishedJobDrafts,
  jobOutcomeDraft,
  jobSubmittedDrafts,
  NOW,
  queryUsageRows,
} from '../../../../fixtures/protocol/ops/usage/fixture.js';
import { eventually } from '../../../../support/stand-alone.js';

afterAll(removeTestLogs);

const COUNT = 'SELECT count(*), count(DISTINCT id), sum(bytes_out) FROM jobs';
const jobOn = (daysAgo: number, number = 0) => {
  const createdAt = NOW - daysAgo * DAY;
  return finishedJobDrafts(entityIdAtTime(createdAt, number), 1, { createdAt });
};

describe('the files of the usage tables', () => {
  it('are not created until needed, and DuckDB does not run until a merge is due', async () => {
    const node = await openTestLog();
    let runs = 0;
    const runner: DuckDbRunner = (request) => {
      runs += 1;
      return executeDuckDbRequest(request);
    };
    const lazy = createUsageFixture(node, { runner });
    await lazy.usage.start();
    await appendTestEntries(node, jobOn(0));
    expect(lazy.clock.timersLeft).toBe(0);
    await lazy.usage.stop();
    expect(existsSync(lazy.files)).toBe(false);

    const { usage, clock, files } = createUsageFixture(node, { runner }, { isEager: true });
    await usage.start();
    await eventually('it waits', () => clock.timersLeft > 0);
    clock.advance(USAGE_STATS_COLLECT_DELAY_MS);
    await eventually(
      'there is a batch',
      async () => (await listUsageBatches(files)).length > 0 && clock.timersLeft > 0,
    );
    expect(runs).toBe(0);
    clock.advance(USAGE_STATS_FILE_MERGE_DELAY_MS);
    await eventually('it is merged', async () => (await listUsageBatches(files)).length === 0);
    expect(readdirSync(join(files, 'jobs'))).toEqual(['2025-10-09.parquet']);
    await appendTestEntries(node, jobOn(0, 1));
    await usage.stop();
    expect(clock.timersLeft).toBe(0);
    expect(await queryUsageRows(files, COUNT)).toEqual([[2, 2, 2]]);
  });

  it('get new rows although the changes never pause', async () => {
    const node = await openTestLog();
    const { usage, clock, files } = createUsageFixture(node, {}, { isEager: true });
    await usage.start();
    for (let second = 0; second < USAGE_STATS_COLLECT_DELAY_MS_MAX / 1000; second++) {
      await appendTestEntries(node, jobOn(0, second));
      await eventually('it waits', () => clock.timersLeft > 0);
      expect(existsSync(files)).toBe(false);
      clock.advance(1000);
    }
    await eventually('there is a batch', async () => (await listUsageBatches(files)).length > 0);
  });

  it('cost a holder no further reads of an account, until it writes to that account itself', async () => {
    const [home, holder] = [await openTestLog({ node: 'node-a' }), await openTestLog({ node: 'node-b' })];
    const { usage, rows } = createUsageFixture(holder, { self: 'node-b' });
    await usage.refresh();
    const vector = vi.spyOn(holder.log, 'vector');
    const reads: number[] = [];
    for (const number of [0, 1]) {
      await appendTestEntries(home, jobOn(0, number));
      await copyAccountLog(home.log, holder.log);
      vector.mockClear();
      await usage.refresh();
      reads.push(vector.mock.calls.length);
    }
    expect(reads).toEqual([1, 0]);
    await appendTestEntries(holder, jobOn(0, 2));
    expect(await rows(COUNT)).toEqual([[1, 1, 1]]);
  });

  it('are merged when batches are old, many or large, and less often during a backfill', () => {
    const due = (count: number, bytes: number, isFilling: boolean, ms = 1000) =>
      getUsageMergeDelayMs(Array(count).fill({ number: 1, path: '', bytes, writtenAt: 0 }), { ms, isFilling });
    expect(due(0, 0, false)).toBeUndefined();
    expect(due(1, 100, false)).toBe(USAGE_STATS_FILE_MERGE_DELAY_MS - 1000);
    expect([due(1, 100, false, USAGE_STATS_FILE_MERGE_DELAY_MS), due(200, 1, false), due(1, 2e6, false)]).toEqual([
      0, 0, 0,
    ]);
    expect([due(10, 2e6, true), due(30, 2e6, true)]).toEqual([USAGE_STATS_FILE_MERGE_DELAY_MS, 0]);
  });

  it('contain each record once, even when the process exits between a batch and its checkpoint', async () => {
    const node = await openTestLog();
    for (let account = 1; account <= 3; account++) {
      await node.log.append(toHexEntityId(account), () => Array.from({ length: 70 }, (_, n) => jobOn(n % 3, n)).flat());
    }
    const store = {
      get: node.store.get.bind(node.store),
      getSync: node.store.getSync.bind(node.store),
      iterate: node.store.iterate.bind(node.store),
      commit: () => Promise.reject(new Error('killed')),
    };
    const killed = createUsageFixture(node, { store });
    expect(await killed.usage.refresh()).toEqual({ lacking: 'killed' });
    await killed.usage.stop();
    // A restarted service takes a batch's age from its file. By the test's clock it would be due for a merge at once.
    for (const { path } of await listUsageBatches(killed.files)) utimesSync(path, new Date(NOW), new Date(NOW));
    const { rows, usage, files } = createUsageFixture(node);
    expect(await rows(COUNT)).toEqual([[210, 210, 210]]);
    expect((await listUsageBatches(files)).length).toBeGreaterThan(1);
    await usage.merge();
    expect(await rows(COUNT)).toEqual([[210, 210, 210]]);
    expect(await listUsageBatches(files)).toEqual([]);
  });

  it('give correct results after an interrupted merge, and only changed days are rewritten', async () => {
    const node = await openTestLog();
    const first = createUsageFixture(node);
    const { files } = first;
    const open = entityIdAtTime(NOW, 9);
    await appendTestEntries(node, jobOn(2), jobOn(1), jobSubmittedDrafts(open));
    await first.usage.refresh();
    await first.usage.merge();
    await appendTestEntries(node, jobOn(1, 1), jobOutcomeDraft(open, 1));
    await first.usage.refresh();
    cpSync(files, `${files}.before`, { recursive: true });
    const inodes = () => readdirSync(join(files, 'jobs')).map((name) => statSync(join(files, 'jobs', name)).ino);
    const before = inodes();
    await first.usage.merge();
    await first.usage.stop();
    expect(inodes().map((inode, day) => inode === before[day])).toEqual([true, false, false]);
    // Simulate an interrupted merge: one day's file is replaced, the other is not, and the batch still exists.
    for (const name of ['new', 'state.json', 'jobs/2025-10-09.parquet']) {
      cpSync(join(`${files}.before`, name), join(files, name), { recursive: true });
    }
    mkdirSync(join(files, 'work/merge-left'));
    expect(await queryUsageRows(files, COUNT)).toEqual([[4, 4, 4]]);
    const next = createUsageFixture(node);
    await next.usage.refresh();
    await next.usage.merge();
    expect(await queryUsageRows(files, COUNT)).toEqual([[4, 4, 4]]);
    expect(readdirSync(join(files, 'work'))).toEqual([]);
  });

  it('are merged into one file per past month, which still receives late changes', async () => {
    const node = await openTestLog();
    const { usage, rows, clock, files } = createUsageFixture(node);
    const open = entityIdAtTime(NOW, 9);
    await appendTestEntries(node, jobOn(1), jobSubmittedDrafts(open));
    await usage.refresh();
    await usage.merge();
    cpSync(join(files, 'jobs'), `${files}.days`, { recursive: true });
    clock.setBy(31 * DAY);
    await appendTestEntries(node, jobOn(-31));
    await usage.refresh();
    await usage.merge();
    expect(readdirSync(join(files, 'jobs'))).toEqual(['2025-10.parquet', '2025-11-09.parquet']);
    // Simulate a crash that left the daily files next to the monthly file.
    cpSync(`${files}.days`, join(files, 'jobs'), { recursive: true });
    await appendTestEntries(node, jobOutcomeDraft(open, 1));
    expect(await rows(COUNT)).toEqual([[3, 3, 3]]);
    await usage.merge();
    expect(readdirSync(join(files, 'jobs'))).toHaveLength(2);
    expect((await usage.run('tools', 32)).rows).toEqual([['cat', 2, 0]]);
  });

  it('are rebuilt when they are removed, a batch is missing, or the key changes', async () => {
    const node = await openTestLog();
    let key = 1;
    const first = createUsageFixture(node, { key: () => Buffer.alloc(32, key) });
    await appendTestEntries(node, jobOn(0));
    const [[before]] = (await first.rows('SELECT user_id FROM jobs')) as [[string]];
    await first.usage.merge();
    writeFileSync(join(first.files, 'jobs/2025-10-09.parquet'), 'damaged, and long enough');
    await expect(first.rows(COUNT)).rejects.toMatchObject({ code: 'usage/unreadable' });
    rmSync(first.files, { recursive: true });
    expect(await first.rows('SELECT user_id FROM jobs')).toEqual([[before]]);
    key = 2;
    expect(await first.rows(`SELECT user_id = '${before}' FROM jobs`)).toEqual([[false]]);
    await appendTestEntries(node, jobOn(0, 1));
    await first.usage.stop();
    rmSync((await listUsageBatches(first.files)).at(-1)?.path ?? '');
    expect(await createUsageFixture(node, { key: () => Buffer.alloc(32, key) }).rows(COUNT)).toEqual([[2, 2, 2]]);
  });

  it('retain only the configured number of days', async () => {
    const node = await openTestLog();
    const { usage, rows, clock, files } = createUsageFixture(node, {}, { keepDays: 2 });
    await appendTestEntries(node, jobOn(2), jobOn(1), jobOn(0));
    expect(await rows('SELECT day FROM jobs ORDER BY day')).toEqual([['2025-10-08'], ['2025-10-09']]);
    await usage.merge();
    clock.advance(DAY);
    expect((await usage.run('jobs', null)).rows).toEqual([['2025-10-09', 1, 0]]);
    await eventually('the day is removed', () => readdirSync(join(files, 'jobs')).join() === '2025-10-09.parquet');
  });

  it('include the other accounts when one account log is damaged, and report the damage', async () => {
    const node = await openTestLog();
    for (const account of [toHexEntityId(1), toHexEntityId(2)]) await node.log.append(account, () => jobOn(0));
    const [segment = ''] = Object.keys(await node.log.vector(toHexEntityId(1)));
    await node.store.commit([
      { ns: ACCOUNT_LOG_DB_NAMESPACES.entry, key: getAccountLogEntryDbKey(segment, 2), delete: true },
    ]);
    const { usage, files } = createUsageFixture(node);
    expect((await usage.refresh()).lacking).toContain('damaged');
    expect(await queryUsageRows(files, COUNT)).toEqual([[1, 1, 1]]);
  });
});
