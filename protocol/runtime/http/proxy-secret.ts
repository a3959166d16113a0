/**
 * Recognises the reverse proxy by a secret header, because every program on the proxy's machine shares its address. The
 * options hold only the secret's hash, so that neither the configuration nor a backup reveals it.
 */
import { createHash } from 'node:crypto';
import type { IncomingMessage, Server } from 'node:http';
import { Socket } from 'node:net';
import { z } from 'zod';
import { isAddressInRanges, isLoopbackHost, parseCidr } from '../addresses.js';
import { defineLiveOption } from '../config/config.js';
import type { Logger } from '../logging/logger.js';

export const PROXY_SECRET_HEADER = 'x-galaxy-proxy-secret';

export const PROXY_SECRET_OPTIONS = {
  trustedProxySecretHash: defineLiveOption(
    z
      .string()
      .regex(/^[0-9a-f]{64}$/, 'must be a SHA-256 hash of 64 lower-case hexadecimal digits')
      .nullable(),
    null,
    'The SHA-256 hash of a secret that trusted proxies must send in X-Galaxy-Proxy-Secret. null: their address is enough.',
  ),
};

export interface ProxyTrustOptions {
  readonly trustedProxies: readonly string[];
  readonly trustedProxySecretHash?: string | null;
}

export function hashProxySecret(secret: string): string {
  return createHash('sha256').update(secret).digest('hex');
}

/** Whether programs on this machine can connect from a trusted address, and need no secret to pass as the proxy. */
export function isLoopbackTrusted({ trustedProxies, trustedProxySecretHash }: ProxyTrustOptions): boolean {
  const ranges = trustedProxies.map(parseCidr);
  const isTrusted =
    ['127.0.0.1', '::1'].some((address) => isAddressInRanges(address, ranges)) ||
    trustedProxies.some((range) => isLoopbackHost(range.split('/')[0] ?? ''));
  return isTrusted && !trustedProxySecretHash;
}

/**
 * Removes the secret from every request before anything else reads it, and `X-Forwarded-For` if the secret is wrong.
 * Call it after the server's other listeners are registered. `options` are read for each request.
 */
export function enforceProxySecret(server: Server, options: ProxyTrustOptions, logger: Pick<Logger, 'warn'>): void {
  let hasWarned = false;
  const screen = ({ headers, socket }: IncomingMessage) => {
    const secret = headers[PROXY_SECRET_HEADER];
    if (secret !== undefined) delete headers[PROXY_SECRET_HEADER];
    const forwardedFor = headers['x-forwarded-for'];
    // A tunnelled request comes from an authenticated peer instead of the proxy.
    if (forwardedFor === undefined || !options.trustedProxySecretHash || !(socket instanceof Socket)) return;
    // Comparing hashes takes a time that says nothing about the secret.
    if (secret !== undefined && hashProxySecret(String(secret)) === options.trustedProxySecretHash) {
      headers['x-forwarded-for'] = dropLocalClaims(String(forwardedFor));
      return;
    }
    delete headers['x-forwarded-for'];
    const address = socket.remoteAddress ?? '';
    if (hasWarned || !isAddressInRanges(address, options.trustedProxies.map(parseCidr))) return;
    hasWarned = true;
    logger.warn({ address }, 'ignored X-Forwarded-For from a trusted address without the right proxy secret');
  };
  server.prependListener('request', screen);
  // Adding the first 'upgrade' listener would stop the server from answering upgrade requests itself.
  if (server.listenerCount('upgrade') > 0) server.prependListener('upgrade', screen);
  server.once('listening', () => {
    if (!isLoopbackTrusted(options)) return;
    const remedy = 'Repeat `service install --domain`, or set trustedProxySecretHash.';
    logger.warn({ remedy }, 'programs on this machine can pass as the trusted proxy');
  });
}

/** Drops the addresses that a loopback client sent to a proxy which appends to the header, since it may be a job. */
function dropLocalClaims(forwardedFor: string): string {
  const hops = forwardedFor.split(',');
  const local = hops.findLastIndex((hop) => isLoopbackHost(hop.trim()));
  return local < 0 ? forwardedFor : hops.slice(local).join(',').trim();
}
