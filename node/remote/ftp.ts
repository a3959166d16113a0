/**
 * Opens a file on an FTP server, in binary and passive mode. The data connection always goes to the address of the
 * control connection, which has passed the address rules.
 *
 * Behind a proxy, both connections are tunnels. A proxy's own FTP gateway is not used: Squid 5 returns a web page for a
 * folder, and can crash on one.
 */

import type { Socket } from 'node:net';
import { unescape as percentDecoded } from 'node:querystring';
import { PassThrough } from 'node:stream';
import { Client, type FTPContext, FTPError, type FTPResponse } from 'basic-ftp';
import { connectForPassiveTransfer, parseEpsvResponse, parsePasvResponse } from 'basic-ftp/dist/transfer.js';
import {
  ForwardProxyError,
  isTunnelForbidden,
  type OutgoingRoute,
  openProxyTunnel,
  tryAddresses,
} from '../../protocol/runtime/outgoing/client.js';
import { getBareHostname, getUrlPort } from '../../protocol/runtime/outgoing/proxy-settings.js';
import { raceWithAbortSignal } from '../../protocol/runtime/waiting/deadline.js';
import {
  DOWNLOAD_IDLE_TIMEOUT_MS,
  type DownloadRange,
  describeDownloadFailure,
  type OpenDownloadConnection,
  REMOTE_FILE_CHANGED_MESSAGE,
  TransientDownloadError,
} from './transfer.js';

const REPLY_CHARS_MAX = 200;

/** Opens an FTP transfer. `route` comes from `findAllowedRoute`. */
export async function openFtp(
  url: URL,
  { proxy, addresses = [getBareHostname(url)] }: OutgoingRoute,
  span: DownloadRange,
  signal: AbortSignal,
): Promise<OpenDownloadConnection> {
  if (span.to !== undefined) throw new Error('a part of a file can be fetched only over http or https');
  const { user, password, path } = partsOf(url);
  const client = new Client(DOWNLOAD_IDLE_TIMEOUT_MS);
  const close = () => {
    signal.removeEventListener('abort', close);
    client.close();
  };
  signal.addEventListener('abort', close);
  let file: Pick<OpenDownloadConnection, 'size' | 'version'>;
  try {
    await tryAddresses(addresses, async (host) => {
      signal.throwIfAborted();
      client.prepareTransfer = (ftp) => raceWithAbortSignal(enterPassiveMode(ftp, host, proxy, signal), signal);
      if (proxy === undefined) await client.connect(host, getUrlPort(url));
      else await adoptConnection(client.ftp, await openProxyTunnel(proxy, host, getUrlPort(url), signal));
    });
    await client.login(user, password);
    await client.send('TYPE I');
    await ifSupported(client.send('OPTS UTF8 ON'));
    file = await describeFile(client, path);
  } catch (error) {
    close();
    throw classified(error);
  }
  if (span.version !== undefined && span.version !== file.version) {
    close();
    throw new Error(REMOTE_FILE_CHANGED_MESSAGE);
  }
  const size = file.size === undefined ? undefined : file.size - span.from;
  return { body: retrieve(client, path, span.from, signal), size, version: file.version, close };
}

/** Splits a URL as RFC 1738 says: the path is relative to the login folder, unless it begins with `%2F`. */
function partsOf(url: URL): { user: string; password: string; path: string } {
  const user = percentDecoded(url.username) || 'anonymous';
  const password = percentDecoded(url.password) || (user === 'anonymous' ? 'anonymous@' : '');
  const path = percentDecoded(url.pathname.slice(1).replace(/;type=[ai]$/i, ''));
  if (/\p{Cc}/u.test(user + password + path)) throw new Error('it contains a control character');
  if (path === '' || path.endsWith('/')) throw new Error('it points to a folder; enter the URL of each file instead');
  return { user, password, path };
}

/** Makes an open socket the control connection, and awaits the server's greeting. */
async function adoptConnection(ftp: FTPContext, socket: Socket): Promise<void> {
  ftp.socket = socket;
  await ftp.handle(undefined, (reply, task) => (reply instanceof Error ? task.reject(reply) : task.resolve(reply)));
}

/**
 * Ignores the host in a PASV reply, as curl does. The library would either trust that host or refuse the transfer, but
 * servers behind NAT often name their internal address.
 */
async function enterPassiveMode(
  ftp: FTPContext,
  host: string,
  proxy: URL | undefined,
  signal: AbortSignal,
): Promise<FTPResponse> {
  const extended = await ifSupported(ftp.request('EPSV'));
  const reply = extended ?? (await ftp.request('PASV'));
  const port = extended ? parseEpsvResponse(reply.message) : parsePasvResponse(reply.message).port;
  if (proxy === undefined) await connectForPassiveTransfer(host, port, ftp);
  else ftp.dataSocket = await openProxyTunnel(proxy, host, port, signal);
  // Closing the client does not reach a data socket that is still connecting.
  if (ftp.closed) ftp.dataSocket = undefined;
  return reply;
}

/** SIZE, MDTM and REST are extensions (RFC 3659). A transfer is resumed only if the server has all three. */
async function describeFile(client: Client, path: string): Promise<Pick<OpenDownloadConnection, 'size' | 'version'>> {
  const size = await ifSupported(client.size(path));
  const modified = await ifSupported(client.send(`MDTM ${path}`));
  const restart = await ifSupported(client.send('REST 0'));
  return { size, version: size !== undefined && modified && restart ? `${size} ${modified.message}` : undefined };
}

async function* retrieve(client: Client, path: string, from: number, signal: AbortSignal): AsyncGenerator<Buffer> {
  const data = new PassThrough({ signal });
  const confirmed = client.downloadTo(data, path, from);
  // Avoid an unhandled rejection if the reader stops early and never awaits the confirmation.
  confirmed.catch(() => {});
  try {
    yield* data;
    // The data connection ends in the same way after a failure. Only the server's reply tells the difference.
    await confirmed;
  } catch (error) {
    throw classified(error);
  }
}

/** Returns undefined if the server rejects the command permanently. */
async function ifSupported<T>(command: Promise<T>): Promise<T | undefined> {
  try {
    return await command;
  } catch (error) {
    if (error instanceof FTPError && error.code >= 500) return undefined;
    throw error;
  }
}

/** Classifies an FTP failure. 5xx replies are permanent (RFC 959, 4.2); all other failures are transient. */
function classified(cause: unknown): Error {
  if (isTunnelForbidden(cause))
    return new Error(`${cause.message}; try https:// in place of ftp://, which many archives also serve`, { cause });
  if (cause instanceof ForwardProxyError) return cause;
  const oneLine = (text: string) =>
    text
      .slice(0, REPLY_CHARS_MAX)
      .replace(/\p{Cc}+/gu, ' ')
      .replace(/\.$/, '');
  if (!(cause instanceof FTPError))
    return new TransientDownloadError(oneLine(describeDownloadFailure(cause)), { cause });
  const reason = `its server answered ${oneLine(cause.message)}`;
  return cause.code >= 500 ? new Error(reason, { cause }) : new TransientDownloadError(reason, { cause });
}
