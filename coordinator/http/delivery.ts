/**
 * Gets a request to a node that takes it: one after the other, as long as it is certain that nothing is done twice. A
 * request whose account is just moving is refused by its former home, and for a moment by the new one, before anything is
 * done; it waits here and is sent again, because scripts do not repeat what was refused.
 */

import type { IncomingMessage, ServerResponse } from 'node:http';
import { type Clock, sleep } from '../../protocol/runtime/clock.js';
import { isDomainError } from '../../protocol/runtime/errors.js';
import { REQUEST_ID_HEADER } from '../../protocol/runtime/http/request-id.js';
import type { Logger } from '../../protocol/runtime/logging/logger.js';
import { type ForwardedFor, isSafe, type ProxyDeps, type ProxyOutcome, proxy } from '../../protocol/wire/http-proxy.js';
import { KeptShare, SentBody } from '../../protocol/wire/sent-body.js';
import { gatewayErrors } from '../errors.js';
import type { Peer } from '../members/peer.js';

/** How long a request waits for its home to be decided or to come back. */
export const HOME_WAIT_MS = 10_000;
export const HOME_POLL_MS = 250;
const ATTEMPTS_MAX = 3;

type Failure = Exclude<ProxyOutcome, { kind: 'answered' }>;

export interface Order {
  /** Who may take it, best first; at least one. */
  nodes: readonly Peer[];
  /** Decides anew where the account is at home; undefined: no node that serves. Absent when the request is nobody's. */
  homeAnew?: () => Promise<Peer | undefined>;
  /** At the end of the wait the node's own word `moved` is passed on: a page knows what to do with it. */
  takesWord: boolean;
  forwarded: ForwardedFor;
  /** More headers of the answer. */
  headersFrom: (node: Peer) => Record<string, string>;
  /** Ends when the client goes away. */
  signal: AbortSignal;
}

export class Delivery {
  private readonly share = new KeptShare();

  constructor(private readonly deps: ProxyDeps & { clock: Clock; log: Logger }) {}

  /**
   * Resolves with the node that answered.
   * Errors: `gateway/home-away`, `gateway/node-failed`, `tunnel/busy`, and the signal's reason.
   */
  async deliver(request: IncomingMessage, response: ServerResponse, order: Order): Promise<Peer> {
    const body = new SentBody(request, this.share);
    try {
      return await this.tryAll(request, response, body, order);
    } finally {
      body.release();
    }
  }

  private async tryAll(
    request: IncomingMessage,
    response: ServerResponse,
    body: SentBody,
    order: Order,
  ): Promise<Peer> {
    const { homeAnew, takesWord, forwarded, signal } = order;
    const [first, ...others] = order.nodes;
    let node = first as Peer;
    const until = this.deps.clock.monotonic() + HOME_WAIT_MS;
    const isLate = () => this.deps.clock.monotonic() >= until;
    for (let attempts = 1; ; attempts++) {
      const { peerId, name } = node.record;
      const holdMoved = homeAnew !== undefined && !(takesWord && isLate());
      const options = { extra: order.headersFrom(node), holdMoved, body };
      const outcome = await proxy(this.deps, request, response, { peerId, name }, forwarded, options);
      if (outcome.kind === 'answered') return node;
      signal.throwIfAborted();
      if (outcome.kind !== 'moved') {
        const data = {
          request: request.headers[REQUEST_ID_HEADER],
          peer: peerId,
          outcome: outcome.kind,
          err: outcome.error,
        };
        this.deps.log.warn(data, 'a request did not get through');
      }
      const mayRepeat =
        outcome.kind === 'broken'
          ? isSafe(request) && attempts < ATTEMPTS_MAX
          : body.isWhole && !isBusy(outcome) && (!isLate() || (outcome.kind === 'moved' && takesWord));
      const next = mayRepeat ? (others.shift() ?? (await this.decidedAnew(outcome, order))) : undefined;
      signal.throwIfAborted();
      if (next === undefined) throw errorOf(outcome);
      node = next;
    }
  }

  private async decidedAnew(outcome: Failure, { homeAnew, signal }: Order): Promise<Peer | undefined> {
    if (homeAnew === undefined) return undefined;
    // What met a connection that was just being closed works on a fresh one; what cannot connect waits for a decision.
    if (outcome.kind !== 'broken') await sleep(this.deps.clock, HOME_POLL_MS, signal);
    return homeAnew();
  }
}

function isBusy(outcome: Failure): boolean {
  return outcome.kind === 'unreached' && isDomainError(outcome.error, 'tunnel/busy');
}

function errorOf(outcome: Failure): Error {
  if (outcome.kind === 'broken') return gatewayErrors('node-failed');
  if (outcome.kind === 'moved') return gatewayErrors('home-away', { reason: 'your account is just moving' });
  if (isBusy(outcome)) return outcome.error;
  return gatewayErrors('home-away', { reason: 'it cannot be reached' });
}
