/**
 * The real HTTP doors in a simulated world: the coordinator's gateway and the nodes' API, with the tunnel between them on the
 * simulated network. Nothing listens on a port. Worlds go without them unless they ask, because building routes is most of a start.
 */
import { type IncomingMessage, type RequestOptions, request, type Server } from 'node:http';
import { duplexPair } from 'node:stream';
import { text } from 'node:stream/consumers';
import cookies from '@fastify/cookie';
import { fastify } from 'fastify';
import { buildHttp } from '../../coordinator/http/server.js';
import { createDoors } from '../../node/app/http.js';
import { Lifecycle } from '../../protocol/runtime/lifecycle.js';
import { Gone } from './machine.js';
import type { World } from './world.js';

// At its first use the plugin imports a module, for which the time of a world would not wait.
await fastify().register(cookies);

/** One request over a pair of streams in memory. */
export function requestAt(server: Server, options: RequestOptions, body: string): Promise<IncomingMessage> {
  const [near, far] = duplexPair();
  server.emit('connection', Object.assign(far, { remoteAddress: '127.0.0.1' }));
  return new Promise((resolve, reject) => {
    request({ ...options, createConnection: () => near }, resolve)
      .on('error', reject)
      .end(body);
  });
}

export class Web {
  private gateway: Server | undefined;

  /** To be made before the world's machines start. */
  constructor({ coordinator, nodes }: World) {
    coordinator.createDoor = (deps, options) => {
      const app = buildHttp(deps, options);
      this.gateway = app.server;
      return { address: `http://${options.listen}`, start: async () => void (await app.ready()) };
    };
    for (const node of nodes) {
      node.createDoors = async (deps) => {
        // This lifecycle is never started, so the web client is not downloaded.
        const lifecycle = new Lifecycle({ log: deps.core.runtime.logger });
        const { app, httpServer } = await createDoors({ ...deps, core: { ...deps.core, lifecycle } });
        await app.ready();
        return {
          start: async () => ({ url: `http://${deps.core.options.listen}`, host: node.address, port: 8080 }),
          stop: async () => {},
          httpServer: Object.defineProperty(httpServer, 'listening', { value: true }),
        };
      };
    }
  }

  /** As a script does it at the network's address: once, with an API key. */
  async post(path: string, key: string, body: object): Promise<unknown> {
    if (this.gateway === undefined) throw new Error('the coordinator has not started');
    const headers = { 'x-api-key': key, 'content-type': 'application/json' };
    const answer = await requestAt(this.gateway, { method: 'POST', path, headers }, JSON.stringify(body));
    const said = await text(answer);
    if (answer.statusCode !== 200) throw new Gone(`${answer.statusCode} ${said}`);
    return JSON.parse(said);
  }
}
