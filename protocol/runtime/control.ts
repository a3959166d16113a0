/**
 * The control socket, through which CLI commands reach the running process. It is a Unix socket that only the data
 * folder's owner can open. Each connection carries one request, answered with JSON lines: progress, then a result or an
 * error. A TCP port with a token was rejected, because file permissions are simpler.
 */

import { lstatSync, mkdirSync, rmSync } from 'node:fs';
import { createConnection, createServer, type Server, type Socket } from 'node:net';
import { tmpdir, userInfo } from 'node:os';
import { join } from 'node:path';
import { z } from 'zod';
import { type Clock, systemClock } from './clock.js';
import { DataFolder, dataFolderErrors, isPermissionError } from './data-folder.js';
import { createPreformattedError, DomainError, defineErrors, describeError, type ErrorData } from './errors.js';
import type { LifecycleService } from './lifecycle.js';
import type { Logger } from './logging/logger.js';
import { CONTROL_SOCKET, getFallbackControlSocketName } from './process-lock.js';
import { formatSchemaProblem, validateWithSchema } from './text/schema-messages.js';
import { runWithTimeout, waitAtMost } from './waiting/deadline.js';

const QUERY_TIMEOUT_MS = 20_000;

export const controlSocketErrors = defineErrors('control', {
  'not-running': {
    kind: 'unavailable',
    say: 'No process is running on {folder}{copy}.',
    mend: 'Start it with `start --data {folder}`.',
  },
  starting: {
    kind: 'unavailable',
    say: 'Process {pid} is using {folder} but does not accept commands: it is still starting, or is another command.',
    mend: 'Try again in a moment.',
  },
  silent: {
    kind: 'timeout',
    say: 'The process running on {folder} did not respond within {seconds} s.',
    mend: "Check the process's log, and whether the machine is swapping or its disk is unresponsive.",
  },
  'unknown-command': {
    kind: 'bad-request',
    say: 'The running process does not support the command "{command}".',
    mend: 'It may be an older version. Restart it to use the installed version.',
  },
  malformed: {
    kind: 'bad-request',
    say: 'A message on the control socket was malformed: {reason}.',
    mend: 'Send commands with `galaxy-node` or `galaxy-coordinator`.',
  },
  'cannot-listen': {
    kind: 'bad-request',
    say: 'The control socket {path} cannot be opened: {reason}.',
    mend: 'Choose a data folder with a shorter path, or set TMPDIR to a folder that you own.',
  },
  broken: {
    kind: 'unavailable',
    say: 'The running process exited before it responded.',
    mend: 'Check its log for the cause, then start it again.',
  },
});

export type ControlCommandProgressCallback = (progress: Record<string, unknown>) => void;
export type ControlCommandHandler = (
  args: Record<string, unknown>,
  progress: ControlCommandProgressCallback,
  signal: AbortSignal,
) => Promise<unknown>;

const request = z.object({ command: z.string().max(64), args: z.record(z.string(), z.unknown()) });
const answer = z.union([
  z.object({ progress: z.record(z.string(), z.unknown()) }),
  z.object({ result: z.unknown() }).refine((line) => 'result' in line),
  z.object({
    error: z.object({
      code: z.string(),
      message: z.string(),
      mend: z.string(),
      data: z.record(z.string(), z.unknown()),
    }),
  }),
]);

const REQUEST_BYTES_MAX = 64 * 1024;
const RESPONSE_BYTES_MAX = 16 * 1024 * 1024;
const CONNECTIONS_MAX = 16;
/** Time limit for a client to send its request after connecting. */
const REQUEST_MS = 10_000;
/** Progress messages are dropped while more than this many bytes are waiting for the client to read them. */
const UNREAD_BYTES_MAX = 1024 * 1024;
/** Grace period at shutdown for running commands to send their results. */
const FINISH_MS = 500;
/** Maximum wait at shutdown for commands to finish after they were aborted. */
const STOP_WAIT_MS = 5000;
/** Maximum socket path length. `sun_path` holds 108 bytes on Linux and 104 on macOS. */
const SOCKET_PATH_MAX = 100;
const NEWLINE = 0x0a;

export class ControlSocketServer implements LifecycleService {
  private server: Server | undefined;
  private readonly sockets = new Set<Socket>();
  private readonly pending = new Set<Promise<void>>();

  constructor(
    private readonly deps: { folder: DataFolder; log: Logger; clock?: Clock },
    private readonly handlers: Record<string, ControlCommandHandler>,
  ) {}

  /**
   * Opens the control socket and records its path in the lock file.
   * @throws `control/cannot-listen`
   */
  async start(): Promise<void> {
    if (this.server !== undefined) return;
    const { folder, log } = this.deps;
    const path = socketPath(folder.path);
    const server = createServer((socket) => this.accept(socket));
    server.maxConnections = CONNECTIONS_MAX;
    try {
      // This process holds the folder's lock, so an existing socket is left over from a killed process.
      rmSync(path, { force: true });
      await listen(server, path);
    } catch (cause) {
      throw controlSocketErrors('cannot-listen', { path, reason: (cause as Error).message }, { cause });
    }
    server.on('error', (error) => log.error({ err: error }, 'control socket error'));
    this.server = server;
    folder.announceControl(path);
  }

