/** Keeps the pages of interactive tools out of every origin under which other nodes' users are served. */
import type { FastifyInstance, FastifyRequest } from 'fastify';
import { entranceErrors } from '../../../protocol/placement/proxies.js';
import { tunnelPeerOf } from '../../../protocol/wire/http-proxy.js';
import { PATH_ROOT } from '../../jobs/interactive/addresses.js';
import { isNobody } from '../http/auth.js';
import { isPageLoad, localTarget } from '../http/moved.js';
import type { ApiContext } from '../http/route-file.js';
import { hasKeyInUrl, isAddressedTo, isUnderNetworkName } from './requests.js';

export function isToolRequest(request: FastifyRequest): boolean {
  return request.routeOptions.url === `${PATH_ROOT}*`;
}

/** Redirects or rejects interactive tool requests that arrive on a shared origin. Install after authentication. */
export function installToolOrigin(app: FastifyInstance, context: ApiContext): void {
  const { options, server } = context;
  app.addHook('onRequest', (request, reply, done) => {
    if (!isToolRequest(request)) return done();
    const toolsUrl = options['interactive.publicUrl'];
    const target = localTarget(request.url);
    const mayRedirect = isPageLoad(request) && !hasKeyInUrl(request);
    const redirect = (url: string) => void reply.header('cache-control', 'no-store').redirect(url, 307);
    if (isUnderToolsName(request, context)) {
      // The tools' host name has separate cookies, so the user may need to sign in again.
      if (!mayRedirect || !isNobody(request.caller)) return done();
      return redirect(`/login/start?redirect=${encodeURIComponent(target)}`);
    }
    if (!isSharedOrigin(request, context)) return done();
    const ownUrl = toolsUrl ?? (server.detour?.()?.routes?.isEntrance ? null : options.publicUrl);
    if (!ownUrl || !mayRedirect || isAddressedTo(request, ownUrl)) return done(entranceErrors('interactive-tool'));
    redirect(ownUrl.replace(/\/$/, '') + target);
  });
}

/** Whether the request uses the dedicated host name for interactive tools, on which nothing is proxied. */
export function isUnderToolsName(request: FastifyRequest, context: ApiContext): boolean {
  const { options } = context;
  if (tunnelPeerOf(request.raw) !== undefined || !isAddressedTo(request, options['interactive.publicUrl']))
    return false;
  return !isAddressedTo(request, options.publicUrl) && !isUnderNetworkName(request, context);
}

/**
 * Whether the request's origin also serves other nodes' users. The gateway of a network without entrances is exempt,
 * because it is the only route to the tools of a node without a public URL.
 */
function isSharedOrigin(request: FastifyRequest, context: ApiContext): boolean {
  const routes = context.server.detour?.()?.routes;
  if (routes === undefined) return false;
  const peer = tunnelPeerOf(request.raw);
  if (peer === undefined) return routes.isEntrance || isUnderNetworkName(request, context);
  return peer !== routes.coordinator || routes.hasEntrances;
}
