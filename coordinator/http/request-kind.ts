/**
 * Pure functions that classify gateway requests and extract their credentials. Only browser page loads may be
 * redirected, because API clients such as BioBlend do not resend bodies and keys after a redirect.
 */

import { hash } from 'node:crypto';
import { isApiPath } from '../../protocol/runtime/http/api-path.js';
import { hasControlCharacters } from '../../protocol/runtime/text/text.js';
import { isSafeToRetryRequest } from '../../protocol/wire/http-proxy.js';
import { getViewerLinkAccount, isReportLink } from '../../protocol/wire/viewer-links.js';

export interface GatewayRequestInfo {
  method: string;
  /** The raw path and query string. */
  url: string;
  headers: Record<string, string | string[] | undefined>;
}

export type BrowserOrApiRequestKind = 'page' | 'program';

/** Classifies a request: `page` for a browser's top-level GET or HEAD of HTML outside the API, otherwise `program`. */
export function classifyGatewayRequest({ method, url, headers }: GatewayRequestInfo): BrowserOrApiRequestKind {
  if (!isSafeToRetryRequest({ method, headers })) return 'program';
  if (isApiPath(url) || extractApiKey({ method, url, headers }) !== undefined) return 'program';
  // Java programs such as IGV accept HTML by default.
  if (getViewerLinkAccount(url) !== undefined || isReportLink(url)) return 'program';
  const destination = firstValue(headers['sec-fetch-dest']);
  if (destination !== undefined && destination !== 'document') return 'program';
  return (firstValue(headers.accept) ?? '').includes('text/html') ? 'page' : 'program';
}

/** Whether a request without an account may lead to a registration at the node that gets it. */
export function mayLeadToSignUp(request: GatewayRequestInfo): boolean {
  return classifyGatewayRequest(request) === 'page' || /^\/(?:login|register|user\/create)\b/.test(request.url);
}

/** Whether a browser sends the registration form, which has told its user the institution. */
export function isBrowserSignUp({ method, url, headers }: GatewayRequestInfo): boolean {
  return method === 'POST' && getUrlPath(url) === '/user/create' && /^Mozilla\//.test(String(headers['user-agent']));
}

export function getUrlPath(url: string): string {
  return url.split('?')[0] as string;
}

export function getUrlQuery(url: string): URLSearchParams {
  return new URLSearchParams(url.split('?').slice(1).join('?'));
}

/** Returns the request's API key. As in Galaxy, the `x-api-key` header takes precedence over `?key=`. */
export function extractApiKey({ url, headers }: GatewayRequestInfo): string | undefined {
  const header = firstValue(headers['x-api-key']);
  if (header !== undefined && header !== '') return header.slice(0, 512);
  const key = getUrlQuery(url).get('key');
  return key === null || key === '' ? undefined : key.slice(0, 512);
}

/** Returns the login name from HTTP Basic credentials, which Galaxy accepts only at `authenticate/baseauth`. */
export function getBasicAuthLogin({ url, headers }: GatewayRequestInfo): string | undefined {
  if (!getUrlPath(url).endsWith('/authenticate/baseauth')) return undefined;
  // BioBlend sends the credentials without naming the scheme.
  const match = /^(?:Basic )?([A-Za-z0-9+/=]{1,2048})$/i.exec(firstValue(headers.authorization) ?? '');
  if (!match) return undefined;
  const login = Buffer.from(match[1] as string, 'base64')
    .toString('utf8')
    .split(':')[0];
  return login === undefined || login === '' || login.length > 255 ? undefined : login;
}

/**
 * Returns the account id with which a user's API key begins. Undefined for other formats, such as a node's master key.
 */
export function getAccountIdFromApiKey(key: string): string | undefined {
  return /^[0-9a-f]{48}$/.test(key) ? key.slice(0, 16) : undefined;
}

export function computeApiKeyHash(key: string): string {
  return hash('sha256', key);
}

/**
 * Validates a `to=` redirect target. Returns it if it is a local path, and undefined if it could lead to another site.
 */
export function validateRedirectTarget(to: string | null | undefined): string | undefined {
  if (to === null || to === undefined || to === '') return '/';
  // Browsers read '//host' and '/\host' as another site, and drop tabs and line breaks while reading.
  if (to.length > 2048 || !/^\/(?![/\\])[^ \\]*$/.test(to) || hasControlCharacters(to)) return undefined;
  return to;
}

function firstValue(value: string | string[] | undefined): string | undefined {
  return Array.isArray(value) ? value[0] : value;
}
