/**
 * Who is calling: an API key, the master key, or a signed session in a cookie; else nobody. Set once per request, before
 * any handler. What a caller may do is decided by the core; here is only who she is.
 *
 * A browser sends the cookie along with what other sites make it do. So a request with an effect that comes in with the
 * cookie must come from a page of this origin: SameSite=Lax, then Sec-Fetch-Site, then Origin. The forms of sign-in and
 * sign-up carry Galaxy's session_csrf_token besides. Keys in a header need none of this.
 */
import { createHash, hash, timingSafeEqual } from 'node:crypto';
import type { FastifyInstance, FastifyReply, FastifyRequest } from 'fastify';
import type { AccountView } from '../../../protocol/account/records.js';
import { type Cidr, clientAddress, clientOf, parseCidr } from '../../../protocol/runtime/addresses.js';
import { isDomainError } from '../../../protocol/runtime/errors.js';
import { type Random, randomHex } from '../../../protocol/runtime/random.js';
import { tunnelPeerOf } from '../../../protocol/wire/http-proxy.js';
import type { SignedIn } from '../../accounts/accounts.js';
import type { WhenHere } from '../../accounts/auth/account-keys.js';
import { type Session, VISITOR_LIFE_MS } from '../../accounts/auth/session.js';
import { isAdministration, isDirect } from './administration.js';
import type { ApiDeps, Caller } from './context.js';
import { apiErrors } from './errors.js';
import { forgetMoves, goesInCircles } from './moved.js';
import { isWebClient } from './web-client.js';

export const SESSION_COOKIE = 'galaxysession';
/** Before sign-in: a random value to which the sign-in form is bound. */
const VISIT_COOKIE = 'galaxyvisit';
/** The sharing links that this browser has opened. */
export const LINKS_COOKIE = 'galaxylinks';

const ANONYMOUS: Caller = { account: undefined, view: undefined, admin: false, via: 'anonymous' };
const SAFE_METHODS = new Set(['GET', 'HEAD', 'OPTIONS']);
/** Galaxy changes things on GET here. Routes and not addresses, which can be written in many ways. */
const UNSAFE_GETS: ReadonlySet<string | undefined> = new Set([
  '/history/create_new_current',
  '/history/set_as_current',
  '/history/resume_paused_jobs',
  '/user/logout',
  '/admin/impersonate',
  '/admin/own_account',
]);
const KEY_CHARS_MAX = 200;
const OWN_HISTORY = /^\/history\/current_history_json\b/;
/** Signing in and up. */
const ENTRANCE = /^\/(user|authnz)\//;

declare module 'fastify' {
  interface FastifyRequest {
    /** The session behind `caller`, when it came by cookie. */
    session: Session | undefined;
    /** The visitor's own: for counting failures. Found out when it is asked for. */
    readonly clientAddress: string;
    /** The route let the request pass only because an administrator sent it. The audit log records such requests. */
    usesAdminRights: boolean;
  }
  interface FastifyContextConfig {
    /** The route does not ask who calls: plain files. */
    public?: boolean;
  }
}

export type AuthDeps = Pick<ApiDeps, 'accounts' | 'options' | 'random' | 'log'>;

export interface AuthOptions {
  /** Origins besides this server's own whose pages are ours: the network's address. Asked at each request. */
  origins?: () => readonly string[];
  /** Waits for an account that is just arriving here, throws for one that is at home elsewhere. */
  whenHere?: WhenHere;
  /** The coordinator's PeerId, once this node belongs to a network. */
  coordinator?: () => string | undefined;
}

