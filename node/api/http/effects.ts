/**
 * Tracks whether a request has changed anything yet. If an account moves mid-request, the gateway retries at the new
 * home only when this node reports no effects. Log writes do not know their request, so each request runs in its own
 * async context.
 * Before Node 24, async contexts slow down every promise. They are therefore enabled only on member nodes, and only
 * until the first effect of requests that are not already safe to repeat.
 */
import { AsyncLocalStorage } from 'node:async_hooks';
import type { FastifyReply, FastifyRequest } from 'fastify';
import { isSafeToRetryRequest } from '../../../protocol/wire/http-proxy.js';

interface EffectState {
  any: boolean;
}

/** State for an untracked request, which is assumed to have had effects. */
const UNKNOWN: EffectState = { any: true };

export class HttpRequestSideEffectTracker {
  private readonly current = new AsyncLocalStorage<EffectState>();
  private readonly requests = new WeakMap<FastifyRequest, EffectState>();
  /** The open requests that have had no effect so far. */
  private readonly watched = new Set<EffectState>();

  constructor(private readonly isInNetwork: () => boolean = () => true) {}

  /** Runs `handle`, which must contain all of the request's work, and tracks whether it changes anything. */
  follow(request: FastifyRequest, { raw }: Pick<FastifyReply, 'raw'>, handle: () => void): void {
    // Skip tracking if the client has disconnected, because no `close` event would follow.
    if (isSafeToRetryRequest(request) || !this.isInNetwork() || raw.destroyed) {
      this.requests.set(request, UNKNOWN);
      handle();
      return;
    }
    const state: EffectState = { any: false };
    this.requests.set(request, state);
    this.watched.add(state);
    raw.once('close', () => this.leave(state));
    this.current.run(state, handle);
  }

  /** Records that the request in the current async context has changed something, or may have. */
  note(): void {
    const state = this.current.getStore();
    if (state === undefined) return;
    state.any = true;
    this.leave(state);
  }

  hasNone(request: FastifyRequest): boolean {
    return this.requests.get(request)?.any !== true;
  }

  private leave(state: EffectState): void {
    if (this.watched.delete(state) && this.watched.size === 0) this.current.disable();
  }
}
