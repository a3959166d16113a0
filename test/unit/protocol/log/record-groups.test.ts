/** Tests that a view's indexed groups always equal a scan of its records. */
import * as fc from 'fast-check';
import { expect, it } from 'vitest';
import { countRecordGroup, listRecordGroup, type RecordGrouping } from '../../../../protocol/account/record-groups.js';
import { FollowedRecordGroups } from '../../../../protocol/log/record-group-index.js';
import { MaterialisedAccountView } from '../../../../protocol/log/view.js';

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
    inListOrder: (ids) => ids.sort(),
  });
  expect(() => groups.countOf('key')).toThrow('a disk fault');
  isBroken = false;
  expect(groups.idsOf('key')).toEqual(['a', 'b', 'c']);
});
