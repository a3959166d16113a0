import { describe, expect, it } from 'vitest';
import { patchesOf } from '../../../protocol/account/entries.js';
import { json } from '../../../protocol/account/kind.js';

describe('a field of an entry that takes any JSON', () => {
  it.each([undefined, Number.NaN, Number.POSITIVE_INFINITY, 1n, new Date(0), new Map(), () => 1, new Array(1)])(
    'refuses %s, at any depth',
    (value) => {
      expect([value, [value], { a: { b: value } }].map((one) => json.safeParse(one).success)).toEqual([
        false,
        false,
        false,
      ]);
    },
  );

  it('folds a copy without the field that an assignment would obey', () => {
    const metadata = JSON.parse('{"a":[{"__proto__":{"x":1},"constructor":null}],"b":-1.5}');
    const [patch] = patchesOf('dataset.updated', { id: '0'.repeat(16), metadata });
    expect(JSON.stringify(patch?.keys)).toBe('{"metadata":{"a":[{"constructor":null}],"b":-1.5}}');
    expect(patch?.keys?.metadata?.a).not.toBe(metadata.a);
  });
});
