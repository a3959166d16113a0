/**
 * Tracks whether a request has changed anything yet. If an account moves mid-request, the gateway retries at the new
 * home only when this node reports no effects. Log writes do not know their request, so each request runs in its own
 * async context.
 */
import { AsyncLocalStorage } from 'node:async_hooks';
import type { FastifyRequest } from 'fastify';
import { isSafeToRetryRequest } from '../../../protocol/wire/http-proxy.js';

interface EffectState {
  any: boolean;
}

/** State for an untracked request, which is assumed to have had effects. */
const UNKNOWN: EffectState = { any: true };

export class HttpRequestSideEffectTracker {
  private readonly current = new AsyncLocalStorage<EffectState>();
  private readonly requests = new WeakMap<FastifyRequest, EffectState>();

  constructor(private readonly isInNetwork: () => boolean = () => true) {}

  /** Runs `handle`, which must contain all of the request's work, and tracks whether it changes anything. */
  follow(request: FastifyRequest, handle: () => void): void {
    if (isSafeToRetryRequest(request) || !this.isInNetwork()) {
      this.requests.set(request, UNKNOWN);
      handle();
      return;
    }
    const state: EffectState = { any: false };
    this.requests.set(request, state);
    this.current.run(state, handle);
  }

  /** Records that the request in the current async context has changed something, or may have. */
  note(): void {
    const state = this.current.getStore();
    if (state !== undefined) state.any = true;
  }

  hasNone(request: FastifyRequest): boolean {
    return this.requests.get(request)?.any !== true;
  }
}
