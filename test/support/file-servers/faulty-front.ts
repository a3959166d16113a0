/** An HTTP server in front of a WebDAV or S3 server, which can make that server appear full, stuck or broken. */
import { once } from 'node:events';
import { createServer, request as forward, type IncomingMessage, type ServerResponse } from 'node:http';
import type { AddressInfo } from 'node:net';

/** Returns true if it has taken over the request. Otherwise the real server gets it. */
export type HttpFault = (request: IncomingMessage, response: ServerResponse) => boolean;

/** Responds to uploads as a WebDAV server does whose quota is used up (RFC 4918, 11.5). */
export const FULL_FAULT: HttpFault = (request, response) => {
  if (request.method !== 'PUT') return false;
  request.resume().on('end', () => response.writeHead(507).end());
  return true;
};

/** Never responds to uploads. */
export const STUCK_FAULT: HttpFault = (request) => request.method === 'PUT';

export interface FaultyFront {
  url: string;
  fault: HttpFault | undefined;
  /** The method and path of each request. */
  requests: string[];
  stop(): Promise<void>;
}

export async function startFaultyFront(serverUrl: string): Promise<FaultyFront> {
  const server = createServer((request, response) => {
    const { method, url: path, headers } = request;
    front.requests.push(`${method} ${path}`);
    if (front.fault?.(request, response)) return;
    const outgoing = forward(serverUrl, { method, path, headers, agent: false }, (reply) => {
      response.writeHead(reply.statusCode ?? 502, reply.headers);
      reply.on('error', () => response.destroy()).pipe(response);
    });
    request.on('error', () => outgoing.destroy()).pipe(outgoing.on('error', () => response.destroy()));
  });
  await once(server.listen(0, '127.0.0.1'), 'listening');
  const front: FaultyFront = {
    url: `http://127.0.0.1:${(server.address() as AddressInfo).port}`,
    fault: undefined,
    requests: [],
    async stop() {
      server.close().closeAllConnections();
    },
  };
  return front;
}
