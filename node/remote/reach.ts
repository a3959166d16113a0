/**
 * Which hosts this node fetches from for its users. Whoever names a URL lets the node speak in her place, from inside its
 * own network: only public addresses may be reached, and what the administrator names besides. Pure; who asks has
 * resolved the name, connects to those addresses and to no other, and asks again at every redirect.
 */
import ipaddr from 'ipaddr.js';
import { z } from 'zod';
import { addressRange, isAmong, parseCidr } from '../../protocol/runtime/addresses.js';

const HOST_NAME = /^(?=.{1,253}$)[a-z0-9_]([a-z0-9_-]*[a-z0-9_])?(\.[a-z0-9_]([a-z0-9_-]*[a-z0-9_])?)*$/i;

/** A host that may be reached whatever its address: by name, by address, or a range of addresses. */
export const privateHost = z.union([
  addressRange,
  z.string().regex(HOST_NAME, 'must be the name of a host, an address or a range of addresses'),
]);

/** Why a host is not reached; undefined: it may be. `addresses`: all that its name stands for. */
export function refusalOf(
  privateHosts: readonly string[],
  host: string,
  addresses: readonly string[],
): string | undefined {
  if (addresses.length === 0) return `${host} has no address`;
  const names = privateHosts.filter((one) => !addressRange.safeParse(one).success);
  if (names.some((name) => name.toLowerCase() === host.toLowerCase())) return undefined;
  const ranges = privateHosts.filter((one) => addressRange.safeParse(one).success).map(parseCidr);
  // One address is enough: which of them is used is not for the answer of a name server to decide.
  const isRefused = addresses.some((address) => !isPublic(address) && !isAmong(address, ranges));
  return isRefused ? `${host} is in a private network, which this node does not fetch from` : undefined;
}

/** All that is given out for the whole internet so far: an old form of IPv4 in IPv6 is outside of it. */
const GLOBAL_IPV6 = parseCidr('2000::/3');
/** Where machines of a cloud ask it for their own settings, though the address is a public one. */
const OF_CLOUDS: ReadonlySet<string> = new Set(['168.63.129.16']);

/** An IPv4 address in an IPv6 one counts as what it stands for. What is reserved for whatever purpose is not public. */
function isPublic(address: string): boolean {
  if (!ipaddr.isValid(address)) return false;
  const meant = ipaddr.process(address);
  if (meant.range() !== 'unicast' || OF_CLOUDS.has(meant.toString())) return false;
  return meant.kind() === 'ipv4' || isAmong(address, [GLOBAL_IPV6]);
}

/** The host of a URL as name servers and sockets take it. */
export function hostOf({ hostname }: URL): string {
  return hostname.replace(/^\[|\]$/g, '').replace(/\.$/, '');
}

/** Takes http and https; undefined for anything else. */
export function webUrl(text: string, base?: URL): URL | undefined {
  const url = fileUrl(text, base);
  return url?.protocol === 'ftp:' ? undefined : url;
}

/** Parses the URL of a file on an http, https or ftp server. Returns undefined for anything else. */
export function fileUrl(text: string, base?: URL): URL | undefined {
  if (!URL.canParse(text.trim(), base?.href)) return undefined;
  const url = new URL(text.trim(), base);
  return /^(https?|ftp):$/.test(url.protocol) && url.hostname !== '' ? url : undefined;
}

/** As people may see it: what was meant for the server alone is left out. */
export function shownUrl(url: URL): string {
  return `${url.host}${url.pathname}`.slice(0, 200);
}
