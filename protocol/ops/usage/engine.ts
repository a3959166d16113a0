/**
 * DuckDB, in a process for each piece of work. The library takes 100 MB and a query may take far more, or never end; so no node
 * and no coordinator loads it, and what is late is killed. Rejected: a thread, whose native code cannot be ended from outside.
 */
import { fork } from 'node:child_process';
import { availableParallelism, constants, setPriority } from 'node:os';
import { fileURLToPath } from 'node:url';
import type { Clock } from '../../runtime/clock.js';
import type { EngineAnswer, EngineRequest, MergedFile, MergeWork, QueryWork } from './engine-messages.js';
import { usageErrors } from './errors.js';
import type { Table } from './report.js';

export interface QueryLimits {
  timeMs: number;
  memoryMb: number;
  rowsMax: number;
}

export const QUERY_LIMITS: QueryLimits = { timeMs: 30_000, memoryMb: 1024, rowsMax: 10_000 };
const MERGE_LIMITS = { timeMs: 3_600_000, memoryMb: 1024 };
const THREADS_MAX = 4;
const SAID_CHARS_MAX = 4096;

/** Has DuckDB work on a request. Errors: `usage/too-slow`, `usage/engine`. */
export type Runner = (request: EngineRequest, timeMs: number, signal?: AbortSignal) => Promise<EngineAnswer>;

export class Engine {
  constructor(private readonly run: Runner) {}

  /** Errors: `usage/bad-sql`, `…/not-select`, `…/forbidden`, `…/too-slow`, `…/too-big`, `…/unreadable`, `…/engine`. */
  query(work: Omit<QueryWork, 'rowsMax'>, limits: QueryLimits, signal?: AbortSignal): Promise<Table> {
    const { timeMs, memoryMb, rowsMax } = limits;
    const threads = Math.min(availableParallelism(), THREADS_MAX);
    return this.ask({ query: { ...work, rowsMax }, memoryMb, threads }, timeMs, signal) as Promise<Table>;
  }

  merge(merge: MergeWork, signal: AbortSignal): Promise<MergedFile[]> {
    const { timeMs, memoryMb } = MERGE_LIMITS;
    return this.ask({ merge, memoryMb, threads: 1 }, timeMs, signal) as Promise<MergedFile[]>;
  }

  private async ask(request: EngineRequest, timeMs: number, signal: AbortSignal | undefined): Promise<unknown> {
    const answer = await this.run(request, timeMs, signal);
    if ('result' in answer) return answer.result;
    const { folder } = 'merge' in request ? request.merge : request.query;
    throw usageErrors(answer.refusal.code, { reason: answer.refusal.reason, folder, memoryMb: request.memoryMb });
  }
}

/** Each request settles when its process is gone. */
export function inChildProcess(clock: Pick<Clock, 'after'>): Runner {
  return async (request, timeMs, signal) => {
    signal?.throwIfAborted();
    const entry = fileURLToPath(new URL('./engine-main.js', import.meta.url));
    // The environment of a node may hold secrets.
    const child = fork(entry, [], { execArgv: [], env: { TZ: 'UTC' }, stdio: ['ignore', 'ignore', 'pipe', 'ipc'] });
    if ('merge' in request) giveWay(child.pid);
    let answer: EngineAnswer | undefined;
    let isLate = false;
    let said = '';
    const kill = () => void child.kill('SIGKILL');
    const cancel = clock.after(timeMs, () => {
      isLate = true;
      kill();
    });
    signal?.addEventListener('abort', kill, { once: true });
    child.stderr?.on('data', (chunk: Buffer) => {
      if (said.length < SAID_CHARS_MAX) said += chunk.toString();
    });
    child.once('message', (message) => {
      answer = message as EngineAnswer;
      kill();
    });
    const end = await new Promise<string>((resolve) => {
      child.on('error', (error) => resolve(error.message));
      child.once('close', (code, killedBy) => resolve(killedBy ? `it got ${killedBy}` : `its exit code is ${code}`));
      // A process that cannot take the request has ended, and that is told above.
      if (child.connected) child.send(request, () => {});
    });
    cancel();
    signal?.removeEventListener('abort', kill);
    signal?.throwIfAborted();
    if (answer !== undefined) return answer;
    if (isLate) throw usageErrors('too-slow', { seconds: timeMs / 1000 });
    throw usageErrors('engine', { reason: /^\w*Error\b.*/m.exec(said)?.[0] ?? end });
  };
}

/** Nobody waits for a merge, so the work of users goes first. */
function giveWay(pid: number | undefined): void {
  try {
    if (pid !== undefined) setPriority(pid, constants.priority.PRIORITY_BELOW_NORMAL);
  } catch {
    // The program itself runs at a lower priority already, or the process has ended.
  }
}
