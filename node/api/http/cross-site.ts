/**
 * Prevents CSRF. A state-changing request with a cookie must come from this origin, checked by SameSite=Lax, Origin and
 * Sec-Fetch-Site. The sign-in and sign-up forms also carry Galaxy's session_csrf_token. Requests with an API key or a
 * page pass need none of these checks.
 */

import { createHash, hash, timingSafeEqual } from 'node:crypto';
import type { FastifyReply, FastifyRequest } from 'fastify';
import { type Random, randomHex } from '../../../protocol/runtime/random.js';
import type { ApiDeps } from './context.js';
import { cookieOptions } from './cookies.js';
import { apiErrors } from './errors.js';

/** Cookie with a random value from which the CSRF token is derived before sign-in. */
const VISIT_COOKIE = 'galaxyvisit';

export interface CrossSiteOptions {
  /** Returns additional origins that pass the CSRF check, such as the network's address. Called for each request. */
  origins?: () => readonly string[];
}

/** Returns the CSRF token for pages to embed. Sets the visit cookie if the browser has neither it nor a session. */
export function getCsrfToken(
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

/** Whether a form's CSRF token matches the browser's session or visit cookie. */
export function isCsrfTokenValid(request: FastifyRequest, token: unknown): boolean {
  if (typeof token !== 'string') return false;
  if (request.session && constantTimeEquals(token, request.session.csrf)) return true;
  const visit = request.cookies[VISIT_COOKIE];
  return visit !== undefined && constantTimeEquals(token, visitToken(visit));
}

/**
 * Checks the origin and CSRF token of a form that works without a session, such as sign-in and sign-up.
 * @throws `api/cross-site`
 */
export function rejectCrossSiteForm(
  request: FastifyRequest,
  deps: Pick<ApiDeps, 'options'>,
  options: CrossSiteOptions,
  token: unknown,
): void {
  rejectCrossSiteRequest(request, deps, options);
  if (!isCsrfTokenValid(request, token)) throw apiErrors('cross-site');
}

/**
 * Rejects a cross-site request. Sign-in routes need this, or an attacker could sign a user in to the wrong account.
 * @throws `api/cross-site`
 */
export function rejectCrossSiteRequest(
  request: FastifyRequest,
  deps: Pick<ApiDeps, 'options'>,
  options: CrossSiteOptions,
): void {
  if (isCrossSite(request, deps, options)) throw apiErrors('cross-site');
}

/** Whether the Origin or Sec-Fetch-Site header shows a cross-site request. Non-browser clients send neither. */
export function isCrossSite(
  request: FastifyRequest,
  deps: Pick<ApiDeps, 'options'>,
  options: CrossSiteOptions,
): boolean {
  const origin = request.headers.origin;
  const ours = () => {
    const host = request.headers.host?.toLowerCase();
    // The network's gateway sets X-Forwarded-Host. A cross-site page cannot set it without a CORS preflight.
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

function visitToken(visit: string): string {
  return createHash('sha256').update(`galaxy visit ${visit}`).digest('hex').slice(0, 32);
}

/** Compares two strings in constant time. */
export function constantTimeEquals(a: string, b: string): boolean {
  const digest = (text: string) => hash('sha256', text, 'buffer');
  return timingSafeEqual(digest(a), digest(b));
}
