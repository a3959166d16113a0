/**
 * Supervises a worker thread that computes changes to the store (store-worker.ts is its other end). The worker reads
 * the database directly, but commits through this thread, so the store keeps one writer and one order of batches.
 * The worker holds nothing but caches. It is ended when it hangs or the store needs the database for itself, and the
 * next call starts another. See docs/design/decisions/093-repository-thread.md.
 */
import { getHeapStatistics } from 'node:v8';
import { Worker } from 'node:worker_threads';
import type { Cancel, Clock } from '../clock.js';
import { defineErrors, describeError, isDomainError } from '../errors.js';
import type { Logger } from '../logging/logger.js';
import { fromClonedError, ThreadCalls, type ThreadHandlers } from '../thread-calls.js';
import type { KeyValueStore, KeyValueWriteOp } from './store.js';
import type { StoreOwnerCalls, StoreWorkerCalls, StoreWorkerData } from './store-worker.js';

export const storeThreadErrors = defineErrors('thread', {
  failed: {
    kind: 'unavailable',
    say: 'The worker thread of the store ended before it finished the request: {reason}.',
    mend: 'No acknowledged data was lost, and the thread restarts automatically. Repeat the request.',
  },
  interrupted: {
    kind: 'unavailable',
    say: 'The request was interrupted because the store was being compacted, reopened or closed.',
    mend: 'Repeat the request.',
  },
  busy: {
    kind: 'unavailable',
    say: 'The worker thread of the store already has {max} requests waiting.',
    mend: 'Repeat the request later. If this persists, the machine is too slow for its load.',
  },
});

export const STORE_THREAD_LIMITS = {
  callsMax: 50_000,
  /** A compaction interrupts a call up to four times, and an erasure compacts twice. */
  attemptsMax: 10,
  pingIntervalMs: 10_000,
  /** Missed pings are counted instead of timed, so that a suspended process does not look like a hung worker. */
  missedPingsMax: 12,
  closeMs: 10_000,
};

export interface StoreThreadDeps {
  store: Required<Pick<KeyValueStore, 'share' | 'onFailure'>>;
  /** Commits the worker's operations. It must queue them in the store, or throw, before it returns. */
  commit(ops: readonly KeyValueWriteOp[]): Promise<void>;
  /** Further functions that the worker may call. */
  handlers: ThreadHandlers;
  clock: Pick<Clock, 'after' | 'every'>;
  log: Logger;
}

interface RunningWorker {
  worker: Worker;
  calls: ThreadCalls<StoreWorkerCalls>;
  exited: Promise<unknown>;
  stopPings: Cancel;
}

export class StoreThread<Remote extends ThreadHandlers> {
  private running: RunningWorker | undefined;
  private starting: Promise<void> | undefined;
  private exited: Promise<unknown> = Promise.resolve();
  private readonly commits = new Set<Promise<void>>();
  private callCount = 0;
  /** The number of failed writes. A commit that the worker computed before it learnt of one is rejected. */
  private failures = 0;
  /** Whether a write has failed and no commit of a worker has succeeded since. */
  private isInDoubt = false;
  private isStopped = false;
  private readonly unsubscribe: Cancel;

  constructor(
    private readonly deps: StoreThreadDeps,
    private readonly options: { entry: string; settings: unknown },
  ) {
    this.unsubscribe = deps.store.onFailure(() => this.reportFailure());
  }

  /** Starts the worker ahead of the first call, so that a broken installation is noticed at once. */
  async start(): Promise<void> {
    await this.run((calls) => (calls as ThreadCalls<ThreadHandlers>).call('ping'));
  }

  async stop(): Promise<void> {
    this.isStopped = true;
    this.unsubscribe();
    await this.starting?.catch(() => {});
    await this.end(this.running);
    await Promise.allSettled(this.commits);
  }

