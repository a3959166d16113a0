/** Finds and starts the rclone program, and limits how many of its processes run. */
import { execFile, spawn } from 'node:child_process';
import { accessSync, constants, statSync } from 'node:fs';
import { delimiter, isAbsolute, join } from 'node:path';
import type { Readable, Writable } from 'node:stream';
import { promisify } from 'node:util';
import { Semaphore } from '../../../../protocol/runtime/waiting/semaphore.js';

const HELP_MS = 60_000;
const MESSAGES_MAX = 6;
const LINE_CHARS_MAX = 64 * 1024;
const POOL_PROCESSES_MAX = 8;
const OWNER_PROCESSES_MAX = 3;
/** Repeating a whole transfer is the caller's decision. */
const COMMON_FLAGS = ['--use-json-log', '--retries=1', '--multi-thread-streams=0'];
/** The flag that shows whether rclone can send all connections of a protocol through a proxy. */
export const PROXY_FLAGS = { webdav: '--http-proxy', sftp: '--sftp-socks-proxy', ftp: '--ftp-socks-proxy' };

/** Both describe the machine, not a node, so nodes that share a process share them. */
const flagsByProgram = new Map<string, Promise<Set<string>>>();
const pools = new Map<string, Semaphore>();

export interface RcloneExit {
  /** Null if a signal ended the process. */
  code: number | null;
  /** The last messages, which may contain secrets. */
  messages: string[];
}

export interface RcloneProcess {
  stdin: Writable | null;
  stdout: Readable;
  ended: Promise<RcloneExit>;
  forgetMessages(): void;
  kill(): void;
}

export function findRcloneProgram(path = ''): string | undefined {
  const programs = path
    .split(delimiter)
    .filter(isAbsolute)
    .map((folder) => join(folder, 'rclone'));
  return programs.find((program) => {
    try {
      accessSync(program, constants.X_OK);
      return true;
    } catch {
      return false;
    }
  });
}

/** Returns the flags that a program knows. It must be asked, because rclone ignores unknown settings silently. */
export function listRcloneFlags(program: string): Promise<Set<string>> {
  const { ino, ctimeMs } = statSync(program);
  const key = `${program} ${ino} ${ctimeMs}`;
  const known = flagsByProgram.get(key);
  if (known !== undefined) return known;
  const flags = promisify(execFile)(program, ['help', 'flags'], { env: { HOME: '/' }, timeout: HELP_MS }).then(
    ({ stdout }) => new Set(stdout.match(/--[\w-]+/g)),
  );
  flagsByProgram.set(key, flags);
  flags.catch(() => flagsByProgram.delete(key));
  return flags;
}

/**
 * Waits until another process may start, and returns the function that ends the turn. Transfers cannot hold up
 * browsing, users' servers cannot hold up the administrator's, and one user's sources cannot hold up all others.
 */
export async function awaitRcloneTurn(
  { kind, owner, hasUserHost }: { kind: 'transfer' | 'command'; owner: string | undefined; hasUserHost: boolean },
  signal: AbortSignal,
): Promise<() => void> {
  const sharedPool = hasUserHost ? `users' ${kind}` : kind;
  if (owner === undefined) return enterPool(sharedPool, POOL_PROCESSES_MAX, signal);
  const leaveOwn = await enterPool(`${kind} of ${owner}`, OWNER_PROCESSES_MAX, signal);
  const leaveShared = await enterPool(sharedPool, POOL_PROCESSES_MAX, signal).catch((error: unknown) => {
    leaveOwn();
    throw error;
  });
  return () => {
    leaveShared();
    leaveOwn();
  };
}

async function enterPool(name: string, permits: number, signal: AbortSignal): Promise<() => void> {
  signal.throwIfAborted();
  const pool = pools.get(name) ?? new Semaphore(permits);
  pools.set(name, pool);
  await pool.enter(signal);
  return () => {
    pool.leave();
    if (pool.taken === 0) pools.delete(name);
  };
}

export function startRclone(
  program: string,
  args: readonly string[],
  options: {
    cwd: string;
    env: Record<string, string>;
    stdin: number | 'pipe' | 'ignore';
    /** Called when the number of transferred bytes has changed. */
    onBytes?: ((bytes: number) => void) | undefined;
    onMessage?: (message: string) => void;
  },
): RcloneProcess {
  const { cwd, env, stdin, onBytes } = options;
  const child = spawn(program, [...args, ...COMMON_FLAGS], { cwd, env, stdio: [stdin, 'pipe', 'pipe'] });
  const messages: string[] = [];
  let transferred = 0;
  let unfinished = '';
  const take = (line: string) => {
    const { bytes, message } = parseLogLine(line);
    if (bytes !== undefined && bytes !== transferred) onBytes?.(bytes);
    transferred = bytes ?? transferred;
    if (message) options.onMessage?.(message);
    if (message && messages.push(message) > MESSAGES_MAX) messages.shift();
  };
  child.stderr?.setEncoding('utf8').on('data', (text: string) => {
    const lines = (unfinished + text).split('\n');
    unfinished = (lines.pop() ?? '').slice(-LINE_CHARS_MAX);
    for (const line of lines) take(line);
  });
  child.stdin?.on('error', () => {});
  const ended: RcloneProcess['ended'] = new Promise((resolve) => {
    child.on('error', ({ code }: NodeJS.ErrnoException) =>
      resolve({ code: 1, messages: [`rclone could not be started (${code})`] }),
    );
    child.on('close', (code) => resolve({ code, messages }));
  });
  const stdout = child.stdout as Readable;
  const kill = () => {
    child.kill('SIGKILL');
    stdout.destroy();
  };
  return { stdin: child.stdin, stdout, ended, kill, forgetMessages: () => void messages.splice(0) };
}

/** Old versions write fatal errors as plain text. */
function parseLogLine(line: string): { bytes?: number; message?: string } {
  try {
    const { msg, stats } = JSON.parse(line) as { msg?: unknown; stats?: { bytes?: unknown } };
    return stats === undefined ? { message: String(msg) } : { bytes: Number(stats.bytes) };
  } catch {
    return { message: line.trim() };
  }
}
