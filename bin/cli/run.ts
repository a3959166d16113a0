/**
 * This folder holds the command-line helpers of both programs: flags, prompts, progress and exit codes. This file is
 * the only place that exits the process. It prints errors as one line with a hint, and turns signals into a graceful
 * shutdown. A repeated signal forces an exit, and SIGHUP reloads the options.
 */

import { isatty } from 'node:tty';
import { systemClock } from '../../protocol/runtime/clock.js';
import { describeError, isDomainError } from '../../protocol/runtime/errors.js';
import { createTerminalClosedCheck } from '../../protocol/runtime/hang-up.js';
import { extendConnectionAttempts } from '../../protocol/runtime/outgoing/connection-attempts.js';
import { disableV8Pretenuring, setV8HeapGrowth } from './garbage.js';
import { withManualPaths } from './manual-paths.js';
import { printNotice } from './printed-commands.js';

/** Delay before re-checking the terminal after SIGHUP, because some terminals send the signal before they close. */
const TERMINAL_CLOSE_DELAY_MS = 1000;
/** Time within which a second SIGINT is taken to be npm's copy of the first. */
const FORWARDED_SIGNAL_MS = 500;

export interface RunningServerControls {
  /** Shuts down gracefully. Called on SIGINT and by the `stop` command. */
  stop(): Promise<void>;
  /** Handles SIGINT if the server is a terminal's command, so that it means Ctrl+C. Defaults to `stop`. */
  interrupt?(): Promise<void>;
  /** Handles SIGTERM. Defaults to `stop`. */
  terminate?(): Promise<void>;
  /** Handles a repeated signal by shortening the shutdown. The next repetition exits. Defaults to exiting at once. */
  hurry?(): Promise<void>;
  /** Reloads the options on SIGHUP. The implementation logs any change that it rejects. */
  reload?(): Promise<unknown>;
  /** Resolves when the server should exit (after `stop` or a completed drain), and rejects on a fatal error. */
  done?: Promise<void>;
}

/** Exits quietly when the reader of standard output closes the pipe, as in `… | head`. */
function exitOnBrokenPipe(): void {
  if (process.stdout.listenerCount('error') > 0) return;
  process.stdout.on('error', (error: NodeJS.ErrnoException) => {
    if (error.code === 'EPIPE') process.exit(0);
    // A closed terminal also sends SIGHUP, and the orderly stop that follows must not be cut short.
    if (error.code !== 'EIO' || !process.stdout.isTTY) throw error;
  });
}

/** Runs a command and exits with its code. On an error, prints one line to standard error and exits with 1. */
export async function runCommandAndExit(
  command: () => Promise<number | undefined>,
  options: { json?: boolean } = {},
): Promise<never> {
  exitOnBrokenPipe();
  extendConnectionAttempts();
  let code: number;
  try {
    code = (await command()) ?? 0;
  } catch (error) {
    return fail(error, options.json ?? false);
  }
  return flushAndExit(code);
}

/** Runs a server until a signal or command stops it. A signal during startup takes effect once startup completes. */
export async function runUntilStopped(
  start: () => Promise<RunningServerControls>,
  options: { json?: boolean } = {},
): Promise<never> {
  let started: (running: RunningServerControls) => void = () => {};
  const running = new Promise<RunningServerControls>((resolve) => {
    started = resolve;
  });
  const receivedSignals = new Set<string>();
  const isInTerminal = isTerminalCommand();
  const isForwarded = createForwardedSignalCheck();
  let hurry: RunningServerControls['hurry'];
  void running.then((server) => {
    hurry = server.hurry;
  });
  const ended = new Promise<Error | undefined>((resolve) => {
    const finish = (work: Promise<void>) => work.then(() => resolve(undefined), resolve);
    // Install the handlers before starting: a script may send a signal as soon as it reads the ready line.
    for (const signal of ['SIGINT', 'SIGTERM'] as const) {
      process.on(signal, () => {
        if (signal === 'SIGINT' && isForwarded()) return;
        if (receivedSignals.has(signal) && hurry !== undefined) {
          void finish(hurry());
          hurry = undefined;
          return;
        }
        if (receivedSignals.has(signal)) {
          process.stderr.write(`Received ${signal} a second time: stopping immediately.\n`);
          process.exit(130);
        }
        receivedSignals.add(signal);
        void running.then((server) => {
          if (signal === 'SIGTERM' && server.terminate) return finish(server.terminate());
          return finish(signal === 'SIGINT' && isInTerminal && server.interrupt ? server.interrupt() : server.stop());
        });
      });
    }
    onHangUp({
      reload: () => void running.then((server) => server.reload?.()).catch(() => {}),
      // Do not interfere with a shutdown that a signal has already started.
      stop: () => void running.then((server) => (receivedSignals.size === 0 ? finish(server.stop()) : undefined)),
    });
    void running.then((server) => server.done && finish(server.done.then(() => server.stop())));
  });
  try {
    started(await start());
  } catch (error) {
    return fail(error, options.json ?? false);
  }
  disableV8Pretenuring();
  setV8HeapGrowth();
  const error = await ended;
  return error ? fail(error, options.json ?? false) : flushAndExit(0);
}

