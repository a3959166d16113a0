/**
 * Opens a file on an FTP server, in binary and passive mode. The data connection always goes to the address of the
 * control connection, which has passed the address rules.
 */
import { isIP } from 'node:net';
import { unescape as percentDecoded } from 'node:querystring';
import { PassThrough } from 'node:stream';
import { Client, enterPassiveModeIPv6, type FTPContext, FTPError, type FTPResponse } from 'basic-ftp';
import { connectForPassiveTransfer, parsePasvResponse } from 'basic-ftp/dist/transfer.js';
import { raceWithAbortSignal } from '../../protocol/runtime/waiting/deadline.js';
import {
  DOWNLOAD_IDLE_TIMEOUT_MS,
  type DownloadRange,
  describeDownloadFailure,
  type OpenDownloadConnection,
  REMOTE_FILE_CHANGED_MESSAGE,
  TransientDownloadError,
} from './transfer.js';

const DEFAULT_PORT = 21;
const ADDRESSES_MAX = 4;
const REPLY_CHARS_MAX = 200;

/** Opens an FTP transfer. `addresses` are the host's IP addresses, already checked by `resolveAllowedHostAddresses`. */
export async function openFtp(
  url: URL,
  addresses: readonly string[],
  span: DownloadRange,
  signal: AbortSignal,
): Promise<OpenDownloadConnection> {
  if (span.to !== undefined) throw new Error('a part of a file can be fetched only over http or https');
  const { user, password, path } = partsOf(url);
  const client = new Client(DOWNLOAD_IDLE_TIMEOUT_MS);
  client.prepareTransfer = (ftp) => enterPassiveMode(ftp, signal);
  const close = () => {
    signal.removeEventListener('abort', close);
    client.close();
  };
  signal.addEventListener('abort', close);
  let file: Pick<OpenDownloadConnection, 'size' | 'version'>;
  try {
    await connect(client, addresses, Number(url.port || DEFAULT_PORT), signal);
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

/** Tries IPv4 first, because a machine without an IPv6 route may notice that only after a timeout. */
async function connect(client: Client, addresses: readonly string[], port: number, signal: AbortSignal): Promise<void> {
  let failure: unknown;
  for (const address of [...addresses].sort((a, b) => isIP(a) - isIP(b)).slice(0, ADDRESSES_MAX)) {
    signal.throwIfAborted();
    try {
      await client.connect(address, port);
      return;
    } catch (error) {
      failure ??= error;
      client.close();
    }
  }
  throw failure;
}

/**
 * Ignores the host in a PASV reply, as curl does. The library would either trust that host or refuse the transfer, but
 * servers behind NAT often name their internal address.
 */
async function enterPassiveMode(ftp: FTPContext, signal: AbortSignal): Promise<FTPResponse> {
  const host = ftp.socket.remoteAddress;
  if (host === undefined) throw new Error('its server closed the connection');
  const connected = async () => {
    let reply = await ifSupported(enterPassiveModeIPv6(ftp));
    if (reply === undefined) {
      reply = await ftp.request('PASV');
      await connectForPassiveTransfer(host, parsePasvResponse(reply.message).port, ftp);
    }
    // Closing the client does not reach a data socket that is still connecting.
    if (ftp.closed) ftp.dataSocket = undefined;
    return reply;
  };
  return raceWithAbortSignal(connected(), signal);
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
