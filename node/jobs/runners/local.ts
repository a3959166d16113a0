/**
 * The processes that a handler starts; the only importer of child_process there. `runLocal` is for short work that ends with
 * its handler (an index, a version command): a process group of its own, with bounded logs and a bounded time. Tools have a
 * supervisor (this-machine.ts), and batch systems are asked.
 *
 * A script comes from a file, never from a command line, and file names reach it only as the toolbox quoted them.
 */
import { execFile, spawn } from 'node:child_process';
import { type FileHandle, open } from 'node:fs/promises';
import type { Readable } from 'node:stream';
import { type Cancel, type Clock, sleep } from '../../../protocol/runtime/clock.js';
import { Limit } from '../../../protocol/runtime/waiting/limit.js';
import { DISK_FULL, isNoRoom } from '../room.js';

/** How long output is still read after the tool's process has ended: something may have kept the pipe. */
const DRAIN_MS = 2000;

export interface LocalOptions {
  /** Program and arguments. */
  argv: readonly string[];
  /** Ends what a service started for the program, and ending the program does not. */
  end?: readonly string[] | undefined;
  cwd: string;
  environment: Record<string, string>;
  stdoutFile: string;
  stderrFile: string;
  logBytesMax: number;
  walltimeMs: number | null;
  killGraceMs: number;
}

export interface LocalEnd {
  exitCode: number | null;
  signal: NodeJS.Signals | null;
  /** Why we ended it, in plain words; absent when it ended by itself. `room`: its logs found none on the disk. */
  stopped?: { by: 'cancel' | 'limit' | 'room'; message: string };
  stdoutBytes: number;
  stderrBytes: number;
}

export interface LocalRun {
  /** Leader of the process group; undefined when it could not be started. */
  readonly pid: number | undefined;
  readonly ended: Promise<LocalEnd>;
  /** SIGTERM to the group, SIGKILL after the grace. */
  stop(): void;
  /** SIGKILL at once: for a handler that is itself ending. */
  kill(): void;
}

export function runLocal(deps: { clock: Clock }, options: LocalOptions): LocalRun {
  const [program = '/bin/sh', ...args] = options.argv;
  const child = spawn(program, args, {
    cwd: options.cwd,
    env: options.environment,
    detached: true,
    stdio: ['ignore', 'pipe', 'pipe'],
  });
  const timers: Cancel[] = [];
  let stopped: LocalEnd['stopped'];
  const stop = (reason: LocalEnd['stopped']) => {
    if (stopped !== undefined) return;
    stopped = reason;
    signalGroup(child.pid, 'SIGTERM');
    timers.push(deps.clock.after(options.killGraceMs, kill));
  };
  const kill = () => {
    if (options.end !== undefined) runAside(options.end, options.environment);
    signalGroup(child.pid, 'SIGKILL');
  };
  const limit = (message: string) => stop({ by: 'limit', message });
  if (options.walltimeMs !== null) {
    const { walltimeMs } = options;
    timers.push(
      deps.clock.after(walltimeMs, () => limit(`The job ran longer than the ${describeMs(walltimeMs)} it may take.`)),
    );
  }
  const bounded = { bytesMax: options.logBytesMax, limit, full: () => stop({ by: 'room', message: DISK_FULL }) };
  const stdout = record(child.stdout, options.stdoutFile, 'standard output', bounded);
  const stderr = record(child.stderr, options.stderrFile, 'standard error', bounded);
  const exited = new Promise<{ exitCode: number | null; signal: NodeJS.Signals | null }>((resolve) => {
    child.once('exit', (exitCode, signal) => resolve({ exitCode, signal }));
    child.once('error', (error) => {
      const isAbsent = (error as NodeJS.ErrnoException).code === 'ENOENT';
      const reason = isAbsent ? `${program} is not there` : error.message;
      stopped ??= { by: 'limit', message: `The job could not be started: ${reason}.` };
      resolve({ exitCode: null, signal: null });
    });
  });
  const finish = async (): Promise<LocalEnd> => {
    const end = await exited;
    // Nothing of a job outlives it: what it left in the background would write into files that are already taken.
    if (stopped === undefined) signalGroup(child.pid, 'SIGKILL');
    else kill();
    for (const cancel of timers) cancel();
    const patience = new AbortController();
    const logs = Promise.all([stdout, stderr]);
    const late = sleep(deps.clock, DRAIN_MS, patience.signal).then(
      () => {
        child.stdout.destroy();
        child.stderr.destroy();
      },
      () => {},
    );
    const [stdoutBytes, stderrBytes] = await logs;
    patience.abort();
    await late;
    return { ...end, ...(stopped ? { stopped } : {}), stdoutBytes, stderrBytes };
  };
  return {
    pid: child.pid,
    ended: finish(),
    stop: () => stop({ by: 'cancel', message: 'The job was cancelled.' }),
    kill,
  };
}

