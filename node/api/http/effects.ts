/**
 * Whether a request has changed anything yet. An account may leave in the middle of a request; the network's address sends
 * such a request again to the new home, but only when this node can say that nothing of it was done. The log's changes know
 * of no request, so a request runs in an async context of its own, in which they are noted.
 *
 * Before Node 24, keeping such contexts makes every promise of the process dearer. So they are kept only while a request
 * is under way for which the answer matters: one that is not sent again anyway, at a node from which accounts can leave.
 */
import { AsyncLocalStorage } from 'node:async_hooks';
import type { FastifyReply, FastifyRequest } from 'fastify';
import { isSafe } from '../../../protocol/wire/http-proxy.js';

interface Noted {
  any: boolean;
}

/** A request that is not followed may have done anything. */
const UNKNOWN: Noted = { any: true };

export class RequestEffects {
  private readonly current = new AsyncLocalStorage<Noted>();
  private readonly requests = new WeakMap<FastifyRequest, Noted>();
  private followed = 0;

  constructor(private readonly isInNetwork: () => boolean = () => true) {}

  /** `handle` is everything that may have an effect. */
  follow(request: FastifyRequest, { raw }: Pick<FastifyReply, 'raw'>, handle: () => void): void {
    // No `close` follows when its sender has gone already.
    if (isSafe(request) || !this.isInNetwork() || raw.destroyed) {
      this.requests.set(request, UNKNOWN);
      handle();
      return;
    }
    const noted: Noted = { any: false };
    this.requests.set(request, noted);
    this.followed += 1;
    raw.once('close', this.leave);
    this.current.run(noted, handle);
  }

  /** Something was changed, or may have been: by the request in whose context this is called. */
  note(): void {
    const noted = this.current.getStore();
    if (noted !== undefined) noted.any = true;
  }

  hasNone(request: FastifyRequest): boolean {
    return this.requests.get(request)?.any !== true;
  }

  private readonly leave = (): void => {
    this.followed -= 1;
    if (this.followed === 0) this.current.disable();
  };
}
