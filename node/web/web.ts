/**
 * This folder serves the unmodified Galaxy web client and the node's own pages. This file registers the routes of the
 * pages. A caller who needs an account for a page is redirected to the client's sign-in page.
 */

import { existsSync, readFileSync } from 'node:fs';
import { readFile } from 'node:fs/promises';
import { join, resolve } from 'node:path';
import type { FastifyInstance, FastifyReply, FastifyRequest } from 'fastify';
import type { Clock } from '../../protocol/runtime/clock.js';
import { CSP_HEADER } from '../../protocol/runtime/http/content-policy.js';
import { UNCOMPRESSED } from '../../protocol/runtime/http/response-compression.js';
import type { LifecycleService } from '../../protocol/runtime/lifecycle.js';
import type { Logger } from '../../protocol/runtime/logging/logger.js';
import { formatBytes } from '../../protocol/runtime/text/amounts.js';
import { isUseTracked } from '../accounts/cleanup/history-use.js';
import { SITE_WELCOME } from '../data/site-welcome.js';
import type { NodeOptions } from '../options.js';
import { WEB_CLIENT_PACKAGE } from '../remote/assets/client-asset.js';
import type { UserDataStatus } from '../status/user-copies.js';
import { STATUS_PLUGIN, WEBHOOKS } from './client-extensions.js';
import {
  getWebClientFolders,
  WebClientInstaller,
  type WebClientInstallerDeps,
  type WebClientInstallerOptions,
  type WebClientInstallState,
} from './client-installer.js';
import { buildInlineScripts, renderClientPage } from './client-page.js';
import { isEmbeddablePage } from './embedding.js';
import type { HomeSectionFacts } from './home-section.js';
import { PAGE_SCRIPT_NAMES } from './page-scripts.js';
import {
  renderClientInstallPage,
  renderVegaChartFrame,
  renderWelcomePage,
  type WebClientInstallNotice,
} from './pages.js';
import { buildChartFrameCsp, buildNodeStatusPageCsp, buildWebClientCsp } from './policies.js';
import { buildScriptBundle, type ScriptBundle } from './script-bundle.js';
import { getOwnFilesFolder, registerStaticFiles } from './static-files.js';
import { renderStatusPage, STATUS_PAGE_PATH } from './status-page.js';

export interface WebFrontendDeps {
  clock: Clock;
  log: Logger;
  identity: { name: string; peerId: string };
  options: Pick<NodeOptions, 'client.folder' | 'dataFolder' | 'brand'>;
  /** Returns the folder of a visualisation's static files, by the visualisation's name. */
  visualizations?: { files(name: string): string | undefined };
  /** The network's address, which the /node page queries for the user's home node. */
  networkUrl?: () => string | undefined;
  /** Says where the requesting user's data is. */
  describeData: (request: FastifyRequest, page: 'home' | 'status') => Promise<UserDataStatus | undefined>;
  /** Returns a signed-in user's institution and choices of a home node. */
  describeHome: (request: FastifyRequest) => Promise<HomeSectionFacts | undefined>;
  mayRegister: (request: FastifyRequest) => boolean;
  /** Returns the advice on setting the node up that the caller may read. */
  adviseOnSetup: (request: FastifyRequest) => string[];
  /** Replaces the web client download in tests. */
  fetchClient?: WebClientInstallerDeps['fetch'];
}

export interface WebFrontendOptions {
  /** Replaces the web client and its folders in tests. */
  client?: Omit<WebClientInstallerOptions, 'source'>;
}

/** Returns the web client's startup configuration for a request. */
export type ClientBootConfigProvider = (
  request: FastifyRequest,
  reply: FastifyReply,
) => {
  mustSignIn: boolean;
  isReadOnly?: boolean;
  hasCustomTools: boolean;
  context: { session_csrf_token: string };
  network?: { url: string; account: string | null };
};

export interface WebFrontend extends LifecycleService {
  start(): Promise<void>;
  stop(): Promise<void>;
  readonly clientState: WebClientInstallState;
  register(app: FastifyInstance, boot: ClientBootConfigProvider): Promise<void>;
  page(request: FastifyRequest, reply: FastifyReply, boot: ClientBootConfigProvider): Promise<boolean>;
}

/** Client routes that are available without signing in. */
const OPEN_PAGES = new Set(['/login/start', '/register/start', '/login', '/register']);
const REFRESH_SECONDS = 5;