/** Sets `request.caller` on every route of `app` and of what is registered inside it. */
export function installAuth(app: FastifyInstance, deps: AuthDeps, options: AuthOptions = {}): void {
  app.decorateRequest('caller');
  app.decorateRequest('session');
  app.decorateRequest('usesAdminRights', false);
  const parsed = (texts: readonly string[]) => ({ texts, ranges: texts.map(parseCidr) });
  let proxies = parsed(deps.options.trustedProxies);
  app.decorateRequest('clientAddress', {
    getter(this: FastifyRequest) {
      if (proxies.texts !== deps.options.trustedProxies) proxies = parsed(deps.options.trustedProxies);
      const address = addressOf(this, proxies.ranges);
      const peer = tunnelPeerOf(this.raw);
      if (peer === undefined || peer === (options.coordinator?.() ?? peer)) return address;
      // What a member states is counted apart, so that it cannot use up the allowance of an address that it does not serve.
      return `${clientOf(address)} via ${peer}`;
    },
  });
  app.addHook('onRequest', async (request, reply) => {
    request.caller = ANONYMOUS;
    if (request.routeOptions.config?.public) return;
    const key = keyOf(request);
    const gate = { origins: options.origins, whenHere: orAdministering(deps, request, options.whenHere) };
    if (key !== undefined) request.caller = await callerByKey(deps, request, key, gate);
    else await callerBySession(deps, request, reply, gate);
    const { admin, account } = request.caller;
    if (admin && account !== undefined && !deps.accounts.isHome(account)) request.caller.isAway = true;
    if (request.caller !== ANONYMOUS) await deps.accounts.refreshRights(request.caller.account);
    const links = deps.accounts.links.of(request.cookies[LINKS_COOKIE], scriptOf(request.caller));
    request.caller = { ...request.caller, request: request.id, ...(links ? { links } : {}) };
  });
}

/** Extends `whenHere`: an administrator whose home is elsewhere is authenticated against a current copy of her log. */
function orAdministering({ accounts }: AuthDeps, request: FastifyRequest, whenHere?: WhenHere): WhenHere | undefined {
  if (whenHere === undefined) return undefined;
  return async (account) => {
    try {
      await whenHere(account);
    } catch (error) {
      if (!isDomainError(error, 'homes/moved') || !accounts.isAdmin(account) || !isAdministration(request)) throw error;
      const key = keyOf(request);
      const [isRevoked] = await Promise.all([key && accounts.remote.isKeyRevoked(key), accounts.remote.view(account)]);
      if (isRevoked) throw apiErrors('bad-key');
    }
  };
}

/** Lets the caller read by id what a sharing link leads to, until the browser is closed or the user signs out. */
export function rememberLink(
  request: FastifyRequest,
  reply: FastifyReply,
  { accounts, options }: Pick<ApiDeps, 'accounts' | 'options'>,
  link: string,
): void {
  const sealed = accounts.links.add(request.caller.links, link, scriptOf(request.caller));
  reply.header('cache-control', 'no-store').setCookie(LINKS_COOKIE, sealed, cookieOptions(request, options.publicUrl));
}

function scriptOf({ account, via }: Caller): string | undefined {
  return via === 'api-key' || via === 'master-key' ? account : undefined;
}

type Owner = Caller & { account: string; view: AccountView };

/** The caller, who must have signed in. Errors: `api/sign-in-needed`. */
export function requireAccount(request: FastifyRequest): Owner {
  if (request.caller.via === 'visitor') throw apiErrors('sign-in-needed');
  return requireHistory(request);
}

/** Returns the caller, who must be a user or a visitor with a history. Errors: `api/sign-in-needed`, `api/user-needed`. */
export function requireHistory(request: FastifyRequest): Owner {
  const { account, view } = request.caller;
  if (account === undefined || view === undefined) {
    throw apiErrors(request.caller.via === 'master-key' ? 'user-needed' : 'sign-in-needed');
  }
  return { ...request.caller, account, view };
}

/** Errors: `api/sign-in-needed`, `api/admin-needed`. */
export function requireAdmin(request: FastifyRequest): Caller {
  request.usesAdminRights = request.caller.admin;
  if (request.caller.admin) return request.caller;
  throw apiErrors(isNobody(request.caller) ? 'sign-in-needed' : 'admin-needed');
}

/** For any caller who is somebody: an account, or the master key. Errors: `api/sign-in-needed`. */
export function requireCaller(request: FastifyRequest): Caller {
  if (isNobody(request.caller)) throw apiErrors('sign-in-needed');
  return request.caller;
}

/** As `requireCaller`, or a visitor. Errors: `api/sign-in-needed`. */
export function requireSomebody(request: FastifyRequest): Caller {
  return request.caller.via === 'visitor' ? request.caller : requireCaller(request);
}

/** Whether the request may change something. */
export function hasEffects({ method, routeOptions }: FastifyRequest): boolean {
  return !SAFE_METHODS.has(method) || UNSAFE_GETS.has(routeOptions.url);
}

