/**
 * A keyed mutex: tasks with the same key run one at a time in arrival order, and a failure affects only its own caller.
 * For a single lock, use a `Semaphore` of 1.
 */
export class KeyedMutex {
  private readonly last = new Map<string, Promise<void>>();

  /** Runs `work` while holding all the given keys, which are acquired in sorted order to avoid deadlock. */
  take<T>(names: string | readonly string[], work: () => Promise<T>): Promise<T> {
    if (typeof names === 'string') return this.takeOne(names, work);
    const whole = [...new Set(names)].sort().reduceRight((inner, name) => () => this.takeOne(name, inner), work);
    return whole();
  }

  private takeOne<T>(name: string, work: () => Promise<T>): Promise<T> {
    const result = (this.last.get(name) ?? Promise.resolve()).then(work);
    const forget = () => {
      if (this.last.get(name) === settled) this.last.delete(name);
    };
    const settled: Promise<void> = result.then(forget, forget);
    this.last.set(name, settled);
    return result;
  }
}
