/**
 * A SOCKS5 proxy (RFC 1928, RFC 1929) on loopback for one rclone process. rclone then resolves no name and opens no
 * connection itself, so redirects, FTP's data connections and changing DNS answers all meet the node's address check.
 */
import { randomBytes, timingSafeEqual } from 'node:crypto';
import { once } from 'node:events';
import { type AddressInfo, createServer, type Socket } from 'node:net';
import { pipeline } from 'node:stream';
import type { OutgoingRoute } from '../../../../protocol/runtime/outgoing/client.js';
import { getBareHostname, getUrlPort } from '../../../../protocol/runtime/outgoing/proxy-settings.js';
import { runWithTimeout } from '../../../../protocol/runtime/waiting/deadline.js';
import { fileSourceErrors } from '../../../remote/errors.js';
import type { RemoteFileSource } from '../file-sources.js';
import type { FileSourceDeps } from '../source-access.js';
import {
  buildServerUrl,
  CONNECT_MS,
  connectByRoute,
  findSourceRoute,
  toConnectionError,
} from '../source-connection.js';

const CONNECTIONS_MAX = 64;
const USER = 'galaxy';
const SOCKS = { version: 5, byPassword: 2, connect: 1, ipv4: 1, name: 3, succeeded: 0, notAllowed: 2 };
const TLS_HANDSHAKE = 0x16;

export class CheckingProxy {
  /** Why a connection was last rejected or failed. rclone itself learns only that it did. */
  failure: Error | undefined;
  private readonly password = randomBytes(24).toString('hex');
  private readonly closing = new AbortController();
  private readonly sockets = new Set<Socket>();
  private readonly server = createServer({ allowHalfOpen: true, noDelay: true }, (socket) => {
    this.serve(this.track(socket)).catch(() => socket.destroy());
  });
  /** FTP's data connections must reach the same machine as its control connection. */
  private pinnedRoute: OutgoingRoute | undefined;

  constructor(
    private readonly deps: FileSourceDeps,
    private target: { source: RemoteFileSource; uri: string; url: URL },
  ) {}

  /** Returns `USER:PASSWORD@HOST:PORT`. The password keeps other programs on this machine out. */
  async start(): Promise<string> {
    this.server.maxConnections = CONNECTIONS_MAX;
    await once(this.server.listen(0, '127.0.0.1'), 'listening');
    this.server.on('error', () => {});
    return `${USER}:${this.password}@127.0.0.1:${(this.server.address() as AddressInfo).port}`;
  }

  /** Starts another request of the same process, which further failures name. */
  beginRequest(uri: string): void {
    this.failure = undefined;
    this.target = { ...this.target, uri };
  }

  stop(): void {
    this.closing.abort();
    this.server.close();
    for (const socket of this.sockets) socket.destroy();
  }

  private track(socket: Socket): Socket {
    this.sockets.add(socket);
    if (this.closing.signal.aborted) socket.destroy();
    return socket.on('error', () => {}).on('close', () => this.sockets.delete(socket));
  }

  private async serve(client: Socket): Promise<void> {
    const { clock } = this.deps;
    const { signal } = this.closing;
    const { host, port } = await runWithTimeout(clock, CONNECT_MS, signal, (limit) => this.readRequest(client, limit));
    const reply = (code: number) => Buffer.of(SOCKS.version, code, 0, SOCKS.ipv4, 0, 0, 0, 0, 0, 0);
    const opened = await this.connect(host, port).catch((error: unknown) => {
      this.failure = toConnectionError(error, this.target.uri);
    });
    if (opened === undefined) return void client.end(reply(SOCKS.notAllowed));
    client.write(reply(SOCKS.succeeded));
    if (opened.isTls) {
      // A forward proxy resolves https names again, which is safe only because of the certificate check.
      const first = await readBytes(client, 1, signal);
      if (first[0] !== TLS_HANDSHAKE) throw new Error('expected TLS');
      opened.socket.write(first);
    }
    pipeline(client, opened.socket, () => {});
    pipeline(opened.socket, client, () => {});
  }

  private async connect(host: string, port: number): Promise<{ socket: Socket; isTls: boolean }> {
    const { url: own, uri } = this.target;
    const { signal } = this.closing;
    const isWeb = own.protocol !== 'ftp:';
    const isTls = isWeb && (port === getUrlPort(own) ? own.protocol === 'https:' : port === 443);
    // Like curl, ignore the host that an FTP server names for a data connection.
    const url = isWeb
      ? buildServerUrl(isTls ? 'https' : 'http', host, port)
      : buildServerUrl('ftp', getBareHostname(own), port);
    if (url === undefined) throw fileSourceErrors('host-rejected', { uri, reason: 'it leads to an invalid host name' });
    const allowed = this.pinnedRoute ?? (await findSourceRoute(this.deps, this.target, url, signal));
    const { socket, route } = await connectByRoute(this.deps, url, allowed, signal);
    if (!isWeb) this.pinnedRoute = route;
    return { socket: this.track(socket), isTls };
  }

  private async readRequest(client: Socket, signal: AbortSignal): Promise<{ host: string; port: number }> {
    const read = (length: number) => readBytes(client, length, signal);
    const readField = async () => read((await read(1)).readUInt8());
    if ((await read(1))[0] !== SOCKS.version || !(await readField()).includes(SOCKS.byPassword))
      throw new Error('expected SOCKS5 with a password');
    client.write(Buffer.of(SOCKS.version, SOCKS.byPassword));
    await read(1);
    await readField();
    const [given, expected] = [await readField(), Buffer.from(this.password)];
    if (given.length !== expected.length || !timingSafeEqual(given, expected)) throw new Error('wrong password');
    client.write(Buffer.of(1, SOCKS.succeeded));
    const [, command, , addressType] = await read(4);
    if (command !== SOCKS.connect) throw new Error('expected CONNECT');
    let host: string;
    if (addressType === SOCKS.name) host = (await readField()).toString();
    else if (addressType === SOCKS.ipv4) host = (await read(4)).join('.');
    else host = (await read(16)).toString('hex').replace(/.{4}(?!$)/g, '$&:');
    return { host, port: (await read(2)).readUInt16BE() };
  }
}

async function readBytes(socket: Socket, length: number, signal: AbortSignal): Promise<Buffer> {
  if (length === 0) return Buffer.alloc(0);
  for (;;) {
    const bytes: Buffer | null = socket.read(length);
    if (bytes?.length === length) return bytes;
    if (bytes !== null || !socket.readable) throw new Error('the client closed the connection');
    await once(socket, 'readable', { signal });
  }
}
