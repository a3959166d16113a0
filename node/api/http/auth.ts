/**
 * Authenticates each request by API key, master key, session cookie or page pass before any handler runs.
 * Authorisation is left to the domain services.
 */

import type { FastifyInstance, FastifyReply, FastifyRequest } from 'fastify';
import type { AccountView } from '../../../protocol/account/records.js';
import {
  type Cidr,
  getClientIpOrSubnet,
  parseCidr,
  resolveClientAddress,
} from '../../../protocol/runtime/addresses.js';
import { isDomainError } from '../../../protocol/runtime/errors.js';
import type { PagePass } from '../../../protocol/trust/page-pass.js';
import { getTunnelPeer } from '../../../protocol/wire/http-proxy.js';
import { REPORT_LINK_ROUTE, VIEWER_LINK_ROUTE } from '../../../protocol/wire/viewer-links.js';
import type { SignInResult } from '../../accounts/accounts.js';
import type { WaitUntilAccountServedHere } from '../../accounts/auth/account-keys.js';
import { getSessionRevocationCutoff, type SessionTokenClaims } from '../../accounts/auth/session.js';
import { refreshCopyControls } from '../../data/sharing/copy-control.js';
import { isAdministrationRequest, isDirectClientRequest } from './administration.js';
import type { ApiCaller, ApiDeps } from './context.js';
import {
  clearSessionCookie,
  cookieOptions,
  SESSION_COOKIE,
  SHARING_LINKS_COOKIE,
  setSessionCookie,
} from './cookies.js';
import { type CrossSiteOptions, constantTimeEquals, isCrossSite } from './cross-site.js';
import { apiErrors } from './errors.js';
import { createIncompleteMarker } from './incomplete.js';
import { clearRedirectCounter, isPageLoad, isRedirectLoop, isSignInPage } from './moved.js';
import { openPagePass, requirePassableRoute } from './page-pass.js';
import { getRouteRules } from './route-rules.js';
import { applyBodyRunAs, runAs, takeBodyRunAs } from './run-as.js';
import { authenticateViewer, identifyReportReader } from './viewer-auth.js';
import { isWebClient } from './web-client.js';

const ANONYMOUS: ApiCaller = { account: undefined, view: undefined, admin: false, via: 'anonymous' };
const SAFE_METHODS = new Set(['GET', 'HEAD', 'OPTIONS']);
const KEY_CHARS_MAX = 200;
const OWN_HISTORY = /^\/history\/current_history_json\b/;
/** Paths of the sign-in and sign-up routes. */
const SIGN_IN_PATHS = /^\/(user|authnz)\//;

declare module 'fastify' {
  interface FastifyRequest {
    /** The caller's session, if the request was authenticated by cookie or by a page pass. */
    session: SessionTokenClaims | undefined;
    pagePass: PagePass | undefined;
    /** The client's IP address, for throttling failed attempts. Computed on access. */
    readonly clientAddress: string;
    /** Whether the request was allowed only because of admin rights. The audit log records such requests. */
    usesAdminRights: boolean;
  }
  interface FastifyContextConfig {
    /** Whether the route skips authentication, as static files do. */
    public?: boolean;
  }
}

export type AuthDeps = Pick<ApiDeps, 'accounts' | 'options' | 'random' | 'log' | 'importedIds'>;

export interface AuthOptions extends CrossSiteOptions {
  /** Waits for an account that is moving to this node, and throws if its home is another node. */
  whenHere?: WaitUntilAccountServedHere;
  /** The coordinator's PeerId, once this node belongs to a network. */
  coordinator?: () => string | undefined;
}

