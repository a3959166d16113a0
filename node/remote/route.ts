/**
 * Applies the address rules to a URL, and chooses how to reach its server. A name server must not be able to give one
 * answer to the check and another to the connection, so the route normally consists of the checked addresses.
 */
import { lookup } from 'node:dns/promises';
import { isIP } from 'node:net';
import type { OutgoingRoute } from '../../protocol/runtime/outgoing/client.js';
import { getBareHostname, selectProxy } from '../../protocol/runtime/outgoing/proxy-settings.js';
import { raceWithAbortSignal, runWithTimeout } from '../../protocol/runtime/waiting/deadline.js';
import { checkDownloadHost, isListedHostName } from './allowed-hosts.js';
import type { UrlDownloadDeps, UrlDownloadOptions } from './transfer.js';

/** Where a firewall drops DNS queries, the system's own timeout would delay every request. */
const OPTIONAL_LOOKUP_MS = 3000;
/** Names that cannot be public: those without a domain, and those in a domain for local use. */
const LOCAL_NAME = /^[^.]*$|\.(localhost|localdomain|local|internal|intranet|private|lan|home|corp|arpa|)$/;

export const PROXY_RESOLVES_ADVICE =
  'the administrator can list the host in uploads.privateHosts or set GALAXY_PROXY_RESOLVES';

/** @throws A plain `Error` if the host must not be contacted */
export async function findAllowedRoute(
  { clock, resolve = addressesOf, environment = process.env }: UrlDownloadDeps,
  url: URL,
  { privateHosts, signal }: Pick<UrlDownloadOptions, 'privateHosts' | 'signal'>,
): Promise<OutgoingRoute> {
  const host = getBareHostname(url);
  const proxy = selectProxy(url, environment);
  const check = (addresses: string[]) => {
    const rejection = checkDownloadHost(privateHosts, host, addresses);
    if (rejection !== undefined) throw new Error(rejection);
    return addresses;
  };
  const lookUp = (limit: AbortSignal) => raceWithAbortSignal(resolve(host), limit);
  signal.throwIfAborted();
  if (isIP(host)) {
    check([host]);
    return { proxy };
  }
  if (proxy === undefined) return { addresses: check(await lookUp(signal)) };
  if (isListedHostName(privateHosts, host)) return { proxy };

  const isTls = url.protocol === 'https:';
  const { GALAXY_PROXY_RESOLVES: resolves } = environment;
  const mayProxyResolve = !LOCAL_NAME.test(host) && (resolves === 'all' || (resolves === 'https' && isTls));
  const lookedUp = mayProxyResolve ? runWithTimeout(clock, OPTIONAL_LOOKUP_MS, signal, lookUp) : lookUp(signal);
  const addresses = await lookedUp.catch(() => undefined);
  signal.throwIfAborted();
  if (addresses !== undefined) check(addresses);
  else if (!mayProxyResolve) {
    throw new Error(
      `this node cannot look up ${host} to check that it is public; if the name is correct, ${PROXY_RESOLVES_ADVICE}`,
    );
  }
  // With TLS the proxy gets the name, which its own filters need. A different server would fail the certificate check.
  return isTls || mayProxyResolve ? { proxy } : { proxy, addresses };
}

async function addressesOf(host: string): Promise<string[]> {
  return (await lookup(host, { all: true })).map(({ address }) => address);
}
