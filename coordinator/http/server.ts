/**
 * The HTTP server at the network's address: the coordinator's own routes, and the gateway for all other paths. Request
 * bodies are never parsed; proxied bodies are streamed from the socket.
 */

import { createHash } from 'node:crypto';
import type { Server } from 'node:http';
import fastifyCompress from '@fastify/compress';
import cookiePlugin from '@fastify/cookie';
import fastify, { type FastifyInstance, type FastifyReply, type FastifyRequest } from 'fastify';
import { z } from 'zod';
import { PEER_SOCKET_PATHS } from '../../protocol/calls/peer-sockets.js';
import type { HealthAndMetricsHttpHooks } from '../../protocol/ops/monitor/monitor.js';
import type { Cidr } from '../../protocol/runtime/addresses.js';
import type { Clock } from '../../protocol/runtime/clock.js';
import { isApiPath } from '../../protocol/runtime/http/api-path.js';
import { addDefaultCspHeader } from '../../protocol/runtime/http/content-policy.js';
import { rejectMalformedRequest } from '../../protocol/runtime/http/early-replies.js';
import { createLoadSheddingHooks } from '../../protocol/runtime/http/load-shedding.js';
import { ensureRequestId, REQUEST_ID_HEADER } from '../../protocol/runtime/http/request-id.js';
import { applyResponsePolicy, COMPRESSION_OPTIONS } from '../../protocol/runtime/http/response-compression.js';
import { discardBodyAfterResponse } from '../../protocol/runtime/http/rest-of-body.js';
import { TCP_LISTEN_BACKLOG } from '../../protocol/runtime/http/web-connections.js';
import { addWebSocketRoute, getUpgradeClientAddress } from '../../protocol/runtime/http/web-sockets.js';
import type { LifecycleService } from '../../protocol/runtime/lifecycle.js';
import type { P2pHost } from '../../protocol/runtime/p2p/host.js';
import { splitHostPort, toHttpListenError } from '../../protocol/runtime/p2p/listen.js';
import { type Random, randomHex } from '../../protocol/runtime/random.js';
import { getEmailDomain } from '../../protocol/runtime/text/email-domain.js';
import { validateWithSchema } from '../../protocol/runtime/text/schema-messages.js';
import type { GatewayBrowserSessions } from '../directory/sessions.js';
import {
  RECEIPT_STANDING_PATH,
  type ReceiptStandingQuery,
  receiptStandingQuerySchema,
} from '../drains/receipt-standing.js';
import { gatewayErrors } from '../errors.js';
import type { MemberNodeRegistry } from '../members/registry.js';
import {
  applyGatewayConnectionLimits,
  GATEWAY_HTTP_CONNECTION_LIMITS,
  type GatewayHttpConnectionLimits,
  getGatewayServerOptions,
} from './connections.js';
import { type CoordinatorHttpGateway, formatGatewayCookie, NETWORK_SESSION_COOKIE, redirect } from './gateway.js';
import { addHealthAndMetricsRoutes } from './monitor.js';
import { type RelayedRequestCheckDeps, requireApprovedProxy } from './relayed.js';
import { validateRedirectTarget } from './request-kind.js';

export interface CoordinatorHttpServerDeps {
  gateway: CoordinatorHttpGateway;
  /** Answers /healthz, /readyz and /metrics. */
  monitor?: HealthAndMetricsHttpHooks | undefined;
  sessions: GatewayBrowserSessions;
  registry: MemberNodeRegistry;
  proxies: RelayedRequestCheckDeps['proxies'];
  random: Random;
  clock: Clock;
  /** Returns the body of `/api/network/status`. */
  status: () => object;
  /** Returns the signed statement on whether a drain receipt still stands. */
  attestReceipt: (query: ReceiptStandingQuery) => object;
  /** Adds the routes of the dashboard and the public node list (coordinator/dashboard). */
  pages: (app: FastifyInstance) => void;
  /** The libp2p hosts that accept WebSockets at this address. */
  hosts?: Record<'coordinator' | 'lobby', Pick<P2pHost, 'acceptWebSocket'>>;
  /** Adds the listener that checks the reverse proxy's secret, ahead of all others. */
  screenRequests: (server: FastifyInstance['server']) => void;
}

export interface CoordinatorHttpServerOptions {
  /** The listen address, as HOST:PORT. */
  listen: string;
  trustedProxies: readonly Cidr[];
  limits?: GatewayHttpConnectionLimits;
}