/** Sets `request.caller` on every route of `app` and of what is registered inside it. */
export function installAuth(app: FastifyInstance, deps: AuthDeps, options: AuthOptions = {}): void {
  app.decorateRequest('caller');
  app.decorateRequest('session');
  app.decorateRequest('pagePass');
  app.decorateRequest('usesAdminRights', false);
  const parsed = (texts: readonly string[]) => ({ texts, ranges: texts.map(parseCidr) });
  let proxies = parsed(deps.options.trustedProxies);
  app.decorateRequest('clientAddress', {
    getter(this: FastifyRequest) {
      if (proxies.texts !== deps.options.trustedProxies) proxies = parsed(deps.options.trustedProxies);
      const address = getRequestClientAddress(this, proxies.ranges);
      const peer = getTunnelPeer(this.raw);
      if (peer === undefined || peer === (options.coordinator?.() ?? peer)) return address;
      // Throttle client IP addresses per proxying member, so that a member cannot lock a client out by reporting its
      // address.
      return `${getClientIpOrSubnet(address)} via ${peer}`;
    },
  });
  app.addHook('onRequest', async (request, reply) => {
    request.caller = ANONYMOUS;
    if (request.routeOptions.config?.public) return;
    if (request.routeOptions.url === VIEWER_LINK_ROUTE) return authenticateViewer(deps, request, options.whenHere);
    if (request.routeOptions.url === REPORT_LINK_ROUTE) {
      request.caller = await identifyReportReader(deps, request, options.whenHere);
      return refreshCopyControls(request.caller.view);
    }
    const key = getRequestApiKey(request);
    const gate = { origins: options.origins, whenHere: allowRemoteAdmin(deps, request, options.whenHere) };
    const pass = key === undefined ? findDecidingPass(request, deps) : undefined;
    if (key !== undefined) request.caller = await callerByKey(deps, request, key, gate);
    else if (pass !== undefined) await callerByPass(deps, request, pass, options);
    else await callerBySession(deps, request, reply, gate);
    const { admin, account } = request.caller;
    if (admin && account !== undefined && !deps.accounts.isHome(account)) request.caller.isAway = true;
    if (request.caller !== ANONYMOUS) await deps.accounts.refreshRights(request.caller.account);
    await refreshCopyControls(request.caller.view);
    const links = deps.accounts.links.of(request.cookies[SHARING_LINKS_COOKIE], scriptOf(request.caller));
    const markIncomplete = createIncompleteMarker(reply);
    request.caller = { ...request.caller, request: request.id, markIncomplete, ...(links ? { links } : {}) };
  });
  app.addHook('preValidation', (request, _reply, done) => {
    const user = takeBodyRunAs(request);
    if (user === undefined) done();
    else applyBodyRunAs(deps, request, user, request.cookies[SHARING_LINKS_COOKIE]).then(() => done(), done);
  });
}

/**
 * Wraps the wait for an account to be served on this node. An administrator with another home node is authenticated
 * against a fresh copy of the account log instead of being rejected.
 */
function allowRemoteAdmin(
  { accounts }: AuthDeps,
  request: FastifyRequest,
  whenHere?: WaitUntilAccountServedHere,
): WaitUntilAccountServedHere | undefined {
  if (whenHere === undefined) return undefined;
  return async (account) => {
    try {
      await whenHere(account);
    } catch (error) {
      if (!isDomainError(error, 'homes/moved') || !accounts.isAdmin(account) || !isAdministrationRequest(request))
        throw error;
      const key = getRequestApiKey(request);
      const [isRevoked] = await Promise.all([key && accounts.remote.isKeyRevoked(key), accounts.remote.view(account)]);
      if (isRevoked) throw apiErrors('bad-key');
    }
  };
}

/** Grants the caller access by id to a sharing link's target, until the browser closes or the user signs out. */
export function rememberSharingLink(
  request: FastifyRequest,
  reply: FastifyReply,
  { accounts, options }: Pick<ApiDeps, 'accounts' | 'options'>,
  link: string,
  further: readonly string[] = [],
): void {
  const known = new Set([...further, ...(request.caller.links ?? [])]);
  const sealed = accounts.links.add(known, link, scriptOf(request.caller));
  reply
    .header('cache-control', 'no-store')
    .setCookie(SHARING_LINKS_COOKIE, sealed, cookieOptions(request, options.publicUrl));
}

function scriptOf({ account, via }: ApiCaller): string | undefined {
  return via === 'api-key' || via === 'master-key' ? account : undefined;
}

/** Whether the request may change something. */
export function isStateChangingRequest(request: FastifyRequest): boolean {
  return !SAFE_METHODS.has(request.method) || getRouteRules(request).changesState === true;
}

/**
 * Checks that the caller's key or session was not revoked while the request waited.
 * @throws `api/bad-key`, `api/sign-in-needed`
 */
