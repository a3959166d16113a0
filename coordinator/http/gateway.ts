/**
 * This folder serves the network's address, the single URL that users open.
 * This file is the gateway: it identifies each request's account and routes it to the right node. Page loads are
 * redirected to nodes with a verified URL; everything else is proxied. A request is held briefly while its account's
 * home is being decided, because a short delay disrupts API clients less than an error.
 */

import type { FastifyReply, FastifyRequest } from 'fastify';
import type { AccountProxyNodePolicy } from '../../protocol/placement/proxies.js';
import { type Cidr, resolveClientAddress } from '../../protocol/runtime/addresses.js';
import { type Clock, sleep } from '../../protocol/runtime/clock.js';
import { isDomainError } from '../../protocol/runtime/errors.js';
import { isJobSubmission } from '../../protocol/runtime/http/submission-queue.js';
import {
  type BrowserToNodeLatencies,
  formatLatencyCookie,
  NODE_LATENCY_COOKIE,
  parseBrowserToNodeLatencies,
  splitLatencyReportFromUrl,
} from '../../protocol/runtime/http/timing-page.js';
import type { Logger } from '../../protocol/runtime/logging/logger.js';
import { runWithTimeout } from '../../protocol/runtime/waiting/deadline.js';
import { PAGE_PASS_HEADER } from '../../protocol/trust/page-pass.js';
import { SIGN_IN_RETURN_TO_NODE_PATH, verifyReturnUrlToken } from '../../protocol/trust/return-url.js';
import { getTunnelPeer, type HttpProxyDeps, mayHoldRequest } from '../../protocol/wire/http-proxy.js';
import {
  addImportedServerToLink,
  isLinkWithoutServer,
  selectServersAtHost,
} from '../../protocol/wire/imported-links.js';
import {
  type ImportedServerAddresses,
  mayHaveImportedPrefix,
  removeImportedPrefix,
} from '../../protocol/wire/imported-prefixes.js';
import type { AccountDirectoryEntry, CoordinatorAccountDirectory } from '../directory/directory.js';
import type { GatewayBrowserSessions } from '../directory/sessions.js';
import { gatewayErrors } from '../errors.js';
import type { HomeNodeAssigner, ResolvedHomeNode } from '../homes/homes.js';
import { type InstitutionOffer, listInstitutionOffers } from '../members/institution-offers.js';
import type { LatLon } from '../members/location.js';
import type { CoordinatorPeerView } from '../members/peer.js';
import { getDirectBaseUrl } from '../members/redirects.js';
import type { MemberNodeRegistry } from '../members/registry.js';
import type { GeoTrafficFlowCounter } from '../watch/traffic-flows.js';
import {
  type GatewayCallerIdentity,
  identifyCallerByCookie,
  identifyGatewayCaller,
  NodeSessionResolver,
} from './caller-identity.js';
import { PerClientConcurrencyLimiter } from './client-limiter.js';
import { GATEWAY_HOME_NODE_RECHECK_MS, GATEWAY_WAIT_FOR_HOME_NODE_MS, GatewayRequestForwarder } from './delivery.js';
import { getClientDisconnectSignal } from './disconnect-signal.js';
import { sendGatewayError, toGatewayErrorResponse, writeGatewayError } from './error-responses.js';
import { BROWSER_TO_NODE_PING_PATH, type BrowserLatencyProbePlanner, HEALTH_PATH } from './first-visit.js';
import { AccountMoveRateLimiter } from './move-rate-limiter.js';
import { enforceEntranceRestrictions, getRelayedClientAddress, requireApprovedProxy } from './relayed.js';
import {
  classifyGatewayRequest,
  extractApiKey,
  type GatewayRequestInfo,
  getUrlPath,
  getUrlQuery,
  validateRedirectTarget,
} from './request-kind.js';
import { GATEWAY_NODE_AFFINITY_COOKIE, VisitorRouting } from './visitor-routing.js';

export { GATEWAY_NODE_AFFINITY_COOKIE };

export const NETWORK_SESSION_COOKIE = 'galaxy_network';
const SESSION_COOKIE = 'galaxysession';
export const NODE_SIGN_IN_PATH = '/galaxy-node/enter';

