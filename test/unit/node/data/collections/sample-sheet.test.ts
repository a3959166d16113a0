import { expect, it } from 'vitest';
import { creationDrafts } from '../../../../../node/data/collections/collection-drafts.js';
import { populationOf } from '../../../../../node/data/collections/places.js';
import { patchesOf } from '../../../../../protocol/account/entries.js';
import type { Draft, Stamp } from '../../../../../protocol/account/entry.js';
import type { StoredRecord } from '../../../../../protocol/account/patch.js';
import type { AccountView, CollectionRecord } from '../../../../../protocol/account/records.js';
import { mergePatch, toPlain } from '../../../../../protocol/log/merge.js';

function creation(samples: number) {
  const id = '0123456789abcdef';
  const rows = Object.fromEntries(Array.from({ length: samples }, (_, n) => [`sample_${n}`, [n]]));
  const sheet = { columns: [{ name: 'dose', type: 'int' as const, optional: false }], rows };
  return { id, history: id, hid: 1, name: 'sheet', collectionType: 'sample_sheet', elements: [], createdAt: 0, sheet };
}

function fold(drafts: Draft[]): CollectionRecord {
  let stored: StoredRecord | undefined;
  for (const patch of drafts.flatMap(({ type, payload }) => patchesOf(type, payload))) {
    stored = mergePatch(stored, patch, '1' as Stamp);
  }
  return toPlain(stored as StoredRecord) as unknown as CollectionRecord;
}

it('writes a sheet of up to 48 KiB in the one entry that 0.2.0 reads', () => {
  const payload = creation(2400);
  expect(creationDrafts(payload)).toEqual([{ type: 'collection.created', payload }]);
});

it('joins the parts of a larger sheet in any order, and reports a missing part', () => {
  const created = creation(3000);
  const drafts = creationDrafts(created);
  const view = {} as AccountView;
  expect(fold([...drafts].reverse()).sheet).toEqual(created.sheet);
  expect(populationOf(view, fold(drafts))).toEqual({ is: 'ok' });
  expect(populationOf(view, fold(drafts.slice(0, -1)))).toEqual({
    is: 'failed',
    reason: '1000 of its 3000 rows have not reached this node yet.',
  });
});
