/**
 * Limits concurrent password checks to the number of failures still allowed, so that parallel guessing gains nothing.
 * Further checks are queued, so that many users with correct passwords are not rejected. The caller counts the
 * failures.
 */
import type { Cancel, Clock } from '../clock.js';

export interface RemainingPasswordAttempts {
  /** The subject of the limit, such as an IP address or a username. */
  key: string;
  /**
   * Returns how many password checks may run now, at most the remaining allowed failures. At 0 or less, new and queued
   * checks are rejected.
   */
  left: () => number;
}

export interface PasswordAttemptLimiterOptions {
  atOnceMax: number;
  waitingMax: number;
  /**
   * Maximum number of queued password checks per key (such as an IP address or username), so that one client cannot
   * fill the queue.
   */
  waitingPerKeyMax: number;
  waitMs: number;
  /** Creates the error for a full queue or an expired wait. */
  busy: () => Error;
  /** Creates the error for when no more failed password attempts are allowed. */
  spent: () => Error;
}

interface Waiter {
  allowances: readonly RemainingPasswordAttempts[];
  go: () => void;
  refuse: (error: Error) => void;
  cancel: Cancel;
}

export class PasswordAttemptLimiter {
  private readonly running = new KeyCounter();
  private readonly waiting = new KeyCounter();
  /** Queued password checks, in arrival order. */
  private readonly queue = new Set<Waiter>();

  constructor(
    private readonly deps: { clock: Pick<Clock, 'after'> },
    private readonly options: PasswordAttemptLimiterOptions,
  ) {}

  /** Runs a password check once all limits allow it. `check` must record a failure before it settles. */
  async run<T>(allowances: readonly RemainingPasswordAttempts[], check: () => Promise<T>): Promise<T> {
    if (isSpent(allowances)) throw this.options.spent();
    if (!this.begin(allowances)) await this.wait(allowances);
    try {
      return await check();
    } finally {
      this.running.add(allowances, -1);
      this.callNext();
    }
  }

  private begin(allowances: readonly RemainingPasswordAttempts[]): boolean {
    if (this.running.total >= this.options.atOnceMax) return false;
    if (allowances.some(({ key, left }) => this.running.of(key) >= left())) return false;
    this.running.add(allowances, 1);
    return true;
  }

  private wait(allowances: readonly RemainingPasswordAttempts[]): Promise<void> {
    const { waitingMax, waitingPerKeyMax, waitMs, busy } = this.options;
    if (this.queue.size >= waitingMax || allowances.some(({ key }) => this.waiting.of(key) >= waitingPerKeyMax)) {
      throw busy();
    }
    return new Promise((go, refuse) => {
      const cancel = this.deps.clock.after(waitMs, () => this.dequeue(waiter).refuse(busy()));
      const waiter: Waiter = { allowances, go, refuse, cancel };
      this.queue.add(waiter);
      this.waiting.add(allowances, 1);
    });
  }

  private callNext(): void {
    for (const waiter of this.queue) {
      if (isSpent(waiter.allowances)) this.dequeue(waiter).refuse(this.options.spent());
      else if (this.begin(waiter.allowances)) this.dequeue(waiter).go();
    }
  }

  private dequeue(waiter: Waiter): Waiter {
    waiter.cancel();
    this.queue.delete(waiter);
    this.waiting.add(waiter.allowances, -1);
    return waiter;
  }
}

function isSpent(allowances: readonly RemainingPasswordAttempts[]): boolean {
  return allowances.some(({ left }) => left() <= 0);
}

class KeyCounter {
  total = 0;
  /** The count per key. Keys are removed when their count reaches zero. */
  private readonly counts = new Map<string, number>();

  of(key: string): number {
    return this.counts.get(key) ?? 0;
  }

  add(allowances: readonly RemainingPasswordAttempts[], change: number): void {
    this.total += change;
    for (const { key } of allowances) {
      const count = this.of(key) + change;
      if (count === 0) this.counts.delete(key);
      else this.counts.set(key, count);
    }
  }
}
