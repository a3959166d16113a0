/** Passes the proxy and the private certificate authority on to other programs, under the names that they read. */
import { existsSync, readFileSync } from 'node:fs';
import { rootCertificates } from 'node:tls';
import { isLoopbackHost } from '../addresses.js';
import {
  type EnvironmentVariables,
  getUrlPort,
  listProxyExceptions,
  parseProxyUrl,
  readProxyVariable,
} from './proxy-settings.js';

/** The variables that configure this project's own outgoing requests, and those of the programs that it starts. */
const OUTGOING_VARIABLE = /^((https?|ftp|no)_proxy|GALAXY_PROXY_RESOLVES|NODE_EXTRA_CA_CERTS|SSL_CERT_FILE)$/i;
const BUNDLE_VARIABLES = [
  'SSL_CERT_FILE',
  'REQUESTS_CA_BUNDLE',
  'CURL_CA_BUNDLE',
  'GIT_SSL_CAINFO',
  'NODE_EXTRA_CA_CERTS',
];
/** The system's authorities on Debian, Red Hat and SUSE. */
const SYSTEM_BUNDLES = [
  '/etc/ssl/certs/ca-certificates.crt',
  '/etc/pki/tls/certs/ca-bundle.crt',
  '/etc/ssl/ca-bundle.pem',
  '/etc/ssl/cert.pem',
];

export function pickOutgoingVariables(environment: EnvironmentVariables): EnvironmentVariables {
  return Object.fromEntries(Object.entries(environment).filter(([name]) => OUTGOING_VARIABLE.test(name)));
}

/** Returns the valid proxy variables in both cases, because programs differ in which one they read. */
export function buildProxyVariables(
  environment: EnvironmentVariables,
  { withCredentials }: { withCredentials: boolean },
): Record<string, string> {
  const variables: Record<string, string> = {};
  const set = (name: string, value: string) => Object.assign(variables, { [name]: value, [name.toUpperCase()]: value });
  const exceptions = new Set(listProxyExceptions(environment));
  if (exceptions.has('*')) return { no_proxy: '*', NO_PROXY: '*' };
  for (const name of ['http_proxy', 'https_proxy', 'ftp_proxy']) {
    const proxy = parseProxyUrl(readProxyVariable(environment, name) ?? '');
    if (proxy === undefined) continue;
    set(name, formatProxyUrl(withCredentials ? proxy : new URL(proxy.origin)));
    if (!isLoopbackHost(proxy.hostname)) exceptions.add('localhost').add('127.0.0.1');
    set('no_proxy', [...exceptions].join(','));
  }
  return variables;
}

/** Always names the port, because curl's default for a proxy is 1080. */
export function formatProxyUrl(proxy: URL): string {
  return proxy.href.replace(/\/$/, proxy.port === '' ? `:${getUrlPort(proxy)}` : '');
}

/** Removes the credentials from the URLs in a program's output, which may quote its proxy. */
export function redactUrlCredentials(text: string): string {
  return text.replace(/:\/\/[^\s/]*@/g, '://');
}

/**
 * Returns the system's authorities followed by those in NODE_EXTRA_CA_CERTS, or undefined if there are no extra ones.
 * Other programs trust only the file that they are given, so the private authority alone would lock out public servers.
 * A minimal system has no authorities, and gets those of Node.js in any case.
 */
export function readCertificateBundle(
  environment: EnvironmentVariables,
  systemBundles = SYSTEM_BUNDLES,
): string | undefined {
  const extra = readCertificates(environment.NODE_EXTRA_CA_CERTS);
  const places = [environment.SSL_CERT_FILE, ...systemBundles];
  if (extra.length === 0 && [environment.SSL_CERT_DIR, ...places].some((one) => one && existsSync(one)))
    return undefined;
  const system = places.map(readCertificates).find((all) => all.length > 0);
  return `${[...new Set([...(system ?? rootCertificates), ...extra])].join('\n')}\n`;
}

/** Returns the variables that make OpenSSL, Go, Python, curl, git and Node.js trust the authorities in a file. */
export function buildCertificateVariables(bundleFile: string): Record<string, string> {
  return Object.fromEntries(BUNDLE_VARIABLES.map((name) => [name, bundleFile]));
}

/** Returns only the certificates of a PEM file, which may also contain a private key. */
export function readCertificates(file: string | undefined): string[] {
  try {
    return readFileSync(file ?? '', 'utf8').match(/-----BEGIN CERTIFICATE-----[^-]+-----END CERTIFICATE-----/g) ?? [];
  } catch {
    // Node.js and `doctor` both warn about an unreadable NODE_EXTRA_CA_CERTS.
    return [];
  }
}
