/**
 * Errors of the world, as opposed to our own bugs (those are assertions and plain `Error`s).
 *
 * Each folder declares one catalogue with `defineErrors`; each entry says in plain words what happened and what the
 * reader can do about it. Only the code and the (public) data cross the wire. `docs/ERRORS.md` is tested against the
 * catalogues. Rejected: an Error subclass per failure, which spreads the texts over the tree.
 */
import { withoutControlCharacters } from './text/text.js';

/** What kind of failure it is; doors translate this to an HTTP status or an RPC status, nothing else does. */
export type ErrorKind =
  | 'bad-request'
  | 'malformed-id'
  | 'unauthenticated'
  | 'forbidden'
  | 'not-owner'
  | 'admin-required'
  | 'not-found'
  | 'moved'
  | 'conflict'
  | 'too-large'
  | 'too-many'
  | 'no-space'
  | 'unavailable'
  | 'timeout'
  | 'not-implemented'
  | 'untrusted'
  | 'corrupt'
  /** It may or may not have been done: repeating it could do it twice. */
  | 'doubtful'
  | 'internal';

export interface ErrorSpec {
  kind: ErrorKind;
  /** One sentence; `{name}` is replaced from the data. */
  say: string;
  /** What the reader can do next. */
  mend: string;
  /** Set for an error that lists several problems, so that its values are not cut to one line. */
  isList?: true;
}

export type ErrorData = Record<string, string | number | boolean | undefined>;

const registry = new Map<string, ErrorSpec>();

/** Every error of this process, for docs/ERRORS.md and its test. */
export function allErrors(): ReadonlyMap<string, ErrorSpec> {
  return registry;
}

export class DomainError extends Error {
  /** `area/name`, stable: it is what crosses the wire and what scripts may test for. */
  readonly code: string;
  readonly kind: ErrorKind;
  readonly mend: string;
  readonly data: ErrorData;

  constructor(code: string, spec: ErrorSpec, data: ErrorData, options?: { cause?: unknown }) {
    super(fill(spec.say, data, spec.isList ? printableList : printable), options);
    this.name = 'DomainError';
    this.code = code;
    this.kind = spec.kind;
    this.mend = fill(spec.mend, data);
    this.data = data;
  }
}

/** Declares a folder's errors: `const errors = defineErrors('log', {...}); throw errors('corrupt', { file })`. */
export function defineErrors<const T extends Record<string, ErrorSpec>>(area: string, specs: T) {
  for (const [name, spec] of Object.entries(specs)) {
    const code = `${area}/${name}`;
    if (registry.has(code)) throw new Error(`error ${code} is declared twice`);
    registry.set(code, spec);
  }
  // The code is looked up in the registry, so that a released factory still creates errors now declared in another file.
  return (name: keyof T & string, data: ErrorData = {}, options?: { cause?: unknown }): DomainError =>
    new DomainError(`${area}/${name}`, registry.get(`${area}/${name}`) as ErrorSpec, data, options);
}

/** An error that another process has put into words already, mend included. */
export function toldError(told: { code: string; message: string; mend: string; data: ErrorData }): DomainError {
  const kind = registry.get(told.code)?.kind ?? 'internal';
  // As data, so that braces in a name are not taken for places to fill.
  const said = { said: told.message, whatToDo: told.mend };
  const error = new DomainError(told.code, { kind, say: '{said}', mend: '{whatToDo}' }, said);
  return Object.assign(error, { data: told.data });
}

/** Rebuilds an error that another process reported by code; an unknown code becomes an internal one with that code. */
export function errorFromCode(code: string, data: ErrorData, fallbackMessage: string): DomainError {
  const spec = registry.get(code);
  return new DomainError(
    code,
    spec ?? { kind: 'internal', say: printable(fallbackMessage), mend: 'See the log of the other process.' },
    data,
  );
}

export function isDomainError(error: unknown, code?: string): error is DomainError {
  return error instanceof DomainError && (code === undefined || error.code === code);
}

/** The one line a person sees: what happened, the cause, what to do. */
export function describeError(error: unknown): string {
  if (error instanceof DomainError) return `${error.message} ${error.mend}`.trim();
  return printable(reasonText(error));
}

const CAUSES_MAX = 4;

/**
 * Whatever was thrown, in words. Libraries reject with events, plain objects and errors without a message, of which `String`
 * makes "[object Event]" or nothing.
 */
export function reasonText(thrown: unknown, depth = 0): string {
  if (typeof thrown !== 'object' || thrown === null) return thrown == null ? 'no reason was given' : String(thrown);
  const { message, errors, error, reason, cause, code, name } = thrown as Record<string, unknown>;
  if (typeof message === 'string' && message !== '') return message.replace(/\[object \w+\]/g, 'no reason was given');
  const signal = thrown instanceof Event && thrown.target instanceof AbortSignal ? thrown.target : undefined;
  const inner = (Array.isArray(errors) ? errors : [error ?? reason ?? cause ?? signal?.reason]).filter(
    (one) => one != null,
  );
  if (inner.length > 0 && depth < CAUSES_MAX) {
    return [...new Set(inner.slice(0, CAUSES_MAX).map((one) => reasonText(one, depth + 1)))].join('; ');
  }
  if (thrown instanceof Event) return thrown.type === 'abort' ? 'it was broken off' : `it ended with "${thrown.type}"`;
  return [code, name].find((word): word is string => typeof word === 'string' && word !== '') ?? 'no reason was given';
}

/** For streams and promises that must be given an error. */
export function asError(thrown: unknown): Error {
  return thrown instanceof Error ? thrown : new Error(reasonText(thrown), { cause: thrown });
}

/** Foreign text made safe for a terminal or a log line: no control characters, at most 300 characters. */
export function printable(text: string): string {
  const clean = withoutControlCharacters(text);
  return clean.length > 300 ? `${clean.slice(0, 299)}…` : clean;
}

const LIST_CHARS_MAX = 30_000;

/** Like `printable`, for a list of problems that the reader needs whole. */
export function printableList(text: string): string {
  const clean = withoutControlCharacters(text);
  return clean.length > LIST_CHARS_MAX ? `${clean.slice(0, LIST_CHARS_MAX - 1)}…` : clean;
}

function fill(template: string, data: ErrorData, shown = printable): string {
  return template.replace(/\{(\w+)\}/g, (_, name: string) => shown(String(data[name] ?? '?')));
}