const text = z.string().max(4096);
const goQuery = z.object({ to: text.optional() });
const signedInQuery = z.object({
  back: text.optional(),
  token: text.optional(),
  state: text.optional(),
  to: text.optional(),
});
/**
 * Cookie that proves that a sign-in started in this browser. It lasts a few minutes, so that concurrent sign-ins can
 * share it.
 */
const STATE_COOKIE = 'galaxy_network_state';
const STATE_PATH = '/network/signed-in';
const STATE_SECONDS = 300;
const ticketQuery = z.object({
  node: z.string().max(128),
  nonce: z.string().regex(/^[0-9a-f]{64}$/),
  to: text.optional(),
});
const institutionQuery = goQuery.extend({ node: z.string().max(128) });
const domainQuery = z.object({ domain: z.string().min(1).max(255).optional() });
const homeQuery = z.object({
  to: text.optional(),
  account: z
    .string()
    .regex(/^[0-9a-f]{16}$/)
    .optional(),
  node: z.string().max(128).optional(),
});

export function buildCoordinatorHttpApp(
  deps: CoordinatorHttpServerDeps,
  options: Omit<CoordinatorHttpServerOptions, 'listen'>,
): FastifyInstance {
  const { gateway, sessions } = deps;
  const limits = options.limits ?? GATEWAY_HTTP_CONNECTION_LIMITS;
  const app = fastify({
    // No access log: the gateway logs failures, and the nodes log individual requests.
    logger: false,
    requestIdHeader: false,
    genReqId: ({ headers }) => ensureRequestId(headers, deps.random),
    forceCloseConnections: true,
    return503OnClosing: false,
    routerOptions: { maxParamLength: 4096 },
    // Only headers have a timeout (connections.ts). Bodies may stream for as long as they make progress.
    connectionTimeout: 0,
    requestTimeout: 0,
    keepAliveTimeout: limits.keepAliveMs,
    http: getGatewayServerOptions(limits),
    clientErrorHandler: (error, socket) => rejectMalformedRequest(error, socket, deps.clock),
  });
  for (const kind of ['coordinator', 'lobby'] as const) {
    const host = deps.hosts?.[kind];
    if (host?.acceptWebSocket === undefined) continue;
    addWebSocketRoute(app, {
      matches: (path) => path === PEER_SOCKET_PATHS[kind],
      handle: (request, socket, head) =>
        host.acceptWebSocket?.(request, socket, head, getUpgradeClientAddress(request, options.trustedProxies)),
    });
  }
  applyGatewayConnectionLimits(app.server, limits, options.trustedProxies, deps.clock);
  deps.screenRequests(app.server);
  app.removeAllContentTypeParsers();
  app.addContentTypeParser('*', (_request, _payload, done) => done(null));
  app.addHook('onSend', addDefaultCspHeader);
  if (deps.monitor) addHealthAndMetricsRoutes(app, deps.monitor);
  app.register(cookiePlugin);

  app.get('/network/go', async (request, reply) => {
    await gateway.go(request, reply, target(parse(goQuery, request.query).to));
    return reply;
  });
  app.get('/network/signed-in', async (request, reply) => {
    const { back, token, state, to } = parse(signedInQuery, request.query);
    const next = target(to);
    const known = request.cookies[STATE_COOKIE];
    const value = known !== undefined && /^[0-9a-f]{32}$/.test(known) ? known : undefined;
    if (token === undefined && back !== undefined) {
      const fresh = value ?? randomHex(deps.random, 16);
      gateway.sendBack(
        reply,
        back,
        stateHash(fresh),
        next,
        formatGatewayCookie(STATE_COOKIE, fresh, gateway.isSecure(), STATE_SECONDS, STATE_PATH),
      );
      return reply;
    }
    if (token === undefined || value === undefined || state !== stateHash(value)) throw gatewayErrors('other-browser');
    const accepted = await sessions.acceptHandOff(token);
    reply.header(
      'set-cookie',
      formatGatewayCookie(NETWORK_SESSION_COOKIE, accepted.cookie, gateway.isSecure(), accepted.maxAgeSeconds),
    );
    redirect(reply, `/network/go?to=${encodeURIComponent(next)}`);
    return reply;
  });
  app.get('/network/signed-out', async (request, reply) => {
    const next = target(parse(goQuery, request.query).to);
    reply.header('set-cookie', formatGatewayCookie(NETWORK_SESSION_COOKIE, '', gateway.isSecure(), 0));
    redirect(reply, next);
    return reply;
  });
  app.get('/network/ticket', async (request, reply) => {
    const { node, nonce, to } = parse(ticketQuery, request.query);
    await gateway.ticket(request, reply, node, nonce, target(to));
    return reply;
  });
  app.get('/api/network/home', async (request, reply) => {
    const { to, account, node } = parse(homeQuery, request.query);
    allowNodes(request, reply, deps.registry);
    return gateway.whereTo(request, target(to), account, node);
  });
  app.get('/network/institution', async (request, reply) => {
    const { node, to } = parse(institutionQuery, request.query);
    gateway.sendToInstitution(request, reply, node, target(to));
    return reply;
  });
  app.get('/api/network/institutions', async (request, reply) => {
    const { domain } = parse(domainQuery, request.query);
    allowNodes(request, reply, deps.registry);
    return { institutions: gateway.listInstitutions(request, domain && getEmailDomain(`user@${domain}`)) };
  });
  app.get('/api/network/status', async (request, reply) => {
    allowNodes(request, reply, deps.registry);
    return deps.status();
  });
  app.get(RECEIPT_STANDING_PATH, async (request, reply) => {
    reply.header('cache-control', 'no-store');
    return deps.attestReceipt(parse(receiptStandingQuerySchema, request.query));
  });
  // This applies to the routes of later plugins. Proxied responses have been compressed by their nodes.
  app.addHook('onSend', applyResponsePolicy).register(fastifyCompress, COMPRESSION_OPTIONS);
  deps.pages(app);

  app.setErrorHandler((error, request, reply) => {
    const asPage = !isApiPath(request.url) && (request.headers.accept ?? '').includes('text/html');
    gateway.refuse(reply, error, asPage);
  });
  app.all('/*', (request, reply) => gateway.serve(request, reply));
  app.addHook('onRequest', async (request, reply) => {
    discardBodyAfterResponse(request.raw, reply.raw, deps.clock);
    // Set the header on the raw response, because the proxy bypasses Fastify's reply.
    reply.raw.setHeader(REQUEST_ID_HEADER, request.id);
    // For the coordinator's own routes, check that the relaying node is an approved proxy. The gateway checks all other
    // requests once it knows the account.
    if (request.routeOptions.url !== '/*') requireApprovedProxy(deps, request.raw);
  });
  const shedding = createLoadSheddingHooks();
  app.addHook('preClose', shedding.preClose).addHook('onRequest', shedding.onRequest);
  return app;
}

