/**
 * Structured logs: a fixed message plus data. Goes to stderr, because stdout carries what scripts read (`ready` lines,
 * `--json`). Secrets are taken out (log-fields.ts) and repeated lines are folded (log-folding.ts) here, once, rather than by
 * each caller.
 */
import { pino } from 'pino';
import { describeError, isDomainError } from '../errors.js';
import { fieldsOf } from './log-fields.js';
import { type Level, LogFolding, type WriteLine } from './log-folding.js';

export interface Logger {
  debug(data: object, message: string): void;
  info(data: object, message: string): void;
  warn(data: object, message: string): void;
  error(data: object, message: string): void;
  child(bindings: object): Logger;
  /** For lines that are dear to make. A logger without it may write any. */
  writes?(level: Level): boolean;
  /** Changes the level of this logger and of all that are related to it. */
  setLevel?(level: string): void;
  /** Tells how often folded lines came. The exit of the process does it too. */
  flush?(): void;
}

export type LogLevel = 'silent' | 'error' | 'warn' | 'info' | 'debug';

const LEVELS: readonly LogLevel[] = ['silent', 'error', 'warn', 'info', 'debug'];
const UNWRITTEN_BYTES_MAX = 4 * 2 ** 20;

/** A count that waits to be told keeps no process alive: the end of the process tells it. */
const IDLE_CLOCK = {
  monotonic: () => performance.now(),
  after(delayMs: number, run: () => void) {
    const timer = setTimeout(run, delayMs).unref();
    return () => clearTimeout(timer);
  },
};

/**
 * A failure of the world is one sentence: where in the program it was noticed helps nobody but at the level debug. Of our
 * own bugs the stack is what helps.
 */
export function errorForLog(error: unknown, level: LogLevel): unknown {
  if (!(error instanceof Error)) return error;
  if (level === 'debug' || !isDomainError(error)) return pino.stdSerializers.err(error);
  const { cause } = error;
  return { code: error.code, message: describeError(error), ...(cause ? { cause: describeError(cause) } : {}) };
}

export interface LoggerOptions {
  level: LogLevel;
  name: string;
  /** In place of standard error. */
  output?: { write(line: string): void };
}

export function createLogger({ level: first, name, output }: LoggerOptions): Logger {
  let level = first;
  // Errors are data already when pino sees them.
  const sink = pino(
    { name, level: 'debug', serializers: { err: (error: unknown) => error } },
    output ?? standardError(),
  );
  const write: WriteLine = (at, fields, message) => sink[at](fields, message);
  const folding = new LogFolding({ clock: IDLE_CLOCK, write });
  const flush = () => folding.flush();
  if (output === undefined) process.once('exit', flush);

  const writes = (wanted: Level) => LEVELS.indexOf(wanted) <= LEVELS.indexOf(level);
  const bound = (bindings: object): Logger => {
    const at = (wanted: Level) => (data: object, message: string) => {
      if (!writes(wanted)) return;
      const fields = fieldsOf({ ...bindings, ...data }, (error) => errorForLog(error, level));
      // Who asks for debug wants every line.
      if (level === 'debug') write(wanted, fields, message);
      else folding.take(wanted, fields, message);
    };
    return {
      ...{ debug: at('debug'), info: at('info'), warn: at('warn'), error: at('error'), writes, flush },
      child: (more) => bound({ ...bindings, ...more }),
      setLevel: (next) => {
        flush();
        level = LEVELS.find((known) => known === next) ?? level;
      },
    };
  };
  return bound({});
}

/** Synchronous: a process that dies right after a line must not take the line with it. */
function standardError(): { write(line: string): void } {
  const destination = pino.destination({ fd: 2, sync: true, maxLength: UNWRITTEN_BYTES_MAX });
  // A closed terminal or a full disk must not end the process, nor its orderly stop.
  return destination.on('error', () => {});
}

export const silentLogger: Logger = {
  debug: () => {},
  info: () => {},
  warn: () => {},
  error: () => {},
  child: () => silentLogger,
};

/** A URL without the values of this product's own secret parameters. The log hides more: see redaction.ts. */
export function redactUrl(url: string): string {
  return url.replace(/([?&](?:key|ticket|token|api_key|password)=)[^&#]*/gi, '$1[redacted]');
}
