import * as fc from 'fast-check';
import { describe, expect, it } from 'vitest';
import { z } from 'zod';
import { formatSchemaProblem, validateWithSchema } from '../../../../protocol/runtime/text/schema-messages.js';
import { hasControlCharacters } from '../../../../protocol/runtime/text/text.js';

const describeProblem = (schema: z.ZodType, value: unknown) => {
  const { problem } = validateWithSchema(schema, value);
  return problem === undefined ? undefined : formatSchemaProblem(problem);
};

describe('schema validation messages', () => {
  it.each<[z.ZodType, unknown, string]>([
    [z.object({ history_id: z.string() }), { history_id: 5 }, 'history_id must be text, got a number'],
    [z.object({ history_id: z.string() }), {}, 'history_id is missing'],
    [
      z.object({ a: z.object({ b: z.array(z.boolean()) }) }),
      { a: { b: [true, 'x'] } },
      'a.b.1 must be true or false, got text',
    ],
    [z.object({}), [1], 'it must be an object, got a list'],
    [z.object({}), null, 'it must be an object, got null'],
    [z.coerce.number(), 'abc', 'it must be a number'],
    [z.number().int(), 1.5, 'it must be a whole number, got 1.5'],
    [z.number().min(0), -1, 'it must be at least 0, got -1'],
    [z.coerce.number().max(5), '6', 'it must be at most 5, got 6'],
    [z.number().positive(), 0, 'it must be more than 0, got 0'],
    [z.number().multipleOf(3), 4, 'it must be a multiple of 3'],
    [z.string().max(3), 'abcd', 'it must have at most 3 characters, got 4'],
    [z.string().min(1), '', 'it must not be empty'],
    [z.array(z.string()).max(1), ['a', 'b'], 'it must have at most 1 item, got 2'],
    [z.enum(['hda', 'ldda']), 'x', 'it must be one of "hda", "ldda", got "x"'],
    [z.enum(['hda', 'ldda']), 4, 'it must be one of "hda", "ldda", got a number'],
    [z.literal('hda'), undefined, 'it is missing'],
    [z.url(), 'x', 'it must be a web address'],
    [z.string().regex(/^a/), 'b', 'it does not have the expected format'],
    [z.string().regex(/^a/, 'must begin with a.'), 'b', 'it must begin with a'],
    [z.strictObject({}), { b: 1, c: 2 }, 'it has the unknown fields "b", "c"'],
    [z.union([z.string(), z.array(z.string())]), 4, 'it must be text or a list, got a number'],
    [z.union([z.object({ a: z.string() }), z.literal(4)]), 'long', 'it does not match any of the accepted formats'],
    [
      z.union([z.string(), z.object({ a: z.object({ b: z.number() }) })]),
      { a: { b: 'x' } },
      'a.b must be a number, got text',
    ],
    [z.union([z.string(), z.number()], 'must be a name'), null, 'it must be a name'],
    [z.discriminatedUnion('kind', [z.object({ kind: z.literal('a') })]), { kind: 'b' }, 'kind must be one of "a"'],
    [z.record(z.string().max(2), z.string()), { long: 'x' }, 'long is not allowed as a name'],
  ])('%#: %j', (schema, value, message) => {
    expect(describeProblem(schema, value)).toBe(message);
  });

  it('are absent for valid input, which is returned parsed', () => {
    expect(validateWithSchema(z.object({ a: z.coerce.number().default(3) }), {})).toEqual({ data: { a: 3 } });
  });

  it('are one line without control characters or zod’s own wording, for any input', async () => {
    const schema = z.object({
      id: z.string().regex(/^[0-9a-f]{16}$/),
      limit: z.coerce.number().int().min(0).max(10),
      tags: z.array(z.string().max(4)).max(2),
      view: z.enum(['summary', 'detailed']),
      q: z.union([z.string(), z.array(z.string())]),
    });
    await fc.assert(
      fc.property(fc.object({ key: fc.constantFrom('id', 'limit', 'tags', 'view', 'q') }), (value) => {
        // Strip the quoted input, so that only the message's own wording is checked.
        const message = (describeProblem(schema, value) ?? '').replace(/"[^"]*"/g, '');
        expect(message).not.toMatch(/: expected|received|Invalid|Too (big|small)|undefined|NaN|>=|<=/);
        expect(hasControlCharacters(message)).toBe(false);
      }),
    );
  });
});
