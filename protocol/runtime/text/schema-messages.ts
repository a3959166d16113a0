/**
 * Rewrites zod's validation errors for users, as phrases that follow the field name: `must be text, got a number`. A
 * schema's custom message is used as it is, so it must be phrased in the same way.
 * zod's global error map was rejected, because messages would then depend on module load order.
 */
import { z } from 'zod';
import { sanitiseForDisplay } from '../errors.js';

export interface SchemaProblem {
  /** The dotted path of the invalid field, such as `items.0.name`. Empty for the value as a whole. */
  path: string;
  keys: readonly PropertyKey[];
  /** The problem, without the field name or a full stop: `must be text, got a number`. */
  reason: string;
}

export type SchemaValidationResult<T> = { data: T; problem?: undefined } | { data?: undefined; problem: SchemaProblem };

/** Validates a value, and returns either the parsed data or the first problem. */
export function validateWithSchema<S extends z.ZodType>(
  schema: S,
  value: unknown,
): SchemaValidationResult<z.output<S>> {
  const { data, issue } = parseToFirstIssue(schema, value, describeIssue);
  if (issue === undefined) return { data };
  const { keys, message } = findDeepestIssue([issue]);
  const path = keys.map(String).join('.');
  return { problem: { path, keys, reason: sanitiseForDisplay(message).replace(/\.+$/, '') } };
}

/**
 * Like `safeParse`, but it reports only the first issue. A message of 4 MiB can have two million, and zod would spend a
 * gigabyte on describing them. Its undocumented `abortEarly` stops a list at a wrong type, but not at a failed check.
 */
export function parseToFirstIssue<S extends z.ZodType>(
  schema: S,
  value: unknown,
  describe?: z.core.$ZodErrorMap,
): { data: z.output<S>; issue?: undefined } | { data?: undefined; issue: Issue } {
  let described = 0;
  const error: z.core.$ZodErrorMap = (issue) => {
    if (++described > DESCRIBED_MAX) throw new RangeError('too many issues');
    return describe?.(issue);
  };
  const context = { error, abortEarly: true, async: false };
  try {
    const result = schema._zod.run({ value, issues: [] }, context);
    if (result instanceof Promise) throw new Error('the schema is asynchronous');
    const [first] = result.issues;
    if (first === undefined) return { data: result.value as z.output<S> };
    return { issue: z.core.util.finalizeIssue(first, context, z.config()) };
  } catch (thrown) {
    // zod also overflows the stack when it passes some 100,000 issues as arguments.
    if (!(thrown instanceof RangeError)) throw thrown;
    return { issue: { code: 'custom', path: [], message: 'has too many invalid values' } };
  }
}

/**
 * Formats a problem with its field name: `name must be text, got a number`. `whole` names the value if the path is
 * empty.
 */
export function formatSchemaProblem({ path, reason }: SchemaProblem, whole = 'it'): string {
  return `${path || whole} ${reason}`;
}

type Issue = z.core.$ZodIssue;
type RawIssue = Parameters<z.core.$ZodErrorMap>[0];

export const MISSING_VALUE_REASON = 'is missing';
const NO_UNION_MATCH = 'does not match any of the accepted formats';
/**
 * Maximum number of zod validation issues for which a message is built. A failing union needs one for every issue of
 * each of its options.
 */
const DESCRIBED_MAX = 50_000;
const SHOWN_CHARS_MAX = 40;
const VALUES_SHOWN_MAX = 20;
/** Maximum length of a list of values, so that the message is not truncated before it names the invalid value. */
const LIST_CHARS_MAX = 200;

/** Returns the first issue. For a union, uses the option that matched most deeply. */
function findDeepestIssue(issues: readonly Issue[]): { keys: PropertyKey[]; message: string } {
  const [issue] = issues;
  if (issue === undefined) return { keys: [], message: 'is not valid' };
  if (issue.code !== 'invalid_union' || issue.message !== NO_UNION_MATCH) {
    return { keys: [...issue.path], message: issue.message };
  }
  const forms = issue.errors.map(findDeepestIssue).sort((a, b) => b.keys.length - a.keys.length);
  const [best] = forms;
  if (best === undefined || best.keys.length === 0) return { keys: [...issue.path], message: issue.message };
  return { keys: [...issue.path, ...best.keys], message: best.message };
}

