/**
 * What of a request a tool gets, and what of its answer a browser. Pure. The tool learns nothing that signs its user in to
 * Galaxy, and says nothing that holds beyond its own path.
 */
import type { IncomingHttpHeaders, OutgoingHttpHeaders } from 'node:http';
import type { EntryPoint } from '../../toolbox/tool.js';

export interface Way {
  /** The entry point's path, without a slash at its end. */
  prefix: string;
  point: Pick<EntryPoint, 'keepsPath' | 'pathHeader'>;
  /** As the browser names this Galaxy: `https://galaxy.example`. */
  origin: string;
}

const ONE_HOP = /^(connection|keep-alive|proxy-.*|te|trailer|transfer-encoding|upgrade|expect)$/;
const NOT_FOR_TOOL = /^(cookie|x-api-key|run-as|forwarded|x-forwarded-.*|x-real-ip|x-galaxy-.*)$/;
/** These would hold for the whole origin, or be taken for the node's word by the gateway or a web server in front. */
const NOT_FROM_TOOL =
  /^(set-cookie2?|clear-site-data|service-worker-allowed|strict-transport-security|alt-svc|nel|report-to|access-control-.*|x-galaxy-.*|x-accel-.*|x-sendfile)$/;
/** Every cookie of nodes and of the coordinator begins so. */
const OWN_COOKIE = /^(__host-|__secure-)?galaxy/i;
const COOKIE = /^[\w!#$&'*+.^`|~-]+=/;

export function pathForTool(rest: string, { prefix, point }: Way): string {
  return `${point.keepsPath ? prefix : ''}${withoutKey(rest)}`;
}

export function headersForTool(given: IncomingHttpHeaders, { prefix, point, origin }: Way): OutgoingHttpHeaders {
  const headers = without(given, NOT_FOR_TOOL);
  const cookies = (given.cookie ?? '').split(';').map((one) => one.trim());
  const theirs = cookies.filter(isToolCookie);
  if (theirs.length > 0) headers.cookie = theirs.join('; ');
  // A password of Galaxy's, or of a web server in front of it. Tokens of other schemes are the tool's own.
  if (/^\s*basic\s/i.test(given.authorization ?? '')) delete headers.authorization;
  if (given.referer !== undefined) headers.referer = withoutKey(given.referer);
  // What frames the body is ours to say, whatever `Connection` names.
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

export function headersForBrowser(given: IncomingHttpHeaders, way: Way): OutgoingHttpHeaders {
  const headers = without(given, NOT_FROM_TOOL);
  const cookies = (given['set-cookie'] ?? []).filter(isToolCookie).map((cookie) => confined(cookie, way));
  if (cookies.length > 0) headers['set-cookie'] = cookies;
  if (given.location !== undefined) headers.location = underPrefix(given.location, way);
  // A cache that others share would answer without asking who calls.
  const caching = (given['cache-control'] ?? '').split(',').map((one) => one.trim());
  const kept = caching.filter((one) => one !== '' && !/^(public|private|s-maxage)\b/i.test(one));
  return { ...headers, 'cache-control': ['private', ...kept].join(', ') };
}

function without(given: IncomingHttpHeaders, unwanted: RegExp): OutgoingHttpHeaders {
  const named = (given.connection ?? '').split(',').map((name) => name.trim().toLowerCase());
  const isPassed = (name: string) => !ONE_HOP.test(name) && !unwanted.test(name) && !named.includes(name);
  return Object.fromEntries(Object.entries(given).filter(([name]) => isPassed(name)));
}

/** One without a name would come back as whatever its value spells. */
function isToolCookie(cookie: string): boolean {
  return COOKIE.test(cookie) && !OWN_COOKIE.test(cookie);
}

function confined(cookie: string, { prefix, point }: Way): string {
  const [pair = '', ...attributes] = cookie.split(';').map((part) => part.trim());
  const asked = attributes.map((one) => /^path\s*=\s*(\/.*)$/i.exec(one)?.[1]).findLast(Boolean) ?? '/';
  const path = isUnder(asked, prefix) ? asked : `${prefix}${point.keepsPath ? '/' : asked}`;
  return [pair, ...attributes.filter((one) => !/^(path|domain)\s*(=|$)/i.test(one)), `Path=${path}`].join('; ');
}

/** A tool that does not know its path means its own root by `/`. */
function underPrefix(location: string, { prefix, point, origin }: Way): string {
  const path = location.startsWith(`${origin}/`) ? location.slice(origin.length) : location;
  return point.keepsPath || !/^\/(?!\/)/.test(path) || isUnder(path, prefix) ? location : `${prefix}${path}`;
}

function isUnder(path: string, prefix: string): boolean {
  return path === prefix || path.startsWith(`${prefix}/`);
}

/** All other parameters stay as they are written. */
function withoutKey(url: string): string {
  const at = url.indexOf('?');
  if (at < 0) return url;
  const parameters = url.slice(at + 1).split('&');
  const kept = parameters.filter((one) => !new URLSearchParams(one).has('key'));
  return kept.length === 0 ? url.slice(0, at) : `${url.slice(0, at)}?${kept.join('&')}`;
}