  async stop(): Promise<void> {
    const server = this.server;
    if (server === undefined) return;
    this.server = undefined;
    const closed = new Promise<void>((resolve) => server.close(() => resolve()));
    await waitAtMost(this.deps.clock ?? systemClock, FINISH_MS, Promise.allSettled([...this.pending]));
    for (const socket of this.sockets) {
      // Flush pending output, but time out if the client does not read it.
      socket.setTimeout(STOP_WAIT_MS, () => socket.destroy());
      socket.destroySoon();
    }
    await closed;
    await waitAtMost(this.deps.clock ?? systemClock, STOP_WAIT_MS, Promise.allSettled([...this.pending]));
    if (this.pending.size > 0) {
      this.deps.log.warn({ commands: this.pending.size }, 'control commands did not finish before shutdown');
    }
  }

  private accept(socket: Socket): void {
    this.sockets.add(socket);
    const aborted = new AbortController();
    socket.on('close', () => {
      this.sockets.delete(socket);
      aborted.abort(new Error('the command-line client disconnected'));
    });
    socket.on('error', () => socket.destroy());
    socket.setTimeout(REQUEST_MS, () => socket.destroy());
    const send = (line: object) => {
      if (!socket.writable || ('progress' in line && socket.writableLength > UNREAD_BYTES_MAX)) return;
      socket.write(`${JSON.stringify(line)}\n`);
    };
    const chunks: Buffer[] = [];
    let bytes = 0;
    const onData = (chunk: Buffer) => {
      chunks.push(chunk);
      bytes += chunk.byteLength;
      const isTooLong = bytes > REQUEST_BYTES_MAX;
      if (!isTooLong && !chunk.includes(NEWLINE)) return;
      socket.off('data', onData);
      socket.setTimeout(0);
      // Keep reading and discarding input, so that a disconnect is noticed.
      socket.resume();
      const handled: Promise<void> = this.answer(isTooLong ? undefined : firstLine(chunks), send, aborted.signal)
        .catch((error: unknown) => this.deps.log.error({ err: error }, 'failed to send a control response'))
        .finally(() => {
          this.pending.delete(handled);
          socket.end();
        });
      this.pending.add(handled);
    };
    socket.on('data', onData);
  }

  /** Runs one request and sends its result or error. `text` is undefined if the request was too large. */
  private async answer(text: string | undefined, send: (line: object) => void, signal: AbortSignal): Promise<void> {
    try {
      if (text === undefined)
        throw controlSocketErrors('malformed', { reason: `it has more than ${REQUEST_BYTES_MAX} bytes` });
      const { command, args } = parseRequest(text);
      const handler = Object.hasOwn(this.handlers, command) ? this.handlers[command] : undefined;
      if (handler === undefined) throw controlSocketErrors('unknown-command', { command });
      send({ result: (await handler(args, (progress) => send({ progress }), signal)) ?? null });
    } catch (error) {
      if (signal.aborted) return;
      if (!(error instanceof DomainError)) this.deps.log.error({ err: error }, 'control command failed');
      const failure =
        error instanceof DomainError
          ? { code: error.code, message: error.message, mend: error.mend, data: error.data }
          : { code: 'control/internal', message: describeError(error), mend: 'See the log of the process.', data: {} };
      send({ error: failure });
    }
  }
}

/**
 * Sends a command to the process running on a data folder.
 * @throws `control/not-running`, or the command's own error
 */
export async function sendControlCommand(
  folder: string,
  command: string,
  args: Record<string, unknown>,
  onProgress: ControlCommandProgressCallback = () => {},
  signal?: AbortSignal,
): Promise<unknown> {
  const lock = DataFolder.running(folder);
  if (lock?.control === undefined) {
    const original = DataFolder.runningOnOriginal(folder);
    const copy = original === undefined ? '' : `, which is a copy of the folder that process ${original.pid} is using`;
    if (lock !== undefined) throw controlSocketErrors('starting', { folder, pid: lock.pid });
    throw controlSocketErrors('not-running', { folder, copy });
  }
  const path = lock.control;
  return new Promise((resolve, reject) => {
    const socket = createConnection({ path, signal });
    let connected = false;
    let settled = false;
    const settle = (act: () => void) => {
      if (settled) return;
      settled = true;
      socket.destroy();
      act();
    };
    const onData = (line: Buffer) => {
      if (settled) return;
      const parsed = answer.safeParse(asJson(line));
      if (!parsed.success)
        return settle(() =>
          reject(controlSocketErrors('malformed', { reason: 'the response has an unexpected format' })),
        );
      if ('progress' in parsed.data) return onProgress(parsed.data.progress);
      if ('error' in parsed.data) {
        const { code, message, mend, data } = parsed.data.error;
        return settle(() => reject(createPreformattedError({ code, message, mend, data: data as ErrorData })));
      }
      const { result } = parsed.data;
      settle(() => resolve(result));
    };
    let rest: Buffer[] = [];
    let bytes = 0;
    socket.on('connect', () => {
      connected = true;
      socket.write(`${JSON.stringify({ command, args })}\n`);
    });
    socket.on('error', (cause) =>
      settle(() => {
        if (connected) reject(controlSocketErrors('broken', {}, { cause }));
        else if (isPermissionError(cause)) reject(dataFolderErrors('no-permission', { folder }, { cause }));
        else reject(controlSocketErrors('not-running', { folder, copy: '' }));
      }),
    );
    socket.on('close', () => settle(() => reject(controlSocketErrors('broken'))));
    socket.on('data', (chunk: Buffer) => {
      let from = 0;
      for (let at = chunk.indexOf(NEWLINE); at >= 0; at = chunk.indexOf(NEWLINE, from)) {
        onData(Buffer.concat([...rest, chunk.subarray(from, at)]));
        rest = [];
        bytes = 0;
        from = at + 1;
      }
      rest.push(chunk.subarray(from));
      bytes += chunk.byteLength - from;
      if (bytes > RESPONSE_BYTES_MAX)
        settle(() => reject(controlSocketErrors('malformed', { reason: 'the response is too large' })));
    });
  });
}

