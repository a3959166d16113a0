/**
 * Runs each DuckDB request in its own child process. The library needs 100 MB, and a query may use far more or never
 * finish, so the main process never loads it and kills the child on timeout. A worker thread would not do, because
 * native code cannot be interrupted.
 */
import { fork } from 'node:child_process';
import { constants, setPriority } from 'node:os';
import { fileURLToPath } from 'node:url';
import type { Clock } from '../../runtime/clock.js';
import { readMachineSize } from '../../runtime/machine-size.js';
import type {
  DuckDbRequest,
  DuckDbResponse,
  MergedUsageStatsFile,
  UsageStatsMergeTask,
  UsageStatsQueryTask,
} from './engine-messages.js';
import { usageStatisticsErrors } from './errors.js';
import type { UsageQueryResultTable } from './report.js';

export interface UsageStatisticsQueryLimits {
  timeMs: number;
  memoryMb: number;
  rowsMax: number;
}

export const USAGE_STATISTICS_QUERY_LIMITS: UsageStatisticsQueryLimits = {
  timeMs: 30_000,
  memoryMb: 1024,
  rowsMax: 10_000,
};
const MERGE_LIMITS = { timeMs: 3_600_000, memoryMb: 1024 };
const THREADS_MAX = 4;
const STDERR_CHARS_MAX = 4096;

/**
 * Executes a DuckDB request.
 * @throws `usage/too-slow`, `usage/engine`
 */
export type DuckDbRunner = (request: DuckDbRequest, timeMs: number, signal?: AbortSignal) => Promise<DuckDbResponse>;

export class UsageStatisticsQueryEngine {
  constructor(private readonly run: DuckDbRunner) {}

  /**
   * Runs a read-only SQL query within the given limits.
   * @throws `usage/bad-sql`, `…/not-select`, `…/forbidden`, `…/too-slow`, `…/too-big`, `…/unreadable`, `…/engine`
   */
  query(
    work: Omit<UsageStatsQueryTask, 'rowsMax'>,
    limits: UsageStatisticsQueryLimits,
    signal?: AbortSignal,
  ): Promise<UsageQueryResultTable> {
    const { timeMs, memoryMb, rowsMax } = limits;
    const threads = Math.min(readMachineSize().cores, THREADS_MAX);
    return this.execute(
      { query: { ...work, rowsMax }, memoryMb, threads },
      timeMs,
      signal,
    ) as Promise<UsageQueryResultTable>;
  }

  merge(merge: UsageStatsMergeTask, signal: AbortSignal): Promise<MergedUsageStatsFile[]> {
    const { timeMs, memoryMb } = MERGE_LIMITS;
    return this.execute({ merge, memoryMb, threads: 1 }, timeMs, signal) as Promise<MergedUsageStatsFile[]>;
  }

  private async execute(request: DuckDbRequest, timeMs: number, signal: AbortSignal | undefined): Promise<unknown> {
    const response = await this.run(request, timeMs, signal);
    if ('result' in response) return response.result;
    const { folder } = 'merge' in request ? request.merge : request.query;
    throw usageStatisticsErrors(response.refusal.code, {
      reason: response.refusal.reason,
      folder,
      memoryMb: request.memoryMb,
    });
  }
}

/** Creates a runner that forks a process per request. Each request settles only after its process has exited. */
export function createDuckDbProcessRunner(clock: Pick<Clock, 'after'>): DuckDbRunner {
  return async (request, timeMs, signal) => {
    signal?.throwIfAborted();
    const entry = fileURLToPath(new URL('./engine-main.js', import.meta.url));
    // Do not inherit the environment, which may contain secrets.
    const child = fork(entry, [], { execArgv: [], env: { TZ: 'UTC' }, stdio: ['ignore', 'ignore', 'pipe', 'ipc'] });
    if ('merge' in request) lowerPriority(child.pid);
    let response: DuckDbResponse | undefined;
    let hasTimedOut = false;
    let stderr = '';
    const kill = () => void child.kill('SIGKILL');
    const cancel = clock.after(timeMs, () => {
      hasTimedOut = true;
      kill();
    });
    signal?.addEventListener('abort', kill, { once: true });
    child.stderr?.on('data', (chunk: Buffer) => {
      if (stderr.length < STDERR_CHARS_MAX) stderr += chunk.toString();
    });
    child.once('message', (message) => {
      response = message as DuckDbResponse;
      kill();
    });
    const end = await new Promise<string>((resolve) => {
      child.on('error', (error) => resolve(error.message));
      child.once('close', (code, killedBy) =>
        resolve(killedBy ? `it was killed by ${killedBy}` : `it exited with code ${code}`),
      );
      // Ignore send errors: they mean that the child has exited, which the `close` handler reports.
      if (child.connected) child.send(request, () => {});
    });
    cancel();
    signal?.removeEventListener('abort', kill);
    signal?.throwIfAborted();
    if (response !== undefined) return response;
    if (hasTimedOut) throw usageStatisticsErrors('too-slow', { seconds: timeMs / 1000 });
    throw usageStatisticsErrors('engine', { reason: /^\w*Error\b.*/m.exec(stderr)?.[0] ?? end });
  };
}

/** Lowers the priority of a merge process, so that users' work comes first. */
function lowerPriority(pid: number | undefined): void {
  try {
    if (pid !== undefined) setPriority(pid, constants.priority.PRIORITY_BELOW_NORMAL);
  } catch {
    // Ignored: this program already runs at a lower priority, or the child has exited.
  }
}
