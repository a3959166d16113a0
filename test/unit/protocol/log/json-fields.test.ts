import * as fc from 'fast-check';
import { describe, expect, it } from 'vitest';
import {
  getCompiledEntrySchema,
  type LogEntryType,
  logEntrySchemas,
  logEntryToRecordPatches,
} from '../../../../protocol/account/entries.js';
import { anyJsonSchema } from '../../../../protocol/account/kind.js';
import { entryPayloadArbitraries } from '../account/arbitraries.js';

describe('an entry field that accepts any JSON', () => {
  it.each([undefined, Number.NaN, Number.POSITIVE_INFINITY, 1n, new Date(0), new Map(), () => 1, new Array(1)])(
    'rejects %s at any depth',
    (value) => {
      expect([value, [value], { a: { b: value } }].map((one) => anyJsonSchema.safeParse(one).success)).toEqual([
        false,
        false,
        false,
      ]);
    },
  );

  it('is applied as a copy without `__proto__`', () => {
    const metadata = JSON.parse('{"a":[{"__proto__":{"x":1},"constructor":null}],"b":-1.5}');
    const [patch] = logEntryToRecordPatches('dataset.updated', { id: '0'.repeat(16), metadata });
    expect(JSON.stringify(patch?.keys)).toBe('{"metadata":{"a":[{"constructor":null}],"b":-1.5}}');
    expect(patch?.keys?.metadata?.a).not.toBe(metadata.a);
  });

  it('does not validate the value of `__proto__`, like version 0.1.0', () => {
    expect(anyJsonSchema.parse(JSON.parse('{"a":{"__proto__":1e999}}'))).toEqual({ a: {} });
  });
});

describe('a compiled schema', () => {
  it('parses valid and invalid payloads exactly like the plain schema that other versions use', async () => {
    for (const type of Object.keys(entryPayloadArbitraries) as LogEntryType[]) {
      const asked = fc.tuple(
        entryPayloadArbitraries[type] as fc.Arbitrary<object>,
        fc.nat(),
        fc.jsonValue({ maxDepth: 2 }),
      );
      for (const [payload, at, other] of await fc.sample(asked, { numRuns: 8, seed: 13 })) {
        const fields = Object.keys(payload);
        const field = fields[at % fields.length] ?? '';
        for (const change of [{}, { [field]: other }, { [field]: undefined }, { unknown: other }]) {
          const text = JSON.stringify({ ...payload, ...change });
          const [plain, compiled] = [logEntrySchemas[type], getCompiledEntrySchema(type)].map((schema) =>
            JSON.stringify(schema.safeParse(JSON.parse(text)).data),
          );
          expect(compiled, `${type} ${text}`).toBe(plain);
        }
      }
    }
  });
});
