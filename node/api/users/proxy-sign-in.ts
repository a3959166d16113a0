/**
 * Sign-in by a trusted proxy's header (docs/operate/proxy-sign-in.md). The header opens a session on one path only.
 * Elsewhere it can just end a session or lead to that path, so a location that the proxy leaves open grants nothing.
 */
import { Socket } from 'node:net';
import type { FastifyInstance, FastifyRequest } from 'fastify';
import { z } from 'zod';
import { isAddressInRanges, parseCidr } from '../../../protocol/runtime/addresses.js';
import { describeError, isDomainError } from '../../../protocol/runtime/errors.js';
import { waitAtMost } from '../../../protocol/runtime/waiting/deadline.js';
import { vouchingErrors } from '../../accounts/vouching/errors.js';
import { PROXY_SOURCE, type ProxyClaim, selectClaimHeaders } from '../../accounts/vouching/proxy-header.js';
import { JobConnectionCheck } from '../../jobs/isolation/job-connections.js';
import { isAddressedToNetworkWideHost } from '../entrance/requests.js';
import { isInteractiveToolRequest } from '../entrance/tool-origin.js';
import { isDirectClientRequest } from '../http/administration.js';
import { findDecidingPass, getRequestApiKey } from '../http/auth.js';
import { clearSessionCookie, SESSION_COOKIE } from '../http/cookies.js';
import { renderInterstitialPage } from '../http/entry-page.js';
import { isPageLoad, toSafeRedirectPath } from '../http/moved.js';
import type { ApiRouteDepsAndOptions, ApiRouteModuleInstaller } from '../http/route-file.js';
import { parseRequestInput } from '../http/validation.js';
import { finishRedirectedSignIn } from './redirected-sign-in.js';

const SIGN_IN_PATH = '/proxy_sign_in';
/** Galaxy's form, for users who have a Galaxy password. */
const PASSWORD_FORM_PATH = '/login/start?local=true';
const LOOPBACK = ['127.0.0.0/8', '::1/128'];
const JOB_CHECK_WAIT_MS = 5000;

const signInQuery = z.object({ to: z.string().max(4096).optional() });
const loginPageQuery = z.strictObject({ redirect: z.string().optional() });
const claims = new WeakMap<FastifyRequest, ProxyClaim>();

/** Install it before every hook that forwards a request or reads its session. */
export function installProxySignIn(app: FastifyInstance, context: ApiRouteDepsAndOptions): void {
  const { proxySignIn: proxy, accounts, options, clock, log } = context;
  if (proxy === undefined) return;
  const connections = new JobConnectionCheck();
  const warned = new Set<string>();

  /** Returns why a request that has the secret may still not be the proxy's. */
  const findDoubt = async (socket: Socket) => {
    const proxies = options.trustedProxies.length > 0 ? options.trustedProxies : LOOPBACK;
    if (!isAddressInRanges(socket.remoteAddress ?? '', proxies.map(parseCidr))) return 'is not in trustedProxies';
    if (!connections.isCleared(socket)) await waitAtMost(clock, JOB_CHECK_WAIT_MS, connections.check(socket));
    return connections.isCleared(socket) ? undefined : 'may be a job';
  };

  const takeClaim = async (request: FastifyRequest): Promise<ProxyClaim> => {
    const { headers, rawHeaders, socket } = request.raw;
    for (const name of selectClaimHeaders(Object.keys(headers), proxy.options)) delete headers[name];
    if (!(socket instanceof Socket) || !isAtOwnAddress(request, context)) return { is: 'nobody' };
    const claim = proxy.readClaim(rawHeaders);
    if (claim.is === 'nobody') return claim;
    const reason = claim.is === 'unproven' ? 'did not send the right secret' : await findDoubt(socket);
    if (reason === undefined) return claim;
    if (warned.size < warned.add(reason).size)
      log.warn({ address: socket.remoteAddress, reason: `The sender ${reason}.` }, "ignored a proxy's user header");
    return { is: 'unproven' };
  };

  /** Returns whose session the browser has. An administrator who impersonates a user is still the same person. */
  const findSessionOwner = async (request: FastifyRequest) => {
    const token = request.cookies[SESSION_COOKIE] ?? '';
    const session = accounts.sessions.open(token);
    if (session === undefined) return findDecidingPass(request, context)?.account;
    if (session.visitor) return undefined;
    // Otherwise a revoked session would show one page to an anonymous user.
    const isChecked = isPageLoad(request) && accounts.isHome(session.account);
    if (isChecked && (await accounts.sessionOf(token)) === undefined) return undefined;
    return session.actor?.account ?? session.account;
  };

  app.addHook('onRequest', async (request, reply) => {
    const claim = await takeClaim(request);
    claims.set(request, claim);
    if (request.routeOptions.config?.public || getRequestApiKey(request) !== undefined) return;
    const [path] = request.url.split('?');
    const isPage = isPageLoad(request) || (request.method === 'GET' && path === '/');
    const redirect = (to: string | undefined) =>
      reply
        .header('cache-control', 'no-store')
        .redirect(`${SIGN_IN_PATH}?${new URLSearchParams({ to: toSafeRedirectPath(to) })}`, 303);
    // Other parameters belong to a password link, an OpenID Connect sign-in or the choice of the form.
    const login = isPage && path === '/login/start' ? loginPageQuery.safeParse(request.query).data : undefined;
    if (login !== undefined && isAtOwnAddress(request, context)) return redirect(login.redirect);
    if (claim.is !== 'person' && claim.is !== 'invalid') return;
    await context.server.opening;
    const owner = await findSessionOwner(request);
    if (claim.is === 'person' && owner !== undefined && proxy.isOwner(owner, claim.email)) return;
    if (owner !== undefined) clearSessionCookie(request, reply, options.publicUrl);
    // A tool's page never starts a sign-in by itself.
    if (isPage && !isInteractiveToolRequest(request)) return redirect(request.url);
    if (claim.is === 'invalid') throw claim.error;
    if (owner !== undefined) throw vouchingErrors('other-person');
  });
}