/** Nobody waits for it, and it may fail: what it is to end may be gone. */
function runAside([program = '', ...args]: readonly string[], env: Record<string, string>): void {
  spawn(program, args, { env, detached: true, stdio: 'ignore' }).on('error', () => {});
}

export function signalGroup(pid: number | undefined, signal: NodeJS.Signals): void {
  if (pid === undefined) return;
  try {
    process.kill(-pid, signal);
  } catch {
    // The group is gone, which is what was wanted.
  }
}

/** Writes a stream to a file, made with the first byte; says so and drops the rest when it grows past the bound. */
async function record(
  stream: Readable,
  file: string,
  name: string,
  bound: { bytesMax: number; limit: (message: string) => void; full: () => void },
): Promise<number> {
  let handle: FileHandle | undefined;
  let bytes = 0;
  let dropping = false;
  try {
    for await (const chunk of stream as AsyncIterable<Buffer>) {
      if (dropping) continue;
      const room = bound.bytesMax - bytes;
      try {
        handle ??= await open(file, 'w', 0o600);
        await handle.writeFile(chunk.length > room ? chunk.subarray(0, room) : chunk);
      } catch (error) {
        dropping = true;
        if (isNoRoom(error)) bound.full();
        else bound.limit(`The ${name} could not be kept: ${(error as Error).message}.`);
        continue;
      }
      bytes += Math.min(chunk.length, room);
      if (chunk.length > room) {
        dropping = true;
        bound.limit(`The tool wrote more than ${bound.bytesMax} bytes to its ${name} and was stopped.`);
      }
    }
  } catch {
    // Destroyed after the deadline above; what was written is kept.
  } finally {
    await handle?.close().catch(() => {});
  }
  return bytes;
}

export function describeMs(ms: number): string {
  return ms >= 120_000 ? `${Math.round(ms / 60_000)} minutes` : `${ms / 1000} seconds`;
}

/** A shell in a session of its own that waits to be told what to supervise. It ends when nobody is left to tell it. */
export interface WaitingShell {
  /** Undefined when it could not be started. */
  readonly pid: number | undefined;
  readonly isAlive: boolean;
  /** It has written something since it was last told. */
  readonly isFree: boolean;
  /** Resolves when it is free or has ended. */
  readonly changed: Promise<void>;
  tell(line: string): void;
  /** One that still waits ends; one that has a run goes on, and does not keep this process alive. */
  dismiss(): void;
}

export function waitingShell([program = '', ...args]: readonly string[], env: Record<string, string>): WaitingShell {
  const child = spawn(program, args, { cwd: '/', env, detached: true, stdio: ['pipe', 'pipe', 'ignore'] });
  let wake = () => {};
  const nextChange = () =>
    new Promise<void>((resolve) => {
      wake = resolve;
    });
  const shell = {
    pid: child.pid,
    isAlive: child.pid !== undefined,
    isFree: false,
    changed: nextChange(),
    tell: (line: string) => {
      if (shell.isAlive) Object.assign(shell, { isFree: false, changed: nextChange() });
      child.stdin?.write(`${line}\n`);
    },
    dismiss: () => {
      child.stdin?.destroy();
      child.stdout?.destroy();
      child.unref();
    },
  };
  // A shell that is gone is noticed by its exit.
  for (const stream of [child.stdin, child.stdout]) stream?.on('error', () => {});
  child.stdout?.on('data', () => {
    shell.isFree = shell.isAlive;
    wake();
  });
  const end = () => {
    Object.assign(shell, { isAlive: false, isFree: false });
    shell.dismiss();
    wake();
  };
  child.once('exit', end).once('error', end);
  return shell;
}

/** Runs a program for its answer. `exitCode` null: it gave none in time. `said`: the end of its standard error, as one line. */
export type Ask = (argv: readonly string[]) => Promise<{ exitCode: number | null; stdout: string; said: string }>;

const ASK_MS = 60_000;
const ANSWER_BYTES_MAX = 64 * 2 ** 20;
const ASKED_AT_ONCE = 8;

export function asking(environment: Record<string, string>): Ask {
  const places = new Limit(ASKED_AT_ONCE);
  const options = { env: environment, timeout: ASK_MS, killSignal: 'SIGKILL', maxBuffer: ANSWER_BYTES_MAX } as const;
  return ([program = '', ...args]) =>
    places.run(
      () =>
        new Promise((resolve) => {
          execFile(program, args, options, (error, stdout, stderr) => {
            if (error?.code === 'ENOENT')
              return resolve({ exitCode: 127, stdout, said: `${program} is not installed` });
            const exitCode = error === null ? 0 : typeof error.code === 'number' ? error.code : null;
            const said = stderr.trim().split('\n').slice(-3).join('; ').slice(-500) || `${program} gave no answer`;
            resolve({ exitCode, stdout, said });
          });
        }),
    );
}