export async function recheckCredentials(
  request: FastifyRequest,
  { accounts }: Pick<ApiDeps, 'accounts'>,
): Promise<void> {
  const { via, isAway, actingAdmin } = request.caller;
  const whenHere = isAway || actingAdmin ? async () => {} : undefined;
  if (via === 'api-key' && !(await accounts.keys.accountOf(getRequestApiKey(request) ?? '', whenHere)))
    throw apiErrors('bad-key');
  if (via !== 'session') return;
  const session = request.pagePass
    ? openPagePass(request, { accounts })
    : accounts.sessions.open(request.cookies[SESSION_COOKIE] ?? '');
  if (!session || !(await accounts.viewOfSession(session, whenHere))) throw apiErrors('sign-in-needed');
}

/** Returns the client's IP address. For a tunnelled request, this is the address that the peer reports. */
export function getRequestClientAddress(request: FastifyRequest, trustedProxies: readonly Cidr[]): string {
  const { remoteAddress: direct, remotePeer } = request.raw.socket as { remoteAddress?: string; remotePeer?: string };
  const forwarded = request.headers['x-forwarded-for'];
  // In the tunnel, the proxying peer sets X-Forwarded-For itself and discards any value from the client.
  if (direct !== undefined && remotePeer === undefined) return resolveClientAddress(direct, forwarded, trustedProxies);
  return (
    (typeof forwarded === 'string' ? forwarded.split(',')[0]?.trim().slice(0, 64) : undefined) || (direct ?? 'unknown')
  );
}

/**
 * Completes a sign-in: moves any anonymous data to the account and sets the session cookie. A user with another home
 * node gets the session there instead; an administrator also gets one on this node.
 */
export async function completeSignIn(
  request: FastifyRequest,
  reply: FastifyReply,
  { account, here }: Pick<SignInResult, 'account' | 'here'>,
  deps: Pick<ApiDeps, 'accounts' | 'options'>,
): Promise<void> {
  const { visitors, sessions } = deps.accounts;
  // Read the cookie directly, because public routes skip authentication.
  const before = sessions.open(request.cookies[SESSION_COOKIE] ?? '');
  if (before !== undefined) await visitors.signedIn(before, account);
  const administers = deps.accounts.isAdmin(account) && isDirectClientRequest(request);
  // Refresh the local copy of the administrator's account log, so that the new session reflects the latest revocation
  // of the account's sessions.
  if (administers && !here) await deps.accounts.remote.view(account);
  if (here || administers) setSessionCookie(request, reply, (await deps.accounts.openSession(account)).token, deps);
}

export function getRequestApiKey(request: FastifyRequest): string | undefined {
  const { key: query } = request.query as Record<string, unknown>;
  // As in Galaxy, a key in the URL takes precedence over the header.
  const key = query === undefined || query === '' ? request.headers['x-api-key'] : query;
  if (key === undefined || key === '') return undefined;
  if (typeof key !== 'string' || key.length > KEY_CHARS_MAX) throw apiErrors('bad-key');
  return key;
}

export function isMasterKey(key: string, { masterApiKey }: AuthDeps['options']): boolean {
  return masterApiKey !== null && constantTimeEquals(key, masterApiKey);
}

async function callerByKey(
  deps: AuthDeps,
  request: FastifyRequest,
  key: string,
  { whenHere }: AuthOptions,
): Promise<ApiCaller> {
  const { accounts, options } = deps;
  if (isMasterKey(key, options)) {
    return runAs(deps, request, { account: undefined, view: undefined, admin: true, via: 'master-key' });
  }
  const found = await accounts.keys.accountOf(key, whenHere);
  if (!found) throw apiErrors('bad-key');
  return runAs(deps, request, { ...found, admin: accounts.isAdmin(found.account), via: 'api-key' });
}

/** Returns the request's page pass, unless it has an authentic session cookie, which may be that of a later sign-in. */
export function findDecidingPass(request: FastifyRequest, deps: Pick<ApiDeps, 'accounts'>): PagePass | undefined {
  const pass = openPagePass(request, deps);
  return pass && deps.accounts.sessions.open(request.cookies[SESSION_COOKIE] ?? '') === undefined ? pass : undefined;
}

/** A pass gives no administrator's rights, and gets no cookie. */
async function callerByPass({ accounts }: AuthDeps, request: FastifyRequest, pass: PagePass, options: AuthOptions) {
  const view = await accounts.viewOfSession(pass, options.whenHere);
  if (view === undefined) return;
  requirePassableRoute(request);
  request.session = pass;
  request.pagePass = pass;
  request.caller = { account: pass.account, view, admin: false, via: 'session' };
}

