/** Keeps the pages of interactive tools out of every origin under which other nodes' users are served. */
import type { FastifyInstance, FastifyRequest } from 'fastify';
import { proxyPermissionErrors } from '../../../protocol/placement/proxies.js';
import { getTunnelPeer } from '../../../protocol/wire/http-proxy.js';
import { INTERACTIVE_TOOL_PATH_ROOT } from '../../jobs/interactive/addresses.js';
import { isPageLoad, toSafeRedirectPath } from '../http/moved.js';
import { isAnonymousCaller } from '../http/required-caller.js';
import type { ApiRouteDepsAndOptions } from '../http/route-file.js';
import { hasApiKeyInUrl, isAddressedTo, isAddressedToNetworkWideHost } from './requests.js';

export function isInteractiveToolRequest(request: FastifyRequest): boolean {
  return request.routeOptions.url === `${INTERACTIVE_TOOL_PATH_ROOT}*`;
}

/** Redirects or rejects interactive tool requests that arrive on a shared origin. Install after authentication. */
export function installInteractiveToolOriginGuard(app: FastifyInstance, context: ApiRouteDepsAndOptions): void {
  const { options, server } = context;
  app.addHook('onRequest', (request, reply, done) => {
    if (!isInteractiveToolRequest(request)) return done();
    const toolsUrl = options['interactive.publicUrl'];
    const target = toSafeRedirectPath(request.url);
    const mayRedirect = isPageLoad(request) && !hasApiKeyInUrl(request);
    const redirect = (url: string) => void reply.header('cache-control', 'no-store').redirect(url, 307);
    if (isInteractiveToolHost(request, context)) {
      // The tools' host name has separate cookies, so the user may need to sign in again.
      if (!mayRedirect || !isAnonymousCaller(request.caller)) return done();
      return redirect(`/login/start?redirect=${encodeURIComponent(target)}`);
    }
    if (!isSharedOrigin(request, context)) return done();
    const ownUrl = toolsUrl ?? (server.detour?.()?.routes?.isEntrance ? null : options.publicUrl);
    if (!ownUrl || !mayRedirect || isAddressedTo(request, ownUrl))
      return done(proxyPermissionErrors('interactive-tool'));
    redirect(ownUrl.replace(/\/$/, '') + target);
  });
}

/**
 * Whether the request uses the dedicated host name for interactive tools, on which no request is proxied to another
 * node.
 */
export function isInteractiveToolHost(request: FastifyRequest, context: ApiRouteDepsAndOptions): boolean {
  const { options } = context;
  if (getTunnelPeer(request.raw) !== undefined || !isAddressedTo(request, options['interactive.publicUrl']))
    return false;
  return !isAddressedTo(request, options.publicUrl) && !isAddressedToNetworkWideHost(request, context);
}

/**
 * Whether the request's origin also serves other nodes' users. The gateway of a network without entrances is exempt,
 * because it is the only route to the tools of a node without a public URL.
 */
function isSharedOrigin(request: FastifyRequest, context: ApiRouteDepsAndOptions): boolean {
  const routes = context.server.detour?.()?.routes;
  if (routes === undefined) return false;
  const peer = getTunnelPeer(request.raw);
  if (peer === undefined) return routes.isEntrance || isAddressedToNetworkWideHost(request, context);
  return peer !== routes.coordinator || routes.hasEntrances;
}
