/**
 * This folder provides structured logging: a constant message plus data. This file creates loggers, which write to
 * stderr because scripts read stdout (`ready` lines, `--json`). They redact secrets (log-fields.ts) and deduplicate
 * repeated lines (log-deduplicator.ts).
 */
import { pino } from 'pino';
import { describeError, isDomainError } from '../errors.js';
import { LoggerMessageDeduplicator, type LogLineLevel, type LogLineWriter } from './log-deduplicator.js';
import { sanitiseLoggerFields } from './log-fields.js';
import { TaskMonitor } from './task-monitor.js';

export interface Logger {
  debug(data: object, message: string): void;
  info(data: object, message: string): void;
  warn(data: object, message: string): void;
  error(data: object, message: string): void;
  child(bindings: object): Logger;
  /** Whether a level is enabled, so that callers can skip expensive lines. If absent, assume that all levels are. */
  writes?(level: LogLineLevel): boolean;
  /** Sets the level of this logger and of all loggers with the same root. */
  setLevel?(level: string): void;
  /** Writes the counts of suppressed duplicate lines. Also runs at process exit. */
  flush?(): void;
  /** Counts the failures of the background tasks that log here. Set by `withTaskMonitor`. */
  readonly tasks?: TaskMonitor;
}

export type LogLevel = 'silent' | 'error' | 'warn' | 'info' | 'debug';

const LEVELS: readonly LogLevel[] = ['silent', 'error', 'warn', 'info', 'debug'];
const UNWRITTEN_BYTES_MAX = 4 * 2 ** 20;

/**
 * A clock whose timers do not keep the process alive. Pending counts of suppressed duplicate log lines are written at
 * exit instead.
 */
const IDLE_CLOCK = {
  monotonic: () => performance.now(),
  after(delayMs: number, run: () => void) {
    const timer = setTimeout(run, delayMs).unref();
    return () => clearTimeout(timer);
  },
};

/**
 * Serialises an error for the log. Expected errors omit the stack trace except at debug level; bugs always include it.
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
  /** The destination for log lines. Defaults to stderr. */
  output?: { write(line: string): void };
}

export function createLogger({ level: first, name, output }: LoggerOptions): Logger {
  let level = first;
  // Disable pino's error serialiser, since errors are already serialised.
  const sink = pino(
    { name, level: 'debug', serializers: { err: (error: unknown) => error } },
    output ?? standardError(),
  );
  const write: LogLineWriter = (at, fields, message) => sink[at](fields, message);
  const deduplicator = new LoggerMessageDeduplicator({ clock: IDLE_CLOCK, write });
  const flush = () => deduplicator.flush();
  if (output === undefined) process.once('exit', flush);

  const writes = (wanted: LogLineLevel) => LEVELS.indexOf(wanted) <= LEVELS.indexOf(level);
  const bound = (bindings: object): Logger => {
    const at = (wanted: LogLineLevel) => (data: object, message: string) => {
      if (!writes(wanted)) return;
      const fields = sanitiseLoggerFields({ ...bindings, ...data }, (error) => errorForLog(error, level));
      // Do not deduplicate at debug level.
      if (level === 'debug') write(wanted, fields, message);
      else deduplicator.take(wanted, fields, message);
    };
    return {
      debug: at('debug'),
      info: at('info'),
      warn: at('warn'),
      error: at('error'),
      writes,
      flush,
      child: (more) => bound({ ...bindings, ...more }),
      setLevel: (next) => {
        flush();
        level = LEVELS.find((known) => known === next) ?? level;
      },
    };
  };
  return bound({});
}

/** Returns a synchronous stderr writer, so that a crash cannot lose the last lines. */
function standardError(): { write(line: string): void } {
  const destination = pino.destination({ fd: 2, sync: true, maxLength: UNWRITTEN_BYTES_MAX });
  // Ignore write errors: a closed terminal or full disk must not crash the process or its shutdown.
  return destination.on('error', () => {});
}

/** Returns a logger that writes to `logger`, and whose children report their background tasks to `tasks`. */
export function withTaskMonitor(logger: Logger, tasks: TaskMonitor): Logger & { tasks: TaskMonitor } {
  // An embedding program may pass an instance of its own class, so each method is called on the original object.
  return {
    debug: (data, message) => logger.debug(data, message),
    info: (data, message) => logger.info(data, message),
    warn: (data, message) => logger.warn(data, message),
    error: (data, message) => logger.error(data, message),
    writes: (level) => logger.writes?.(level) ?? true,
    setLevel: (level) => logger.setLevel?.(level),
    flush: () => logger.flush?.(),
    child: (bindings) => withTaskMonitor(logger.child(bindings), tasks),
    tasks,
  };
}

/** Returns `logger` if it has a task monitor, and otherwise attaches a new one. Each composition root calls this first. */
export function ensureTaskMonitor(logger: Logger): Logger {
  return logger.tasks ? logger : withTaskMonitor(logger, new TaskMonitor());
}

export const silentLogger: Logger = {
  debug: () => {},
  info: () => {},
  warn: () => {},
  error: () => {},
  child: () => silentLogger,
};
