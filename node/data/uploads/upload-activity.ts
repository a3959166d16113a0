/** Tracks the requests that write or claim resumable uploads, so that a move or an erasure can wait for them. */
import type { IncomingMessage } from 'node:http';
import type { Clock } from '../../../protocol/runtime/clock.js';
import { createDeferred } from '../../../protocol/runtime/waiting/deferred.js';

/** How long a move waits for a chunk to arrive whole, before it keeps only the part that has. */
export const CHUNK_GRACE_MS = 2000;

interface Activity {
  account: string;
  ended: Promise<void>;
  /** Undefined for a claim. */
  transfer: { request: IncomingMessage; cut: AbortController } | undefined;
}

export class UploadActivityTracker {
  private readonly current = new Set<Activity>();

  constructor(private readonly deps: { clock: Clock }) {}

  /** Registers a TUS request. When `signal` aborts, it must store what has arrived and respond with that offset. */
  beginTransfer(account: string, request: IncomingMessage): { signal: AbortSignal; end: () => void } {
    const cut = new AbortController();
    return { signal: cut.signal, end: this.begin(account, { request, cut }) };
  }

  /** Registers a claim. Call the returned function once a job owns the file or the file is released. */
  beginClaim(account: string): () => void {
    return this.begin(account, undefined);
  }

  hasClaim(account: string): boolean {
    return this.of(account).some(({ transfer }) => transfer === undefined);
  }

  /** Waits until the account has no request left. Slow chunks end early but succeed, because scripts do not retry. */
  async finish(account: string): Promise<void> {
    for (let left = this.of(account); left.length > 0; left = this.of(account)) {
      const cancel = this.deps.clock.after(CHUNK_GRACE_MS, () => {
        for (const { transfer } of this.of(account)) transfer?.cut.abort();
      });
      await Promise.all(left.map(({ ended }) => ended));
      cancel();
    }
  }

  /** Like `finish`, but closes the connections at once. */
  abort(account: string): Promise<void> {
    for (const { transfer } of this.of(account)) transfer?.request.destroy();
    return this.finish(account);
  }

  private begin(account: string, transfer: Activity['transfer']): () => void {
    const { ended, end } = createDeferred();
    const activity = { account, ended, transfer };
    this.current.add(activity);
    return () => {
      this.current.delete(activity);
      end();
    };
  }

  private of(account: string): Activity[] {
    return [...this.current].filter((activity) => activity.account === account);
  }
}