export interface CoordinatorHttpGatewayDeps extends HttpProxyDeps {
  sessions: GatewayBrowserSessions;
  directory: CoordinatorAccountDirectory;
  homes: HomeNodeAssigner;
  registry: MemberNodeRegistry;
  /** Rules for which nodes may relay requests. */
  proxies: AccountProxyNodePolicy;
  /** Returns the geographic location of a client's IP address. */
  locate: (address: string) => LatLon | undefined;
  /** Provides the latency measurement page. If omitted, browsers do not measure the nodes. */
  firstVisits?: Pick<BrowserLatencyProbePlanner, 'pageFor'> | undefined;
  /** Records traffic flows from users to nodes, for the dashboard's map. */
  ways?: Pick<GeoTrafficFlowCounter, 'add'>;
  /** Lists the Galaxy servers that members have imported. Their host names may lead to this gateway. */
  importedServers: () => Promise<ImportedServerAddresses[]>;
  clock: Clock;
  log: Logger;
}

export interface CoordinatorHttpGatewayOptions {
  networkUrl: () => string;
  trustedProxies: readonly Cidr[];
  streamsPerClientMax: number;
}

interface RequestContext extends GatewayCallerIdentity {
  facts: GatewayRequestInfo;
  client: string;
  location: LatLon | undefined;
  /**
   * Whether the user has a node's session cookie but no network cookie. The gateway then cannot sign the browser in at
   * a node, so it proxies page loads instead of redirecting.
   */
  hasOnlySession?: boolean;
  /** Whether the request is a page's wait for a change, and has a place for that. */
  mayWait?: boolean;
  timings: BrowserToNodeLatencies;
  /** Aborts when the client disconnects. */
  signal: AbortSignal;
}

export class CoordinatorHttpGateway {
  private readonly clientLimiter: PerClientConcurrencyLimiter;
  private readonly moves: AccountMoveRateLimiter;
  private readonly delivery: GatewayRequestForwarder;
  private readonly nodeSessions: NodeSessionResolver;
  private readonly visitors: VisitorRouting;

  constructor(
    private readonly deps: CoordinatorHttpGatewayDeps,
    private readonly options: CoordinatorHttpGatewayOptions,
  ) {
    this.clientLimiter = new PerClientConcurrencyLimiter(deps, options);
    this.moves = new AccountMoveRateLimiter(deps);
    this.delivery = new GatewayRequestForwarder(deps);
    this.nodeSessions = new NodeSessionResolver(deps);
    this.visitors = new VisitorRouting(deps);
  }

  /** Handles every path that the coordinator does not serve itself. */
  async serve(request: FastifyRequest, reply: FastifyReply): Promise<FastifyReply> {
    const target = mayHaveImportedPrefix(request.url)
      ? removeImportedPrefix(await this.deps.importedServers(), request.raw)
      : undefined;
    if (target?.isRedirect) {
      redirect(reply, target.url);
      return reply;
    }
    if (target !== undefined) request.raw.url = target.url;
    const facts: GatewayRequestInfo = { method: request.method, url: request.raw.url ?? '/', headers: request.headers };
    const isPage = classifyGatewayRequest(facts) === 'page';
    const client = this.clientOf(request);
    let release: (() => void) | undefined;
    const gone = getClientDisconnectSignal(request.raw.socket);
    try {
      if (mayHoldRequest(request.raw)) release = this.clientLimiter.takeForWait(client);
      const mayWait = release !== undefined;
      release ??= await (isJobSubmission(request.raw)
        ? this.clientLimiter.takeForSubmission(client, gone)
        : this.clientLimiter.take(client, gone));
      if (isPage && isLinkWithoutServer(facts.url)) await this.keepImportedHost(request, facts);
      const visit: RequestContext = {
        facts,
        client,
        location: this.deps.locate(client),
        timings: timingsOf(request),
        ...(await identifyGatewayCaller(this.deps, facts, request.cookies[NETWORK_SESSION_COOKIE])),
        signal: gone,
        mayWait,
      };
      const isEntering =
        getUrlPath(facts.url) === NODE_SIGN_IN_PATH || getUrlPath(facts.url) === SIGN_IN_RETURN_TO_NODE_PATH;
      if (visit.account === undefined && !isEntering && extractApiKey(facts) === undefined) {
        visit.account =
          (await this.nodeSessions.account('session', request.cookies[SESSION_COOKIE])) ??
          (await this.nodeSessions.account('pass', request.headers[PAGE_PASS_HEADER]));
        visit.hasOnlySession = visit.account !== undefined;
      }
      requireApprovedProxy(this.deps, request.raw, visit.account);
      if (isEntering) await this.enter(request, reply, visit);
      else if (getUrlPath(facts.url) === BROWSER_TO_NODE_PING_PATH) await this.ping(request, reply, visit);
      else if (isPage && !visit.hasOnlySession)
        await this.page(request, reply, visit, splitLatencyReportFromUrl(facts.url).url);
      else await this.proxyRequest(request, reply, visit);
    } catch (error) {
      if (gone.aborted) reply.hijack();
      else this.refuse(reply, error, isPage);
    } finally {
      release?.();
    }
    return reply;
  }

