/** Connects to the server of a file source by the node's address rules and proxy settings. */
import { once } from 'node:events';
import { connect, isIPv6, type Socket } from 'node:net';
import { isDomainError } from '../../../protocol/runtime/errors.js';
import {
  ForwardProxyError,
  IdleConnectionError,
  type OutgoingRoute,
  openProxyTunnel,
  tryAddresses,
} from '../../../protocol/runtime/outgoing/client.js';
import { getBareHostname, getUrlPort } from '../../../protocol/runtime/outgoing/proxy-settings.js';
import { runWithTimeout } from '../../../protocol/runtime/waiting/deadline.js';
import { fileSourceErrors } from '../../remote/errors.js';
import { findAllowedRoute } from '../../remote/route.js';
import { describeDownloadFailure } from '../../remote/transfer.js';
import type { FileSource } from './file-sources.js';
import type { FileSourceDeps } from './source-access.js';

export const CONNECT_MS = 20_000;

type HostChoice = Pick<FileSource, 'hasUserHost'>;

/** The administrator's own hosts may be on a private network. */
export function listReachableHosts(deps: FileSourceDeps, source: HostChoice, url: URL): readonly string[] {
  return source.hasUserHost ? (deps.privateHosts ?? []) : [getBareHostname(url)];
}

/** Returns undefined if `host` is not just a host. SFTP uses the scheme `ftp`, because it has no proxy variable. */
export function buildServerUrl(scheme: 'http' | 'https' | 'ftp', host: string, port: number): URL | undefined {
  const text = `${scheme}://${isIPv6(host) ? `[${host}]` : host}:${port}`;
  return (isIPv6(host) || /^[\p{L}\p{N}_.-]+$/u.test(host)) && URL.canParse(text) ? new URL(text) : undefined;
}

/** @throws `file-sources/host-rejected`, `file-sources/down` */
export function findSourceRoute(
  deps: FileSourceDeps,
  { source, uri }: { source: HostChoice; uri: string },
  url: URL,
  signal: AbortSignal,
): Promise<OutgoingRoute> {
  const privateHosts = listReachableHosts(deps, source, url);
  return findAllowedRoute(deps, url, { privateHosts, signal }).catch((cause: NodeJS.ErrnoException) => {
    signal.throwIfAborted();
    if (cause.code !== undefined) throw toConnectionError(cause, uri);
    throw fileSourceErrors('host-rejected', { uri, reason: cause.message }, { cause });
  });
}

/** Connects to one of a route's addresses, and returns the socket with a route that leads only to that address. */
export function connectByRoute(
  { clock }: FileSourceDeps,
  url: URL,
  { proxy, addresses = [getBareHostname(url)] }: OutgoingRoute,
  signal: AbortSignal,
): Promise<{ socket: Socket; route: OutgoingRoute }> {
  const port = getUrlPort(url);
  const open = async (host: string, limit: AbortSignal) => {
    limit.throwIfAborted();
    if (proxy !== undefined) return openProxyTunnel(proxy, host, port, limit);
    const socket = connect({ host, port, noDelay: true }).on('error', () => {});
    await once(socket, 'connect', { signal: limit }).catch((error: unknown) => {
      socket.destroy();
      throw limit.aborted ? limit.reason : error;
    });
    return socket;
  };
  return tryAddresses(addresses, async (host) => ({
    socket: await runWithTimeout(clock, CONNECT_MS, signal, (limit) => open(host, limit)),
    route: { proxy, addresses: [host] },
  }));
}

/** Names the cause of a failed connection or request. */
export function toConnectionError(cause: unknown, uri: string): Error {
  if (isDomainError(cause)) return cause;
  const { name, code = '' } = cause as NodeJS.ErrnoException;
  if (name === 'TimeoutError' || cause instanceof IdleConnectionError)
    return fileSourceErrors('slow', { uri, reason: 'its server did not respond' }, { cause });
  const isPermanent =
    cause instanceof ForwardProxyError
      ? (cause.status ?? 500) < 500
      : /CERT|TLS|SSL|UNABLE_TO|EPROTO/.test(String(code));
  return fileSourceErrors(isPermanent ? 'failed' : 'down', { uri, reason: describeDownloadFailure(cause) }, { cause });
}