const describeIssue: z.core.$ZodErrorMap = (issue) => {
  switch (issue.code) {
    case 'invalid_type':
      return wrongType([issue.expected], issue.input);
    case 'too_big':
      return describeLimit(issue, issue.inclusive === false ? 'less than' : 'at most', Number(issue.maximum));
    case 'too_small':
      return describeLimit(issue, issue.inclusive === false ? 'more than' : 'at least', Number(issue.minimum));
    case 'invalid_format':
      return FORMATS[issue.format] ?? 'does not have the expected format';
    case 'not_multiple_of':
      return `must be a multiple of ${issue.divisor}`;
    case 'unrecognized_keys':
      return `has the unknown ${issue.keys.length > 1 ? 'fields' : 'field'} ${quoted(issue.keys)}`;
    case 'invalid_value': {
      const values = quoted(issue.values.map(String));
      const got = typeof issue.input === 'string' ? quoted([issue.input]) : describeType(issue.input);
      if (issue.input === undefined) return MISSING_VALUE_REASON;
      return `must be ${issue.values.length > 1 ? 'one of ' : ''}${values}, got ${got}`;
    }
    case 'invalid_union':
      return describeUnionFailure(issue);
    case 'invalid_key':
      return 'is not allowed as a name';
    case 'invalid_element':
      return 'is not valid';
    default:
      return 'is not valid';
  }
};

function wrongType(expected: readonly string[], input: unknown): string {
  if (input === undefined) return MISSING_VALUE_REASON;
  const names = [...new Set(expected.map((type) => TYPES[type] ?? type))].join(' or ');
  // NaN comes from coercing non-numeric text, so do not report it as a number.
  if (Number.isNaN(input)) return `must be ${names}`;
  const got = expected.includes('int') && typeof input === 'number' ? String(input) : describeType(input);
  return `must be ${names}, got ${got}`;
}

function describeUnionFailure(issue: RawIssue & { code: 'invalid_union' }): string {
  const { discriminator, options } = issue as { discriminator?: string; options?: readonly unknown[] };
  if (discriminator !== undefined && options !== undefined) return `must be one of ${quoted(options.map(String))}`;
  const expected: string[] = [];
  for (const [first] of issue.errors) {
    if (first?.code !== 'invalid_type' || first.path.length > 0) return NO_UNION_MATCH;
    expected.push(first.expected);
  }
  return wrongType(expected, issue.input);
}

function describeLimit(issue: { origin: string; input?: unknown }, how: string, limit: number): string {
  const { input } = issue;
  if (typeof input === 'number' || typeof input === 'bigint') return `must be ${how} ${limit}, got ${input}`;
  const unit = typeof input === 'string' ? 'character' : typeof input === 'object' ? 'item' : undefined;
  if (unit === undefined) return `must be ${how} ${limit}`;
  const size = sizeOf(input);
  if (how === 'at least' && limit === 1) return 'must not be empty';
  return `must have ${how} ${limit} ${unit}${limit === 1 ? '' : 's'}${size === undefined ? '' : `, got ${size}`}`;
}

function sizeOf(input: unknown): number | undefined {
  if (typeof input === 'string' || Array.isArray(input)) return input.length;
  return typeof input === 'object' && input !== null ? Object.keys(input).length : undefined;
}

const TYPES: Record<string, string> = {
  string: 'text',
  number: 'a number',
  int: 'a whole number',
  bigint: 'a whole number',
  boolean: 'true or false',
  array: 'a list',
  tuple: 'a list',
  set: 'a list',
  object: 'an object',
  record: 'an object',
  map: 'an object',
  null: 'null',
  date: 'a date',
};

const FORMATS: Record<string, string> = {
  url: 'must be a web address',
  email: 'must be an e-mail address',
  uuid: 'must be a UUID',
  datetime: 'must be a date and time',
  date: 'must be a date, YYYY-MM-DD',
  json_string: 'must be valid JSON',
  base64: 'must be base64',
  ipv4: 'must be an IP address',
  ipv6: 'must be an IP address',
};

function describeType(input: unknown): string {
  if (input === undefined) return 'nothing';
  if (input === null) return 'null';
  if (Array.isArray(input)) return 'a list';
  return TYPES[typeof input] ?? 'something else';
}

function quoted(texts: readonly string[]): string {
  const shown = texts
    .slice(0, VALUES_SHOWN_MAX)
    .map((text) => `"${sanitiseForDisplay(text).slice(0, SHOWN_CHARS_MAX)}"`);
  while (shown.join(', ').length > LIST_CHARS_MAX) shown.pop();
  return `${shown.join(', ')}${texts.length > shown.length ? ', …' : ''}`;
}
