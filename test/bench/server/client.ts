/** An HTTP client for any Galaxy server. It sends the API key only to the given origin, and keeps it out of errors. */
import { createHash, randomUUID } from 'node:crypto';
import { createReadStream, statSync } from 'node:fs';
import { Agent as HttpAgent, type IncomingMessage, request as requestHttp } from 'node:http';
import { Agent as HttpsAgent, request as requestHttps } from 'node:https';
import { basename } from 'node:path';
import type { Readable } from 'node:stream';
import { pipeline } from 'node:stream/promises';
import { z } from 'zod';
import { sleep, startDeadline, systemClock } from '../../../protocol/runtime/clock.js';

const JSON_BYTES_MAX = 64 * 2 ** 20;
const REDIRECTS_MAX = 5;
const MESSAGE_CHARS_MAX = 500;
/** Polls pause for this share of the time waited, which limits both the server's load and the measuring error. */
const POLL_SHARE = 0.03;
const POLL_MS_MIN = 5;
/** Idle connections are closed before Galaxy's web server closes them, after 2 s, which could fail a request. */
const KEEP_ALIVE = { keepAlive: true, timeout: 1000 };

interface Request {
  method: string;
  path: string;
  headers?: Record<string, string | number>;
  body?: string | AsyncIterable<string | Buffer>;
}

export class GalaxyStatusError extends Error {
  constructor(
    readonly status: number,
    message: string,
  ) {
    super(message);
  }
}

export interface GalaxyClientOptions {
  url: string;
  key: string;
  /** The deadline of each request and each wait. */
  timeoutMs: number;
  signal?: AbortSignal | undefined;
}

export class GalaxyClient {
  /** The server's address with its path prefix, and without a final slash. */
  readonly base: string;
  private readonly httpAgent = new HttpAgent(KEEP_ALIVE);
  private readonly httpsAgent = new HttpsAgent(KEEP_ALIVE);

