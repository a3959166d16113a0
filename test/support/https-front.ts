/**
 * Gives test servers host names of their own with HTTPS, so that they share no cookies, and puts a slow link in front
 * of them. Every name under `.test` resolves to one loopback address, in the browser and in the programs.
 */
import { execFileSync } from 'node:child_process';
import { once } from 'node:events';
import { readFileSync, writeFileSync } from 'node:fs';
import { createServer as createPlainServer, type IncomingMessage, request, type ServerResponse } from 'node:http';
import { createServer } from 'node:https';
import type { AddressInfo } from 'node:net';
import { join } from 'node:path';
import { pipeline } from 'node:stream';
import { setTimeout as sleep } from 'node:timers/promises';

const TRICKLE_BYTES_PER_MS = 100;
const USUAL_BYTES_PER_MS = 20_000;

export interface TestNames {
  address: string;
  tls: { key: Buffer; cert: Buffer };
  /** The command prefix with which a program resolves the names and trusts their certificate. */
  launcher: string[];
}

export function createTestNames(folder: string, address: string, names: readonly string[]): TestNames {
  const [key, cert, resolver] = [join(folder, 'key.pem'), join(folder, 'cert.pem'), join(folder, 'resolver.cjs')];
  const subject = ['-subj', '/CN=test', '-addext', `subjectAltName=${names.map((name) => `DNS:${name}`).join(',')}`];
  const newKey = ['-newkey', 'ec', '-pkeyopt', 'ec_paramgen_curve:P-256', '-nodes', '-keyout', key];
  execFileSync('openssl', ['req', '-x509', ...newKey, '-out', cert, ...subject], { stdio: 'ignore' });
  writeFileSync(
    resolver,
    `const dns = require('node:dns');
for (const api of [dns, dns.promises]) {
  const { lookup } = api;
  api.lookup = (name, ...rest) => lookup(name.endsWith('.test') ? '${address}' : name, ...rest);
}
require('node:module').syncBuiltinESMExports();`,
  );
  return {
    address,
    tls: { key: readFileSync(key), cert: readFileSync(cert) },
    launcher: ['env', `NODE_EXTRA_CA_CERTS=${cert}`, `NODE_OPTIONS=--require=${resolver}`],
  };
}

/** A client's connection to all servers. It can keep an upload at a chosen point until the test lets it go on. */
export class SlowLink {
  /** The ids of the uploads for which chunks were sent. */
  readonly uploads = new Set<string>();
  /** The offsets at which chunks began, in order. */
  readonly offsets: number[] = [];
  private stall: { at: number | 'claim'; reached(): void; over: PromiseWithResolvers<void> } | undefined;

  /**
   * Resolves once an upload has reached the offset `at` and only trickles, or once the request that makes datasets of
   * the uploads is held back.
   */
  stallAt(at: number | 'claim'): Promise<void> {
    this.uploads.clear();
    this.offsets.length = 0;
    return new Promise((reached) => {
      this.stall = { at, reached, over: Promise.withResolvers() };
    });
  }

  resume(): void {
    this.stall?.over.resolve();
    this.stall = undefined;
  }

  async admit({ url }: IncomingMessage): Promise<void> {
    if (url !== '/api/tools/fetch' || this.stall?.at !== 'claim') return;
    this.stall.reached();
    await this.stall.over.promise;
  }

  async *carry(incoming: IncomingMessage): AsyncGenerator<Buffer> {
    const body = incoming.iterator({ destroyOnReturn: false });
    if (incoming.method !== 'PATCH') return yield* body;
    let offset = Number(incoming.headers['upload-offset']);
    this.uploads.add(String(incoming.url?.split('/').at(-1)));
    this.offsets.push(offset);
    for await (const part of body) {
      yield part;
      offset += part.length;
      const isStalled = typeof this.stall?.at === 'number' && offset >= this.stall.at;
      if (isStalled) this.stall?.reached();
      await sleep(part.length / (isStalled ? TRICKLE_BYTES_PER_MS : USUAL_BYTES_PER_MS));
    }
  }
}

/** A streaming reverse proxy, which answers 502 while its server is down. Without a name, it serves plain HTTP. */
export class TestFront {
  url = '';
  /** The server's own URL. */
  target = '';
  private port = 0;
  private readonly server;

  constructor(
    private readonly names: TestNames,
    private readonly name: string | undefined,
    private readonly link: SlowLink,
  ) {
    const pass = (incoming: IncomingMessage, response: ServerResponse) => void this.pass(incoming, response);
    this.server = name === undefined ? createPlainServer(pass) : createServer(names.tls, pass);
    this.server.requestTimeout = 0;
  }

  /** Listens, after a stop on the same port as before. */
  async start(): Promise<void> {
    if (this.server.listening) return;
    await once(this.server.listen(this.port, this.names.address), 'listening');
    this.port = (this.server.address() as AddressInfo).port;
    this.url = `${this.name === undefined ? `http://${this.names.address}` : `https://${this.name}`}:${this.port}`;
  }

  stop(): void {
    this.server.close().closeAllConnections();
  }

  private async pass(incoming: IncomingMessage, response: ServerResponse): Promise<void> {
    await this.link.admit(incoming);
    if (response.destroyed) return;
    if (this.target === '') return void response.writeHead(502).end();
    const headers = { ...incoming.headers, 'x-forwarded-proto': this.name === undefined ? 'http' : 'https' };
    const upstream = request(this.target, { method: incoming.method, path: incoming.url, headers }, (answer) => {
      if (response.destroyed) return void answer.destroy();
      const { connection: _connection, 'keep-alive': _keepAlive, ...passed } = answer.headers;
      response.writeHead(answer.statusCode ?? 502, passed).flushHeaders();
      pipeline(answer, response, () => {});
    });
    upstream.on('error', () => {
      if (!response.headersSent) response.writeHead(502).end();
      incoming.resume();
    });
    response.once('close', () => upstream.writableFinished || upstream.destroy());
    pipeline(this.link.carry(incoming), upstream, () => incoming.resume());
  }
}
