export interface SemaphoreQueueLimit {
  /** Maximum number of waiters. Further callers get the error from `full`. */
  max: number;
  full: () => Error;
}

/** A counting semaphore with a FIFO queue. */
export class Semaphore {
  private count = 0;
  private readonly waiting: (() => void)[] = [];

  constructor(
    private readonly permits: number,
    private readonly queueLimit?: SemaphoreQueueLimit,
  ) {}

  /** The number of permits in use. */
  get taken(): number {
    return this.count;
  }

  /** Runs `work` while holding a permit. Starts synchronously if one is free. */
  async run<T>(work: () => Promise<T>): Promise<T> {
    if (!this.tryAcquire()) await this.wait();
    try {
      return await work();
    } finally {
      this.leave();
    }
  }

  /** Acquires a permit, which must be released with exactly one `leave`. Rejects with the signal's reason on abort. */
  async enter(signal?: AbortSignal): Promise<void> {
    signal?.throwIfAborted();
    if (!this.tryAcquire()) await this.wait(signal);
  }

  leave(): void {
    // Hand the permit directly to the next waiter, so that a new caller cannot jump the queue.
    const next = this.waiting.shift();
    if (next === undefined) this.count -= 1;
    else next();
  }

  private tryAcquire(): boolean {
    if (this.count >= this.permits) return false;
    this.count += 1;
    return true;
  }

  private wait(signal?: AbortSignal): Promise<void> {
    if (this.queueLimit !== undefined && this.waiting.length >= this.queueLimit.max) throw this.queueLimit.full();
    return new Promise((resolve, reject) => {
      const enter = () => {
        signal?.removeEventListener('abort', onAbort);
        resolve();
      };
      const onAbort = () => {
        this.waiting.splice(this.waiting.indexOf(enter), 1);
        reject(signal?.reason);
      };
      this.waiting.push(enter);
      signal?.addEventListener('abort', onAbort, { once: true });
    });
  }
}
