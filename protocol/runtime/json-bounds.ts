/**
 * How deep and how wide a JSON value from elsewhere may be. Schemas, folding and `JSON.stringify` follow a value as deep as
 * it goes, so a message of nothing but brackets would end the stack; and a schema looks at every field of a record before it
 * says what is wrong with the first.
 */
import { defineErrors } from './errors.js';

const jsonErrors = defineErrors('json', {
  'too-deep': {
    kind: 'bad-request',
    say: '{what} is nested deeper than {max} levels.',
    mend: 'Put fewer lists and objects within each other.',
  },
});

/** For what a user brings in a file or a text: room for workflows within workflows, and far less than ends the stack. */
export const DOCUMENT_DEPTH_MAX = 256;

export interface JsonBounds {
  /** Objects and lists within each other. */
  depthMax: number;
  /** Fields of one object. Lists have bounds in their schemas. */
  fieldsMax?: number;
}

/** Looks no further than the first place that is out of bounds. */
export function isWithin(value: unknown, { depthMax, fieldsMax = Number.POSITIVE_INFINITY }: JsonBounds): boolean {
  if (typeof value !== 'object' || value === null) return true;
  if (depthMax === 0) return false;
  const inner = Array.isArray(value) ? value : Object.values(value);
  if (inner !== value && inner.length > fieldsMax) return false;
  return inner.every((one) => isWithin(one, { depthMax: depthMax - 1, fieldsMax }));
}

/** `what` begins the sentence. */
export function tooDeep(what: string, depthMax = DOCUMENT_DEPTH_MAX): Error {
  return jsonErrors('too-deep', { what, max: depthMax });
}

/** Error: `json/too-deep`. */
export function refuseDeep(value: unknown, what: string, depthMax = DOCUMENT_DEPTH_MAX): void {
  if (!isWithin(value, { depthMax })) throw tooDeep(what, depthMax);
}

/**
 * For a text before it is parsed: `JSON.parse` takes seconds over some megabytes of brackets. Whether the text is JSON at all is
 * left to the parser. Error: `json/too-deep`.
 */
export function refuseDeepText(text: string, what: string, depthMax = DOCUMENT_DEPTH_MAX): void {
  if (text.length <= depthMax || !/^\s*[[{]/.test(text)) return;
  let depth = 0;
  for (let at = 0; at < text.length; at++) {
    const char = text[at];
    if (char === '"') at = endOfString(text, at);
    else if (char === ']' || char === '}') depth--;
    else if ((char === '[' || char === '{') && ++depth > depthMax) throw tooDeep(what, depthMax);
  }
}

/** Where the quote is that closes the one at `start`: the next with an even number of backslashes before it. */
export function endOfString(text: string, start: number): number {
  for (let end = text.indexOf('"', start + 1); end >= 0; end = text.indexOf('"', end + 1)) {
    let before = end - 1;
    while (text[before] === '\\') before--;
    if ((end - before) % 2 === 1) return end;
  }
  return text.length;
}