/** Checks that the caller's key or session was not revoked while the request waited. Errors: `api/bad-key`, `api/sign-in-needed`. */
export async function requireUnrevoked(
  request: FastifyRequest,
  { accounts }: Pick<ApiDeps, 'accounts'>,
): Promise<void> {
  const { via, isAway, actingAdmin } = request.caller;
  const whenHere = isAway || actingAdmin ? async () => {} : undefined;
  if (via === 'api-key' && !(await accounts.keys.accountOf(keyOf(request) ?? '', whenHere))) throw apiErrors('bad-key');
  if (via === 'session' && !(await accounts.sessionOf(request.cookies[SESSION_COOKIE] ?? '', whenHere))) {
    throw apiErrors('sign-in-needed');
  }
}

/** Has not signed in. */
export function isNobody({ via }: Pick<Caller, 'via'>): boolean {
  return via === 'anonymous' || via === 'visitor';
}

/** The token that pages embed and forms send back. Sets the visit cookie of a visitor who has none. */
export function csrfTokenFor(
  request: FastifyRequest,
  reply: FastifyReply,
  random: Random,
  publicUrl: string | null,
): string {
  if (request.session) return request.session.csrf;
  let visit = request.cookies[VISIT_COOKIE];
  if (visit === undefined || !/^[0-9a-f]{32}$/.test(visit)) {
    visit = randomHex(random, 16);
    reply.setCookie(VISIT_COOKIE, visit, cookieOptions(request, publicUrl));
  }
  return visitToken(visit);
}

/** Whether a form's token belongs to this browser. */
export function hasCsrfToken(request: FastifyRequest, token: unknown): boolean {
  if (typeof token !== 'string') return false;
  if (request.session && sameText(token, request.session.csrf)) return true;
  const visit = request.cookies[VISIT_COOKIE];
  return visit !== undefined && sameText(token, visitToken(visit));
}

/** The visitor's address. A request on a peer's stream has only what the peer says. */
export function addressOf(request: FastifyRequest, trustedProxies: readonly Cidr[]): string {
  const { remoteAddress: direct, remotePeer } = request.raw.socket as { remoteAddress?: string; remotePeer?: string };
  const forwarded = request.headers['x-forwarded-for'];
  // Through the tunnel the other end is a proxy, which states the address and lets no client state it.
  if (direct !== undefined && remotePeer === undefined) return clientAddress(direct, forwarded, trustedProxies);
  return (
    (typeof forwarded === 'string' ? forwarded.split(',')[0]?.trim().slice(0, 64) : undefined) || (direct ?? 'unknown')
  );
}

/** Errors: `api/cross-site`. For forms outside /api that work without a session: sign-in, sign-up. */
export function refuseForeignForm(request: FastifyRequest, deps: AuthDeps, options: AuthOptions, token: unknown): void {
  refuseForeign(request, deps, options);
  if (!hasCsrfToken(request, token)) throw apiErrors('cross-site');
}

/** Errors: `api/cross-site`. For what signs somebody in, which nobody else may do to her: she would work in his account. */
export function refuseForeign(request: FastifyRequest, deps: AuthDeps, options: AuthOptions): void {
  if (isForeign(request, deps, options)) throw apiErrors('cross-site');
}

export function setSessionCookie(
  request: FastifyRequest,
  reply: FastifyReply,
  token: string,
  deps: Pick<ApiDeps, 'accounts' | 'options'>,
): void {
  const lifeMs = deps.accounts.sessions.open(token)?.visitor ? VISITOR_LIFE_MS : deps.accounts.sessions.lifeMs;
  reply.setCookie(SESSION_COOKIE, token, {
    ...cookieOptions(request, deps.options.publicUrl),
    maxAge: Math.floor(lifeMs / 1000),
  });
}

/**
 * She has shown that the account is hers. What she made here as a visitor comes along, wherever it is at home; at another
 * node than this one she gets her session there. An administrator also gets one here.
 */
