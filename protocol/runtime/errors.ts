/**
 * This folder provides the infrastructure that both programs share: errors, time, lifecycle, storage, networking and
 * configuration. This file defines expected errors, as opposed to bugs, which are plain `Error`s. Each folder declares
 * a catalogue with `defineErrors`, whose entries state what happened and what to do. Only the code and public data
 * cross the wire. `docs/reference/errors.md` is tested against the catalogues. One subclass per error was rejected,
 * because it scatters the texts.
 */
import { withoutControlCharacters } from './text/text.js';

/** The category of an error. Only adapters translate it to an HTTP or RPC status. */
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
  /** The operation may or may not have been performed, so a retry could duplicate it. */
  | 'doubtful'
  | 'internal';

export interface ErrorSpec {
  kind: ErrorKind;
  /** The error message, as one sentence. `{name}` placeholders are filled from the error's data. */
  say: string;
  /** A hint that tells the reader what to do next. */
  mend: string;
  /** Set for an error that lists several problems, so that its values are not cut to one line. */
  isList?: true;
}

export type ErrorData = Record<string, string | number | boolean | undefined>;

const registry = new Map<string, ErrorSpec>();

/** Returns all registered error definitions, for docs/reference/errors.md and its test. */
export function getAllErrorSpecs(): ReadonlyMap<string, ErrorSpec> {
  return registry;
}

export class DomainError extends Error {
  /** The stable error code, `area/name`, which peers and scripts can rely on. */
  readonly code: string;
  readonly kind: ErrorKind;
  readonly mend: string;
  readonly data: ErrorData;

  constructor(code: string, spec: ErrorSpec, data: ErrorData, options?: { cause?: unknown }) {
    const format = spec.isList ? sanitiseListForDisplay : sanitiseForDisplay;
    super(fill(spec.say, data, format), options);
    this.name = 'DomainError';
    this.code = code;
    this.kind = spec.kind;
    this.mend = fill(spec.mend, data, format);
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
  return (name: keyof T & string, data: ErrorData = {}, options?: { cause?: unknown }): DomainError =>
    new DomainError(`${area}/${name}`, specs[name] as ErrorSpec, data, options);
}

/** Creates an error from the message and hint that another process has already formatted. */
export function createPreformattedError(remote: {
  code: string;
  message: string;
  mend: string;
  data: ErrorData;
}): DomainError {
  const kind = registry.get(remote.code)?.kind ?? 'internal';
  // Pass the texts as data, so that braces in them are not treated as placeholders.
  const texts = { said: remote.message, whatToDo: remote.mend };
  const error = new DomainError(remote.code, { kind, say: '{said}', mend: '{whatToDo}' }, texts);
  return Object.assign(error, { data: remote.data });
}

const remoteErrors = new WeakSet<DomainError>();

/** Rebuilds an error that another process reported by code; an unknown code becomes an internal one with that code. */
export function errorFromCode(code: string, data: ErrorData, fallbackMessage: string): DomainError {
  const spec = registry.get(code);
  const error = new DomainError(
    code,
    spec ?? { kind: 'internal', say: sanitiseForDisplay(fallbackMessage), mend: 'See the log of the other process.' },
    data,
  );
  remoteErrors.add(error);
  return error;
}

export function isDomainError(error: unknown, code?: string): error is DomainError {
  return error instanceof DomainError && (code === undefined || error.code === code);
}

/** The names of a deadline's error, and of libp2p's errors for a stream or connection that ends during a call. */
const TRANSPORT_ERROR_NAME = /^(Timeout|Stream\w+|Connection\w+|MuxerClosed)Error$/;

/**
 * Whether a call to another machine failed in a way that its caller must expect, such as a timeout or any error that
 * the other machine reports, and not because of a bug, damaged data or a failing store in this process.
 */
export function isExpectedFailure(error: unknown): boolean {
  if (!(error instanceof DomainError)) return error instanceof Error && TRANSPORT_ERROR_NAME.test(error.name);
  if (remoteErrors.has(error)) return true;
  return error.kind !== 'internal' && error.kind !== 'corrupt' && !error.code.startsWith('store/');
}

/**
 * Throws the first of `errors` that is a fault of this process. A background task handles the others itself, and leaves
 * these to its supervised loop, which counts and reports them.
 */
export function throwIfUnexpected(errors: readonly unknown[]): void {
  for (const error of errors) if (!isExpectedFailure(error)) throw error;
}

/** Formats an error as one line for users: its message followed by its hint. */
export function describeError(error: unknown): string {
  if (error instanceof DomainError) return `${error.message} ${error.mend}`.trim();
  return sanitiseForDisplay(getErrorMessage(error));
}

const CAUSES_MAX = 4;

/**
 * Describes any thrown value, including the events, plain objects and message-less errors that some libraries reject
 * with.
 */
export function getErrorMessage(thrown: unknown, depth = 0): string {
  if (typeof thrown !== 'object' || thrown === null) return thrown == null ? 'no reason was given' : String(thrown);
  const { message, errors, error, reason, cause, code, name } = thrown as Record<string, unknown>;
  if (typeof message === 'string' && message !== '') return message.replace(/\[object \w+\]/g, 'no reason was given');
  const signal = thrown instanceof Event && thrown.target instanceof AbortSignal ? thrown.target : undefined;
  const inner = (Array.isArray(errors) ? errors : [error ?? reason ?? cause ?? signal?.reason]).filter(
    (one) => one != null,
  );
  if (inner.length > 0 && depth < CAUSES_MAX) {
    return [...new Set(inner.slice(0, CAUSES_MAX).map((one) => getErrorMessage(one, depth + 1)))].join('; ');
  }
  if (thrown instanceof Event)
    return thrown.type === 'abort'
      ? 'the operation was aborted'
      : `the operation ended with the event "${thrown.type}"`;
  return [code, name].find((word): word is string => typeof word === 'string' && word !== '') ?? 'no reason was given';
}

/** Returns the thrown value if it is an `Error`, and otherwise wraps it in one. */
export function asError(thrown: unknown): Error {
  return thrown instanceof Error ? thrown : new Error(getErrorMessage(thrown), { cause: thrown });
}

/** Sanitises untrusted text for a terminal or log: removes control characters and truncates to 300 characters. */
export function sanitiseForDisplay(text: string): string {
  const clean = withoutControlCharacters(text);
  return clean.length > 300 ? `${clean.slice(0, 299)}…` : clean;
}

const LIST_CHARS_MAX = 30_000;

/** Like `sanitiseForDisplay`, with a much higher length limit, for lists of problems. */
export function sanitiseListForDisplay(text: string): string {
  const clean = withoutControlCharacters(text);
  return clean.length > LIST_CHARS_MAX ? `${clean.slice(0, LIST_CHARS_MAX - 1)}…` : clean;
}

function fill(template: string, data: ErrorData, format = sanitiseForDisplay): string {
  return template.replace(/\{(\w+)\}(\.?)/g, (_, name: string, fullStop: string) => {
    const value = format(String(data[name] ?? '?'));
    // A reason from another program or error may be a sentence with its own full stop.
    return /\s.*[^./\s]\.$/.test(value.slice(-300)) ? value : value + fullStop;
  });
}
