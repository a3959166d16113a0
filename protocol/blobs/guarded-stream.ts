/**
 * A stream wrapper that aborts when a pending operation makes no progress before the deadline. Progress in either
 * direction counts, so waiting for a confirmation during a long upload does not time out.
 */
import type { Cancel, Clock } from '../runtime/clock.js';
import type { P2pByteStream } from '../runtime/p2p/host.js';
import { blobErrors } from './errors.js';

/** Maximum size of one write. Larger writes are split, so that progress is visible on a slow link. */
const WRITE_BYTES = 256 * 1024;

export class IdleTimeoutStream implements P2pByteStream {
  private waits = 0;
  private lastProgressAt = 0;
  private cancel: Cancel | undefined;
  private stalled: Error | undefined;

  constructor(
    private readonly inner: P2pByteStream,
    private readonly clock: Clock,
    private readonly deadlineMs: number,
  ) {}

  get remotePeer(): string {
    return this.inner.remotePeer;
  }

  get protocol(): string {
    return this.inner.protocol;
  }

  get closed(): boolean {
    return this.inner.closed;
  }

  get copiesWrites(): boolean {
    return this.inner.copiesWrites ?? false;
  }

  giveBack(bytes: Uint8Array): void {
    this.inner.giveBack?.(bytes);
  }

  async *source(): AsyncGenerator<Uint8Array> {
    const source = this.inner.source();
    try {
      while (true) {
        const next = await this.guard(source.next());
        if (next.done) return;
        yield next.value;
      }
    } finally {
      await source.return(undefined);
    }
  }

  async write(bytes: Uint8Array): Promise<void> {
    for (let start = 0; start < bytes.length; start += WRITE_BYTES) {
      await this.guard(this.inner.write(bytes.subarray(start, start + WRITE_BYTES)));
    }
  }

  closeWrite(): Promise<void> {
    return this.guard(this.inner.closeWrite());
  }

  abort(error: Error): void {
    this.inner.abort(error);
  }

  private async guard<T>(wait: Promise<T>): Promise<T> {
    this.waits += 1;
    this.lastProgressAt = this.clock.monotonic();
    this.cancel ??= this.clock.after(this.deadlineMs, () => this.checkStalled());
    try {
      return await wait;
    } catch (error) {
      throw this.stalled ?? error;
    } finally {
      this.waits -= 1;
      this.lastProgressAt = this.clock.monotonic();
      if (this.waits === 0) {
        this.cancel?.();
        this.cancel = undefined;
      }
    }
  }

  /**
   * Aborts the stream if it has stalled, or re-arms the timer. Resetting the timer on every operation would be too
   * costly.
   */
  private checkStalled(): void {
    const leftMs = this.lastProgressAt + this.deadlineMs - this.clock.monotonic();
    if (leftMs > 0) this.cancel = this.clock.after(leftMs, () => this.checkStalled());
    else this.stall();
  }

  private stall(): void {
    this.stalled = blobErrors('stalled', { seconds: Math.round(this.deadlineMs / 1000) });
    this.inner.abort(this.stalled);
  }
}
