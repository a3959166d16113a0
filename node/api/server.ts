/**
 * This folder implements Galaxy's REST API, with a subfolder per resource. This file builds the Fastify server for the
 * API, Galaxy's legacy routes (/user, /history, /datasets) and the web client. It handles authentication, limits,
 * Galaxy's error format, `X-Galaxy-Node` and logging for every request.
 * A request may also arrive on a peer's stream instead of a socket: `httpServer.emit('connection', duplex)`.
 */

import type { Server } from 'node:http';
import fastifyCompress from '@fastify/compress';
import cookie from '@fastify/cookie';
import { type FastifyInstance, type FastifyReply, type FastifyRequest, fastify } from 'fastify';
import { isAddressInRanges, parseCidr, resolveClientAddress } from '../../protocol/runtime/addresses.js';
import { describeError, isDomainError } from '../../protocol/runtime/errors.js';
import { isApiPath } from '../../protocol/runtime/http/api-path.js';
import { addDefaultCspHeader } from '../../protocol/runtime/http/content-policy.js';
import { rejectMalformedRequest } from '../../protocol/runtime/http/early-replies.js';
import { createLoadSheddingHooks } from '../../protocol/runtime/http/load-shedding.js';
import { enforceProxySecret } from '../../protocol/runtime/http/proxy-secret.js';
import { ensureRequestId } from '../../protocol/runtime/http/request-id.js';
import { applyResponsePolicy, COMPRESSION_OPTIONS } from '../../protocol/runtime/http/response-compression.js';
import { discardBodyAfterResponse } from '../../protocol/runtime/http/rest-of-body.js';
import {
  isMultipartRequest,
  SUBMISSION_BURST_HEADER,
  SubmissionQueue,
} from '../../protocol/runtime/http/submission-queue.js';
import {
  DEFAULT_HTTP_CONNECTION_LIMITS,
  enforceConnectionLimits,
  TCP_LISTEN_BACKLOG,
} from '../../protocol/runtime/http/web-connections.js';
import { redactSecrets } from '../../protocol/runtime/logging/redaction.js';
import {
  HTTP_SERVER_KEEP_ALIVE_TIMEOUT_MS,
  splitHostPort,
  toHttpListenError,
} from '../../protocol/runtime/p2p/listen.js';
import { getTunnelPeer, isSafeToRetryRequest } from '../../protocol/wire/http-proxy.js';
import { API_BODY_BYTES_MAX } from '../../protocol/wire/limits.js';
import { deferUploadChunks } from '../../protocol/wire/upload-chunks.js';
import { accountHomeErrors } from '../network/homes/home-errors.js';
import { installCourseReturn } from './courses/page-routes.js';
import { installDirectDownloads } from './entrance/direct-transfers.js';
import { installInteractiveToolOriginGuard } from './entrance/tool-origin.js';
import { installHistoryUseTracking } from './histories/expiry.js';
import { installAuditLogHooks } from './http/audit.js';
import { installAuth, isStateChangingRequest } from './http/auth.js';
import { installBodyParsers } from './http/bodies.js';
import { installWaitForReplication } from './http/confirmed-writes.js';
import type { ApiDeps } from './http/context.js';
import { cookieOptions } from './http/cookies.js';
import { describeDeparture, hasFailedByDeparture } from './http/departure.js';
import type { HttpRequestSideEffectTracker } from './http/effects.js';
import { apiErrors, toGalaxyErrorResponse } from './http/errors.js';
import { installSignInHandOff } from './http/hand-off.js';
import { abortOnIdleBody, REQUEST_BODY_IDLE_TIMEOUT_MS } from './http/idle-bodies.js';
import { sendInterimResponses } from './http/interim-responses.js';
import { installJobRequestCheck } from './http/job-requests.js';
import { applyMethodOverride } from './http/method-override.js';
import { isAccountMovedError, sendAccountMoved } from './http/moved.js';
import { installPagePassCors } from './http/page-pass.js';
import { installFairScheduling } from './http/request-share.js';
import type { ApiRouteDepsAndOptions, ApiServerOptions } from './http/route-file.js';
import { getRouteRules } from './http/route-rules.js';
import { installJsonStreaming } from './http/streamed-responses.js';
import {
  installImportedHostMarking,
  installImportedIdTranslation,
  installImportedPrefixes,
} from './imported/old-ids.js';
import { API_ROUTE_MODULES } from './routes.js';
import { installRouteRuleCheck } from './rule-check.js';
import { type ClientBootstrapProvider, createClientBootstrap } from './site/boot.js';
import { installDeparturePage } from './site/departure-page.js';
import { forwardAfterAccountMove, installHomeNodeProxying } from './site/failover.js';
import { installHealthAndMetricsRoutes } from './site/monitor.js';
import { getApiResourceName, isUnimplementedGalaxyApiPath } from './site/unimplemented.js';
import { withVisitorPages } from './site/visitor-pages.js';
import { installEmailAndTermsCheck } from './users/admission.js';
import { installUserProxyGuard } from './users/proxy-guard.js';
import { installProxyLapseCheck, installProxySignIn } from './users/proxy-sign-in.js';

