/** Validates request input with zod. As in Galaxy, error messages name the invalid parameter. */
import { z } from 'zod';
import { EventLoopYielder } from '../../../protocol/runtime/event-loop-yielder.js';
import { parseEmbeddedJsonString } from '../../../protocol/runtime/input/json.js';
import {
  MISSING_VALUE_REASON,
  type SchemaProblem,
  validateWithSchema,
} from '../../../protocol/runtime/text/schema-messages.js';
import { apiErrors } from './errors.js';

/**
 * Validates and converts request input with a schema.
 * @throws `api/bad-parameter`, `api/malformed-id`
 */
export function parseRequestInput<S extends z.ZodType>(schema: S, value: unknown): z.output<S> {
  const { data, problem } = validateWithSchema(schema, value ?? {});
  if (problem === undefined) return data;
  throw toValidationError(problem, value, problem.path || 'The request');
}

/** Validates each item of the long list parameter `name`, yielding to the event loop between batches. */
export async function validateListParamItems<S extends z.ZodType>(schema: S, list: readonly unknown[], name: string) {
  const slices = new EventLoopYielder('checking a request');
  const items: z.output<S>[] = [];
  // Parsing the JSON of a long list has already blocked the event loop, so yield first.
  if (slices.isDue(list.length)) await slices.pause();
  await slices.each(list, (item) => {
    const { data, problem } = validateWithSchema(schema, item);
    if (problem !== undefined)
      throw toValidationError(problem, item, [name, items.length, ...problem.keys].map(String).join('.'));
    items.push(data);
  });
  return items;
}

function toValidationError({ keys, reason }: SchemaProblem, value: unknown, parameter: string): Error {
  const given = valueAt(value, keys);
  if (reason === MALFORMED_ID && typeof given === 'string') return apiErrors('malformed-id', { id: truncate(given) });
  if (reason === MISSING_VALUE_REASON) return apiErrors('missing-parameter', { parameter, advice: '' });
  return apiErrors('bad-parameter', { parameter, reason });
}

const MALFORMED_ID = 'malformed-id';

/** Schema for an entity id in a body or query. `parseRequestInput` reports a mismatch as `api/malformed-id`. */
export const entityId = z.string().regex(/^[0-9a-f]{16}$/, MALFORMED_ID);

/** Returns the validated entity id in the path parameter `name`. */
export function entityIdParam(params: unknown, name = 'id'): string {
  const id = (params as Record<string, unknown> | undefined)?.[name];
  if (typeof id !== 'string' || !/^[0-9a-f]{16}$/.test(id)) throw apiErrors('malformed-id', { id: truncate(id) });
  return id;
}

/** Schema for a boolean in a query or form. Like Galaxy, it accepts true, True, 1, yes, on and similar values. */
export const booleanParam = z.union([z.boolean(), z.string(), z.number()]).transform((value, context) => {
  const text = String(value).toLowerCase();
  if (['true', '1', 'yes', 'on', 't', 'y'].includes(text)) return true;
  if (['false', '0', 'no', 'off', 'f', 'n', '', 'none', 'null'].includes(text)) return false;
  context.addIssue({ code: 'custom', message: 'must be true or false' });
  return z.NEVER;
});

/** Builds a schema for an integer query parameter within the given limits. */
export function integerParam(limits: { min: number; max: number }) {
  return z.coerce.number().int().min(limits.min).max(limits.max);
}

/** Schema for a repeatable query parameter: both `?q=a` and `?q=a&q=b` parse to an array. */
export const stringListParam = z
  .union([z.string(), z.array(z.string()).max(100)])
  .transform((value) => (typeof value === 'string' ? [value] : value));

/** Maximum nesting depth of JSON in a request. Lower than a log entry's limit, because the entry adds levels. */
export const JSON_DEPTH_MAX = 64;

/** Wraps a schema so that it also accepts the value as a JSON string, as forms send it. */
export function acceptJsonString<S extends z.ZodType>(schema: S) {
  return z.preprocess((value) => {
    if (typeof value !== 'string') return value;
    const parsed = parseEmbeddedJsonString(value, 'A JSON string in the request', JSON_DEPTH_MAX);
    return parsed === undefined ? value : parsed;
  }, schema);
}

function valueAt(value: unknown, path: readonly PropertyKey[]): unknown {
  let at = value;
  for (const key of path) at = (at as Record<PropertyKey, unknown> | undefined)?.[key];
  return at;
}

function truncate(value: unknown): string {
  return String(value).slice(0, 64);
}
