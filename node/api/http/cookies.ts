/** The names and attributes of the cookies that identify a browser. */

import type { FastifyReply, FastifyRequest } from 'fastify';
import { ANONYMOUS_SESSION_LIFETIME_MS } from '../../accounts/auth/session.js';
import type { ApiDeps } from './context.js';

export const SESSION_COOKIE = 'galaxysession';
/** Cookie that stores the sharing links that the browser has opened. */
export const SHARING_LINKS_COOKIE = 'galaxylinks';

export function setSessionCookie(
  request: FastifyRequest,
  reply: FastifyReply,
  token: string,
  deps: Pick<ApiDeps, 'accounts' | 'options'>,
): void {
  const lifetimeMs = deps.accounts.sessions.open(token)?.visitor
    ? ANONYMOUS_SESSION_LIFETIME_MS
    : deps.accounts.sessions.lifeMs;
  reply.setCookie(SESSION_COOKIE, token, {
    ...cookieOptions(request, deps.options.publicUrl),
    maxAge: Math.floor(lifetimeMs / 1000),
  });
}

export function clearSessionCookie(request: FastifyRequest, reply: FastifyReply, publicUrl: string | null): void {
  reply.clearCookie(SESSION_COOKIE, cookieOptions(request, publicUrl));
}

export function cookieOptions(request: FastifyRequest, publicUrl: string | null) {
  return { path: '/', httpOnly: true, sameSite: 'lax' as const, secure: isHttpsRequest(request, publicUrl) };
}

/** Whether the client used HTTPS. Decided per request, because a Secure cookie is never returned over plain HTTP. */
export function isHttpsRequest(request: FastifyRequest, publicUrl: string | null): boolean {
  const forwarded = request.headers['x-forwarded-proto'];
  if (typeof forwarded === 'string') return forwarded.split(',')[0]?.trim() === 'https';
  if (publicUrl === null) return false;
  const url = new URL(publicUrl);
  return url.protocol === 'https:' && url.host === request.headers.host?.toLowerCase();
}
