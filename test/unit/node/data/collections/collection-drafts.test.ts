import { describe, expect, it } from 'vitest';
import {
  buildElementTree,
  buildElementTreeDrafts,
  type CollectionElementWithPath,
  deriveNestedCollectionId,
  mapCollectionDatasets,
} from '../../../../../node/data/collections/collection-drafts.js';
import type { AccountView, CollectionRecord } from '../../../../../protocol/account/records.js';

const base = { history: '00000000000000b1', hid: 1, createdAt: 1, collectionType: 'list' };
const dataset = (id: string, ...identifiers: string[]): CollectionElementWithPath => ({
  identifiers,
  kind: 'dataset',
  id,
});

describe('the elements of a new collection', () => {
  it('are split into parts that fit in log entries', () => {
    const members = Array.from({ length: 2500 }, (_, index) => dataset(String(index).padStart(16, '0'), `s${index}`));
    const parts = buildElementTreeDrafts('c1', buildElementTree(members), base);
    expect(parts.map(({ payload }) => payload.part)).toEqual(parts.map((_, index) => index));
    expect(parts.flatMap(({ payload }) => payload.elements as object[])).toHaveLength(2500);
    for (const { payload } of parts) expect(Buffer.byteLength(JSON.stringify(payload))).toBeLessThan(50 * 1024);
  });

  it('are nested by identifier, with lists first and the last duplicate winning', () => {
    const members = [dataset('d1', 'a'), dataset('d2', 's', 'x'), dataset('d3', 'a'), dataset('d4', 's', 'y')];
    expect(buildElementTree([...members, dataset('d5', 's')])).toEqual([
      {
        identifier: 's',
        inner: [
          { identifier: 'x', kind: 'dataset', id: 'd2' },
          { identifier: 'y', kind: 'dataset', id: 'd4' },
        ],
      },
      { identifier: 'a', kind: 'dataset', id: 'd3' },
      { identifier: 's', kind: 'dataset', id: 'd5' },
    ]);
  });

  it('may include an empty list when copied, but not a missing dataset', () => {
    const outer = { id: 'c', elements: [{ identifier: 's', kind: 'collection', id: 'e' }] } as CollectionRecord;
    const empty = { id: 'e', elements: [] as CollectionRecord['elements'] } as CollectionRecord;
    const all: Record<string, unknown> = { c: outer, e: empty };
    const view = { get: (_: string, id: string) => all[id] } as unknown as AccountView;
    const level = mapCollectionDatasets(view, outer, () => undefined);
    expect(level).toEqual([{ identifier: 's', inner: [] }]);
    const inner = deriveNestedCollectionId('c2', 's');
    expect(buildElementTreeDrafts('c2', level ?? [], { ...base, collectionType: 'list:list' })).toMatchObject([
      { type: 'collection.created', payload: { id: inner, name: 's', collectionType: 'list', parent: 'c2' } },
      { type: 'collection.elements', payload: { id: inner, part: 0, epoch: 0, attempt: 0, elements: [] } },
      { type: 'collection.elements', payload: { id: 'c2', elements: [{ kind: 'collection', id: inner }] } },
    ]);
    all.e = { ...empty, elements: [{ identifier: 'x', kind: 'dataset', id: 'gone' }] };
    expect(mapCollectionDatasets(view, outer, () => undefined)).toBeUndefined();
  });
});
