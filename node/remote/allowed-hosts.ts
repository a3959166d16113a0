/**
 * Decides which hosts this node may download from, to prevent server-side request forgery. Only public addresses and
 * hosts that the administrator lists are allowed. route.ts applies these rules, and callers must use it again
 * after every redirect.
 */
import ipaddr from 'ipaddr.js';
import { z } from 'zod';
import { addressRangeSchema, isAddressInRanges, parseCidr } from '../../protocol/runtime/addresses.js';

export { getBareHostname } from '../../protocol/runtime/outgoing/proxy-settings.js';

const HOST_NAME = /^(?=.{1,253}$)[a-z0-9_]([a-z0-9_-]*[a-z0-9_])?(\.[a-z0-9_]([a-z0-9_-]*[a-z0-9_])?)*$/i;

/** Schema of an allowed private host: a host name, an IP address or an address range. */
export const allowedPrivateHostSchema = z.union([
  addressRangeSchema,
  z.string().regex(HOST_NAME, 'must be a host name, an IP address or an address range'),
]);

/** Returns why a host must not be contacted, or undefined if it may be. `addresses` are all of its IP addresses. */
export function checkDownloadHost(
  privateHosts: readonly string[],
  host: string,
  addresses: readonly string[],
): string | undefined {
  if (addresses.length === 0) return `${host} has no IP address`;
  if (isListedHostName(privateHosts, host)) return undefined;
  const ranges = privateHosts.filter((one) => addressRangeSchema.safeParse(one).success).map(parseCidr);
  // Reject the host if any address is private, because the connection could use any of them.
  const isRefused = addresses.some((address) => !isPublic(address) && !isAddressInRanges(address, ranges));
  return isRefused ? `${host} is in a private network, which this node does not fetch from` : undefined;
}

export function isListedHostName(privateHosts: readonly string[], host: string): boolean {
  return privateHosts.some((one) => one.toLowerCase() === host.toLowerCase());
}

/** The global unicast IPv6 range. It excludes the deprecated IPv4-compatible addresses. */
const GLOBAL_IPV6 = parseCidr('2000::/3');
/** Cloud metadata endpoints whose addresses are in public ranges. */
const CLOUD_METADATA_ADDRESSES: ReadonlySet<string> = new Set(['168.63.129.16']);

/** Whether an address is public, meaning not in any reserved range. IPv4-mapped IPv6 addresses are checked as IPv4. */
function isPublic(address: string): boolean {
  if (!ipaddr.isValid(address)) return false;
  const parsed = ipaddr.process(address);
  if (parsed.range() !== 'unicast' || CLOUD_METADATA_ADDRESSES.has(parsed.toString())) return false;
  return parsed.kind() === 'ipv4' || isAddressInRanges(address, [GLOBAL_IPV6]);
}

/** Parses an http or https URL. Returns undefined for anything else. */
export function parseHttpUrl(text: string, base?: URL): URL | undefined {
  const url = parseDownloadUrl(text, base);
  return url?.protocol === 'ftp:' ? undefined : url;
}

/** Parses the URL of a file on an http, https or ftp server. Returns undefined for anything else. */
export function parseDownloadUrl(text: string, base?: URL): URL | undefined {
  if (!URL.canParse(text.trim(), base?.href)) return undefined;
  const url = new URL(text.trim(), base);
  return /^(https?|ftp):$/.test(url.protocol) && url.hostname !== '' ? url : undefined;
}

/** Formats a URL for messages, omitting credentials and the query. */
export function formatRedactedUrl(url: URL): string {
  return `${url.host}${url.pathname}`.slice(0, 200);
}
