/**
 * Sign-in hand-off: after signing in on a member node, the browser visits the network's address once, which sets its
 * own cookie and redirects to the home node.
 * Three steps bind the hand-off to this browser, so that it is useless in any other:
 * 1. The browser goes to the network with this node's signed return address.
 * 2. The network sets a random cookie and redirects back with the cookie's hash.
 * 3. This node reads the hand-off token from a path-scoped cookie and redirects to the network with token and hash.
 * The client passes `redirect` through `encodeURI` after sign-in, which can double-encode it, and ignores it after
 * sign-up. In those cases a cookie makes the next page load start the hand-off.
 */
import type { FastifyInstance, FastifyReply, FastifyRequest } from 'fastify';
import { z } from 'zod';
import { issueReturnUrlToken, SIGN_IN_RETURN_TO_NODE_PATH } from '../../../protocol/trust/return-url.js';
import { SIGNED_TOKEN_CHARS_MAX } from '../../../protocol/trust/signed.js';
import { cookieOptions } from './cookies.js';
import { isPageLoad, toSafeRedirectPath } from './moved.js';
import type { ApiRouteDepsAndOptions, ApiRouteModuleInstaller } from './route-file.js';
import { parseRequestInput } from './validation.js';

/** Cookie that holds the sign-in hand-off token. */
const HAND_OFF_COOKIE = 'galaxyhandoff';
/** Cookie that makes the next page load start the sign-in hand-off. */
const DUE_COOKIE = 'galaxyhandoffdue';
/** Lifetime of the hand-off cookies, equal to that of the token. */
const HAND_OFF_SECONDS = 60;
const COOKIE_CHARS_MAX = 3500;
const TOKEN = /^[A-Za-z0-9_-]+\.[A-Za-z0-9_-]+\.[A-Za-z0-9_-]+$/;

const query = z.object({
  to: z.string().max(4096).optional(),
  node: z.string().max(128).optional(),
  state: z.string().regex(/^[0-9a-f]{64}$/),
});

type HandOffDeps = Pick<ApiRouteDepsAndOptions, 'options' | 'clock'> & {
  server: Pick<ApiRouteDepsAndOptions['server'], 'networkUrl' | 'signer'>;
};

/**
 * Stores the hand-off token in a cookie and returns the network URL to redirect the browser to. `plain` is true if
 * `encodeURI` leaves that URL unchanged. Returns undefined on a standalone node, or if the request used a host name
 * that is not known to be this node's.
 */
export function beginSignInHandOff(
  request: FastifyRequest,
  reply: FastifyReply,
  deps: HandOffDeps,
  handOff: string,
  to: string,
): { url: string; plain: boolean } | undefined {
  if (handOff.length > Math.min(COOKIE_CHARS_MAX, SIGNED_TOKEN_CHARS_MAX)) return undefined;
  const url = buildHandOffUrl(request, deps, to);
  if (url === undefined) return undefined;
  reply.setCookie(HAND_OFF_COOKIE, handOff, {
    ...cookieOptions(request, deps.options.publicUrl),
    path: SIGN_IN_RETURN_TO_NODE_PATH,
    maxAge: HAND_OFF_SECONDS,
  });
  return { url, plain: encodeURI(url) === url };
}

/** Defers the sign-in hand-off to the next page load, for cases where the client cannot follow a redirect. */
export function deferSignInHandOff(request: FastifyRequest, reply: FastifyReply, publicUrl: string | null): void {
  reply.setCookie(DUE_COOKIE, '1', { ...cookieOptions(request, publicUrl), maxAge: HAND_OFF_SECONDS });
}

export function clearHandOffCookies(request: FastifyRequest, reply: FastifyReply, publicUrl: string | null): void {
  const cookie = cookieOptions(request, publicUrl);
  // Clear the token cookie unconditionally, because browsers send it only on its own path.
  reply.clearCookie(HAND_OFF_COOKIE, { ...cookie, path: SIGN_IN_RETURN_TO_NODE_PATH });
  if (request.cookies[DUE_COOKIE] !== undefined) reply.clearCookie(DUE_COOKIE, cookie);
}