  /** Moves the host name of an imported server into the link, because a redirect to a node would lose it. */
  private async keepImportedHost(request: FastifyRequest, facts: GatewayRequestInfo): Promise<void> {
    const host = request.headers.host ?? '';
    if (selectServersAtHost(await this.deps.importedServers(), host).length === 0) return;
    facts.url = addImportedServerToLink(facts.url, host);
    request.raw.url = facts.url;
  }

  /**
   * Runs one of the coordinator's own routes under the per-client request limit and a timeout, because like proxied
   * requests it may wait for a home node.
   */
  private async withClientLimit<T>(request: FastifyRequest, work: (visit: RequestContext) => Promise<T>): Promise<T> {
    const release = await this.clientLimiter.take(this.clientOf(request));
    try {
      return await runWithTimeout(this.deps.clock, GATEWAY_WAIT_FOR_HOME_NODE_MS * 2, undefined, async (limit) =>
        work(await this.visit(request, limit)),
      );
    } finally {
      release();
    }
  }

  /**
   * First step of `/network/signed-in`: sets the state cookie and redirects the browser, with the cookie's hash, to the
   * node where it signed in.
   * @throws `gateway/bad-token`
   */
  sendBack(reply: FastifyReply, back: string, stateHash: string, to: string, cookie: string): void {
    const { url, node } = this.parseReturnToken(back);
    reply.header('set-cookie', cookie);
    const base = url === this.options.networkUrl().replace(/\/$/, '') ? '' : url;
    redirect(reply, `${base}${SIGN_IN_RETURN_TO_NODE_PATH}?${new URLSearchParams({ node, state: stateHash, to })}`);
  }

  private parseReturnToken(back: string): { url: string; node: string } {
    try {
      const way = verifyReturnUrlToken(back, this.deps.clock.now());
      const peer = this.deps.registry.get(way.node);
      if (peer !== undefined && peer.record.state !== 'revoked') return way;
    } catch (cause) {
      throw gatewayErrors('bad-token', {}, { cause });
    }
    throw gatewayErrors('bad-token');
  }

  /** Handles `/network/go?to=…`: sends the browser to the user's home node, or else to the nearest node. */
  async go(request: FastifyRequest, reply: FastifyReply, to: string): Promise<void> {
    await this.withClientLimit(request, (visit) => this.page(request, reply, visit, to));
  }

  /** Handles `/network/ticket`: issues a sign-in ticket for `node`, bound to the hash of that node's nonce cookie. */
  ticket(request: FastifyRequest, reply: FastifyReply, node: string, nonceHash: string, to: string): Promise<void> {
    return this.withClientLimit(request, (visit) => this.giveTicket(reply, visit, node, nonceHash, to));
  }

  private async giveTicket(reply: FastifyReply, visit: RequestContext, node: string, nonceHash: string, to: string) {
    if (visit.account === undefined) return redirect(reply, '/');
    const { home } = await this.home(visit);
    if (home?.record.peerId !== node) return redirect(reply, `/network/go?to=${encodeURIComponent(to)}`);
    this.deps.registry.assigned(node, visit.account.account);
    const cookie = reply.request.cookies[NETWORK_SESSION_COOKIE];
    const ticket = this.deps.sessions.issueTicket(visit.account.account, node, nonceHash, cookie);
    redirect(reply, `${enterUrl(home, to)}&ticket=${ticket}`);
  }

  /**
   * Tells `follow.js` where to go when its node is down or the account has moved. Returns a network URL, never a
   * ticket: the browser navigates there with its cookie and gets a ticket that only it can use. `pageNode` is the PeerId
   * of the node that served the page.
   */
  whereTo(request: FastifyRequest, to: string, account: string | undefined, pageNode?: string) {
    return this.withClientLimit(request, (visit) => this.locateHome(visit, to, account, pageNode));
  }

