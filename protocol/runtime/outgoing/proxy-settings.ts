/** Reads the conventional proxy variables, and selects the forward proxy for a URL. */
import { unescape as percentDecoded } from 'node:querystring';
import { addressRangeSchema, isAddressInRanges, isLoopbackHost, parseCidr } from '../addresses.js';

export type EnvironmentVariables = Readonly<Record<string, string | undefined>>;

/** The variables that name each scheme's proxy. The first that is set applies; an empty value means no proxy. */
const VARIABLES_BY_SCHEME: Record<string, string[]> = {
  'http:': ['http_proxy'],
  'https:': ['https_proxy'],
  'ftp:': ['ftp_proxy', 'http_proxy', 'https_proxy'],
};
const DEFAULT_PORTS: Record<string, number> = { 'http:': 80, 'https:': 443, 'ftp:': 21 };

/** Returns a URL's host name without IPv6 brackets or a trailing dot, as DNS and sockets expect it. */
export function getBareHostname({ hostname }: URL): string {
  return hostname.replace(/^\[|\]$/g, '').replace(/\.$/, '');
}

export function getUrlPort({ port, protocol }: URL): number {
  return Number(port || DEFAULT_PORTS[protocol]);
}

/** Reads a variable by its lower-case name, which takes precedence over the upper-case one, as in curl and Python. */
export function readProxyVariable(environment: EnvironmentVariables, name: string): string | undefined {
  return (environment[name] ?? environment[name.toUpperCase()])?.trim();
}

/** Parses `[http[s]://][USER:PASSWORD@]HOST[:PORT]`. Returns undefined for anything else. */
export function parseProxyUrl(text: string): URL | undefined {
  const full = text.includes('://') ? text : `http://${text}`;
  if (!URL.canParse(full)) return undefined;
  const url = new URL(full);
  // An unencoded "/", "?" or "#" in a password ends the host early, and would make the user's name the host.
  return /^https?:$/.test(url.protocol) && url.pathname + url.search + url.hash === '/' ? url : undefined;
}

/**
 * Returns the proxy for a URL, or undefined for a direct connection. The result may contain a password.
 * @throws A plain `Error` that names an invalid variable, without its value
 */
export function selectProxy(url: URL, environment: EnvironmentVariables = process.env): URL | undefined {
  const name = VARIABLES_BY_SCHEME[url.protocol]?.find((one) => readProxyVariable(environment, one) !== undefined);
  const text = name && readProxyVariable(environment, name);
  if (!text || listProxyExceptions(environment).some((entry) => matchesException(url, entry))) return undefined;
  const proxy = parseProxyUrl(text);
  // A proxy on another machine would connect to its own loopback interface.
  if (isLoopbackHost(getBareHostname(url)) && !(proxy && isLoopbackHost(proxy.hostname))) return undefined;
  if (proxy !== undefined) return proxy;
  throw new Error(
    `the variable ${name.toUpperCase()} must have the form http://HOST:PORT or http://USER:PASSWORD@HOST:PORT, with a percent-encoded password`,
  );
}

export function listProxyExceptions(environment: EnvironmentVariables): string[] {
  return readProxyVariable(environment, 'no_proxy')?.match(/[^\s,]+/g) ?? [];
}

function matchesException(url: URL, entry: string): boolean {
  const [, pattern = entry, port] = /^(\[.*\]|[^:]*):(\d+)$/.exec(entry) ?? [];
  if (port !== undefined && Number(port) !== getUrlPort(url)) return false;
  const host = getBareHostname(url);
  if (addressRangeSchema.safeParse(pattern).success) return isAddressInRanges(host, [parseCidr(pattern)]);
  return pattern === '*' || `.${host}`.endsWith(`.${pattern.toLowerCase().replace(/^\*?\.|\.$/g, '')}`);
}

/** Returns a URL's credentials as the value of an authorization header, if it has any. */
export function getBasicAuthorization({ username, password }: URL): string | undefined {
  if (username === '' && password === '') return undefined;
  return `Basic ${Buffer.from(percentDecoded(`${username}:${password}`)).toString('base64')}`;
}
