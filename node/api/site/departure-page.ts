/**
 * The page that a node shows to a browser without an account, once the node is no longer a member. It does not redirect,
 * because a local-only user must be able to sign in here. A signed-in user is redirected (http/moved.ts).
 */
import type { FastifyInstance, FastifyRequest } from 'fastify';
import { isDirectClientRequest } from '../http/administration.js';
import { describeDeparture } from '../http/departure.js';
import { renderInterstitialPage } from '../http/entry-page.js';
import { ACCOUNT_MOVED_HEADER, buildNetworkLink, isPageLoad, isSignInPage, toSafeRedirectPath } from '../http/moved.js';
import type { ApiRouteDepsAndOptions } from '../http/route-file.js';
import { isReadableItemPage } from './visitor-pages.js';

/** Call after `installAuth`. */
export function installDeparturePage(app: FastifyInstance, context: ApiRouteDepsAndOptions): void {
  const { server, identity } = context;
  app.addHook('onRequest', async (request, reply) => {
    const { departure } = request;
    const network = departure && server.networkUrl?.();
    if (departure === undefined || network === undefined || !isNewcomersPage(request)) return;
    // An account that the network's directory never accepted has its published items nowhere else.
    if (departure !== 'drained' && (await isReadableItemPage(context, request))) return;
    const path = toSafeRedirectPath(request.url);
    const signIn = { url: `/login/start?redirect=${encodeURIComponent(path)}`, text: 'Sign in as a local-only user' };
    const page = renderInterstitialPage({
      title: 'This Galaxy has moved',
      text: [
        describeDeparture(identity.name, departure),
        `Continue at the network's address, ${network}, with your usual account. Use that address in bookmarks and scripts too.`,
      ],
      link: { url: buildNetworkLink(network, path), text: "Continue at the network's address" },
      otherLink: departure === 'drained' ? undefined : signIn,
    });
    reply.headers({ 'cache-control': 'no-store', [ACCOUNT_MOVED_HEADER]: `${network}/network/go` });
    return reply.code(410).type('text/html; charset=utf-8').send(page);
  });
}

/** Whether a browser without an account here opens a page of the web client, other than the one for signing in. */
function isNewcomersPage(request: FastifyRequest): boolean {
  const route = request.routeOptions.url;
  const isClientPage = (route === undefined || route === '/') && isPageLoad(request) && !isSignInPage(request);
  return isClientPage && request.caller.account === undefined && isDirectClientRequest(request);
}
