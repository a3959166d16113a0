/**
 * Runs the real HTTP servers (the coordinator's gateway and the nodes' API) over the simulated network, without ports.
 * They are opt-in, because registering routes dominates startup time.
 */
import { subscribe, unsubscribe } from 'node:diagnostics_channel';
import { type IncomingMessage, type RequestOptions, request, type Server } from 'node:http';
import { duplexPair } from 'node:stream';
import { text } from 'node:stream/consumers';
import cookies from '@fastify/cookie';
import { type FastifyInstance, fastify } from 'fastify';
import { buildCoordinatorHttpApp } from '../../coordinator/http/server.js';
import { createNodeHttpServer } from '../../node/app/http.js';
import { ServiceLifecycleManager } from '../../protocol/runtime/lifecycle.js';
import { SimUnavailableError } from './machine.js';
import type { NodeMachine } from './node-machine.js';
import type { SimCluster } from './world.js';

// Preload the cookie plugin: its first use imports a module, and virtual time would not wait for that.
await fastify().register(cookies);

/** Sends one HTTP request to a server over an in-memory stream pair. */
export function sendInMemoryRequest(server: Server, options: RequestOptions, body: string): Promise<IncomingMessage> {
  const [near, far] = duplexPair();
  // The ends of a pair do not close each other, and the server would count the request as open for ever.
  near.once('close', () => far.destroy());
  server.emit('connection', Object.assign(far, { remoteAddress: '127.0.0.1' }));
  return new Promise((resolve, reject) => {
    request({ ...options, createConnection: () => near }, resolve)
      .on('error', reject)
      .end(body);
  });
}

interface SimRequestOptions {
  key: string;
  body?: object;
  headers?: Record<string, string>;
  at?: NodeMachine;
  onNode?: (header: string) => void;
}

export interface SimApiResponse {
  /** The request's method and path. */
  request: string;
  node: NodeMachine;
  status: number;
  body: unknown;
}

/** Returns the body of a 200 response. Throws `SimUnavailableError` for any other status. */
export function requireSuccessBody<T = { id: string }>({ request, status, body }: SimApiResponse): T {
  if (status !== 200) throw new SimUnavailableError(`${request}: ${status} ${JSON.stringify(body)}`);
  return body as T;
}

/**
 * Calls `build` with a filter, so that a Fastify server created before its first `await` registers only matching
 * routes.
 */
function withRoutes<T>(paths: RegExp | undefined, build: () => T): T {
  if (paths === undefined) return build();
  const filter = (message: unknown) => {
    const app = (message as { fastify: FastifyInstance }).fastify;
    for (const method of ['get', 'head', 'post', 'put', 'patch', 'delete', 'all', 'route'] as const) {
      app[method] = new Proxy(app[method], {
        apply: (add, self, args) => (paths.test(args[0].url ?? args[0]) ? Reflect.apply(add, self, args) : self),
      }) as never;
    }
  };
  subscribe('fastify.initialization', filter);
  try {
    return build();
  } finally {
    unsubscribe('fastify.initialization', filter);
  }
}

export class SimHttpServers {
  private gateway: Server | undefined;
  private readonly servers = new Map<NodeMachine, Server>();

  /** Must be constructed before the simulated machines start. */
  constructor(world: SimCluster, { routes, hasGateway = true }: { routes?: RegExp; hasGateway?: boolean } = {}) {
    if (hasGateway)
      world.coordinator.createDoor = (deps, options) => {
        const app = buildCoordinatorHttpApp(deps, options);
        this.gateway = app.server;
        return { address: `http://${options.listen}`, server: app.server, start: async () => void (await app.ready()) };
      };
    world.forEveryNode((node) => {
      node.createDoors = async (deps) => {
        // This lifecycle is never started, so the web client is not downloaded.
        const lifecycle = new ServiceLifecycleManager({ log: deps.core.runtime.logger });
        const { app, httpServer } = await withRoutes(routes, () =>
          createNodeHttpServer({ ...deps, core: { ...deps.core, lifecycle } }),
        );
        await app.ready();
        this.servers.set(node, httpServer);
        return {
          start: async () => ({ url: `http://${deps.core.options.listen}`, host: node.address, port: 8080 }),
          stop: async () => {
            if (this.servers.get(node) === httpServer) node.isServing = false;
          },
          httpServer: Object.defineProperty(httpServer, 'listening', { value: true }),
        };
      };
    });
  }

  /**
   * Sends one request to a node's own address, or else to the network's. The body of the response is parsed if it is
   * JSON.
   */
  async call(
    method: string,
    path: string,
    { key, body, at, onNode, headers: more }: SimRequestOptions,
  ): Promise<{ status: number; body: unknown; location?: string }> {
    const server = at === undefined ? this.gateway : this.servers.get(at);
    if (server === undefined) throw new Error(`${at?.name ?? 'the coordinator'} has not started`);
    const headers = { 'x-api-key': key, ...(body && { 'content-type': 'application/json' }), ...more };
    const connection = new AbortController();
    const send = async () => {
      const response = await sendInMemoryRequest(
        server,
        { method, path, headers, signal: connection.signal },
        body ? JSON.stringify(body) : '',
      );
      onNode?.(String(response.headers['x-galaxy-node']));
      const content = await text(response);
      const isJson = content !== '' && response.headers['content-type']?.includes('json');
      const { location } = response.headers;
      return {
        status: response.statusCode ?? 0,
        body: isJson ? JSON.parse(content) : content,
        ...(location && { location }),
      };
    };
    try {
      return await (at === undefined ? send() : at.ask(send));
    } catch (error) {
      connection.abort();
      throw error;
    }
  }

  /** A browser at a node's own address. It keeps cookies and follows no redirect. */
  browser(at: NodeMachine, cookies = new Map<string, string>()) {
    return (method: string, path: string, { body, referer = '' }: { body?: object; referer?: string } = {}) =>
      at.ask(async () => {
        const cookie = [...cookies].map((pair) => pair.join('=')).join('; ');
        const headers = {
          cookie,
          referer,
          'sec-fetch-site': 'same-origin',
          ...(body && { 'content-type': 'application/json' }),
        };
        const response = await sendInMemoryRequest(
          this.servers.get(at) as Server,
          { method, path, headers },
          body ? JSON.stringify(body) : '',
        );
        for (const line of response.headers['set-cookie'] ?? []) {
          const [name = '', value = ''] = line.split(/[=;]/);
          cookies.set(name, value);
        }
        return { status: response.statusCode, text: await text(response) };
      });
  }

  /** Sends a POST with an API key to the network address, without retries. */
  async post(path: string, key: string, body: object): Promise<unknown> {
    const response = await this.call('POST', path, { key, body });
    if (response.status !== 200) throw new SimUnavailableError(`${response.status} ${JSON.stringify(response.body)}`);
    return response.body;
  }
}