  /**
   * Runs `work`, which calls the worker. It must be idempotent, because it is repeated if the store interrupts it.
   * @throws `thread/busy`, `thread/failed`, `thread/interrupted`, and the errors of the called function
   */
  async run<T>(work: (calls: ThreadCalls<Remote>) => Promise<T>): Promise<T> {
    const { callsMax, attemptsMax } = STORE_THREAD_LIMITS;
    if (this.callCount >= callsMax) throw storeThreadErrors('busy', { max: callsMax });
    this.callCount++;
    try {
      for (let attempt = 0; attempt < attemptsMax && !this.isStopped; attempt++) {
        if (this.running === undefined) {
          this.starting ??= this.restart().finally(() => {
            this.starting = undefined;
          });
          await this.starting;
        }
        try {
          if (this.running) return await work(this.running.calls as unknown as ThreadCalls<Remote>);
        } catch (error) {
          if (!isDomainError(error, 'thread/interrupted')) throw error;
        }
      }
      throw storeThreadErrors('interrupted');
    } finally {
      this.callCount--;
    }
  }

  /** Sends a message to the worker, unless none is running. */
  notify(send: (calls: ThreadCalls<Remote>) => void): void {
    if (this.running) send(this.running.calls as unknown as ThreadCalls<Remote>);
  }

  private async restart(): Promise<void> {
    // The new worker must read all that its predecessor wrote.
    await Promise.allSettled([this.exited, ...this.commits]);
    await this.deps.store.share((folder) => {
      const running = this.spawn({ folder, failures: this.failures, settings: this.options.settings });
      this.running = running;
      if (this.isInDoubt) running.calls.notify('writeFailed', this.failures);
      return () => this.end(running);
    });
  }

  private spawn(workerData: StoreWorkerData<unknown>): RunningWorker {
    const { clock, log } = this.deps;
    // The worker holds the caches, so it gets as large a heap as this thread.
    const resourceLimits = { maxOldGenerationSizeMb: Math.floor(getHeapStatistics().heap_size_limit / 2 ** 20) };
    const worker = new Worker(this.options.entry, { workerData, resourceLimits });
    const calls = new ThreadCalls<StoreWorkerCalls>(worker);
    const own: StoreOwnerCalls = {
      commit: (ops, failures) => this.commit(ops, failures),
      log: (level, data, error, message) =>
        log[level](error ? { ...data, err: fromClonedError(error) } : data, message),
    };
    const handlers = { ...this.deps.handlers, ...own };
    let missedPings = 0;
    const stopPings = clock.every(STORE_THREAD_LIMITS.pingIntervalMs, () => {
      if (missedPings++ < STORE_THREAD_LIMITS.missedPingsMax) calls.call('ping').catch(() => {});
      else void this.end(running, new Error('it stopped responding'));
    });
    const running = { worker, calls, stopPings, exited: new Promise((resolve) => worker.once('exit', resolve)) };
    worker.on('message', (messages) => {
      missedPings = 0;
      calls.dispatch(messages, handlers);
    });
    worker.on('error', (error: Error) => void this.end(running, error));
    worker.on('exit', (code) => void this.end(running, new Error(`it exited with code ${code}`)));
    return running;
  }

  /** Ends a worker, and resolves when it no longer has the database open. */
  private async end(running: RunningWorker | undefined, fault?: Error): Promise<void> {
    if (running !== undefined && running === this.running) {
      const { worker, calls, exited, stopPings } = running;
      this.running = undefined;
      stopPings();
      if (fault) this.deps.log.error({ err: fault }, 'the worker thread of the store failed; it will be restarted');
      // Termination is the last resort, because it can interrupt the database's native code in the middle of a call.
      calls.notify('close');
      this.exited = exited.then(this.deps.clock.after(STORE_THREAD_LIMITS.closeMs, () => void worker.terminate()));
      calls.close(
        fault ? storeThreadErrors('failed', { reason: describeError(fault) }) : storeThreadErrors('interrupted'),
      );
    }
    await this.exited;
  }

  private async commit(ops: readonly KeyValueWriteOp[], failures: number): Promise<void> {
    if (failures !== this.failures) throw storeThreadErrors('interrupted');
    let saved: Promise<void> | undefined;
    try {
      saved = this.deps.commit(ops);
      this.commits.add(saved);
      await saved;
      if (failures === this.failures) this.isInDoubt = false;
    } catch (error) {
      // The worker's later commits may build on this one, also if it failed before it reached the store.
      if (failures === this.failures) this.reportFailure();
      throw error;
    } finally {
      if (saved) this.commits.delete(saved);
    }
  }

  private reportFailure(): void {
    this.isInDoubt = true;
    this.failures++;
    this.running?.calls.notify('writeFailed', this.failures);
  }
}