  private async locateHome(visit: RequestContext, to: string, account: string | undefined, pageNode?: string) {
    const known = visit.account ?? (account === undefined ? undefined : await this.deps.directory.byId(account));
    const url = `${this.options.networkUrl()}/network/go?to=${encodeURIComponent(to)}`;
    if (known === undefined) {
      const route = this.deps.homes.nearest(visit.location, [], visit.timings);
      const ready = route.node !== undefined;
      const here = this.describeUnchangedHome(this.visitors.findServingNode(pageNode));
      return { ready, url, node: null, retryAfterMs: ready ? 0 : 2000, reasons: route.reasons, ...here };
    }
    const { home, reasons, retryAfterMs, hold } = await this.resolve(visit, known);
    return {
      ready: home !== undefined,
      url,
      node: home?.record.name ?? null,
      retryAfterMs,
      reasons,
      ...(hold ? { hold } : {}),
      ...(home && { origin: this.getBrowserOrigin(home) }),
      ...this.describeUnchangedHome(home?.record.peerId === pageNode ? home : undefined),
    };
  }

  private describeUnchangedHome(node: CoordinatorPeerView | undefined) {
    return node && { isHere: true, origin: this.getBrowserOrigin(node) };
  }

  private getBrowserOrigin(node: CoordinatorPeerView): string {
    return new URL(getDirectBaseUrl(node) || this.options.networkUrl()).origin;
  }

  /** Handles `/api/network/institutions`: lists the institutions for a newcomer whose address has this domain. */
  listInstitutions(request: FastifyRequest, domain: string | undefined): InstitutionOffer[] {
    const { homes, registry, locate } = this.deps;
    const { ranked } = homes.nearestForNewcomer(locate(this.clientOf(request)), timingsOf(request));
    const nearest = ranked.map(({ peerId }) => peerId);
    return listInstitutionOffers(registry.list(), nearest, domain);
  }

  /**
   * Handles `/network/institution`: sends a newcomer to the node that they chose, and to no other.
   * @throws `gateway/institution-away`, `gateway/institution-left`
   */
  sendToInstitution(request: FastifyRequest, reply: FastifyReply, peerId: string, to: string): void {
    const node = this.visitors.findServingNode(peerId);
    if (node === undefined) {
      const record = this.deps.registry.get(peerId)?.record;
      const hasLeft = record?.state === 'drained' || record?.state === 'revoked';
      if (hasLeft) throw gatewayErrors('institution-left');
      throw gatewayErrors('institution-away', { name: record?.name ?? 'That node' });
    }
    if (!node.url.verified)
      reply.header('set-cookie', formatGatewayCookie(GATEWAY_NODE_AFFINITY_COOKIE, peerId, this.isSecure()));
    redirect(reply, node.url.verified ? this.visitors.getVisitUrl(node, request, to) : to);
  }

  refuse(reply: FastifyReply, error: unknown, asPage: boolean, retryAfterMs?: number): void {
    const { log } = this.deps;
    const { id: request } = reply.request;
    if (!isDomainError(error)) log.error({ request, err: error }, 'gateway request failed');
    else log.info({ request, code: error.code, reason: error.message }, 'could not serve a gateway request');
    if (reply.raw.headersSent) reply.raw.destroy();
    else if (reply.sent) writeGatewayError(reply.raw, toGatewayErrorResponse(error, retryAfterMs));
    else sendGatewayError(reply, toGatewayErrorResponse(error, retryAfterMs), asPage);
  }

  private async page(request: FastifyRequest, reply: FastifyReply, visit: RequestContext, to: string): Promise<void> {
    const affinity = this.visitors.findAffinity(request);
    if (visit.account !== undefined) {
      const resolved = await this.home(visit);
      if (resolved.home === undefined) return this.rejectHomeUnavailable(reply, resolved, true);
      if (
        resolved.home.url.verified ||
        affinity?.record.peerId !== resolved.home.record.peerId ||
        to !== visit.facts.url
      ) {
        this.deps.registry.assigned(resolved.home.record.peerId, resolved.account.account);
        this.deps.ways?.add(visit.client, visit.location, resolved.home.record.peerId);
        return redirect(reply, enterUrl(resolved.home, to));
      }
      return this.proxyRequest(request, reply, visit);
    }
    const timing = affinity ? undefined : this.deps.firstVisits?.pageFor(visit.facts, visit.client);
    if (timing !== undefined) {
      reply.headers(timing.headers).header('x-galaxy-node', 'coordinator').send(timing.body);
      return;
    }
    const { url, reported } = splitLatencyReportFromUrl(visit.facts.url);
    if (reported !== undefined) reply.header('set-cookie', formatLatencyCookie(visit.timings, this.isSecure()));
    const [node] = this.visitors.listNodes(visit, affinity, to);
    if (node === undefined) throw gatewayErrors('no-node');
    if (node.url.verified) {
      this.deps.homes.visitorSent(node.record.peerId);
      this.deps.ways?.add(visit.client, visit.location, node.record.peerId);
      return redirect(reply, this.visitors.getVisitUrl(node, visit.facts, to));
    }
    // Leave the latency measurements in the URL if the browser refuses cookies. Otherwise it would be sent to the
    // measurement page endlessly.
    const canDropTimings = reported !== undefined && request.cookies[NODE_LATENCY_COOKIE] !== undefined;
    if (to !== url || canDropTimings) return redirect(reply, to);
    request.raw.url = url;
    return this.proxyRequest(request, reply, visit);
  }

