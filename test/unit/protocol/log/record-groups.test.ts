/** Tests that a view's indexed groups always equal a scan of its records. */
import * as fc from 'fast-check';
import { afterEach, expect, it, vi } from 'vitest';
import { JOBS_BY_HISTORY, JOBS_BY_TOOL_ID } from '../../../../protocol/account/job-groupings.js';
import { countRecordGroup, listRecordGroup, type RecordGrouping } from '../../../../protocol/account/record-groups.js';
import { ACCOUNT_LOG_DB_NAMESPACES } from '../../../../protocol/log/namespaces.js';
import { FollowedRecordGroups } from '../../../../protocol/log/record-group-index.js';
import { MaterialisedAccountView } from '../../../../protocol/log/view.js';
import {
  ACCOUNT,
  collect,
  HISTORY,
  historyCreated,
  historyRenamed,
  jobEnded,
  jobSubmitted,
  openTestLog,
  removeTestLogs,
  type TestLog,
  toHexEntityId,
} from '../../../fixtures/protocol/log/fixture.js';

afterEach(removeTestLogs);

const BY_TITLE: RecordGrouping<'pageRevision'> = {
  kind: 'pageRevision',
  keyOf: ({ title }) => (title?.includes(' ') ? title.split(' ') : title || undefined),
};
const change = fc.record({
  id: fc.constantFrom('a', 'b', 'c', 'd'),
  title: fc.constantFrom('', 'x', 'y', 'x y', 'x x'),
  isCreated: fc.boolean(),
  isQueried: fc.boolean(),
});

it('lists the same records in the same order as a scan, while records appear and change their group', async () => {
  await fc.assert(
    fc.property(fc.array(change), (changes) => {
      const view = new MaterialisedAccountView('account');
      const scanned = { get: view.get.bind(view), list: view.list.bind(view) };
      for (const [at, { id, title, isCreated, isQueried }] of changes.entries()) {
        view.apply({ kind: 'pageRevision', id, creates: isCreated, last: { title } }, String(at).padStart(4, '0'), at);
        for (const key of isQueried ? ['x', 'y'] : []) {
          const expected = listRecordGroup(scanned, BY_TITLE, key);
          expect(listRecordGroup(view, BY_TITLE, key)).toEqual(expected);
          expect(countRecordGroup(view, BY_TITLE, key)).toBe(expected.length);
        }
      }
    }),
  );
});

it('indexes a record later if reading it fails', () => {
  let isBroken = true;
  const keyOf = (id: string) => {
    if (isBroken && id === 'b') throw new Error('a disk fault');
    return 'key';
  };
  const groups = new FollowedRecordGroups({
    changed: new Set(['a', 'b', 'c']),
    keyOf,
    toIndexedKey: (key) => key,
    inListOrder: (ids) => ids.sort(),
  });
  expect(() => groups.countOf('key')).toThrow('a disk fault');
  isBroken = false;
  expect(groups.idsOf('key')).toEqual(['a', 'b', 'c']);
});

const JOBS = [1, 2, 3].map(toHexEntityId);

/** Stores two finished jobs and an unfinished one. */
async function storeJobs(): Promise<TestLog> {
  const stored = await openTestLog();
  await stored.log.append(ACCOUNT, () => [
    historyCreated(),
    ...JOBS.map((id) => jobSubmitted(id, toHexEntityId(9))),
    ...JOBS.slice(0, 2).map((id) => jobEnded(id, {})),
  ]);
  return stored;
}

/** Opens the log again, and returns how many jobs the first use of two stored groupings reads from the disk. */
async function reopenAndGroup(before: TestLog): Promise<{ opened: TestLog; reads: number }> {
  await before.close();
  const opened = await openTestLog({ folder: before.folder });
  const view = await opened.log.view(ACCOUNT);
  const spy = vi.spyOn(opened.store, 'getSync');
  expect(view.groupsBy?.(JOBS_BY_HISTORY).idsOf(HISTORY)).toEqual(JOBS);
  expect([countRecordGroup(view, JOBS_BY_TOOL_ID, 'cat'), countRecordGroup(view, JOBS_BY_TOOL_ID, HISTORY)]).toEqual([
    3, 0,
  ]);
  return { opened, reads: spy.mock.calls.filter(([, key]) => key.includes('/job/')).length };
}

it('reads no finished job at the first use of a stored grouping', async () => {
  expect((await reopenAndGroup(await storeJobs())).reads).toBe(1);
});

it('reads the jobs that an older version has indexed once, and stores their keys with the next change', async () => {
  const old = await storeJobs();
  const ns = ACCOUNT_LOG_DB_NAMESPACES.outline;
  const withoutKeys = (value: Uint8Array) =>
    Buffer.from(value)
      .toString()
      .replaceAll(/,"groupKeys":"[^"]*"/g, '');
  await old.store.commit(
    (await collect(old.store.iterate(ns))).map(([key, value]) => ({ ns, key, value: withoutKeys(value) })),
  );
  const { opened, reads } = await reopenAndGroup(old);
  expect(reads).toBe(3);
  await opened.log.append(ACCOUNT, () => [historyRenamed('changed')]);
  expect((await reopenAndGroup(opened)).reads).toBe(1);
});
