/**
 * Lets a page that another node served call this one with a page pass. The pass is in a header, and responses never
 * allow credentials, so no other site can make use of the user's cookies.
 */
import type { FastifyInstance, FastifyRequest } from 'fastify';
import { PAGE_PASS_HEADER, type PagePass } from '../../../protocol/trust/page-pass.js';
import { dataManagerErrors } from '../../jobs/data-managers/errors.js';
import type { Tool } from '../../toolbox/tool.js';
import type { ApiDeps } from './context.js';
import { apiErrors } from './errors.js';
import { getRouteRules } from './route-rules.js';

/** What the client's forms, editors and upload dialogs call. The routes for signing in are not among them. */
const PASS_PATHS = /^\/((api(?!\/authenticate\/)|history|workflow|datasets?)\/|user\/logout\b)/;
/** A pass may only read these. With a new email address, its holder could reset the password. */
const SETTINGS_PATHS = /^\/api\/(users|file_source_instances)(\/|$)/;
const PREFLIGHT_HEADERS = {
  'access-control-allow-methods': 'GET, HEAD, POST, PUT, PATCH, DELETE',
  'access-control-allow-headers': [
    ...[PAGE_PASS_HEADER, 'content-type', 'last-event-id', 'range', 'x-requested-with'],
    ...['tus-resumable', 'upload-length', 'upload-metadata', 'upload-offset'],
  ].join(', '),
  'access-control-max-age': '600',
};

/** Returns the request's pass if it is authentic, has not expired, and comes from the page that it was issued to. */
export function openPagePass(
  { headers }: Pick<FastifyRequest, 'headers'>,
  { accounts }: Pick<ApiDeps, 'accounts'>,
): PagePass | undefined {
  const token = headers[PAGE_PASS_HEADER];
  const pass = typeof token === 'string' ? accounts.sessions.openPass(token) : undefined;
  return pass !== undefined && (headers.origin ?? pass.origin) === pass.origin ? pass : undefined;
}

/**
 * Keeps a pass from the routes that would turn it into lasting access.
 * @throws `api/page-moved`
 */
export function requirePassableRoute(request: FastifyRequest): void {
  const { revealsUser, changesState } = getRouteRules(request);
  const path = request.routeOptions.url ?? request.url;
  const isRead = (request.method === 'GET' || request.method === 'HEAD') && !changesState;
  if (revealsUser || !PASS_PATHS.test(path) || (!isRead && SETTINGS_PATHS.test(path))) throw apiErrors('page-moved');
}

/**
 * Keeps a pass from running a data manager. Job submission checks only the account, which may be an administrator's.
 * @throws `data-manager/admin-needed`
 */
export function requirePassableTool({ pagePass }: Pick<FastifyRequest, 'pagePass'>, tool: Tool | undefined): void {
  if (pagePass && tool?.dataManager) throw dataManagerErrors('admin-needed', { tool: tool.name });
}

/** Answers preflights, and lets a page read the responses to its valid pass. Call before requests are proxied. */
export function installPagePassCors(app: FastifyInstance, deps: Pick<ApiDeps, 'accounts'>): void {
  app.addHook('onRequest', (request, reply, done) => {
    const { origin, 'access-control-request-headers': asked } = request.headers;
    if (origin === undefined) return done();
    // A preflight has no pass to check. The request that follows it gets no cookies, and so has no rights without one.
    if (request.method === 'OPTIONS' && asked?.split(/\s*,\s*/).includes(PAGE_PASS_HEADER)) {
      reply.code(204).headers({ ...PREFLIGHT_HEADERS, 'access-control-allow-origin': origin });
      return void reply.send();
    }
    if (openPagePass(request, deps) !== undefined)
      reply.headers({ 'access-control-allow-origin': origin, 'access-control-expose-headers': '*' });
    done();
  });
}
