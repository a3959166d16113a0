/** A readers-writer lock. It has no timeouts, so use it only for local work that always finishes. */
export class ReadWriteLock {
  private readonly sharing = new Set<Promise<unknown>>();
  private exclusive: Promise<unknown> | undefined;

  /** Runs work under the shared lock. Starts synchronously if the lock is not held exclusively. */
  share<T>(work: () => Promise<T>): Promise<T> {
    if (this.exclusive !== undefined) return this.exclusive.then(() => this.share(work));
    const run = work();
    const leave = () => this.sharing.delete(run);
    this.sharing.add(run);
    run.then(leave, leave);
    return run;
  }

  exclude<T>(work: () => Promise<T>): Promise<T> {
    if (this.exclusive !== undefined) return this.exclusive.then(() => this.exclude(work));
    const run = Promise.allSettled(this.sharing).then(work);
    const leave = () => {
      this.exclusive = undefined;
    };
    // Release the lock whether the work succeeds or fails. Only the caller sees a failure; other waiters proceed.
    this.exclusive = run.then(leave, leave);
    return run;
  }
}