  /** Relays one latency probe to a node. It sets no node affinity and does not count as a visit. */
  private async ping(
    request: FastifyRequest,
    reply: FastifyReply,
    { facts, client, signal }: RequestContext,
  ): Promise<void> {
    if (facts.method !== 'HEAD')
      throw gatewayErrors('bad-parameter', { parameter: 'The method', reason: 'must be HEAD' });
    const node = this.deps.registry.get(getUrlQuery(facts.url).get('node') ?? '');
    if (!node?.routable) throw gatewayErrors('no-node');
    request.raw.url = HEALTH_PATH;
    request.raw.headers = { host: request.headers.host };
    reply.hijack();
    await this.delivery.deliver(request.raw, reply.raw, {
      nodes: [node],
      takesWord: true,
      forwarded: this.forwarded(request, client),
      headersFrom: () => ({}),
      signal,
    });
  }

  private forwarded(request: FastifyRequest, client: string) {
    const { protocol, host } = new URL(this.options.networkUrl());
    return {
      client,
      entrance: getTunnelPeer(request.raw),
      isInBurst: this.clientLimiter.hasSubmissionBurst,
      proto: protocol.slice(0, -1),
      host: request.headers.host ?? host,
    };
  }

  /** Proxies the sign-in routes of a node that has no public URL of its own. */
  private async enter(request: FastifyRequest, reply: FastifyReply, visit: RequestContext): Promise<void> {
    const node = this.deps.registry.get(getUrlQuery(visit.facts.url).get('node') ?? '');
    if (node === undefined || !node.routable) return redirect(reply, '/network/go');
    await this.attempt(request, reply, visit, [node], true);
  }

  private async proxyRequest(request: FastifyRequest, reply: FastifyReply, visit: RequestContext): Promise<void> {
    if (visit.account === undefined) {
      const nodes = this.visitors.requireProxyTargets(request, visit);
      if (this.visitors.findAffinity(request) === undefined) this.deps.homes.visitorSent(nodes[0].record.peerId);
      return this.attempt(request, reply, visit, nodes, true);
    }
    const resolved = await this.home(visit);
    if (resolved.home === undefined) return this.rejectHomeUnavailable(reply, resolved, false);
    await this.attempt(request, reply, visit, [resolved.home], false);
  }

  private async attempt(
    request: FastifyRequest,
    reply: FastifyReply,
    visit: RequestContext,
    nodes: readonly CoordinatorPeerView[],
    sticky: boolean,
  ): Promise<void> {
    const { account, client, facts, signal, mayWait = false } = visit;
    enforceEntranceRestrictions(this.deps, request.raw, account);
    const near = sticky ? this.visitors.findAffinity(request)?.record.peerId : undefined;
    reply.hijack();
    const node = await this.delivery.deliver(request.raw, reply.raw, {
      nodes,
      ...(account === undefined ? {} : { homeAnew: () => this.resolveHomeAgain(visit, account) }),
      takesWord: extractApiKey(facts) === undefined,
      forwarded: { ...this.forwarded(request, client), mayWait },
      headersFrom: ({ record: { peerId } }): Record<string, string> =>
        sticky && near !== peerId
          ? { 'set-cookie': formatGatewayCookie(GATEWAY_NODE_AFFINITY_COOKIE, peerId, this.isSecure()) }
          : {},
      signal,
    });
    const passed = { request: request.id, method: facts.method, url: facts.url, status: reply.raw.statusCode };
    this.deps.log.debug({ ...passed, peer: node.record.peerId }, 'request proxied');
    this.deps.ways?.add(client, visit.location, node.record.peerId);
    if (account !== undefined) this.deps.registry.arrived(node.record.peerId, account.account);
  }