/**
 * Pauses the sessions and keys of a user whom the proxy has not named for `lapseDays`, because it never reports who has
 * left. Every node needs this, since it may be such a user's home. Install it after authentication.
 */
export function installProxyLapseCheck(app: FastifyInstance, { accounts, clock }: ApiRouteDepsAndOptions): void {
  app.addHook('onRequest', (request, reply, done) => {
    const { account } = request.caller.actingAdmin ?? request.caller;
    const rules = accounts.passwordRules;
    if (account === undefined || !rules.isOverdue(account, clock.now())) return done();
    // The browser must still be able to sign out, or in as another user.
    if (request.session && request.routeOptions.config?.beforeAdmission) return done();
    rules.findLapsed(account, clock.now()).then((owner) => {
      if (owner === undefined) return done();
      const url = `${owner.site?.url.replace(/\/$/, '') ?? ''}${SIGN_IN_PATH}`;
      const error = vouchingErrors('lapsed', { url });
      if (!request.session || !isPageLoad(request)) return done(error);
      const link = { url: `${url}?${new URLSearchParams({ to: toSafeRedirectPath(request.url) })}`, text: 'Sign in' };
      const page = renderInterstitialPage({ title: 'Sign in again', text: [error.message], link });
      void reply.code(401).header('cache-control', 'no-store').type('text/html; charset=utf-8').send(page);
    }, done);
  });
}

export const proxySignInRoutes: ApiRouteModuleInstaller = (app, context) => {
  const { proxySignIn: proxy, accounts, options, audit, log } = context;

  app.get(SIGN_IN_PATH, { exposeHeadRoute: false, config: { public: true } }, async (request, reply) => {
    const to = toSafeRedirectPath(parseRequestInput(signInQuery, request.query).to);
    reply.header('cache-control', 'no-store');
    try {
      const claim = claims.get(request);
      // The proxy may not have taken another spelling of the path for the one that it protects.
      const isExact = request.url.split('?')[0] === SIGN_IN_PATH;
      if (claim?.is === 'invalid') throw claim.error;
      if (proxy === undefined || claim?.is !== 'person' || !isExact) throw vouchingErrors('no-header');
      await context.server.opening;
      const before = accounts.sessions.open(request.cookies[SESSION_COOKIE] ?? '');
      if (before !== undefined && !before.visitor) clearSessionCookie(request, reply, options.publicUrl);
      const signedIn = await proxy.signIn(claim.email);
      const target = /^\/(login|register|proxy_sign_in)([/?]|$)/.test(to) ? '/' : to;
      const next = await finishRedirectedSignIn(request, reply, context, signedIn, target);
      return reply.redirect(next.replace(/[^ -~]+/g, encodeURIComponent), 303);
    } catch (error) {
      if (!isDomainError(error)) throw error;
      log.info({ request: request.id, reason: describeError(error) }, "rejected a sign-in by a proxy's header");
      // This route is cheap to call without credentials, so identical failures are recorded only once.
      const details = { reason: error.code };
      await audit?.record({ type: 'sign-in-failed', via: 'institution', details }, { fold: true });
      const isTemporary = error.kind === 'unavailable' || error.kind === 'timeout';
      const link = isTemporary
        ? { url: toSafeRedirectPath(request.url), text: 'Try again' }
        : { url: PASSWORD_FORM_PATH, text: 'Sign in with a Galaxy password' };
      const text = [describeError(error)];
      const page = renderInterstitialPage({ title: 'You are not signed in', text, link, request: request.id });
      return reply
        .code(isTemporary ? 503 : 403)
        .type('text/html; charset=utf-8')
        .send(page);
    }
  });
};

/**
 * Returns where a user who signs out also ends the session at the proxy, if anywhere. The browser then does not pass the
 * network's address, so the account's sessions there are ended from here.
 */
export async function prepareProxySignOut(
  request: FastifyRequest,
  context: ApiRouteDepsAndOptions,
  account: string,
): Promise<string | undefined> {
  const { proxySignIn: proxy, accounts } = context;
  const url = proxy?.options.logoutUrl;
  const isProxyUser = accounts.vouched.get(account)?.source === PROXY_SOURCE;
  if (url === undefined || !isProxyUser || !isAtOwnAddress(request, context)) return undefined;
  try {
    await accounts.endNetworkSessions(account);
    return url;
  } catch (error) {
    if (!isDomainError(error)) throw error;
    return undefined;
  }
}

/** Whether the request came neither from a peer nor by the network's shared host name. */
function isAtOwnAddress(request: FastifyRequest, context: ApiRouteDepsAndOptions): boolean {
  const network = context.server.networkUrl?.();
  // A proxy that does not overwrite X-Forwarded-Host lets the client choose it.
  const isSharedHost = network !== undefined && URL.parse(network)?.host === request.headers.host?.toLowerCase();
  return isDirectClientRequest(request) && !isSharedHost && !isAddressedToNetworkWideHost(request, context);
}
