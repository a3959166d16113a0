/** Lets a loop sleep until it is woken or a delay has passed. A wake-up between two waits is not lost. */
import type { Cancel, Clock } from '../clock.js';

export class WakeupSignal {
  private pending = false;
  private release: (() => void) | undefined;

  constructor(private readonly clock: Clock) {}

  wake(): void {
    this.pending = true;
    this.release?.();
  }

  /**
   * Resolves on the next `wake`, after `delayMs` or on abort. Resolves immediately if `wake` was called since the last
   * wait.
   */
  wait(signal: AbortSignal, delayMs?: number): Promise<void> {
    if (this.pending || signal.aborted) {
      this.pending = false;
      return Promise.resolve();
    }
    return new Promise((resolve) => {
      let cancel: Cancel | undefined;
      const done = () => {
        cancel?.();
        signal.removeEventListener('abort', done);
        this.release = undefined;
        this.pending = false;
        resolve();
      };
      if (delayMs !== undefined) cancel = this.clock.after(delayMs, done);
      signal.addEventListener('abort', done, { once: true });
      this.release = done;
    });
  }
}