  /** Reloads the account and resolves its home, which may have changed since the request arrived. */
  private async resolveHomeAgain(
    visit: RequestContext,
    { account }: AccountDirectoryEntry,
  ): Promise<CoordinatorPeerView | undefined> {
    visit.account = (await this.deps.directory.byId(account)) ?? visit.account;
    return (await this.home(visit)).home;
  }

  private rejectHomeUnavailable(reply: FastifyReply, resolved: ResolvedHomeNode, asPage: boolean): void {
    const error = gatewayErrors(resolved.isForbidden ? 'no-allowed-home' : 'home-away', {
      reason: resolved.hold ?? resolved.reasons[0] ?? 'the reason is unknown',
    });
    this.refuse(reply, error, asPage, resolved.retryAfterMs);
  }

  /** Resolves the account's home, waiting up to `GATEWAY_WAIT_FOR_HOME_NODE_MS` for one to become available. */
  private async home(visit: RequestContext): Promise<ResolvedHomeNode> {
    const { clock } = this.deps;
    const until = clock.monotonic() + GATEWAY_WAIT_FOR_HOME_NODE_MS;
    let account = visit.account as AccountDirectoryEntry;
    for (;;) {
      const resolved = await this.resolve(visit, account);
      account = resolved.account;
      if (resolved.home !== undefined || visit.signal.aborted || clock.monotonic() >= until) return resolved;
      const waitMs = Math.min(GATEWAY_HOME_NODE_RECHECK_MS, Math.max(50, resolved.retryAfterMs));
      await sleep(clock, waitMs, visit.signal);
      account = (await this.deps.directory.byId(account.account)) ?? account;
    }
  }

  /**
   * Makes one attempt to resolve the account's home node. Account moves triggered by unauthenticated callers are
   * rate-limited.
   */
  private resolve(visit: RequestContext, account: AccountDirectoryEntry): Promise<ResolvedHomeNode> {
    const mayMove = () => visit.isShown || this.moves.take(account.account, visit.client);
    return this.deps.homes.resolve(account, visit.location, mayMove, visit.timings);
  }

  private async visit(request: FastifyRequest, signal: AbortSignal): Promise<RequestContext> {
    const client = this.clientOf(request);
    return {
      facts: { method: request.method, url: request.raw.url ?? '/', headers: request.headers },
      client,
      location: this.deps.locate(client),
      timings: timingsOf(request),
      ...(await identifyCallerByCookie(this.deps, request.cookies[NETWORK_SESSION_COOKIE])),
      signal,
    };
  }

  private clientOf(request: FastifyRequest): string {
    const remote = request.raw.socket.remoteAddress ?? '';
    return (
      getRelayedClientAddress(this.deps, request.raw) ??
      resolveClientAddress(remote, request.headers['x-forwarded-for'], this.options.trustedProxies)
    );
  }

  isSecure(): boolean {
    return this.options.networkUrl().startsWith('https:');
  }
}

function timingsOf(request: FastifyRequest): BrowserToNodeLatencies {
  return parseBrowserToNodeLatencies(
    splitLatencyReportFromUrl(request.raw.url ?? '/').reported ?? request.cookies[NODE_LATENCY_COOKIE],
  );
}

/** Returns a node's sign-in URL: on its public URL if that is verified, otherwise on the network's address. */
function enterUrl(node: CoordinatorPeerView, to: string): string {
  return `${getDirectBaseUrl(node)}${NODE_SIGN_IN_PATH}?node=${node.record.peerId}&to=${encodeURIComponent(validateRedirectTarget(to) ?? '/')}`;
}

/**
 * Sends a 307 redirect, which preserves the method. Caching and referrers are disabled, because the URL may contain a
 * token.
 */
export function redirect(reply: FastifyReply, to: string): void {
  reply
    .code(307)
    .header('location', to)
    .header('cache-control', 'no-store')
    .header('referrer-policy', 'no-referrer')
    .header('x-galaxy-node', 'coordinator')
    .send();
}

export function formatGatewayCookie(
  name: string,
  value: string,
  secure: boolean,
  maxAgeSeconds?: number,
  path = '/',
): string {
  const age = maxAgeSeconds === undefined ? '' : `; Max-Age=${maxAgeSeconds}`;
  return `${name}=${value}; Path=${path}; HttpOnly; SameSite=Lax${age}${secure ? '; Secure' : ''}`;
}
