/** Converts between web addresses and the multiaddrs of peers' WebSockets, without loading libp2p. */
import { isIP } from 'node:net';
import { getBareHostname, getUrlPort } from '../outgoing/proxy-settings.js';

const WEB_SOCKET_ADDRESS =
  /^\/(?:ip[46]|dns[46]?)\/([\w.:-]+)\/tcp\/(\d{1,5})(\/tls)?\/ws(?:\/http-path\/([^/]+))?(?:\/p2p\/\w+)?$/;

/**
 * Returns the multiaddr of the WebSocket at an http or https URL. Only the URL's origin and path are used.
 * @throws A plain `Error` for another kind of URL
 */
export function toWebSocketAddress(url: string): string {
  const parsed = new URL(url);
  if (!/^https?:$/.test(parsed.protocol)) throw new Error('a WebSocket address needs an http or https URL');
  const host = getBareHostname(parsed);
  const family = isIP(host) === 0 ? 'dns' : `ip${isIP(host)}`;
  const tls = parsed.protocol === 'https:' ? '/tls' : '';
  const path = parsed.pathname === '/' ? '' : `/http-path/${encodeURIComponent(parsed.pathname.slice(1))}`;
  return `/${family}/${host}/tcp/${getUrlPort(parsed)}${tls}/ws${path}`;
}

/** Returns the http or https URL of a WebSocket's multiaddr, or undefined for any other address. */
export function parseWebSocketAddress(address: string): URL | undefined {
  const [, host, port, tls, path = ''] = WEB_SOCKET_ADDRESS.exec(address) ?? [];
  if (host === undefined) return undefined;
  try {
    const url = new URL(`${tls ? 'https' : 'http'}://${isIP(host) === 6 ? `[${host}]` : host}:${port}`);
    url.pathname = decodeURIComponent(path);
    return url;
  } catch {
    return undefined;
  }
}
