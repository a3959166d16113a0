/**
 * Filters the requests and responses proxied between a browser and an interactive tool. The tool never receives Galaxy
 * credentials, and cannot set anything that applies outside its own path.
 */
import type { IncomingHttpHeaders, OutgoingHttpHeaders } from 'node:http';
import type { InteractiveToolEntryPointSpec } from '../../toolbox/tool.js';

export interface InteractiveToolProxyRoute {
  /** The entry point's URL path, without a trailing slash. */
  prefix: string;
  point: Pick<InteractiveToolEntryPointSpec, 'keepsPath' | 'pathHeader'>;
  /** This Galaxy's origin as the browser sees it, such as `https://galaxy.example`. */
  origin: string;
}

const HOP_BY_HOP = /^(connection|keep-alive|proxy-.*|te|trailer|transfer-encoding|upgrade|expect)$/;
const NOT_FOR_TOOL = /^(cookie|x-api-key|run-as|forwarded|x-forwarded-.*|x-real-ip|x-galaxy-.*|gx[-_]secret)$/;
/** Response headers to drop: they apply to the whole origin, or a gateway or reverse proxy would trust them. */
const NOT_FROM_TOOL =
  /^(set-cookie2?|clear-site-data|service-worker-allowed|strict-transport-security|alt-svc|nel|report-to|access-control-.*|x-galaxy-.*|x-accel-.*|x-sendfile)$/;
/** Matches the names of all cookies that nodes and the coordinator set. */
const OWN_COOKIE = /^(__host-|__secure-)?galaxy/i;
const COOKIE = /^[\w!#$&'*+.^`|~-]+=/;

export function rewriteInteractiveToolUrlPath(rest: string, { prefix, point }: InteractiveToolProxyRoute): string {
  return `${point.keepsPath ? prefix : ''}${withoutKey(rest)}`;
}

export function filterHeadersForTool(
  given: IncomingHttpHeaders,
  { prefix, point, origin }: InteractiveToolProxyRoute,
): OutgoingHttpHeaders {
  const headers = without(given, NOT_FOR_TOOL);
  const cookies = (given.cookie ?? '').split(';').map((one) => one.trim());
  const theirs = cookies.filter(isToolCookie);
  if (theirs.length > 0) headers.cookie = theirs.join('; ');
  // Basic credentials belong to Galaxy or a reverse proxy. Other authorisation schemes belong to the tool.
  if (/^\s*basic\s/i.test(given.authorization ?? '')) delete headers.authorization;
  if (given.referer !== undefined) headers.referer = withoutKey(given.referer);
  // Always set the body framing headers, even if `Connection` lists them for removal.
  if (given['transfer-encoding'] !== undefined) headers['transfer-encoding'] = 'chunked';
  else if (given['content-length'] !== undefined) headers['content-length'] = given['content-length'];
  const { host, protocol } = new URL(origin);
  return {
    ...headers,
    host,
    'x-forwarded-host': host,
    'x-forwarded-proto': protocol.slice(0, -1),
    ...(point.pathHeader === undefined ? {} : { [point.pathHeader.toLowerCase()]: prefix }),
  };
}

export function filterHeadersForBrowser(
  given: IncomingHttpHeaders,
  route: InteractiveToolProxyRoute,
): OutgoingHttpHeaders {
  const headers = without(given, NOT_FROM_TOOL);
  const cookies = (given['set-cookie'] ?? []).filter(isToolCookie).map((cookie) => scopeCookie(cookie, route));
  if (cookies.length > 0) headers['set-cookie'] = cookies;
  if (given.location !== undefined) headers.location = underPrefix(given.location, route);
  // Force private caching, because a shared cache would serve the response without authentication.
  const caching = (given['cache-control'] ?? '').split(',').map((one) => one.trim());
  const kept = caching.filter((one) => one !== '' && !/^(public|private|s-maxage)\b/i.test(one));
  return { ...headers, 'cache-control': ['private', ...kept].join(', ') };
}

function without(given: IncomingHttpHeaders, unwanted: RegExp): OutgoingHttpHeaders {
  const named = (given.connection ?? '').split(',').map((name) => name.trim().toLowerCase());
  const isPassed = (name: string) => !HOP_BY_HOP.test(name) && !unwanted.test(name) && !named.includes(name);
  return Object.fromEntries(Object.entries(given).filter(([name]) => isPassed(name)));
}

/** Whether a cookie belongs to the tool. Nameless cookies are excluded, as their value could spoof any name. */
function isToolCookie(cookie: string): boolean {
  return COOKIE.test(cookie) && !OWN_COOKIE.test(cookie);
}

function scopeCookie(cookie: string, { prefix, point }: InteractiveToolProxyRoute): string {
  const [pair = '', ...attributes] = cookie.split(';').map((part) => part.trim());
  const requested = attributes.map((one) => /^path\s*=\s*(\/.*)$/i.exec(one)?.[1]).findLast(Boolean) ?? '/';
  const path = isUnder(requested, prefix) ? requested : `${prefix}${point.keepsPath ? '/' : requested}`;
  return [pair, ...attributes.filter((one) => !/^(path|domain)\s*(=|$)/i.test(one)), `Path=${path}`].join('; ');
}

/** Prefixes a root-relative redirect from a tool that does not know its own path prefix. */
function underPrefix(location: string, { prefix, point, origin }: InteractiveToolProxyRoute): string {
  const path = location.startsWith(`${origin}/`) ? location.slice(origin.length) : location;
  return point.keepsPath || !/^\/(?!\/)/.test(path) || isUnder(path, prefix) ? location : `${prefix}${path}`;
}

function isUnder(path: string, prefix: string): boolean {
  return path === prefix || path.startsWith(`${prefix}/`);
}

/** Removes the `key` query parameter, leaving the other parameters unchanged. */
function withoutKey(url: string): string {
  const at = url.indexOf('?');
  if (at < 0) return url;
  const parameters = url.slice(at + 1).split('&');
  const kept = parameters.filter((one) => !new URLSearchParams(one).has('key'));
  return kept.length === 0 ? url.slice(0, at) : `${url.slice(0, at)}?${kept.join('&')}`;
}
