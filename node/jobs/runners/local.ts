/**
 * Starts a handler's child processes; the only module in a handler that imports child_process. `runLocalProcess` runs
 * short tasks (indexing, version commands) in their own process group, with log and time limits. The other functions
 * start supervisor shells (local-runner.ts) and batch system commands.
 *
 * Scripts are always read from files, never from the command line, and contain file names only as the toolbox quoted
 * them.
 */
import { execFile, spawn } from 'node:child_process';
import { type FileHandle, open } from 'node:fs/promises';
import type { Readable } from 'node:stream';
import { type Cancel, type Clock, sleep } from '../../../protocol/runtime/clock.js';
import { Semaphore } from '../../../protocol/runtime/waiting/semaphore.js';
import { DISK_FULL_MESSAGE, isOutOfSpaceError } from '../disk-space.js';

/** How long to keep reading output after the process exits, in case a child still holds the pipe open. */
const DRAIN_MS = 2000;

export interface LocalProcessOptions {
  /** Program and arguments. */
  argv: readonly string[];
  /** Command that stops anything that outlives the program, such as a container started by a daemon. */
  end?: readonly string[] | undefined;
  cwd: string;
  environment: Record<string, string>;
  stdoutFile: string;
  stderrFile: string;
  logBytesMax: number;
  walltimeMs: number | null;
  killGraceMs: number;
}

export interface LocalProcessResult {
  exitCode: number | null;
  signal: NodeJS.Signals | null;
  /**
   * Why the process was stopped, unless it exited by itself. `room` means that there was no disk space for its logs.
   */
  stopped?: { by: 'cancel' | 'limit' | 'room'; message: string };
  stdoutBytes: number;
  stderrBytes: number;
}

export interface LocalProcessHandle {
  /** Leader of the process group; undefined when it could not be started. */
  readonly pid: number | undefined;
  readonly ended: Promise<LocalProcessResult>;
  /** Sends SIGTERM to the process group, and SIGKILL after the grace period. */
  stop(): void;
  /** Sends SIGKILL immediately. Used when the handler is exiting. */
  kill(): void;
}

export function runLocalProcess(deps: { clock: Clock }, options: LocalProcessOptions): LocalProcessHandle {
  const [program = '/bin/sh', ...args] = options.argv;
  const child = spawn(program, args, {
    cwd: options.cwd,
    env: options.environment,
    detached: true,
    stdio: ['ignore', 'pipe', 'pipe'],
  });
  const timers: Cancel[] = [];
  let stopped: LocalProcessResult['stopped'];
  const stop = (reason: LocalProcessResult['stopped']) => {
    if (stopped !== undefined) return;
    stopped = reason;
    signalProcessGroup(child.pid, 'SIGTERM');
    timers.push(deps.clock.after(options.killGraceMs, kill));
  };
  const kill = () => {
    if (options.end !== undefined) runDetached(options.end, options.environment);
    signalProcessGroup(child.pid, 'SIGKILL');
  };
  const limit = (message: string) => stop({ by: 'limit', message });
  if (options.walltimeMs !== null) {
    const { walltimeMs } = options;
    timers.push(
      deps.clock.after(walltimeMs, () =>
        limit(`The job ran longer than its time limit of ${formatTimeLimit(walltimeMs)} and was stopped.`),
      ),
    );
  }
  const bounded = {
    bytesMax: options.logBytesMax,
    limit,
    full: () => stop({ by: 'room', message: DISK_FULL_MESSAGE }),
  };
  const stdout = record(child.stdout, options.stdoutFile, 'standard output', bounded);
  const stderr = record(child.stderr, options.stderrFile, 'standard error', bounded);
  const exited = new Promise<{ exitCode: number | null; signal: NodeJS.Signals | null }>((resolve) => {
    child.once('exit', (exitCode, signal) => resolve({ exitCode, signal }));
    child.once('error', (error) => {
      const isAbsent = (error as NodeJS.ErrnoException).code === 'ENOENT';
      const reason = isAbsent ? `${program} was not found` : error.message;
      stopped ??= { by: 'limit', message: `The job could not be started: ${reason}.` };
      resolve({ exitCode: null, signal: null });
    });
  });
  const finish = async (): Promise<LocalProcessResult> => {
    const end = await exited;
    // Kill leftover background processes, which could otherwise write to files that have already been stored.
    if (stopped === undefined) signalProcessGroup(child.pid, 'SIGKILL');
    else kill();
    for (const cancel of timers) cancel();
    const timeout = new AbortController();
    const logs = Promise.all([stdout, stderr]);
    const late = sleep(deps.clock, DRAIN_MS, timeout.signal).then(
      () => {
        child.stdout.destroy();
        child.stderr.destroy();
      },
      () => {},
    );
    const [stdoutBytes, stderrBytes] = await logs;
    timeout.abort();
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

/** Starts a cleanup command without waiting for it. Errors are ignored, since its target may already be gone. */
function runDetached([program = '', ...args]: readonly string[], env: Record<string, string>): void {
  spawn(program, args, { env, detached: true, stdio: 'ignore' }).on('error', () => {});
}

export function signalProcessGroup(pid: number | undefined, signal: NodeJS.Signals): void {
  if (pid === undefined) return;
  try {
    process.kill(-pid, signal);
  } catch {
    // The process group has already exited.
  }
}

/** Writes a stream to a lazily created file. Beyond the size limit, reports the overflow and discards the rest. */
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
      const remaining = bound.bytesMax - bytes;
      try {
        handle ??= await open(file, 'w', 0o600);
        await handle.writeFile(chunk.length > remaining ? chunk.subarray(0, remaining) : chunk);
      } catch (error) {
        dropping = true;
        if (isOutOfSpaceError(error)) bound.full();
        else bound.limit(`The ${name} could not be saved: ${(error as Error).message}.`);
        continue;
      }
      bytes += Math.min(chunk.length, remaining);
      if (chunk.length > remaining) {
        dropping = true;
        bound.limit(`The tool wrote more than ${bound.bytesMax} bytes to its ${name} and was stopped.`);
      }
    }
  } catch {
    // The stream was destroyed after `DRAIN_MS`. The output written so far remains valid.
  } finally {
    await handle?.close().catch(() => {});
  }
  return bytes;
}