/** Serves the web client. Injected by the composition root, because adapters do not import each other. */
export interface WebClientServer {
  register(app: FastifyInstance, boot: ClientBootstrapProvider): Promise<void>;
  /** Serves a non-API GET request that matched no route. Returns false if the path is not a known page. */
  page(request: FastifyRequest, reply: FastifyReply, boot: ClientBootstrapProvider): Promise<boolean>;
}

export interface ApiServerDeps extends ApiDeps {
  web?: WebClientServer | undefined;
  /** Tracks whether requests changed anything. If omitted, responses are never marked as having had no effect. */
  effects?: HttpRequestSideEffectTracker;
}

export interface ApiServer {
  readonly app: FastifyInstance;
  readonly httpServer: Server;
  /**
   * Starts listening and resolves with the server's URL.
   * @throws `http/port-taken`, `http/cannot-listen`
   */
  start(): Promise<{ url: string; host: string; port: number }>;
  stop(): Promise<void>;
}

const HEADERS_TIMEOUT_MS = 30_000;
const SUBMISSION_PACE = { groupMs: 50, idleShare: 0.55, pauseMsMax: 400 };
const STOP_GRACE_MS = 5_000;

export async function createApiServer(deps: ApiServerDeps, options: ApiServerOptions): Promise<ApiServer> {
  const { log, random, clock } = deps;
  const app = fastify({
    logger: false,
    bodyLimit: API_BODY_BYTES_MAX,
    requestTimeout: 0,
    connectionTimeout: REQUEST_BODY_IDLE_TIMEOUT_MS,
    keepAliveTimeout: HTTP_SERVER_KEEP_ALIVE_TIMEOUT_MS,
    forceCloseConnections: 'idle',
    // Disabled because Fastify would accept the caller's request id without validating it.
    requestIdHeader: false,
    genReqId: ({ headers }) => ensureRequestId(headers, random),
    return503OnClosing: false,
    // The longest path parameter is a viewer link's token, which contains a lease.
    routerOptions: { ignoreTrailingSlash: true, maxParamLength: 2048 },
    rewriteUrl: (request) => {
      applyMethodOverride(request);
      return request.url ?? '/';
    },
    clientErrorHandler: (error, socket) => rejectMalformedRequest(error, socket, clock),
    frameworkErrors: (error, request, reply) => fail(error, request, reply as FastifyReply),
  });
  app.server.headersTimeout = HEADERS_TIMEOUT_MS;
  deferUploadChunks(app.server);

  installRouteRuleCheck(app);
  installImportedPrefixes(app, deps, options.opening);
  installJobRequestCheck(app, deps);
  app.addHook('onSend', addDefaultCspHeader);
  if (options.monitor) installHealthAndMetricsRoutes(app, options.monitor);
  await app.register(cookie);
  await app.addHook('onSend', applyResponsePolicy).register(fastifyCompress, COMPRESSION_OPTIONS);
  await installBodyParsers(app, deps.options['uploads.sizeMaxBytes']);

  const node = headerText(`${deps.identity.name} (${deps.identity.peerId})`);
  const stamp = (request: FastifyRequest, reply: FastifyReply) =>
    reply.headers({
      'x-galaxy-node': node,
      'x-request-id': request.id,
      'x-content-type-options': 'nosniff',
      'referrer-policy': 'same-origin',
    });
  const submissions = new SubmissionQueue(deps, SUBMISSION_PACE);
  app.decorateRequest('departure');
  app.addHook('onRequest', async (request, reply) => {
    stamp(request, reply);
    abortOnIdleBody(request.raw, reply.raw);
    discardBodyAfterResponse(request.raw, reply.raw, clock);
    // The Range header applies only to GET; HEAD describes the whole resource.
    if (request.method !== 'GET') delete request.headers.range;
    if (request.method !== 'GET' && getTunnelPeer(request.raw) !== undefined)
      sendInterimResponses(request.raw, reply.raw, clock);
    // Hold requests until startup completes, or a member would respond as a standalone node. Public routes are exempt,
    // because the coordinator probes this node's URL during startup.
    if (!request.routeOptions.config?.public) await options.opening;
    request.departure = options.findDeparture();
    if (!isSubmission(request)) return submissions.noteOtherRequest();
    const isInBurst = getTunnelPeer(request.raw) !== undefined && SUBMISSION_BURST_HEADER in request.headers;
    const isBackedUp = await submissions.turn(isInBurst);
    // Only accepted submissions count, so that a caller who may not run jobs cannot slow them down.
    reply.raw.once('finish', () => {
      if (reply.statusCode >= 300) return;
      const isCrowded = submissions.noteAccepted(request.caller?.account ?? '', reply.elapsedTime);
      if (isBackedUp || isCrowded) deps.jobs.throttleStarts?.();
    });
  });
  const shedding = createLoadSheddingHooks();
  app.addHook('preClose', shedding.preClose).addHook('onRequest', shedding.onRequest);
  app.addHook('onResponse', (request, reply, done) => {
    if (log.writes?.('debug') === false) return done();
    const data = {
      request: request.id,
      method: request.method,
      url: redactSecrets(request.url).slice(0, 500),
      status: reply.statusCode,
      ms: Math.round(reply.elapsedTime),
      account: request.caller?.account,
    };
    log.debug(data, 'request');
    done();
  });
  const fail = (error: unknown, request: FastifyRequest, reply: FastifyReply) => {
    const response = toGalaxyErrorResponse(error);
    if (response.internal) {
      log.error(
        { request: request.id, method: request.method, url: redactSecrets(request.url), err: error },
        'request failed',
      );
      response.body.err_msg += ` Request id: ${request.id}`;
    }
    const isSentOn = isAccountMovedError(error) || hasFailedByDeparture(request, error);
    const network = isSentOn ? options.networkUrl?.() : undefined;
    if (network !== undefined && !reply.sent) {
      stamp(request, reply.removeHeader('content-length'));
      const moved = isDomainError(error) && error.kind === 'moved' ? error : accountHomeErrors('moved');
      const message = request.departure
        ? `${describeDeparture(deps.identity.name, request.departure)} Continue at the network's address.`
        : describeError(moved);
      const isUntouched = deps.effects?.hasNone(request) ?? false;
      const cookie = cookieOptions(request, deps.options.publicUrl);
      return sendAccountMoved(request, reply, { network, message, isUntouched, cookie });
    }
    // Keep the connection open until the request body is drained, or the client would never see the response.
    if (!request.raw.complete) reply.removeHeader('connection');
    if (response.retryAfter !== undefined) reply.header('retry-after', String(response.retryAfter));
    stamp(request, reply);
    // The DRS specification has its own names for the fields of an error.
    if (request.url.startsWith('/ga4gh/drs/'))
      Object.assign(response.body, { status_code: response.status, msg: response.body.err_msg });
    // Reset what a handler, or the compression of its answer, may have set before failing.
    reply.removeHeader('content-length').removeHeader('content-encoding');
    return reply.code(response.status).type('application/json').send(response.body);
  };
  app.setErrorHandler((error, request, reply) => {
    const isRepeatable =
      (isSafeToRetryRequest(request) && !isStateChangingRequest(request)) || deps.effects?.hasNone(request);
    if (isAccountMovedError(error) && isRepeatable && !reply.sent) {
      forwardAfterAccountMove(context, request, reply).then(
        (isAnswered) => void (isAnswered || fail(error, request, reply)),
        (reason: unknown) => void fail(reason, request, reply),
      );
      return undefined;
    }
    const view = request.caller?.view;
    const explained = view && options.waitingIds?.()?.explain(error, view);
    if (explained === undefined) return fail(error, request, reply);
    return explained.catch(() => error).then((reason) => fail(reason, request, reply));
  });
  const { effects } = deps;
  if (effects) app.addHook('preValidation', (request, _reply, done) => effects.follow(request, done));

  const boot = createClientBootstrap(deps, options);
  const context: ApiRouteDepsAndOptions = { ...deps, server: options };
  const served = new Set<string>();
  app.addHook('onRoute', ({ url }) => {
    const resource = getApiResourceName(url);
    if (resource !== undefined) served.add(resource);
  });
  installPagePassCors(app, deps);
  installProxySignIn(app, context);
  installImportedHostMarking(app, deps);
  installCourseReturn(app, deps);
  installSignInHandOff(app, context);
  installHomeNodeProxying(app, context);
  installJsonStreaming(app, log, () => deps.datasets.peeks);
  if (options.secondHolder) installWaitForReplication(app, options.secondHolder);
  installAuth(app, deps, options);
  installDeparturePage(app, context);
  installProxyLapseCheck(app, context);
  installInteractiveToolOriginGuard(app, context);
  installDirectDownloads(app, context);
  installEmailAndTermsCheck(app, deps);
  if (deps.audit) installAuditLogHooks(app, deps.audit);
  if (deps.historyUse) installHistoryUseTracking(app, deps.historyUse);
  installFairScheduling(app, clock);
  installImportedIdTranslation(app, deps);
  installUserProxyGuard(app);
  await deps.web?.register(app, boot);
  for (const register of API_ROUTE_MODULES) register(app, context);
  for (const register of options.routes ?? []) register(app, context);
  // Modules may add routes in plugins, which Fastify loads later.
  await app.after();
  const servePage = withVisitorPages(deps, async (...args) => (await deps.web?.page(...args)) ?? false);
  app.setNotFoundHandler(async (request, reply) => {
    const path = request.url.split('?')[0] ?? '/';
    const isPage = (request.method === 'GET' || request.method === 'HEAD') && !isApiPath(path);
    if (isPage && (await servePage(request, reply, boot))) return reply;
    throw apiErrors(isUnimplementedGalaxyApiPath(path, served) ? 'not-implemented' : 'no-endpoint', {
      method: request.method,
      path,
    });
  });
  const proxies = () => deps.options.trustedProxies.map(parseCidr);
  enforceConnectionLimits(
    app.server,
    {
      clock,
      isProxy: (address) => isAddressInRanges(address, proxies()),
      clientBehind: (proxy, forwardedFor) => resolveClientAddress(proxy, forwardedFor, proxies()),
    },
    options.room ?? DEFAULT_HTTP_CONNECTION_LIMITS,
  );
  enforceProxySecret(app.server, deps.options, log);

  const { host, port } = splitHostPort(options.listen);
  let started = false;
  return {
    app,
    httpServer: app.server,
    async start() {
      try {
        await app.listen({ host, port, backlog: TCP_LISTEN_BACKLOG });
      } catch (cause) {
        throw toHttpListenError(cause, options.listen);
      }
      started = true;
      const address = app.server.address();
      const bound = typeof address === 'object' && address !== null ? address.port : port;
      const shown = host.includes(':') ? `[${host}]` : host;
      return { url: `http://${shown}:${bound}`, host, port: bound };
    },
    async stop() {
      const cancel = started ? clock.after(STOP_GRACE_MS, () => app.server.closeAllConnections()) : () => {};
      await app.close();
      cancel();
    },
  };
}

function isSubmission(request: FastifyRequest): boolean {
  return getRouteRules(request).submitsJobs === true && !isMultipartRequest(request.raw);
}

/** Replaces characters that are not allowed in an HTTP header value with `?`. */
function headerText(text: string): string {
  return text.replace(/[^\x20-\x7e]/g, '?');
}
