/**
 * Parses IP addresses and ranges, and finds a request's client address behind reverse proxies. Both programs share this
 * code, so that they interpret `X-Forwarded-For` identically.
 */
import { isIP } from 'node:net';
import ipaddr from 'ipaddr.js';
import { z } from 'zod';
import { defineErrors } from './errors.js';

const addressErrors = defineErrors('address', {
  'bad-range': {
    kind: 'bad-request',
    say: '"{text}" is not an address range: {reason}.',
    mend: 'Use CIDR notation, for example 192.0.2.0/24 or 2001:db8::/32.',
  },
});

export interface IpAddress {
  bits: 32 | 128;
  value: bigint;
}

export interface Cidr extends IpAddress {
  prefix: number;
}

/**
 * Parses an IPv4 or IPv6 address, ignoring any zone. IPv4-mapped addresses become IPv4. Returns undefined if invalid.
 */
export function parseIpAddress(text: string): IpAddress | undefined {
  if (text.length > 64) return undefined;
  const bare = (text.startsWith('[') && text.endsWith(']') ? text.slice(1, -1) : text).split('%')[0] as string;
  // ipaddr.js alone would also accept octal, hexadecimal and short forms of IPv4, such as 0177.1.
  if (isIP(bare) === 0) return undefined;
  // ipaddr.js reads ::a.b.c.d as ::ffff:a.b.c.d, which is a different address. An explicit zero group prevents that.
  const bytes = ipaddr.process(bare.replace(/^::(?=\d+\.)/, '0::')).toByteArray();
  return { bits: bytes.length === 4 ? 32 : 128, value: bytes.reduce((sum, byte) => (sum << 8n) | BigInt(byte), 0n) };
}

/**
 * Parses `ADDRESS/PREFIX` or a single address.
 * @throws `address/bad-range`
 */
export function parseCidr(text: string): Cidr {
  const [addressText, prefixText, ...more] = text.split('/');
  const address = parseIpAddress(addressText ?? '');
  if (address === undefined || more.length > 0) {
    throw addressErrors('bad-range', { text, reason: 'it does not begin with an IPv4 or IPv6 address' });
  }
  if (prefixText === undefined) return { ...address, prefix: address.bits };
  const written = /^\d{1,3}$/.test(prefixText) ? Number(prefixText) : Number.NaN;
  // A mapped range (::ffff:192.0.2.0/120) counts its prefix from the IPv6 address.
  const prefix = addressText?.includes(':') && address.bits === 32 ? written - 96 : written;
  if (Number.isNaN(prefix) || prefix < 0 || prefix > address.bits) {
    throw addressErrors('bad-range', { text, reason: `the prefix must be a number from 0 to ${address.bits}` });
  }
  return { ...address, prefix };
}

/** Schema for an option that holds an IP address or CIDR range. */
export const addressRangeSchema = z
  .string()
  .refine(isCidr, 'must be an IP address or CIDR range, for example 192.0.2.0/24 or 2001:db8::/32');

function isCidr(text: string): boolean {
  try {
    parseCidr(text);
    return true;
  } catch {
    return false;
  }
}

/** Whether the text is a valid IP address in one of the ranges. */
export function isAddressInRanges(text: string, ranges: readonly Cidr[]): boolean {
  const address = ranges.length === 0 ? undefined : parseIpAddress(text);
  return address !== undefined && ranges.some((range) => cidrContains(range, address));
}

export function cidrContains(cidr: Cidr, address: IpAddress): boolean {
  if (cidr.bits !== address.bits) return false;
  const shift = BigInt(cidr.bits - cidr.prefix);
  return cidr.value >> shift === address.value >> shift;
}

/**
 * Returns the client's IP address: the rightmost address in `X-Forwarded-For` that is not a trusted proxy. Anything
 * further left could be forged.
 */
export function resolveClientAddress(
  remote: string,
  forwardedFor: string | string[] | undefined,
  trusted: readonly Cidr[],
): string {
  const isTrusted = (text: string): boolean => isAddressInRanges(text, trusted);
  if (forwardedFor === undefined || !isTrusted(remote)) return remote;
  const hops = String(forwardedFor)
    .split(',')
    .map((hop) => hop.trim());
  let nearest = remote;
  for (let index = hops.length - 1; index >= 0; index--) {
    const hop = hops[index] as string;
    if (parseIpAddress(hop) === undefined) return nearest;
    nearest = hop;
    if (!isTrusted(hop)) return hop;
  }
  return nearest;
}

/** Returns the key that identifies a client machine: its IPv4 address or IPv6 /64. Other text is returned unchanged. */
export function getClientIpOrSubnet(address: string): string {
  const parsed = parseIpAddress(address);
  if (parsed === undefined) return address;
  return parsed.bits === 32 ? String(parsed.value) : `${parsed.value >> 64n}/64`;
}

/** Whether a host name or address is loopback, for which plain HTTP is allowed. */
export function isLoopbackHost(host: string): boolean {
  if (host === 'localhost' || host.endsWith('.localhost')) return true;
  const address = parseIpAddress(host);
  if (address === undefined) return false;
  return address.bits === 32 ? address.value >> 24n === 127n : address.value === 1n;
}

/** Whether this is an address of the public Internet, and not a private, loopback or reserved one. */
export function isPublicAddress(text: string): boolean {
  return parseIpAddress(text) !== undefined && ipaddr.process(normaliseIpAddress(text)).range() === 'unicast';
}

/** A valid address without brackets and zone. An IPv4 address that is mapped into IPv6 becomes plain IPv4. */
export function normaliseIpAddress(text: string): string {
  return ipaddr.process(text.replace(/^\[|\]$|%.*/g, '')).toString();
}