async function callerBySession(
  deps: AuthDeps,
  request: FastifyRequest,
  reply: FastifyReply,
  options: AuthOptions,
): Promise<void> {
  const token = request.cookies[SESSION_COOKIE];
  if (token === undefined || token === '') return startAnonymousSession(deps, request, reply);
  const known = await deps.accounts.sessionOf(token, options.whenHere).catch((error: unknown) => {
    // A redirect loop means that the network's address does not recognise the user, so force a new sign-in.
    if (isDomainError(error) && error.kind === 'moved' && isRedirectLoop(request)) return undefined;
    // Another user's outdated session must not keep a local-only user from signing in.
    if (isDomainError(error, 'accounts/outdated-node') && isSignInPage(request)) return undefined;
    throw error;
  });
  const isActing = known?.session.actor !== undefined;
  const found = isActing && !deps.options.allowUserImpersonation ? undefined : known;
  if (!found) {
    // A page's poll may be answered after a sign-up or password change has set a new cookie, and must not replace it.
    if (isWebClient(request) && !isPageLoad(request)) return;
    clearSessionCookie(request, reply, deps.options.publicUrl);
    clearRedirectCounter(request, reply, cookieOptions(request, deps.options.publicUrl));
    return startAnonymousSession(deps, request, reply);
  }
  if (isStateChangingRequest(request) && isCrossSite(request, deps, options)) throw apiErrors('cross-site');
  const { session, view } = found;
  request.session = session;
  const { sessions } = deps.accounts;
  if (session.visitor) {
    if (sessions.isDue(session)) {
      setSessionCookie(request, reply, sessions.issueVisitor(session.account, session).token, deps);
    }
    return setAnonymousCaller(deps, request, session, view);
  }
  request.caller = {
    account: session.account,
    view,
    admin: deps.accounts.isAdmin(session.account),
    via: 'session',
    ...(isActing ? { isActing, actingAdmin: { account: session.actor?.account } } : {}),
  };
  if (sessions.isDue(session)) {
    // A former home may have signed a cutoff in the future, which no revocation of the account's sessions would reach.
    const cutoff = session.cutoff && Math.min(session.cutoff, getSessionRevocationCutoff(view));
    setSessionCookie(request, reply, sessions.issue(session.account, session, session.actor, cutoff).token, deps);
  }
}

/** Starts an anonymous session, as Galaxy does, when the caller loads a page or requests the current history. */
async function startAnonymousSession(deps: AuthDeps, request: FastifyRequest, reply: FastifyReply): Promise<void> {
  const { visitors, sessions } = deps.accounts;
  if (!(isClientPageRequest(request) || OWN_HISTORY.test(request.url)) || !visitors.mayCome) return;
  const { token, session } = sessions.issueVisitor(visitors.newAccount());
  setSessionCookie(request, reply, token, deps);
  request.session = session;
  await setAnonymousCaller(deps, request, session, undefined);
}

/** Sets the caller to the anonymous account, creating it only when the request needs a history. */
async function setAnonymousCaller(
  { accounts }: AuthDeps,
  request: FastifyRequest,
  { account }: SessionTokenClaims,
  known: AccountView | undefined,
): Promise<void> {
  const exists = known?.get('account', account) !== undefined;
  const needsHistory =
    OWN_HISTORY.test(request.url) || (!SAFE_METHODS.has(request.method) && !SIGN_IN_PATHS.test(request.url));
  // The web client may request a tool form before it requests a history, so any of its API calls creates the anonymous
  // account.
  const isClientCall = request.url.startsWith('/api/') && isWebClient(request) && accounts.visitors.mayCome;
  if (!exists && !needsHistory && !isClientCall) return;
  const view = exists ? known : await accounts.visitors.open(account);
  const { markIncomplete } = request.caller;
  request.caller = {
    account,
    view,
    admin: false,
    via: 'visitor',
    request: request.id,
    ...(markIncomplete && { markIncomplete }),
  };
}

/** Whether the request fetches a page of the web client, from a browser or a script. */
function isClientPageRequest({ method, url, headers, routeOptions }: FastifyRequest): boolean {
  const wantsPage = headers.accept === undefined || headers.accept === '*/*' || headers.accept.includes('text/html');
  const isPage = routeOptions.url === undefined || routeOptions.url === '/';
  return method === 'GET' && isPage && wantsPage && !/^\/(api|static|login|register)(\/|\?|$)/.test(url);
}
