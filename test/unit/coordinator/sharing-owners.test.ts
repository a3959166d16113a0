/** Tests the listing of owners who share items with an account or publish them. */
import { expect, it } from 'vitest';
import type { AccountRecordKind } from '../../../protocol/account/kinds.js';
import { SHARING_OWNERS_LISTED_MAX } from '../../../protocol/calls/directory.js';
import { readOwnerPage } from '../../../protocol/log/owner-pages.js';

const hex = (number: number) => number.toString(16).padStart(16, '0');

/** Simulates a log with `itemCount` shared items of each kind, whose owners are given by `ownerOf`. */
function createSharedItems(itemCount: number, ownerOf: (item: number) => number) {
  const seen = { items: 0 };
  const log = {
    async *listedFor(_whom: string, kind: AccountRecordKind) {
      for (let item = 0; item < itemCount; item += 1) {
        seen.items += 1;
        yield { kind, id: hex(item), account: hex(ownerOf(item)) };
      }
    },
  };
  const sections = [
    [hex(1), 'history'],
    [hex(1), 'workflow'],
  ] as const;
  return { seen, owners: async () => (await readOwnerPage(log, sections, SHARING_OWNERS_LISTED_MAX)).owners };
}

it('lists each owner once, and scans a limited number of shared items', async () => {
  const few = createSharedItems(3, (item) => item % 2);
  expect(await few.owners()).toEqual([hex(0), hex(1)]);
  expect(few.seen.items).toBe(6);
  const one = createSharedItems(30_000, () => 7);
  expect(await one.owners()).toEqual([hex(7)]);
  expect(one.seen.items).toBe(10_000);
  const many = createSharedItems(30_000, (item) => item);
  expect(await many.owners()).toHaveLength(200);
  expect(many.seen.items).toBe(200);
});
