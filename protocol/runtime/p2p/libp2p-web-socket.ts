/**
 * Carries libp2p connections over WebSockets, in the format of libp2p's own WebSocket transport. That library is not
 * used, because it cannot dial through a proxy, accept from an existing web server or pause a sender.
 */
import type { IncomingMessage } from 'node:http';
import { isIP, type Socket } from 'node:net';
import type { Duplex } from 'node:stream';
import type { MultiaddrConnection } from '@libp2p/interface';
import { AbstractMultiaddrConnection, type AbstractMultiaddrConnectionInit, type SendResult } from '@libp2p/utils';
import { type Multiaddr, multiaddr } from '@multiformats/multiaddr';
import type { Uint8ArrayList } from 'uint8arraylist';
import { WebSocket, WebSocketServer } from 'ws';
import { getErrorMessage } from '../errors.js';
import { connectToServer } from '../outgoing/client.js';
import { silentLibp2pLogger } from './libp2p-node.js';

/** Noise messages are at most 64 KiB. The limit also applies before the peer has been authenticated. */
const MESSAGE_BYTES_MAX = 256 * 1024;
const SOCKET_OPTIONS = { maxPayload: MESSAGE_BYTES_MAX, perMessageDeflate: false };
const CERTIFICATE_ERROR = /CERT|SELF_SIGNED|UNABLE_TO_(VERIFY_LEAF|GET_ISSUER)/;

const handshakes = new WebSocketServer({ ...SOCKET_OPTIONS, noServer: true, clientTracking: false });

/** Opens the WebSocket at `url`, through the proxy that the environment names. */
export async function dialWebSocket(
  url: URL,
  remoteAddr: Multiaddr,
  signal: AbortSignal,
): Promise<MultiaddrConnection> {
  try {
    const socket = await connectToServer(url, signal);
    return await new Promise((resolve, reject) => {
      const webSocket = new WebSocket(url, { ...SOCKET_OPTIONS, createConnection: () => socket });
      const fail = (error: unknown) => {
        signal.removeEventListener('abort', onAbort);
        reject(error);
        webSocket.terminate();
        socket.destroy();
      };
      const onAbort = () => fail(signal.reason);
      signal.addEventListener('abort', onAbort, { once: true });
      webSocket.on('error', fail);
      webSocket.once('unexpected-response', (_request, { statusCode }) => fail(new Error(describeStatus(statusCode))));
      webSocket.once('open', () => {
        signal.removeEventListener('abort', onAbort);
        resolve(new WebSocketConnection(webSocket, socket, { remoteAddr, direction: 'outbound' }));
      });
      if (signal.aborted) onAbort();
    });
  } catch (cause) {
    signal.throwIfAborted();
    throw new Error(`the WebSocket at ${url.href} failed, because ${describeFailure(cause)}`, { cause });
  }
}

/** Completes an HTTP upgrade. A malformed handshake gets status 400, and `accept` is then not called. */
export function completeWebSocketUpgrade(
  { request, socket, head }: { request: IncomingMessage; socket: Duplex; head: Buffer },
  clientAddress: string | undefined,
  accept: (connection: MultiaddrConnection) => void,
): void {
  const { remoteAddress = '', remotePort = 0 } = socket as Partial<Socket>;
  const host = (clientAddress ?? remoteAddress).replace(/^::ffff:(?=\d+\.)|%.*$/g, '');
  const ip = isIP(host) === 0 ? '/ip4/0.0.0.0' : `/ip${isIP(host)}/${host}`;
  const remoteAddr = multiaddr(`${ip}/tcp/${remotePort}/ws`);
  handshakes.handleUpgrade(request, socket, head, (webSocket) =>
    accept(new WebSocketConnection(webSocket, socket, { remoteAddr, direction: 'inbound' })),
  );
}

class WebSocketConnection extends AbstractMultiaddrConnection {
  constructor(
    private readonly webSocket: WebSocket,
    /** The underlying socket, whose writes `coalesceSocketWrites` joins. */
    readonly socket: Duplex,
    init: Pick<AbstractMultiaddrConnectionInit, 'remoteAddr' | 'direction'>,
  ) {
    super({ ...init, log: silentLibp2pLogger, maxMessageSize: MESSAGE_BYTES_MAX });
    webSocket.on('message', (data: Buffer) => this.onData(data));
    webSocket.on('error', (error) => this.abort(error));
    webSocket.once('close', () => this.onTransportClosed());
    socket.on('drain', () => this.safeDispatchEvent('drain'));
  }

  sendData(data: Uint8ArrayList): SendResult {
    // Without compression, `ws` writes straight to the socket, so the socket's backpressure applies.
    this.webSocket.send(data.subarray());
    return { sentBytes: data.byteLength, canSendMore: !this.socket.writableNeedDrain };
  }

  async sendClose(): Promise<void> {
    this.webSocket.close();
    this.socket.end(() => this.socket.destroy());
  }

  sendReset(): void {
    this.webSocket.terminate();
  }

  sendPause(): void {
    this.webSocket.pause();
  }

  sendResume(): void {
    this.webSocket.resume();
  }
}

function describeStatus(status = 0): string {
  const hint = status >= 500 ? '' : '; its reverse proxy may not forward WebSockets';
  return `the server responded with HTTP status ${status}${hint}`;
}

function describeFailure(error: unknown): string {
  const { code = '' } = error as NodeJS.ErrnoException;
  const message = getErrorMessage(error instanceof AggregateError ? error.errors[0] : error);
  if (!CERTIFICATE_ERROR.test(code)) return code === '' ? message : `the connection failed (${message})`;
  return `its certificate is not trusted (${message}); a private authority must be named in NODE_EXTRA_CA_CERTS`;
}