export class CoordinatorHttpServer implements LifecycleService {
  private readonly app: FastifyInstance;
  private url: string | undefined;

  constructor(
    deps: CoordinatorHttpServerDeps,
    private readonly options: CoordinatorHttpServerOptions,
  ) {
    this.app = buildCoordinatorHttpApp(deps, options);
  }

  /** The underlying HTTP server, which also serves the requests that nodes relay. */
  get server(): Server {
    return this.app.server;
  }

  /** The listening URL (http://HOST:PORT). Undefined before `start`. */
  get address(): string | undefined {
    return this.url;
  }

  /**
   * Starts listening.
   * @throws `http/port-taken`, `http/cannot-listen`
   */
  async start(): Promise<void> {
    const { listen } = this.options;
    this.url = await this.app
      .listen({ ...splitHostPort(listen), backlog: TCP_LISTEN_BACKLOG })
      .catch((cause: unknown) => {
        throw toHttpListenError(cause, listen);
      });
  }

  async stop(): Promise<void> {
    await this.app.close();
  }
}

/** Sets CORS headers for the origins of member nodes. Only a verified one may send the user's cookies. */
function allowNodes(request: FastifyRequest, reply: FastifyReply, registry: MemberNodeRegistry): void {
  const origin = request.headers.origin;
  reply.header('vary', 'origin').header('cache-control', 'no-store');
  if (origin === undefined) return;
  const nodes = registry.list().filter(({ record }) => URL.parse(record.publicUrl ?? '')?.origin === origin);
  if (nodes.length > 0) reply.header('access-control-allow-origin', origin);
  if (nodes.some(({ url }) => url.verified)) reply.header('access-control-allow-credentials', 'true');
}

function stateHash(value: string): string {
  return createHash('sha256').update(`galaxy sign-in ${value}`).digest('hex');
}

function target(to: string | undefined): string {
  const safe = validateRedirectTarget(to);
  if (safe === undefined) throw gatewayErrors('bad-target');
  return safe;
}

function parse<S extends z.ZodType>(schema: S, value: unknown): z.output<S> {
  const { data, problem } = validateWithSchema(schema, value);
  if (problem === undefined) return data;
  throw gatewayErrors('bad-parameter', { parameter: problem.path || 'The query', reason: problem.reason });
}
