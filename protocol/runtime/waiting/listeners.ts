/** A set of listeners for one typed event. */
export class Listeners<T = void> {
  private readonly all = new Set<(event: T) => void>();

  get size(): number {
    return this.all.size;
  }

  /** Adds a listener. Returns a function that removes it. */
  add(listener: (event: T) => void): () => void {
    this.all.add(listener);
    return () => this.all.delete(listener);
  }

  /**
   * Emits an event to the current listeners, skipping any that are removed meanwhile. A listener's exception stops the
   * emission and propagates, unless `onFault` handles it.
   */
  tell(event: T, onFault?: (error: unknown) => void): void {
    for (const listener of [...this.all]) {
      if (!this.all.has(listener)) continue;
      try {
        listener(event);
      } catch (error) {
        if (onFault === undefined) throw error;
        onFault(error);
      }
    }
  }

  /**
   * Resolves with the next event, or rejects on abort. `while (!condition()) await changes.next(signal)` misses no
   * change.
   */
  next(signal?: AbortSignal): Promise<T> {
    return new Promise((resolve, reject) => {
      if (signal?.aborted) return reject(signal.reason);
      const end = () => {
        release();
        signal?.removeEventListener('abort', onAbort);
      };
      const onAbort = () => {
        end();
        reject(signal?.reason);
      };
      const release = this.add((event) => {
        end();
        resolve(event);
      });
      signal?.addEventListener('abort', onAbort, { once: true });
    });
  }
}