export function createWebFrontend(deps: WebFrontendDeps, options: WebFrontendOptions = {}): WebFrontend {
  const { clock, log } = deps;
  const installer = new WebClientInstaller(
    { clock, log, ...(deps.fetchClient ? { fetch: deps.fetchClient } : {}) },
    {
      source: deps.options['client.folder'],
      folders: getWebClientFolders(deps.options.dataFolder),
      pin: WEB_CLIENT_PACKAGE,
      ...options.client,
    },
  );

  const own = getOwnFilesFolder();
  const bundle = readScriptBundle(own);

  const sendClient = (request: FastifyRequest, reply: FastifyReply, boot: ClientBootConfigProvider): void => {
    restrictFraming(reply);
    const { state } = installer;
    if (state.is !== 'ready') {
      reply.code(503).header('retry-after', String(REFRESH_SECONDS));
      html(reply, renderClientInstallPage(deps.identity, describeInstallState(state), REFRESH_SECONDS));
      return;
    }
    const { mustSignIn, context, ...facts } = boot(request, reply);
    const path = pathOf(request);
    if (mustSignIn && !OPEN_PAGES.has(path)) {
      const query = request.url === '/' ? '' : `?redirect=${encodeURIComponent(request.url)}`;
      reply.redirect(`/login/start${query}`, 302);
      return;
    }
    const title = `Galaxy | ${deps.options.brand || deps.identity.name}`;
    const hasExpiry = isUseTracked(request.caller?.view);
    const page = { title, csrfToken: context.session_csrf_token, bundle, hasExpiry, ...facts };
    const isEmbeddable = isEmbeddablePage(request);
    if (isEmbeddable) reply.removeHeader('x-frame-options');
    reply.header(CSP_HEADER, buildWebClientCsp(Object.values(buildInlineScripts(page)), { isEmbeddable }));
    html(reply, renderClientPage(page));
  };

  return {
    start: () => installer.start(),
    stop: () => installer.stop(),
    get clientState() {
      return installer.state;
    },

    async register(app, boot) {
      const welcomeFolder = resolve(deps.options.dataFolder, SITE_WELCOME.folder);
      await registerStaticFiles(app, {
        bundle,
        welcomeFolder,
        findClientFolder: () => (installer.state.is === 'ready' ? installer.state.folder : undefined),
        findVisualizationFolder: (name) => deps.visualizations?.files(name),
      });
      const asFile = { config: { public: true } };
      app.get('/static/galaxy-node/chart', asFile, async (request, reply) => {
        const script = await readFile(join(own, 'chart-frame.js'), 'utf8');
        const { online } = request.query as { online?: unknown };
        return html(
          reply.header(CSP_HEADER, buildChartFrameCsp(script, online !== undefined)),
          renderVegaChartFrame(script),
        );
      });
      app.get('/node', asFile, (_request, reply) => {
        restrictFraming(reply);
        reply.header(CSP_HEADER, buildNodeStatusPageCsp(deps.networkUrl?.()));
        return reply.header('cache-control', 'no-store').sendFile('node/index.html', own);
      });
      const asPage = { config: { changesState: false } };
      for (const path of ['/welcome', '/static/welcome.html']) {
        app.get(path, asPage, async (request, reply) => {
          restrictFraming(reply);
          const { path: base, page } = SITE_WELCOME;
          const sitePage = existsSync(join(welcomeFolder, page)) ? base + page : undefined;
          const [data, home] = await Promise.all([deps.describeData(request, 'home'), deps.describeHome(request)]);
          const viewer = {
            isSignedIn: request.caller?.via === 'session',
            mayRegister: deps.mayRegister(request),
            setupAdvice: deps.adviseOnSetup(request),
          };
          return html(reply, renderWelcomePage(deps.identity, data?.paragraphs, sitePage, home, viewer));
        });
      }
      app.get('/api/webhooks', asPage, async () => WEBHOOKS);
      app.get(`/api/plugins/${STATUS_PLUGIN.name}`, asPage, async () => STATUS_PLUGIN);
      app.get(STATUS_PAGE_PATH, asPage, async (request, reply) => {
        restrictFraming(reply);
        const [data, home] = await Promise.all([deps.describeData(request, 'status'), deps.describeHome(request)]);
        return html(reply, renderStatusPage(deps.identity.name, data ?? { paragraphs: [] }, home));
      });
      app.get('/context', { ...asPage, ...UNCOMPRESSED }, async (request, reply) =>
        reply.header('cache-control', 'no-store').send(boot(request, reply).context),
      );
      app.get('/', asPage, async (request, reply) => {
        sendClient(request, reply, boot);
        return reply;
      });
    },

    async page(request, reply, boot) {
      if (pathOf(request).startsWith('/static/') || !wantsPage(request)) return false;
      sendClient(request, reply, boot);
      return true;
    },
  };
}

function readScriptBundle(folder: string): ScriptBundle {
  return buildScriptBundle(new Map(PAGE_SCRIPT_NAMES.map((name) => [name, readFileSync(join(folder, name), 'utf8')])));
}

function html(reply: FastifyReply, body: string): FastifyReply {
  return reply.header('cache-control', 'no-store').type('text/html; charset=utf-8').send(body);
}

function restrictFraming(reply: FastifyReply): void {
  reply.header('x-frame-options', 'SAMEORIGIN');
}

/** Whether the request accepts HTML. An API client that requests an unknown path must not receive the client's page. */
function wantsPage(request: FastifyRequest): boolean {
  const accept = request.headers.accept;
  return accept === undefined || accept === '*/*' || accept.includes('text/html');
}

function pathOf(request: FastifyRequest): string {
  return (request.url.split('?')[0] ?? '/').replace(/(.)\/$/, '$1');
}

function describeInstallState(state: Exclude<WebClientInstallState, { is: 'ready' }>): WebClientInstallNotice {
  switch (state.is) {
    case 'looking':
      return { what: 'Looking for the web client.' };
    case 'fetching': {
      if (state.step !== 'unpack') return { what: 'Downloading the web client with pip (10 MB).' };
      return { what: `Unpacking the web client (${formatBytes(state.bytes)} of ${formatBytes(state.bytesTotal)}).` };
    }
    case 'waiting':
      return {
        what: `The node tries again within ${Math.ceil(state.nextTryMs / 1000)} s.`,
        problem: state.problem,
      };
  }
}
