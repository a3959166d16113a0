/**
 * Depth and width limits for untrusted JSON. Schemas, reducers and `JSON.stringify` recurse, so deep nesting could
 * overflow the stack, and a schema visits every field of an object before it reports an error.
 */
import { defineErrors } from './errors.js';

const jsonErrors = defineErrors('json', {
  'too-deep': {
    kind: 'bad-request',
    say: '{what} is nested deeper than {max} levels.',
    mend: 'Reduce the nesting of lists and objects.',
  },
});

/** Maximum nesting depth of users' documents: enough for nested subworkflows, and far below the stack limit. */
export const USER_JSON_DEPTH_MAX = 256;

export interface JsonShapeLimits {
  /** Maximum nesting depth of objects and arrays. */
  depthMax: number;
  /** Maximum number of fields in one object. Array lengths are limited by their schemas. */
  fieldsMax?: number;
}

/** Whether a value is within the depth and width limits. Stops at the first violation. */
export function isWithinJsonLimits(
  value: unknown,
  { depthMax, fieldsMax = Number.POSITIVE_INFINITY }: JsonShapeLimits,
): boolean {
  if (typeof value !== 'object' || value === null) return true;
  if (depthMax === 0) return false;
  const inner = Array.isArray(value) ? value : Object.values(value);
  if (inner !== value && inner.length > fieldsMax) return false;
  return inner.every((one) => isWithinJsonLimits(one, { depthMax: depthMax - 1, fieldsMax }));
}

/** Creates a `json/too-deep` error. `what` is the subject of its message. */
export function createTooDeepError(what: string, depthMax = USER_JSON_DEPTH_MAX): Error {
  return jsonErrors('too-deep', { what, max: depthMax });
}

/**
 * Checks nesting depth before parsing, since `JSON.parse` takes seconds on megabytes of brackets. Does not check
 * syntax.
 * @throws `json/too-deep`
 */
export function assertJsonTextDepth(text: string, what: string, depthMax = USER_JSON_DEPTH_MAX): void {
  if (text.length <= depthMax || !/^\s*[[{]/.test(text)) return;
  let depth = 0;
  for (let at = 0; at < text.length; at++) {
    const char = text[at];
    if (char === '"') at = findJsonStringEnd(text, at);
    else if (char === ']' || char === '}') depth--;
    else if ((char === '[' || char === '{') && ++depth > depthMax) throw createTooDeepError(what, depthMax);
  }
}

/** Returns the index of the unescaped quote that closes the JSON string starting at `start`. */
export function findJsonStringEnd(text: string, start: number): number {
  for (let end = text.indexOf('"', start + 1); end >= 0; end = text.indexOf('"', end + 1)) {
    let before = end - 1;
    while (text[before] === '\\') before--;
    if ((end - before) % 2 === 1) return end;
  }
  return text.length;
}
