/**
 * Checks users' JSON against size limits before it is parsed or processed. Galaxy's API nests JSON in strings
 * (`targets`, `inputs`, `tool_state`). These count towards the enclosing document, so code that parses them later needs
 * no budget of its own.
 */
import { assertJsonTextDepth, createTooDeepError, findJsonStringEnd, USER_JSON_DEPTH_MAX } from '../json-bounds.js';
import { UntrustedInputLimitTracker } from './limits.js';

/** Matches the start of a JSON array, object or string. */
const JSON_START = /^\s*[[{"]/;
const SEPARATOR = /[,;|\n\t]/g;
/**
 * How many JSON values a failed parse is charged to the input budget. Throwing takes as long as processing this many.
 */
const EXCEPTION_COST = 100;
/** These fields hold the content of a dataset, which is stored without being parsed. */
const PASTED = /^(?:paste_content|files_\d+\|url_paste)$/;
/** Maximum levels of JSON nested in strings. Old workflows sent in a form field have four. */
const ENCODINGS_MAX = 8;

/**
 * Checks JSON text against the input limits and parses it. Returns undefined if it is not JSON.
 * @throws `input/over-limit`, `json/too-deep`
 */
export function parseUserJson(
  text: string,
  source: UntrustedInputLimitTracker | string,
  depthMax = USER_JSON_DEPTH_MAX,
): unknown {
  const budget = typeof source === 'string' ? new UntrustedInputLimitTracker('request', source) : source;
  assertJsonTextWithinBudget(text, budget, depthMax);
  return tryParse(text);
}

/**
 * Checks JSON text against the input size limits without validating its syntax.
 * @throws `input/over-limit`, `json/too-deep`
 */
export function assertJsonTextWithinBudget(
  text: string,
  budget: UntrustedInputLimitTracker,
  depthMax = USER_JSON_DEPTH_MAX,
): void {
  new JsonCounter(budget).text(text, 0, depthMax);
}

/**
 * Checks a value against the input size limits as if it were serialised, so an object that is referenced twice counts
 * twice.
 * @throws `input/over-limit`, `json/too-deep`
 */
export function assertJsonWithinBudget(value: unknown, budget: UntrustedInputLimitTracker): void {
  new JsonCounter(budget).value(value, '', 0);
}

/**
 * Parses JSON nested in a string of an already checked or stored document. Returns undefined if it is not JSON.
 * @throws `json/too-deep`
 */
export function parseEmbeddedJsonString(text: string, what: string, depthMax = USER_JSON_DEPTH_MAX): unknown {
  assertJsonTextDepth(text, what, depthMax);
  return tryParse(text);
}

function tryParse(text: string): unknown {
  try {
    return JSON.parse(text);
  } catch {
    return undefined;
  }
}

class JsonCounter {
  private readonly names = new Set<string>();

  constructor(private readonly budget: UntrustedInputLimitTracker) {}

  value(value: unknown, name: string, depth: number): void {
    const { budget } = this;
    budget.spend('values');
    if (typeof value === 'string') {
      budget.spend('characters', value.length);
      if (!PASTED.test(name)) this.string(value, 0);
    }
    if (typeof value !== 'object' || value === null) return;
    if (depth >= USER_JSON_DEPTH_MAX) throw createTooDeepError(budget.what);
    budget.spend('containers');
    if (Array.isArray(value)) {
      for (const item of value) this.value(item, '', depth + 1);
      return;
    }
    const keys = Object.keys(value);
    budget.check('fields', keys.length);
    for (const key of keys) {
      this.name(key);
      budget.spend('characters', key.length);
      this.value((value as Record<string, unknown>)[key], key, depth + 1);
    }
  }

  /**
   * Counts JSON text against the input size limits, and returns the offset at which the JSON ends. Depth is unlimited
   * by default, since a string may only resemble JSON.
   */
  text(text: string, encodings: number, depthMax = Number.POSITIVE_INFINITY): number {
    const { budget } = this;
    if (encodings > ENCODINGS_MAX) throw createTooDeepError(`${budget.what} has JSON in strings that`, ENCODINGS_MAX);
    const outerFields: number[] = [];
    let fields = 0;
    let name = '';
    let string: string | undefined;
    for (let at = 0; at < text.length; at++) {
      switch (text[at]) {
        case '"': {
          // `JSON.parse` fails at two adjacent strings or an invalid string, so the rest need not be counted.
          if (string !== undefined) return at;
          const end = findJsonStringEnd(text, at);
          string = text.slice(at + 1, end);
          if (!PASTED.test(name)) {
            const decoded = string.includes('\\') ? tryParse(text.slice(at, end + 1)) : string;
            if (typeof decoded !== 'string') {
              budget.spend('values', EXCEPTION_COST);
              return at;
            }
            this.string(decoded, encodings);
          }
          at = end;
          break;
        }
        case ':':
          if (string === undefined) return at;
          name = string;
          string = undefined;
          this.name(name);
          budget.check('fields', ++fields);
          break;
        case '[':
        case '{':
          if (outerFields.push(fields) > depthMax) throw createTooDeepError(budget.what, depthMax);
          fields = 0;
          name = '';
          budget.spend('containers');
          budget.spend('values');
          break;
        case ',':
          name = '';
          string = undefined;
          budget.spend('values');
          break;
        case ']':
        case '}':
          fields = outerFields.pop() ?? 0;
      }
      // The first value has ended. Text such as "[1] Smith, J., …" is not JSON beyond it.
      if (outerFields.length === 0 && text.charCodeAt(at) > 0x20) return at + 1;
    }
    return text.length;
  }

  /**
   * Counts a string's nested JSON and its separators against the input size limits, since lists such as `id,id,id` are
   * later split into values.
   */
  private string(value: string, encodings: number): void {
    const text = value.trimStart();
    const end = JSON_START.test(text) ? value.length - text.length + this.text(text, encodings + 1) : 0;
    SEPARATOR.lastIndex = end;
    while (SEPARATOR.test(value)) this.budget.spend('separators');
  }

  private name(name: string): void {
    this.budget.check('nameLength', name.length);
    if (this.names.has(name)) return;
    this.names.add(name);
    this.budget.spend('names');
  }
}