export function formatTimeLimit(ms: number): string {
  return ms >= 120_000 ? `${Math.round(ms / 60_000)} minutes` : `${ms / 1000} seconds`;
}

/** A pre-started shell, in its own session, that waits for a run to supervise. It exits when its stdin closes. */
export interface PrestartedJobSupervisorShell {
  /** The shell's process id, or undefined if it could not be started. */
  readonly pid: number | undefined;
  readonly isAlive: boolean;
  /** Whether the shell has signalled on stdout that it is ready for another run. */
  readonly isFree: boolean;
  /** Resolves when the shell becomes free or exits. */
  readonly changed: Promise<void>;
  tell(line: string): void;
  /** Detaches from the shell. An idle shell exits; a busy one continues without keeping this process alive. */
  dismiss(): void;
}

export function prestartJobSupervisorShell(
  [program = '', ...args]: readonly string[],
  env: Record<string, string>,
): PrestartedJobSupervisorShell {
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
  // Ignore stream errors. A dead shell is detected by its `exit` event.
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

/** Runs a program and captures its output. `exitCode` is null on a timeout, and `said` is the tail of stderr. */
export type ExecCommand = (
  argv: readonly string[],
) => Promise<{ exitCode: number | null; stdout: string; said: string; stderr?: string }>;

const COMMAND_TIMEOUT_MS = 60_000;
const OUTPUT_BYTES_MAX = 64 * 2 ** 20;
const COMMAND_CONCURRENCY = 8;

export function createCommandExecutor(
  environment: Record<string, string>,
  limits: { timeout?: number; signal?: AbortSignal } = {},
): ExecCommand {
  const semaphore = new Semaphore(COMMAND_CONCURRENCY);
  const options = {
    env: environment,
    timeout: COMMAND_TIMEOUT_MS,
    killSignal: 'SIGKILL',
    maxBuffer: OUTPUT_BYTES_MAX,
    ...limits,
  } as const;
  return ([program = '', ...args]) =>
    semaphore.run(
      () =>
        new Promise((resolve) => {
          execFile(program, args, options, (error, stdout, stderr) => {
            if (error?.code === 'ENOENT')
              return resolve({ exitCode: 127, stdout, said: `${program} is not installed` });
            const exitCode = error === null ? 0 : typeof error.code === 'number' ? error.code : null;
            const said = stderr.trim().split('\n').slice(-3).join('; ').slice(-500) || `${program} did not respond`;
            resolve({ exitCode, stdout, said, stderr });
          });
        }),
    );
}
