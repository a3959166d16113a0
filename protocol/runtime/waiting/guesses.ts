/**
 * Checks of passwords, when only so many may still fail. No more run at once than may fail, so guessing in parallel gains
 * nothing. The others wait their turn, so a crowd with right passwords is not refused. The caller counts the failures.
 */
import type { Cancel, Clock } from '../clock.js';

export interface Allowance {
  /** Whose it is: an address, say, or a name. */
  key: string;
  /** How many checks may run at this moment: never more than may still fail. At 0 or less, whoever comes or waits is refused. */
  left: () => number;
}

export interface GuessesOptions {
  atOnceMax: number;
  waitingMax: number;
  /** For one allowance, so that nobody fills the line alone. */
  waitingPerKeyMax: number;
  waitMs: number;
  /** The line is full, or the wait is over. */
  busy: () => Error;
  /** An allowance is used up. */
  spent: () => Error;
}

interface Waiter {
  allowances: readonly Allowance[];
  go: () => void;
  refuse: (error: Error) => void;
  cancel: Cancel;
}

export class Guesses {
  private readonly running = new Tally();
  private readonly waiting = new Tally();
  /** In order of arrival. */
  private readonly line = new Set<Waiter>();

  constructor(
    private readonly deps: { clock: Pick<Clock, 'after'> },
    private readonly options: GuessesOptions,
  ) {}

  /** `check` counts its failure before it ends. */
  async run<T>(allowances: readonly Allowance[], check: () => Promise<T>): Promise<T> {
    if (isSpent(allowances)) throw this.options.spent();
    if (!this.begin(allowances)) await this.wait(allowances);
    try {
      return await check();
    } finally {
      this.running.add(allowances, -1);
      this.callNext();
    }
  }

  private begin(allowances: readonly Allowance[]): boolean {
    if (this.running.total >= this.options.atOnceMax) return false;
    if (allowances.some(({ key, left }) => this.running.of(key) >= left())) return false;
    this.running.add(allowances, 1);
    return true;
  }

  private wait(allowances: readonly Allowance[]): Promise<void> {
    const { waitingMax, waitingPerKeyMax, waitMs, busy } = this.options;
    if (this.line.size >= waitingMax || allowances.some(({ key }) => this.waiting.of(key) >= waitingPerKeyMax)) {
      throw busy();
    }
    return new Promise((go, refuse) => {
      const cancel = this.deps.clock.after(waitMs, () => this.takeOut(waiter).refuse(busy()));
      const waiter: Waiter = { allowances, go, refuse, cancel };
      this.line.add(waiter);
      this.waiting.add(allowances, 1);
    });
  }

  private callNext(): void {
    for (const waiter of this.line) {
      if (isSpent(waiter.allowances)) this.takeOut(waiter).refuse(this.options.spent());
      else if (this.begin(waiter.allowances)) this.takeOut(waiter).go();
    }
  }

  private takeOut(waiter: Waiter): Waiter {
    waiter.cancel();
    this.line.delete(waiter);
    this.waiting.add(waiter.allowances, -1);
    return waiter;
  }
}

function isSpent(allowances: readonly Allowance[]): boolean {
  return allowances.some(({ left }) => left() <= 0);
}

class Tally {
  total = 0;
  /** Holds no zero. */
  private readonly counts = new Map<string, number>();

  of(key: string): number {
    return this.counts.get(key) ?? 0;
  }

  add(allowances: readonly Allowance[], change: number): void {
    this.total += change;
    for (const { key } of allowances) {
      const count = this.of(key) + change;
      if (count === 0) this.counts.delete(key);
      else this.counts.set(key, count);
    }
  }
}
