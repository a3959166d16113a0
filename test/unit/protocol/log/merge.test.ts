import * as fc from 'fast-check';
import { describe, expect, it } from 'vitest';
import type { JsonObject, JsonValue } from '../../../../protocol/account/entry.js';
import type { AccountRecordPatch, StampedAccountRecord } from '../../../../protocol/account/patch.js';
import { mergeAccountRecordPatch, toPlainRecord } from '../../../../protocol/log/merge.js';

const field = fc.constantFrom('a', 'b', '__proto__', 'constructor');
const value = fc.oneof(fc.constantFrom<JsonValue>(1, 2, 'x', null, true), fc.constant<JsonValue>({ deep: [1] }));
const values = fc.dictionary(field, value, { maxKeys: 3 }) as fc.Arbitrary<JsonObject>;
const ranks = fc.tuple(fc.nat(2), fc.nat(2));

/** Generates ranked values. As with job outcomes, the variant is derived from the value, and values can share one. */
const ranked = fc
  .record({ rank: ranks, value })
  .map((one) => ({ ...one, variant: one.value === true ? undefined : typeof one.value }));

/** Generates patches whose timestamps often collide, because a faulty writer must not make nodes diverge. */
const patch: fc.Arbitrary<[AccountRecordPatch, string]> = fc.tuple(
  fc.record(
    {
      kind: fc.constant('thing'),
      id: fc.constant('1'),
      creates: fc.boolean(),
      last: values,
      keys: fc.dictionary(field, values, { maxKeys: 2 }),
      once: fc.array(field, { maxLength: 2 }),
      best: fc.dictionary(field, ranked, { maxKeys: 2 }),
    },
    { requiredKeys: ['kind', 'id'] },
  ) as fc.Arbitrary<AccountRecordPatch>,
  fc.constantFrom('s1', 's2', 's3'),
);

const mergeAll = (patches: [AccountRecordPatch, string][]) =>
  patches.reduce<StampedAccountRecord | undefined>(
    (record, [next, stamp]) => mergeAccountRecordPatch(record, next, stamp),
    undefined,
  );

describe('merging patches', () => {
  it('gives the same record for any order and repetition, even with equal timestamps', async () => {
    await fc.assert(
      fc.property(
        fc
          .array(patch, { minLength: 1, maxLength: 8 })
          .chain((patches) =>
            fc.tuple(
              fc.constant(patches),
              fc.shuffledSubarray([...patches, ...patches], { minLength: patches.length * 2 }),
            ),
          ),
        ([patches, other]) => {
          expect(mergeAll(other)).toEqual(mergeAll(patches));
        },
      ),
      { numRuns: 500 },
    );
  });

  it('returns the same object when a patch changes nothing, and never mutates the record', async () => {
    await fc.assert(
      fc.property(fc.array(patch, { minLength: 1, maxLength: 6 }), (patches) => {
        const record = mergeAll(patches) as StampedAccountRecord;
        const before = structuredClone(record);
        for (const [again, stamp] of patches) expect(mergeAccountRecordPatch(record, again, stamp)).toBe(record);
        expect(record).toEqual(before);
      }),
    );
  });

  it('is not vulnerable to prototype pollution', () => {
    const hostile = JSON.parse('{"__proto__": {"polluted": true}}') as JsonObject;
    const merged = mergeAccountRecordPatch(
      undefined,
      { kind: 'thing', id: '1', creates: true, last: hostile, keys: { k: hostile } },
      's1',
    );
    const plain = toPlainRecord(merged) as JsonObject;
    expect(plain.polluted).toBeUndefined();
    expect(({} as JsonObject).polluted).toBeUndefined();
    expect(Object.getPrototypeOf(plain.k ?? {})).toBe(Object.prototype);
  });
});
