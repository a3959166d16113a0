/**
 * Responses for an account that has moved to another node, or whose node has left the network. A page load is
 * redirected to the network's address. API calls get 410 with that address in `X-Galaxy-Moved`, which follow.js and
 * scripts use; they are never redirected, because a redirect would drop their bodies and keys.
 */

import type { CookieSerializeOptions } from '@fastify/cookie';
import type { FastifyReply, FastifyRequest } from 'fastify';
import { isDomainError } from '../../../protocol/runtime/errors.js';
import { isApiPath } from '../../../protocol/runtime/http/api-path.js';
import { hasControlCharacters } from '../../../protocol/runtime/text/text.js';
import { isReportLink } from '../../../protocol/wire/viewer-links.js';

export const ACCOUNT_MOVED_HEADER = 'x-galaxy-moved';
/** Header whose value `none` tells the gateway that the request changed nothing and can be resent to the new home. */
const EFFECT_HEADER = 'x-galaxy-effect';
/** Short-lived cookie that counts how often the browser was redirected because its account moved. */
const MOVED_COOKIE = 'galaxymoved';
const MOVED_COOKIE_SECONDS = 10;
/** Number of redirects that counts as a loop, meaning that the gateway does not know the user or the new home. */
const REDIRECTS_MAX = 3;

/** Whether the request is a browser's top-level navigation, rather than a frame or a script's request. */
export function isPageLoad({ method, url, headers }: Pick<FastifyRequest, 'method' | 'url' | 'headers'>): boolean {
  const destination = headers['sec-fetch-dest'];
  return (
    method === 'GET' &&
    !isApiPath(url) &&
    // A redirect would copy a report's secret address into another URL, which a proxy may log.
    !isReportLink(url) &&
    (destination === undefined || destination === 'document') &&
    (headers.accept?.includes('text/html') ?? false)
  );
}

export function isSignInPage({ url }: Pick<FastifyRequest, 'url'>): boolean {
  return /^\/login(\/start)?\/?(\?|$)/.test(url);
}

/** Returns the URL that opens a path of this node at the user's home, or at the nearest node. */
export function buildNetworkLink(network: string, path: string): string {
  return `${network}/network/go?to=${encodeURIComponent(toSafeRedirectPath(path))}`;
}

/** Returns the redirect target if it is a safe local path, or else `/`. Prevents open redirects and redirect loops. */
export function toSafeRedirectPath(target: string | null | undefined): string {
  if (!target || target.length > 2048) return '/';
  // Browsers read '//host' and '/\host' as another site, and drop tabs and line breaks while reading.
  if (!/^\/(?![/\\])[^ \\]*$/.test(target) || hasControlCharacters(target)) return '/';
  return /^\/(galaxy-node|network)(\/|$)/.test(target) ? '/' : target;
}

/**
 * Whether the error means that the account has moved to another node. The `log/` errors reject a write that was in
 * progress during the move; earlier writes of the same request may have succeeded.
 */
export function isAccountMovedError(error: unknown): boolean {
  return isDomainError(error) && (error.kind === 'moved' || ['log/not-home', 'log/sealed'].includes(error.code));
}

export interface SendAccountMovedOptions {
  /** The network's address. */
  network: string;
  message: string;
  /** Whether the request changed nothing, and so can safely be repeated. */
  isUntouched: boolean;
  cookie: CookieSerializeOptions;
}

const homeUrls = new WeakMap<FastifyRequest, string>();

/** Records the public URL of the account's home node, for inclusion in the 410 response. */
export function setHomeUrlForMovedResponse(request: FastifyRequest, url: string): void {
  homeUrls.set(request, url);
}

export function sendAccountMoved(
  request: FastifyRequest,
  reply: FastifyReply,
  { network, message, isUntouched, cookie }: SendAccountMovedOptions,
): FastifyReply {
  const go = `${network}/network/go`;
  reply.headers({
    'cache-control': 'no-store',
    [ACCOUNT_MOVED_HEADER]: go,
    ...(isUntouched ? { [EFFECT_HEADER]: 'none' } : {}),
  });
  if (isPageLoad(request)) {
    const times = String(timesMoved(request) + 1);
    reply.setCookie(MOVED_COOKIE, times, { ...cookie, maxAge: MOVED_COOKIE_SECONDS });
    return reply.redirect(buildNetworkLink(network, request.url), 307);
  }
  const home = homeUrls.get(request);
  const advice = ` Scripts can use ${home === undefined ? network : `${network} or ${home}`}.`;
  return reply
    .code(410)
    .type('application/json')
    .send({
      err_msg: message + advice,
      err_code: 410001,
      moved: { url: go, network, home, reason: request.departure },
    });
}

/** Whether this page load is in a redirect loop between this node and the network's address. */
export function isRedirectLoop(request: FastifyRequest): boolean {
  return isPageLoad(request) && timesMoved(request) >= REDIRECTS_MAX;
}

export function clearRedirectCounter(
  request: FastifyRequest,
  reply: FastifyReply,
  cookie: CookieSerializeOptions,
): void {
  if (request.cookies[MOVED_COOKIE] !== undefined) reply.clearCookie(MOVED_COOKIE, cookie);
}

function timesMoved(request: FastifyRequest): number {
  const text = request.cookies[MOVED_COOKIE];
  return text !== undefined && /^\d$/.test(text) ? Number(text) : 0;
}
