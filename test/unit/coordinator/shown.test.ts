/** Whom the directory names as showing something to an account, or to everybody. */
import { expect, it } from 'vitest';
import { listOwnersSharingWith } from '../../../coordinator/peers/directory.js';
import type { RecordKind } from '../../../protocol/account/kinds.js';

const hex = (number: number) => number.toString(16).padStart(16, '0');

/** `things`: of each kind, each of the owner that the function names. */
function shown(things: number, ownerOf: (thing: number) => number) {
  const seen = { things: 0 };
  const log = {
    async *listedFor(_whom: string, kind: RecordKind) {
      for (let thing = 0; thing < things; thing += 1) {
        seen.things += 1;
        yield { kind, id: hex(thing), account: hex(ownerOf(thing)) };
      }
    },
  };
  return { seen, owners: () => listOwnersSharingWith(log, hex(1), ['history', 'workflow']) };
}

it('names each owner once, and looks at a bounded number of things however many there are', async () => {
  const few = shown(3, (thing) => thing % 2);
  expect(await few.owners()).toEqual([hex(0), hex(1)]);
  expect(few.seen.things).toBe(6);
  const one = shown(30_000, () => 7);
  expect(await one.owners()).toEqual([hex(7)]);
  expect(one.seen.things).toBe(10_000);
  const many = shown(30_000, (thing) => thing);
  expect(await many.owners()).toHaveLength(200);
  expect(many.seen.things).toBe(200);
});
