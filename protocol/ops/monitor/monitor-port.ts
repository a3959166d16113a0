/**
 * The HTTP server for `metrics.listen`. It is separate so that it responds while the main server is starting or
 * overloaded.
 */
import { once } from 'node:events';
import { createServer, type IncomingMessage, type Server } from 'node:http';
import type { AddressInfo } from 'node:net';
import { describeListenFailure, splitHostPort } from '../../runtime/p2p/listen.js';
import { healthAndMetricsEndpointErrors } from './errors.js';

export interface MetricsServerHttpResponse {
  status: number;
  headers: Record<string, string>;
  body: string;
}

const CONNECTIONS_MAX = 64;
const REQUEST_MS = 10_000;
/** Socket inactivity timeout, which disconnects clients that stop reading. */
const SOCKET_TIMEOUT_MS = 60_000;

export class MetricsHttpServer {
  private readonly server: Server;
  /** The server's URL as http://HOST:PORT, or undefined while it is not listening. */
  url: string | undefined;

  /** `respond` produces the response to each request, and must never reject. */
  constructor(
    respond: (path: string, request: IncomingMessage) => Promise<MetricsServerHttpResponse>,
    private readonly listen: string,
    private readonly listenError = (cause: unknown, address: string): unknown =>
      healthAndMetricsEndpointErrors('cannot-listen', { address, reason: describeListenFailure(cause) }, { cause }),
  ) {
    const limits = { requestTimeout: REQUEST_MS, connectionsCheckingInterval: REQUEST_MS };
    this.server = createServer(limits, async (request, response) => {
      const path = (request.url ?? '').replace(/\/?(\?.*)?$/, '');
      const { status, headers, body } = await respond(path, request);
      response.writeHead(status, headers).end(body);
    });
    this.server.maxConnections = CONNECTIONS_MAX;
    this.server.timeout = SOCKET_TIMEOUT_MS;
  }

  /**
   * Starts listening.
   * @throws `monitor/cannot-listen`
   */
  async start(): Promise<void> {
    const { host, port } = splitHostPort(this.listen);
    try {
      await once(this.server.listen({ host, port }), 'listening');
    } catch (cause) {
      throw this.listenError(cause, this.listen);
    }
    const bound = (this.server.address() as AddressInfo).port;
    this.url = `http://${host.includes(':') ? `[${host}]` : host}:${bound}`;
  }

  async stop(): Promise<void> {
    if (this.url === undefined) return;
    this.url = undefined;
    const closed = once(this.server.close(), 'close');
    this.server.closeAllConnections();
    await closed;
  }
}
