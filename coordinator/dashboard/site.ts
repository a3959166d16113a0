/**
 * This folder serves the operator dashboard and the public list of nodes.
 * This file serves everything under `/operator` (the built app and its API), at the network's address or on a separate
 * listener.
 */

import { readFile } from 'node:fs/promises';
import { extname, join } from 'node:path';
import fastifyCompress from '@fastify/compress';
import fastify, { type FastifyInstance, type FastifyReply } from 'fastify';
import { type DomainError, describeError } from '../../protocol/runtime/errors.js';
import { addDefaultCspHeader } from '../../protocol/runtime/http/content-policy.js';
import { rejectMalformedRequest } from '../../protocol/runtime/http/early-replies.js';
import { applyResponsePolicy, COMPRESSION_OPTIONS } from '../../protocol/runtime/http/response-compression.js';
import { enforceConnectionLimits } from '../../protocol/runtime/http/web-connections.js';
import type { LifecycleService } from '../../protocol/runtime/lifecycle.js';
import type { Logger } from '../../protocol/runtime/logging/logger.js';
import { HTTP_SERVER_KEEP_ALIVE_TIMEOUT_MS, splitHostPort } from '../../protocol/runtime/p2p/listen.js';
import { packageRoot } from '../../protocol/runtime/package.js';
import { dashboardErrors } from '../watch/errors.js';
import { addDashboardApi, type DashboardApiDeps } from './api.js';
import { DASHBOARD_PATH, DASHBOARD_SECURITY_HEADERS, sendDashboardError } from './guard.js';
import { addManualRoutes } from './pages.js';

const TYPES: Record<string, string> = {
  '.html': 'text/html; charset=utf-8',
  '.js': 'text/javascript; charset=utf-8',
  '.css': 'text/css; charset=utf-8',
  '.svg': 'image/svg+xml',
};
const ASSET = /^[\w-]{1,100}\.(js|css|svg)$/;
const CONNECTION_LIMITS = { connectionsMax: 512, perClientMax: 32 };
const REQUEST_MS = 30_000;

export function addDashboardRoutes(app: FastifyInstance, deps: DashboardApiDeps & { log: Logger }): void {
  app.register(async (site) => {
    site.addHook('onRequest', async (_request, reply) => void reply.headers(DASHBOARD_SECURITY_HEADERS));
    site.setErrorHandler((error, _request, reply) => sendDashboardError(reply, error, deps.log));
    site.get(DASHBOARD_PATH, (_request, reply) => reply.redirect(`${DASHBOARD_PATH}/`));
    site.get(`${DASHBOARD_PATH}/`, (_request, reply) => sendFile(reply, 'index.html', dashboardErrors('not-built')));
    site.get<{ Params: { name: string } }>(`${DASHBOARD_PATH}/assets/:name`, async ({ params: { name } }, reply) => {
      if (!ASSET.test(name)) throw dashboardErrors('no-such-page');
      return sendFile(reply, join('assets', name), dashboardErrors('no-such-page'));
    });
    site.register(async (api) => addDashboardApi(api, deps), { prefix: `${DASHBOARD_PATH}/api` });
    // Catch-all route, so that no request under this path is proxied to a node.
    site.all(`${DASHBOARD_PATH}/*`, async () => {
      throw dashboardErrors('no-such-page');
    });
  });
}

/** Adds routes that report that the dashboard is disabled or is served at another address. */
export function addDashboardUnavailableRoutes(app: FastifyInstance, why: 'off' | 'elsewhere'): void {
  for (const path of [DASHBOARD_PATH, `${DASHBOARD_PATH}/*`]) {
    app.all(path, async () => {
      throw dashboardErrors(why);
    });
  }
}

async function sendFile(reply: FastifyReply, name: string, missing: DomainError): Promise<FastifyReply> {
  const bytes = await readFile(join(packageRoot(), 'dist', 'dashboard', name)).catch(() => {
    throw missing;
  });
  // Asset names contain a content hash, so assets can be cached indefinitely.
  if (name !== 'index.html') reply.header('cache-control', 'public, max-age=31536000, immutable');
  return reply.type(TYPES[extname(name)] ?? 'application/octet-stream').send(bytes);
}

/** A separate HTTP server for the dashboard, which gives it an origin that no node or user content shares. */
export class DashboardServer implements LifecycleService {
  private readonly app: FastifyInstance;
  /** The listening URL (http://HOST:PORT), set by `start`. */
  address: string | undefined;

  constructor(
    deps: DashboardApiDeps & { log: Logger },
    private readonly options: { listen: string },
  ) {
    const { clock } = deps;
    this.app = fastify({
      forceCloseConnections: true,
      keepAliveTimeout: HTTP_SERVER_KEEP_ALIVE_TIMEOUT_MS,
      requestTimeout: REQUEST_MS,
      clientErrorHandler: (error, socket) => rejectMalformedRequest(error, socket, clock),
    });
    // A reverse proxy counts as one client. It can use three quarters of the connections, which is enough for all
    // operators.
    enforceConnectionLimits(this.app.server, { clock, isProxy: () => false }, CONNECTION_LIMITS);
    this.app.addHook('onSend', addDefaultCspHeader);
    this.app.get('/', (_request, reply) => reply.redirect(`${DASHBOARD_PATH}/`));
    this.app.register(async (site) => {
      await site.addHook('onSend', applyResponsePolicy).register(fastifyCompress, COMPRESSION_OPTIONS);
      addDashboardRoutes(site, deps);
      addManualRoutes(site);
    });
  }

  /**
   * Starts listening.
   * @throws `dashboard/cannot-listen`
   */
  async start(): Promise<void> {
    const { listen } = this.options;
    this.address = await this.app.listen(splitHostPort(listen)).catch((cause: unknown) => {
      throw dashboardErrors('cannot-listen', { address: listen, reason: describeError(cause) }, { cause });
    });
  }

  async stop(): Promise<void> {
    await this.app.close();
  }
}