export async function letIn(
  request: FastifyRequest,
  reply: FastifyReply,
  { account, here }: Pick<SignedIn, 'account' | 'here'>,
  deps: Pick<ApiDeps, 'accounts' | 'options'>,
): Promise<void> {
  const { visitors, sessions } = deps.accounts;
  // Not every route asks who calls.
  const before = sessions.open(request.cookies[SESSION_COOKIE] ?? '');
  if (before !== undefined) await visitors.signedIn(before, account);
  const administers = deps.accounts.isAdmin(account) && isDirect(request);
  // The session must carry the account's latest cutoff.
  if (administers && !here) await deps.accounts.remote.view(account);
  if (here || administers) setSessionCookie(request, reply, (await deps.accounts.openSession(account)).token, deps);
}

export function clearSessionCookie(request: FastifyRequest, reply: FastifyReply, publicUrl: string | null): void {
  reply.clearCookie(SESSION_COOKIE, cookieOptions(request, publicUrl));
}

export function keyOf(request: FastifyRequest): string | undefined {
  const { key: query } = request.query as Record<string, unknown>;
  // The address wins, as in Galaxy: a link with a key means that key, whatever a script sends with every request.
  const key = query === undefined || query === '' ? request.headers['x-api-key'] : query;
  if (key === undefined || key === '') return undefined;
  if (typeof key !== 'string' || key.length > KEY_CHARS_MAX) throw apiErrors('bad-key');
  return key;
}

export function isMasterKey(key: string, { masterApiKey }: AuthDeps['options']): boolean {
  return masterApiKey !== null && sameText(key, masterApiKey);
}

async function callerByKey(
  deps: AuthDeps,
  request: FastifyRequest,
  key: string,
  { whenHere }: AuthOptions,
): Promise<Caller> {
  const { accounts, options } = deps;
  if (isMasterKey(key, options)) {
    return runAs(deps, request, { account: undefined, view: undefined, admin: true, via: 'master-key' });
  }
  const found = await accounts.keys.accountOf(key, whenHere);
  if (!found) throw apiErrors('bad-key');
  return runAs(deps, request, { ...found, admin: accounts.isAdmin(found.account), via: 'api-key' });
}

/** An administrator may act as another user by naming her. */
async function runAs(deps: AuthDeps, request: FastifyRequest, caller: Caller): Promise<Caller> {
  const named = request.headers['run-as'] ?? (request.query as Record<string, unknown>).run_as;
  if (named === undefined || named === '') return caller;
  if (!caller.admin) throw apiErrors('cannot-run-as');
  if (typeof named !== 'string' || !/^[0-9a-f]{16}$/.test(named))
    throw apiErrors('malformed-id', { id: String(named) });
  const view = await deps.accounts.servedViewOf(named).catch((error: unknown) => {
    if (isDomainError(error, 'accounts/not-found')) throw apiErrors('bad-run-as', { id: named });
    throw error;
  });
  if (named !== caller.account) await deps.accounts.remote.requireInCharge(named);
  const admin = caller.via === 'master-key' || deps.accounts.isAdmin(named);
  return { account: named, view, admin, via: caller.via, actingAdmin: { account: caller.account } };
}

async function callerBySession(
  deps: AuthDeps,
  request: FastifyRequest,
  reply: FastifyReply,
  options: AuthOptions,
): Promise<void> {
  const token = request.cookies[SESSION_COOKIE];
  if (token === undefined || token === '') return welcome(deps, request, reply);
  const known = await deps.accounts.sessionOf(token, options.whenHere).catch((error: unknown) => {
    // The network's address has sent her back again and again: it does not know her. Then she signs in anew.
    if (isDomainError(error, 'homes/moved') && goesInCircles(request)) return undefined;
    throw error;
  });
  const isActing = known?.session.actor !== undefined;
  const found = isActing && !deps.options.allowUserImpersonation ? undefined : known;
  if (!found) {
    clearSessionCookie(request, reply, deps.options.publicUrl);
    forgetMoves(request, reply, cookieOptions(request, deps.options.publicUrl));
    return welcome(deps, request, reply);
  }
  if (hasEffects(request) && isForeign(request, deps, options)) throw apiErrors('cross-site');
  const { session, view } = found;
  request.session = session;
  const { sessions } = deps.accounts;
  if (session.visitor) {
    if (sessions.isDue(session)) {
      setSessionCookie(request, reply, sessions.issueVisitor(session.account, session).token, deps);
    }
    return asVisitor(deps, request, session, view);
  }
  request.caller = {
    account: session.account,
    view,
    admin: deps.accounts.isAdmin(session.account),
    via: 'session',
    ...(isActing ? { isActing, actingAdmin: { account: session.actor?.account } } : {}),
  };
  if (sessions.isDue(session)) {
    setSessionCookie(request, reply, sessions.issue(session.account, session).token, deps);
  }
}

