/**
 * Proxies a request to a node, and retries or tries other nodes only when the request cannot take effect twice. While
 * an account is moving, both homes reject its requests without processing them. The gateway holds and resends such
 * requests, because scripts do not retry.
 */

import type { IncomingMessage, ServerResponse } from 'node:http';
import { type Clock, sleep } from '../../protocol/runtime/clock.js';
import { isDomainError } from '../../protocol/runtime/errors.js';
import { REQUEST_ID_HEADER } from '../../protocol/runtime/http/request-id.js';
import type { Logger } from '../../protocol/runtime/logging/logger.js';
import {
  type ForwardedRequestOrigin,
  type HttpProxyDeps,
  type HttpProxyOutcome,
  mayResendRequest,
  proxyRequestToNode,
} from '../../protocol/wire/http-proxy.js';
import { ReplayableRequestBody, RequestReplayMemoryBudget } from '../../protocol/wire/replayable-body.js';
import { gatewayErrors } from '../errors.js';
import type { CoordinatorPeerView } from '../members/peer.js';
import { GatewayFileCache } from './file-cache.js';

/** How long the gateway holds a request while its account's home node is being chosen or is offline. */
export const GATEWAY_WAIT_FOR_HOME_NODE_MS = 10_000;
export const GATEWAY_HOME_NODE_RECHECK_MS = 250;
const ATTEMPTS_MAX = 3;

type Failure = Exclude<HttpProxyOutcome, { kind: 'answered' }>;

export interface RequestForwardingOptions {
  /** Candidate nodes, best first. Never empty. */
  nodes: readonly CoordinatorPeerView[];
  /** Resolves the account's home again, returning undefined if no node serves it. Absent for anonymous requests. */
  homeAnew?: () => Promise<CoordinatorPeerView | undefined>;
  /**
   * Whether the client can handle a node's "account moved" response, as the web client can. If so, it gets that
   * response when the wait for the new home expires.
   */
  takesWord: boolean;
  forwarded: ForwardedRequestOrigin;
  /** Returns extra response headers for the given node. */
  headersFrom: (node: CoordinatorPeerView) => Record<string, string>;
  /** Aborts when the client disconnects. */
  signal: AbortSignal;
}

export class GatewayRequestForwarder {
  private readonly share = new RequestReplayMemoryBudget();
  private readonly files = new GatewayFileCache();

  constructor(private readonly deps: HttpProxyDeps & { clock: Clock; log: Logger }) {}

  /**
   * Proxies the request and returns the node that responded.
   * @throws `gateway/home-away`, `gateway/node-failed`, `tunnel/busy`, or the signal's reason
   */
  async deliver(
    request: IncomingMessage,
    response: ServerResponse,
    plan: RequestForwardingOptions,
  ): Promise<CoordinatorPeerView> {
    const body = new ReplayableRequestBody(request, this.share);
    try {
      return await this.tryAll(request, response, body, plan);
    } finally {
      body.release();
    }
  }

  private async tryAll(
    request: IncomingMessage,
    response: ServerResponse,
    body: ReplayableRequestBody,
    plan: RequestForwardingOptions,
  ): Promise<CoordinatorPeerView> {
    const { homeAnew, takesWord, forwarded, signal } = plan;
    const [first, ...others] = plan.nodes;
    let node = first as CoordinatorPeerView;
    let until = this.deps.clock.monotonic() + GATEWAY_WAIT_FOR_HOME_NODE_MS;
    const isLate = () => this.deps.clock.monotonic() >= until;
    for (let attempts = 1; ; attempts++) {
      const { peerId, name } = node.record;
      const holdMoved = homeAnew !== undefined && !(takesWord && isLate());
      const options = { extra: plan.headersFrom(node), holdMoved, body };
      const outcome = await this.files.serve(request, response, node.record, () =>
        proxyRequestToNode(this.deps, request, response, { peerId, name }, forwarded, options),
      );
      if (outcome.kind === 'answered') return node;
      signal.throwIfAborted();
      // A submission may have been queued for long, and a page may have waited. That must not use up the time for a new home.
      if (attempts === 1 && (outcome.kind === 'moved' || forwarded.mayWait))
        until = this.deps.clock.monotonic() + GATEWAY_WAIT_FOR_HOME_NODE_MS;
      if (outcome.kind !== 'moved') {
        const data = {
          request: request.headers[REQUEST_ID_HEADER],
          peer: peerId,
          outcome: outcome.kind,
          err: outcome.error,
        };
        this.deps.log.warn(data, 'failed to proxy a request');
      }
      const mayRepeat =
        outcome.kind === 'broken'
          ? mayResendRequest(request) && attempts < ATTEMPTS_MAX
          : body.isWhole && !isBusy(outcome) && (!isLate() || (outcome.kind === 'moved' && takesWord));
      const next = mayRepeat ? (others.shift() ?? (await this.resolveHomeAgain(outcome, plan))) : undefined;
      signal.throwIfAborted();
      if (next === undefined) throw errorOf(outcome);
      node = next;
    }
  }

  private async resolveHomeAgain(
    outcome: Failure,
    { homeAnew, signal }: RequestForwardingOptions,
  ): Promise<CoordinatorPeerView | undefined> {
    if (homeAnew === undefined) return undefined;
    // Retry a broken connection immediately. After other failures, wait for the home to be decided.
    if (outcome.kind !== 'broken') await sleep(this.deps.clock, GATEWAY_HOME_NODE_RECHECK_MS, signal);
    return homeAnew();
  }
}

function isBusy(outcome: Failure): boolean {
  return outcome.kind === 'unreached' && isDomainError(outcome.error, 'tunnel/busy');
}

function errorOf(outcome: Failure): Error {
  if (outcome.kind === 'broken') return gatewayErrors('node-failed');
  if (outcome.kind === 'moved')
    return gatewayErrors('home-away', { reason: 'your account is being moved to another node' });
  if (isBusy(outcome)) return outcome.error;
  return gatewayErrors('home-away', { reason: 'it cannot be reached' });
}