/** Starts deferred sign-in hand-offs. Install before authentication, because the account may have another home node. */
export function installSignInHandOff(app: FastifyInstance, deps: HandOffDeps): void {
  app.addHook('onRequest', async (request, reply) => {
    if (request.cookies[DUE_COOKIE] === undefined || !isPageLoad(request) || request.routeOptions.config?.public)
      return;
    reply.clearCookie(DUE_COOKIE, cookieOptions(request, deps.options.publicUrl));
    const path = toSafeRedirectPath(request.url);
    const url = buildHandOffUrl(request, deps, /^\/(login|register)(\/|\?|$)/.test(path) ? '/' : path);
    if (url === undefined) return;
    keepPrivate(reply);
    return reply.redirect(url, 303);
  });
}

/** The route to which the network's address returns the browser during a sign-in hand-off. */
export const signInHandOffRoutes: ApiRouteModuleInstaller = (app, { options, identity, server }) => {
  app.get(SIGN_IN_RETURN_TO_NODE_PATH, { exposeHeadRoute: false, config: { public: true } }, async (request, reply) => {
    const params = parseRequestInput(query, request.query);
    const to = toSafeRedirectPath(params.to);
    const network = server.networkUrl?.();
    const handOff = request.cookies[HAND_OFF_COOKIE];
    keepPrivate(reply);
    if (network === undefined) return reply.redirect(to, 303);
    const isOurs = params.node === undefined || params.node === identity.peerId;
    if (!isOurs || handOff === undefined || !TOKEN.test(handOff)) {
      return reply.redirect(`${network}/network/go?to=${encodeURIComponent(to)}`, 303);
    }
    clearHandOffCookies(request, reply, options.publicUrl);
    const search = new URLSearchParams({ token: handOff, state: params.state, to });
    return reply.redirect(`${network}/network/signed-in?${search}`, 303);
  });
};

function buildHandOffUrl(
  request: FastifyRequest,
  { options, clock, server }: HandOffDeps,
  to: string,
): string | undefined {
  const network = server.networkUrl?.();
  const { signer } = server;
  if (network === undefined || signer === undefined) return undefined;
  const here = getVerifiedOwnUrl(request, network, options.publicUrl);
  if (here === undefined) return undefined;
  const back = issueReturnUrlToken(signer, here, clock.now());
  const target = /^[\w\-.~/?=:@,]*$/.test(to) ? to : encodeURIComponent(to);
  return `${network}/network/signed-in?back=${back}&to=${target}`;
}

/**
 * Returns the URL at which the browser reached this node, if it is a known address of the node. The Host header is
 * client-controlled and must not be signed unchecked.
 */
export function getVerifiedOwnUrl(
  request: FastifyRequest,
  network: string,
  publicUrl: string | null,
): string | undefined {
  const { host, 'x-forwarded-host': forwarded } = request.headers;
  const { localAddress, localPort } = request.raw.socket;
  const own = [network, ...(publicUrl === null ? [] : [publicUrl])];
  if (localAddress !== undefined && localPort !== undefined) {
    const plain = localAddress.replace(/^::ffff:/, '');
    own.push(`http://${plain.includes(':') ? `[${plain}]` : plain}:${localPort}`);
    if (/^(127\.|::1$)/.test(plain)) own.push(`http://localhost:${localPort}`);
  }
  const named = [typeof forwarded === 'string' ? forwarded : undefined, host].map((name) =>
    name?.toLowerCase().replace(/:(80|443)$/, ''),
  );
  const found = own.find((url) => named.includes(new URL(url).host));
  return found?.replace(/\/$/, '');
}

/** Stops a URL that contains a token from being cached or leaked through `Referer`. */
function keepPrivate(reply: FastifyReply): void {
  reply.headers({ 'cache-control': 'no-store', 'referrer-policy': 'no-referrer' });
}
