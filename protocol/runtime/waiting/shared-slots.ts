import { Semaphore } from './semaphore.js';

/** Limits concurrent work in total and for each owner. */
export class SharedSlots {
  private readonly all: Semaphore;
  private readonly owners = new Map<string, Semaphore>();

  constructor(private readonly options: { totalMax: number; perOwnerMax: number }) {
    this.all = new Semaphore(options.totalMax);
  }

  /** Runs `work` in a slot. The owner's limit comes first, so that one owner's backlog never fills the common queue. */
  async run<T>(owner: string, signal: AbortSignal, work: () => Promise<T>): Promise<T> {
    signal.throwIfAborted();
    const own = this.owners.get(owner) ?? new Semaphore(this.options.perOwnerMax);
    this.owners.set(owner, own);
    await own.enter(signal);
    try {
      await this.all.enter(signal);
      return await work().finally(() => this.all.leave());
    } finally {
      own.leave();
      if (own.taken === 0) this.owners.delete(owner);
    }
  }
}