/** Whether a person started this process in a terminal. A script's child may inherit the terminal too. */
function isTerminalCommand(): boolean {
  if (!isatty(0) || !isatty(1)) return false;
  if (['start', 'npx'].includes(process.env.npm_lifecycle_event ?? '')) return true;
  try {
    // An interactive shell makes each command the leader of a process group. Signal 0 only tests that it exists.
    return process.kill(-process.pid, 0);
  } catch {
    return false;
  }
}

/**
 * Returns a function to call on each SIGINT, which says whether it only repeats the previous one. A terminal sends
 * Ctrl+C to both npm and the program that it runs, and npm then forwards its own signal.
 */
function createForwardedSignalCheck(): () => boolean {
  if (process.env.npm_lifecycle_event === undefined || !isatty(0)) return () => false;
  let expectedUntilMs = Number.NEGATIVE_INFINITY;
  return () => {
    const now = systemClock.monotonic();
    const isForwarded = now < expectedUntilMs;
    expectedUntilMs = isForwarded ? now : now + FORWARDED_SIGNAL_MS;
    return isForwarded;
  };
}

/**
 * Handles SIGHUP: reloads the options, or stops the process if its terminal has closed. An orphaned process would keep
 * its data folder locked and its port in use.
 */
function onHangUp({ reload, stop }: { reload(): void; stop(): void }): void {
  const isTerminalGone = createTerminalClosedCheck();
  let isStopping = false;
  const stopIfGone = () => {
    if (isStopping || !isTerminalGone()) return;
    isStopping = true;
    // Writes to the closed terminal now fail, and those errors must not abort the shutdown.
    for (const stream of [process.stdout, process.stderr]) stream.on('error', () => {});
    stop();
  };
  process.on('SIGHUP', () => {
    stopIfGone();
    if (isStopping) return;
    reload();
    systemClock.after(TERMINAL_CLOSE_DELAY_MS, stopIfGone);
  });
}

/**
 * Runs a command with an abort signal for SIGINT and SIGTERM. After an interruption it waits for the command to clean
 * up and prints `options.interrupted`. A second signal exits immediately.
 */
export async function runInterruptible(
  command: (signal: AbortSignal) => Promise<number>,
  options: { json?: boolean; interrupted?: string } = {},
): Promise<never> {
  const controller = new AbortController();
  for (const [signal, code] of [
    ['SIGINT', 130],
    ['SIGTERM', 143],
  ] as const) {
    process.on(signal, () => {
      if (controller.signal.aborted) process.exit(code);
      controller.abort(new Interrupted(code));
    });
  }
  exitOnBrokenPipe();
  let code: number;
  try {
    code = await command(controller.signal);
  } catch (error) {
    const { reason } = controller.signal;
    if (!(reason instanceof Interrupted)) return fail(error, options.json ?? false);
    printNotice(options.interrupted ?? 'Interrupted; everything was cleaned up.');
    return flushAndExit(reason.code);
  }
  return flushAndExit(code);
}

class Interrupted extends Error {
  constructor(readonly code: number) {
    super('interrupted');
  }
}

/** Flushes standard output and standard error, then exits. Long output to a pipe would otherwise be truncated. */
async function flushAndExit(code: number): Promise<never> {
  for (const stream of [process.stdout, process.stderr]) {
    if (stream.writableLength > 0) await new Promise<void>((resolve) => stream.write('', () => resolve()));
  }
  process.exit(code);
}

function fail(error: unknown, json: boolean): Promise<never> {
  if (json) {
    const body = isDomainError(error)
      ? { error: { code: error.code, message: error.message, mend: error.mend } }
      : { error: { code: 'internal', message: describeError(error), mend: '' } };
    process.stdout.write(`${JSON.stringify(body)}\n`);
  }
  printNotice(withManualPaths(describeError(error)));
  if (!isDomainError(error) && error instanceof Error && process.env.GALAXY_TRACE)
    process.stderr.write(`${error.stack}\n`);
  return flushAndExit(1);
}
