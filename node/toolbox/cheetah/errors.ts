/**
 * Template errors with source locations. This folder imports nothing from the rest of the node, so it has its own error
 * class, which node/toolbox translates.
 */

export type TemplateErrorKind =
  /** Valid Cheetah or Python that this interpreter does not implement. Detected at compile time where possible. */
  | 'unsupported'
  | 'syntax'
  /** A name, attribute, key or index does not exist. */
  | 'missing'
  | 'type'
  /** An error thrown by the template's own `#raise` or `#assert`. */
  | 'raised'
  /** An interpreter resource limit was exceeded. Templates cannot catch this. */
  | 'limit';

export class TemplateError extends Error {
  constructor(
    readonly fault: TemplateErrorKind,
    readonly reason: string,
    readonly file: string,
    /** The 1-based line number. */
    readonly line: number,
    /** The 1-based column, in characters. */
    readonly column = 1,
    /** The source line with the error, truncated if it is very long. */
    readonly sourceLine = '',
    /** The Python exception class, such as `KeyError`, if the error is a Python exception. */
    readonly pythonType?: string,
  ) {
    super(`${file}:${line}:${column}: ${reason}`);
    this.name = 'TemplateError';
  }

  /** Returns a copy of this error with another location, such as the macro file that the text came from. */
  movedTo(file: string, line: number): TemplateError {
    return new TemplateError(this.fault, this.reason, file, line, this.column, this.sourceLine, this.pythonType);
  }
}

/** An internal error without a file and line. `withTemplateLocation` converts it to a `TemplateError`. */
export class UnlocatedTemplateError extends Error {
  constructor(
    readonly fault: TemplateErrorKind,
    readonly reason: string,
    /** Offset in the source, when known. */
    public offset?: number,
  ) {
    super(reason);
    this.name = 'Fault';
  }
}

/** A Python exception, which `#try` and `#except` can catch. */
export class PythonError extends UnlocatedTemplateError {
  constructor(
    /** The name of the exception class (see exceptions.ts). */
    readonly type: string,
    reason: string,
    /** The Python exception object, once the template has raised or caught it. */
    public value?: object,
    fault?: TemplateErrorKind,
  ) {
    super(fault ?? (MISSING.has(type) ? 'missing' : 'type'), reason);
    this.name = 'PythonError';
  }
}

const MISSING = new Set(['NotFound', 'NameError', 'AttributeError', 'KeyError', 'IndexError', 'UnboundLocalError']);

export const typeError = (reason: string) => new PythonError('TypeError', reason);
export const valueError = (reason: string) => new PythonError('ValueError', reason);
export const attributeError = (reason: string) => new PythonError('AttributeError', reason);
export const indexError = (reason: string) => new PythonError('IndexError', reason);
export const overflowError = (reason: string) => new PythonError('OverflowError', reason);
export const interpreterLimitError = (reason: string) => new UnlocatedTemplateError('limit', reason);
export const createUnsupportedCheetahError = (what: string, offset?: number) =>
  new UnlocatedTemplateError('unsupported', what, offset);
export const templateSyntaxError = (reason: string, offset?: number) =>
  new UnlocatedTemplateError('syntax', reason, offset);

/** The file and line where a template starts. */
export interface TemplateLocation {
  file: string;
  /** Line of the template's first character, from 1. */
  line: number;
}

const SOURCE_LINE_MAX = 200;

function errorAt(
  source: string,
  place: TemplateLocation,
  offset: number,
  fault: TemplateErrorKind,
  reason: string,
  pythonType?: string,
): TemplateError {
  const at = Math.max(0, Math.min(offset, source.length));
  const before = source.slice(0, at);
  const lines = before.split(/\r\n|\r|\n/);
  const start = at - (lines.at(-1)?.length ?? 0);
  const end = /[\r\n]|$/.exec(source.slice(start))?.index ?? 0;
  const sourceLine = source.slice(start, start + end);
  const shown = sourceLine.length > SOURCE_LINE_MAX ? `${sourceLine.slice(0, SOURCE_LINE_MAX)}…` : sourceLine;
  const line = place.line + lines.length - 1;
  return new TemplateError(fault, reason, place.file, line, at - start + 1, shown, pythonType);
}

/** Runs `work` and converts interpreter errors to a located `TemplateError`. `at` returns the current source offset. */
export function withTemplateLocation<T>(source: string, place: TemplateLocation, at: () => number, work: () => T): T {
  try {
    return work();
  } catch (error) {
    if (error instanceof UnlocatedTemplateError) {
      const type = error instanceof PythonError ? error.type : undefined;
      const reason = type === undefined ? error.reason : error.reason === '' ? type : `${type}: ${error.reason}`;
      throw errorAt(source, place, error.offset ?? at(), error.fault, reason, type);
    }
    // Catch stack overflows as a fallback; the nesting limits should normally trigger first.
    if (error instanceof RangeError && /call stack/i.test(error.message)) {
      throw errorAt(source, place, at(), 'limit', 'the template is nested too deeply');
    }
    throw error;
  }
}
