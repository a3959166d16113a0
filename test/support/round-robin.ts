/** A proxy that imitates round-robin DNS: each request goes to the next machine, with its `Host` header unchanged. */
import { once } from 'node:events';
import { createServer, request as send } from 'node:http';
import type { AddressInfo } from 'node:net';
import { pipeline } from 'node:stream';

export class RoundRobinProxy {
  url = '';
  machines: string[] = [];
  /** Total size of all request and response bodies. */
  bytes = 0;
  private turn = 0;

  private readonly server = createServer((request, response) => {
    const count = (chunk: Buffer) => {
      this.bytes += chunk.length;
    };
    const { method, url: path, headers } = request;
    const machine = this.machines[this.turn++ % this.machines.length] as string;
    const upstream = send(machine, { method, path, headers, agent: false }, (upstreamResponse) => {
      response.writeHead(upstreamResponse.statusCode ?? 502, upstreamResponse.headers);
      pipeline(upstreamResponse.on('data', count), response, () => {});
    });
    request.on('data', count).pipe(upstream.on('error', () => response.destroy()));
  });

  async start(address: string): Promise<void> {
    await once(this.server.listen(0, address), 'listening');
    this.url = `http://${address}:${(this.server.address() as AddressInfo).port}`;
  }

  stop(): void {
    this.server.close().closeAllConnections();
  }
}