  constructor(readonly options: GalaxyClientOptions) {
    const url = URL.canParse(options.url) ? new URL(options.url) : undefined;
    // The message does not quote the address, which may be a misplaced key.
    if (!url || !/^https?:$/.test(url.protocol) || url.username || url.password || url.search) {
      throw new Error('The address must look like https://galaxy.example.org/PREFIX, without a password or query.');
    }
    if (!/^[!-~]+$/.test(options.key)) {
      throw new Error('The API key is missing or malformed. Set GALAXY_API_KEY, or give the key after the address.');
    }
    this.base = url.origin + url.pathname.replace(/(\/api)?\/*$/, '');
  }

  get<T>(schema: z.ZodType<T>, path: string, headers: Record<string, string> = {}): Promise<T> {
    return this.requestJson(schema, { method: 'GET', path, headers }, this.options.signal);
  }

  /** An interrupt does not abort a request that was sent, because its response names what must be removed. */
  post<T>(schema: z.ZodType<T>, path: string, json: object): Promise<T> {
    this.options.signal?.throwIfAborted();
    const headers = { 'content-type': 'application/json' };
    return this.requestJson(schema, { method: 'POST', path, headers, body: JSON.stringify(json) }, undefined);
  }

  async delete(path: string): Promise<void> {
    await this.request({ method: 'DELETE', path }, this.options.signal, readJson);
  }

  /** Streams a multipart form with one file. */
  postFile<T>(schema: z.ZodType<T>, path: string, fields: Record<string, string>, file: string): Promise<T> {
    const boundary = randomUUID();
    const startPart = (name: string) => `--${boundary}\r\ncontent-disposition: form-data; name="${name}"`;
    const before = [
      ...Object.entries(fields).map(([name, value]) => `${startPart(name)}\r\n\r\n${value}\r\n`),
      `${startPart('files_0|file_data')}; filename="${basename(file)}"\r\ncontent-type: application/octet-stream\r\n\r\n`,
    ].join('');
    const after = `\r\n--${boundary}--\r\n`;
    async function* parts() {
      yield before;
      yield* createReadStream(file, { highWaterMark: 2 ** 20 });
      yield after;
    }
    const headers = {
      'content-type': `multipart/form-data; boundary=${boundary}`,
      'content-length': Buffer.byteLength(before + after) + statSync(file).size,
    };
    return this.requestJson(schema, { method: 'POST', path, headers, body: parts() }, this.options.signal);
  }

  download<T>(dataset: string, extension: string, read: (content: Readable) => Promise<T>): Promise<T> {
    return this.read(`/api/datasets/${dataset}/display?to_ext=${extension}`, read);
  }

  /** Passes a response of any type to `read`. */
  read<T>(path: string, read: (content: Readable) => Promise<T>): Promise<T> {
    return this.request({ method: 'GET', path }, this.options.signal, read);
  }

  /** Polls until `check` returns a value. */
  async poll<T>(what: string, check: () => Promise<T | false | undefined>): Promise<T> {
    for (const start = systemClock.monotonic(); ;) {
      const result = await check();
      if (result) return result;
      const waitedMs = systemClock.monotonic() - start;
      if (waitedMs > this.options.timeoutMs) throw new Error(this.describeTimeout(what));
      await sleep(systemClock, Math.max(POLL_MS_MIN, waitedMs * POLL_SHARE), this.options.signal);
    }
  }

  /** Makes a server's text safe to print: short, and without the key or control characters. */
  printable(text: string): string {
    return text
      .replaceAll(this.options.key, '[key]')
      .replace(/\p{Cc}+/gu, ' ')
      .slice(0, MESSAGE_CHARS_MAX);
  }

  private describeTimeout(what: string): string {
    return `${what} did not finish within ${this.options.timeoutMs / 1000} s. If the server is busy, raise --timeout.`;
  }

  private async requestJson<T>(schema: z.ZodType<T>, request: Request, signal: AbortSignal | undefined): Promise<T> {
    const parsed = schema.safeParse(await this.request(request, signal, readJson));
    if (parsed.success) return parsed.data;
    throw new Error(
      `The response to ${request.method} ${this.base}${request.path} is not Galaxy's. Check the address and its prefix.`,
    );
  }

  private async request<T>(
    request: Request,
    signal: AbortSignal | undefined,
    read: (response: Readable) => Promise<T>,
  ): Promise<T> {
    const what = `${request.method} ${this.base}${request.path}`;
    const deadline = startDeadline(systemClock, this.options.timeoutMs, signal);
    try {
      let url = new URL(this.base + request.path);
      for (let redirects = 0; ; redirects++) {
        const response = await this.send(url, request, deadline.signal);
        const { statusCode = 0, statusMessage = '', headers } = response;
        if (statusCode < 300) return await read(response);
        const reason = z.object({ err_msg: z.string() }).safeParse(await readJson(response)).data?.err_msg;
        if (statusCode >= 400 || headers.location === undefined) {
          throw new GalaxyStatusError(
            statusCode,
            `${what} failed with ${statusCode}: ${this.printable(reason ?? statusMessage)}`,
          );
        }
        url = new URL(headers.location, url);
        // Only downloads follow redirects, for example to an object store.
        if (read === readJson || redirects === REDIRECTS_MAX) {
          throw new Error(`it redirects to ${url.origin}${url.pathname}. If you trust that server, use its address.`);
        }
      }
    } catch (error) {
      signal?.throwIfAborted();
      if (error instanceof GalaxyStatusError) throw error;
      if (deadline.signal.aborted) throw new Error(this.describeTimeout(what));
      const { message, code = '' } = error as NodeJS.ErrnoException;
      throw new Error(`${what} failed: ${this.printable(message || code)}`, { cause: error });
    } finally {
      deadline.cancel();
    }
  }

  private send(url: URL, request: Request, signal: AbortSignal): Promise<IncomingMessage> {
    const { method, body } = request;
    const credentials = url.origin === new URL(this.base).origin ? { 'x-api-key': this.options.key } : {};
    const headers = { 'user-agent': 'distributed-galaxy-bench', ...request.headers, ...credentials };
    return new Promise((resolve, reject) => {
      const outgoing =
        url.protocol === 'https:'
          ? requestHttps(url, { method, headers, signal, agent: this.httpsAgent })
          : requestHttp(url, { method, headers, signal, agent: this.httpAgent });
      outgoing.on('error', reject).once('response', (response) => {
        // A server that rejects an upload early may never read the rest.
        response.once('end', () => outgoing.writableEnded || outgoing.destroy());
        resolve(response);
      });
      if (typeof body === 'object') pipeline(body, outgoing).catch(reject);
      else outgoing.end(body);
    });
  }
}

/** Returns undefined for a body that is not JSON, such as a proxy's error page. */
async function readJson(response: Readable): Promise<unknown> {
  let text = '';
  for await (const part of response.setEncoding('utf8')) {
    text += part;
    if (text.length > JSON_BYTES_MAX) throw new Error('the response is too large');
  }
  try {
    return JSON.parse(text);
  } catch {
    return undefined;
  }
}

export async function hashContent(content: AsyncIterable<Buffer> | Iterable<string>): Promise<string> {
  const hash = createHash('sha256');
  for await (const part of content) hash.update(part);
  return hash.digest('hex');
}
