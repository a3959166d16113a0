/** Tests that the index of element ids equals a scan of the records, and indexes no more than it needs. */
import { createHash } from 'node:crypto';
import * as fc from 'fast-check';
import { expect, it } from 'vitest';
import { findCollectionElementById, listDirectContainers } from '../../../../node/data/collections/lookup.js';
import { deriveElementId } from '../../../../protocol/account/element-ids.js';
import type { AccountView } from '../../../../protocol/account/records.js';
import { CollectionElementIndex } from '../../../../protocol/log/element-index.js';
import { MaterialisedAccountView } from '../../../../protocol/log/view.js';
import { runAtOnce } from '../../../../protocol/runtime/event-loop-yielder.js';

const COLLECTIONS = ['a', 'b', 'c'];
const element = fc.record({
  identifier: fc.constantFrom('x', 'y'),
  kind: fc.constant('dataset'),
  id: fc.constantFrom('d', 'e'),
});
const change = fc.record({
  id: fc.constantFrom(...COLLECTIONS),
  elements: fc.array(element, { maxLength: 2 }),
  /** Without it, the change creates the collection. */
  part: fc.option(fc.record({ number: fc.nat(1), attempt: fc.nat(2) })),
  hasJob: fc.boolean(),
  isQueried: fc.boolean(),
});

function indexLists(count: number, length: number) {
  const from = Array.from({ length }, () => 'dataset/d');
  const entries = Array.from({ length: count }, (_, at) => ({ id: `list${at}`, from }));
  return new CollectionElementIndex(() => entries);
}

it('derives the ids that stored jobs refer to', () => {
  expect(deriveElementId('a', 7)).toBe(createHash('sha256').update('element:a:7').digest('hex').slice(0, 16));
});

it('finds what a scan finds, while elements arrive in any order and are replaced by those of other runs', () => {
  fc.assert(
    fc.property(fc.array(change), (changes) => {
      const view = new MaterialisedAccountView('account');
      const scanned = { get: view.get.bind(view), list: view.list.bind(view) } as AccountView;
      for (const [at, { id, elements, part, hasJob, isQueried }] of changes.entries()) {
        const fields = part
          ? { best: { [`elements.${part.number}`]: { rank: [0, part.attempt] as [number, number], value: elements } } }
          : { creates: true, last: { elements, ...(hasJob && { job: 'j' }) } };
        view.apply({ kind: 'collection', id, ...fields }, String(at).padStart(4, '0'), at);
        if (!isQueried) continue;
        for (const sought of [0, 1, 2, 3, 4, 5].map((index) => deriveElementId(id, index)))
          expect(findCollectionElementById(view, sought)).toEqual(findCollectionElementById(scanned, sought));
        expect(listDirectContainers(view, 'd')).toEqual(listDirectContainers(scanned, 'd'));
      }
    }),
  );
});

it('indexes no earlier collection to find an element of the latest', () => {
  const index = indexLists(1000, 2);
  expect(runAtOnce(index.search(deriveElementId('list999', 1)))).toEqual({ collection: 'list999', index: 1 });
  expect(index.size).toBe(2);
});

it('tells ids with the same first digits apart', () => {
  const positions = Array.from({ length: 40_000 }, (_, index) => ({ collection: 'list0', index }));
  const byStart = Map.groupBy(positions, ({ collection, index }) => deriveElementId(collection, index).slice(0, 7));
  const alike = [...byStart.values()].filter(({ length }) => length > 1).flat();
  expect(alike.length).toBeGreaterThan(0);
  const index = indexLists(1, positions.length);
  for (const one of alike) expect(runAtOnce(index.search(deriveElementId(one.collection, one.index)))).toEqual(one);
});

it('searches for an unknown id in steps, and only once', () => {
  const index = indexLists(2, 1000);
  const countSteps = () => [...index.search('0123456789abcdef')].length;
  expect(countSteps()).toBeGreaterThan(20);
  expect(countSteps()).toBe(0);
});

it('finds the later elements in the view that replaced its own after a failed write', () => {
  const [failed, successor] = [new MaterialisedAccountView('account'), new MaterialisedAccountView('account')];
  const last = { elements: [{ identifier: 'x', kind: 'dataset', id: 'd' }] };
  const findParent = (id: string) => findCollectionElementById(failed, deriveElementId(id, 0))?.parent.id;
  failed.apply({ kind: 'collection', id: 'lost', creates: true, last }, '1', 1);
  expect(findParent('lost')).toBe('lost');
  failed.supersede(successor);
  successor.apply({ kind: 'collection', id: 'later', creates: true, last }, '2', 2);
  expect([findParent('lost'), findParent('later')]).toEqual([undefined, 'later']);
});
