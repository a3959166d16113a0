/**
 * Runs blocking work on a worker thread, one request at a time. The thread starts with the first request and exits when
 * the queue is empty, so it needs no shutdown. A request that exceeds a time limit is abandoned, and the next one gets
 * a new thread.
 */
import { Worker, type WorkerOptions } from 'node:worker_threads';
import { type Clock, yieldToEventLoop } from './clock.js';
import { formatDuration } from './text/amounts.js';
import { createThreadIdCell, startThreadStopwatch } from './thread-time.js';

export interface WorkerThreadQueueOptions {
  /** Path of the worker script, which must send exactly one response per message. */
  entry: string;
  wallMs: number;
  /** Limit on the thread's processor time per request. The script must call `publishThreadId(workerData)`. */
  cpuMs?: number | undefined;
  resourceLimits: NonNullable<WorkerOptions['resourceLimits']>;
}

interface QueuedRequest<Request, Answer> {
  request: Request;
  answer(result: Answer | string): void;
}

const QUEUE_MAX = 1000;
const CPU_CHECK_MS_MIN = 100;
const TOO_SLOW = 'it did not finish within the time limit';

export class WorkerThreadQueue<Request, Answer extends object> {
  private readonly queue: QueuedRequest<Request, Answer>[] = [];
  private working = false;
  private threadId = createThreadIdCell();

  constructor(
    private readonly deps: { clock: Pick<Clock, 'after'> },
    private readonly options: WorkerThreadQueueOptions,
  ) {}

  /** Whether the queue is full, so that new requests are rejected. */
  get isFull(): boolean {
    return this.queue.length >= QUEUE_MAX;
  }

  /** Sends a request to the worker. Resolves with its response, or with a string that describes the failure. */
  async ask(request: Request): Promise<Answer | string> {
    if (this.isFull) return 'too many other requests are waiting';
    return new Promise((answer) => {
      this.queue.push({ request, answer });
      if (this.working) return;
      this.working = true;
      void this.work();
    });
  }

  private async work(): Promise<void> {
    let worker: Worker | undefined;
    for (let next = this.queue.shift(); next !== undefined; next = this.queue.shift()) {
      worker ??= this.startWorker();
      const result = await this.send(worker, next.request);
      if (typeof result === 'string') {
        await worker.terminate();
        worker = undefined;
      }
      next.answer(result);
      // Yield once, so that a caller's follow-up request can reuse this thread.
      await yieldToEventLoop();
    }
    this.working = false;
    await worker?.terminate();
  }

  private startWorker(): Worker {
    const { entry, resourceLimits } = this.options;
    this.threadId = createThreadIdCell();
    // Capture and discard the worker's output, such as crash messages.
    const worker = new Worker(entry, {
      resourceLimits,
      workerData: this.threadId,
      env: {},
      argv: [],
      stdout: true,
      stderr: true,
    });
    worker.stdout.resume();
    worker.stderr.resume();
    // Ignore errors between requests. The next request fails instead.
    worker.on('error', () => {});
    return worker;
  }

  private send(worker: Worker, request: Request): Promise<Answer | string> {
    return new Promise((resolve) => {
      const end = (result: Answer | string) => {
        cancel();
        worker.off('message', end);
        worker.off('error', died);
        worker.off('exit', died);
        resolve(result);
      };
      const died = () => end('it crashed the worker thread that was evaluating it');
      const cancel = this.watchLimits(end);
      worker.on('message', end);
      worker.on('error', died);
      worker.on('exit', died);
      worker.postMessage(request);
    });
  }

  /** Reports the first time limit that the current request exceeds. Returns a function that stops watching. */
  private watchLimits(exceeded: (reason: string) => void): () => void {
    const { clock } = this.deps;
    const { wallMs, cpuMs } = this.options;
    if (cpuMs === undefined) return clock.after(wallMs, () => exceeded(TOO_SLOW));
    const cancelWall = clock.after(wallMs, () =>
      exceeded(`this machine was too busy to evaluate it within ${formatDuration(wallMs)}`),
    );
    const getUsedMs = startThreadStopwatch(this.threadId);
    const check = () => {
      const leftMs = cpuMs - getUsedMs();
      if (leftMs <= 0) exceeded(`${TOO_SLOW} (${formatDuration(cpuMs)} of processor time)`);
      else cancelCheck = clock.after(Math.max(leftMs, CPU_CHECK_MS_MIN), check);
    };
    let cancelCheck = clock.after(cpuMs, check);
    return () => {
      cancelWall();
      cancelCheck();
    };
  }
}