/** As in Galaxy, whoever opens a page, or asks for her history, gets a session that leads back to what she makes. */
async function welcome(deps: AuthDeps, request: FastifyRequest, reply: FastifyReply): Promise<void> {
  const { visitors, sessions } = deps.accounts;
  if (!(isVisit(request) || OWN_HISTORY.test(request.url)) || !visitors.mayCome) return;
  const { token, session } = sessions.issueVisitor(visitors.newAccount());
  setSessionCookie(request, reply, token, deps);
  request.session = session;
  await asVisitor(deps, request, session, undefined);
}

/** She has a history from the moment on when she needs one. Who only looks around leaves nothing behind. */
async function asVisitor(
  { accounts }: AuthDeps,
  request: FastifyRequest,
  { account }: Session,
  known: AccountView | undefined,
): Promise<void> {
  const isThere = known?.get('account', account) !== undefined;
  const needsHistory =
    OWN_HISTORY.test(request.url) || (!SAFE_METHODS.has(request.method) && !ENTRANCE.test(request.url));
  // The web client asks for its history and for what needs one, such as a tool's form, in no fixed order.
  const isClientCall = request.url.startsWith('/api/') && isWebClient(request) && accounts.visitors.mayCome;
  if (!isThere && !needsHistory && !isClientCall) return;
  const view = isThere ? known : await accounts.visitors.open(account);
  request.caller = { account, view, admin: false, via: 'visitor', request: request.id };
}

/** A page of the client's, also when a program fetches it. */
function isVisit({ method, url, headers, routeOptions }: FastifyRequest): boolean {
  const wantsPage = headers.accept === undefined || headers.accept === '*/*' || headers.accept.includes('text/html');
  const isPage = routeOptions.url === undefined || routeOptions.url === '/';
  return method === 'GET' && isPage && wantsPage && !/^\/(api|static|login|register)(\/|\?|$)/.test(url);
}

/** Whether a browser says that another site's page made it send this. What is not a browser says nothing. */
function isForeign(request: FastifyRequest, deps: AuthDeps, options: AuthOptions): boolean {
  const origin = request.headers.origin;
  const ours = () => {
    const host = request.headers.host?.toLowerCase();
    // Behind the network's address. No other site's page can set this header: browsers would ask first.
    const forwarded = request.headers['x-forwarded-host'];
    const hosts = [host, typeof forwarded === 'string' ? forwarded.toLowerCase() : undefined];
    const own = hosts.flatMap((name) => (name === undefined ? [] : [`http://${name}`, `https://${name}`]));
    const published = deps.options.publicUrl === null ? [] : [new URL(deps.options.publicUrl).origin];
    return [...own, ...published, ...(options.origins?.() ?? [])].includes(origin?.toLowerCase() ?? '');
  };
  if (origin !== undefined) return !ours();
  const site = request.headers['sec-fetch-site'];
  return site !== undefined && site !== 'same-origin' && site !== 'none';
}

export function cookieOptions(request: FastifyRequest, publicUrl: string | null) {
  return { path: '/', httpOnly: true, sameSite: 'lax' as const, secure: isSecure(request, publicUrl) };
}

/** A Secure cookie would never come back over plain HTTP, so it is decided by how this request came. */
export function isSecure(request: FastifyRequest, publicUrl: string | null): boolean {
  const forwarded = request.headers['x-forwarded-proto'];
  if (typeof forwarded === 'string') return forwarded.split(',')[0]?.trim() === 'https';
  if (publicUrl === null) return false;
  const url = new URL(publicUrl);
  return url.protocol === 'https:' && url.host === request.headers.host?.toLowerCase();
}

function visitToken(visit: string): string {
  return createHash('sha256').update(`galaxy visit ${visit}`).digest('hex').slice(0, 32);
}

/** Without telling by its time how much of it was right. */
function sameText(a: string, b: string): boolean {
  const digest = (text: string) => hash('sha256', text, 'buffer');
  return timingSafeEqual(digest(a), digest(b));
}
