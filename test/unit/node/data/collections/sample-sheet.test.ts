import { expect, it } from 'vitest';
import { buildNewCollectionDrafts } from '../../../../../node/data/collections/collection-drafts.js';
import { getPopulatedState } from '../../../../../node/data/collections/traversal.js';
import { logEntryToRecordPatches } from '../../../../../protocol/account/entries.js';
import type { DraftLogEntry, HybridTimeWriterStamp } from '../../../../../protocol/account/entry.js';
import type { StampedAccountRecord } from '../../../../../protocol/account/patch.js';
import type { AccountView, CollectionRecord } from '../../../../../protocol/account/records.js';
import { mergeAccountRecordPatch, toPlainRecord } from '../../../../../protocol/log/merge.js';

function creation(samples: number) {
  const id = '0123456789abcdef';
  const rows = Object.fromEntries(Array.from({ length: samples }, (_, n) => [`sample_${n}`, [n]]));
  const sheet = { columns: [{ name: 'dose', type: 'int' as const, optional: false }], rows };
  return { id, history: id, hid: 1, name: 'sheet', collectionType: 'sample_sheet', elements: [], createdAt: 0, sheet };
}

function applyDrafts(drafts: DraftLogEntry[]): CollectionRecord {
  let stored: StampedAccountRecord | undefined;
  for (const patch of drafts.flatMap(({ type, payload }) => logEntryToRecordPatches(type, payload))) {
    stored = mergeAccountRecordPatch(stored, patch, '1' as HybridTimeWriterStamp);
  }
  return toPlainRecord(stored as StampedAccountRecord) as unknown as CollectionRecord;
}

it('writes a sheet of up to 48 KiB in the one entry that 0.2.0 reads', () => {
  const payload = creation(2400);
  expect(buildNewCollectionDrafts(payload)).toEqual([{ type: 'collection.created', payload }]);
});

it('joins the parts of a larger sheet in any order, and reports a missing part', () => {
  const created = creation(3000);
  const drafts = buildNewCollectionDrafts(created);
  const view = {} as AccountView;
  expect(applyDrafts([...drafts].reverse()).sheet).toEqual(created.sheet);
  expect(getPopulatedState(view, applyDrafts(drafts))).toEqual({ is: 'ok' });
  expect(getPopulatedState(view, applyDrafts(drafts.slice(0, -1)))).toEqual({
    is: 'failed',
    reason: '1000 of its 3000 rows have not reached this node yet.',
  });
});