/**
 * Like `sendControlCommand`, with a timeout, for commands that should respond immediately.
 * @throws `control/silent`, or the errors of `sendControlCommand`
 */
export function sendControlCommandWithTimeout(
  folder: string,
  command: string,
  clock: Clock = systemClock,
  args: Record<string, unknown> = {},
): Promise<unknown> {
  return runWithTimeout(clock, QUERY_TIMEOUT_MS, undefined, (limit) =>
    sendControlCommand(folder, command, args, undefined, limit).catch((error: unknown) => {
      throw limit.aborted ? controlSocketErrors('silent', { folder, seconds: QUERY_TIMEOUT_MS / 1000 }) : error;
    }),
  );
}

/**
 * Listens on an owner-only socket. The umask sets the permissions at creation, so there is no window before a chmod.
 */
async function listen(server: Server, path: string): Promise<void> {
  await new Promise<void>((resolve, reject) => {
    server.once('error', reject);
    const mask = process.umask(0o177);
    try {
      // `listen` binds synchronously, so the umask can be restored right afterwards.
      server.listen(path, () => {
        server.off('error', reject);
        resolve();
      });
    } finally {
      process.umask(mask);
    }
  });
}

function firstLine(chunks: Buffer[]): string {
  const all = Buffer.concat(chunks);
  return all.subarray(0, all.indexOf(NEWLINE)).toString('utf8');
}

function asJson(line: Buffer): unknown {
  try {
    return JSON.parse(line.toString('utf8'));
  } catch {
    return undefined;
  }
}

function parseRequest(text: string): z.output<typeof request> {
  let value: unknown;
  try {
    value = JSON.parse(text);
  } catch (error) {
    throw controlSocketErrors('malformed', { reason: 'it is not JSON' }, { cause: error });
  }
  const { data, problem } = validateWithSchema(request, value);
  if (problem !== undefined) throw controlSocketErrors('malformed', { reason: formatSchemaProblem(problem) });
  return data;
}

/**
 * Returns the socket's path: in the data folder, or in a private temporary folder if that path would be too long.
 * @throws `control/cannot-listen`
 */
function socketPath(folder: string): string {
  const inside = join(folder, CONTROL_SOCKET);
  if (Buffer.byteLength(inside) <= SOCKET_PATH_MAX) return inside;
  const { uid, outside } = privateFolder();
  const path = join(outside, getFallbackControlSocketName(folder));
  if (Buffer.byteLength(path) > SOCKET_PATH_MAX) {
    throw controlSocketErrors('cannot-listen', {
      path,
      reason: 'the paths of both the data folder and the temporary folder are too long for a socket',
    });
  }
  try {
    mkdirSync(outside, { recursive: true, mode: 0o700 });
  } catch (cause) {
    throw controlSocketErrors('cannot-listen', { path, reason: (cause as Error).message }, { cause });
  }
  // Any user can create folders in the temporary folder, so check the owner and permissions.
  const stats = lstatSync(outside);
  if (!stats.isDirectory() || stats.uid !== uid || (stats.mode & 0o077) !== 0) {
    throw controlSocketErrors('cannot-listen', { path, reason: `${outside} is not a private folder of this user` });
  }
  return path;
}

function privateFolder(): { uid: number; outside: string } {
  // `userInfo` throws for a user id without a passwd entry, as containers often have.
  const uid = process.geteuid?.() ?? userInfo().uid;
  return { uid, outside: join(tmpdir(), `galaxy-${uid}`) };
}

/**
 * Returns the temporary folder for control sockets whose data folder path is too long. Creates it early if needed,
 * because only an existing folder can be hidden from jobs, which may start before the socket opens.
 */
export function prepareFallbackSocketFolder(folder: string): string {
  try {
    socketPath(folder);
  } catch {
    // Ignore the error here: `ControlSocketServer.start` reports it.
  }
  return privateFolder().outside;
}
