/**
 * Keeps the web client's files at the gateway, so that each new browser does not pull them from its node again. A file
 * is served only in place of the node that supplied it, and only until that node restarts. Equal bytes are kept once.
 */
import { hash } from 'node:crypto';
import type { IncomingMessage, OutgoingHttpHeaders, ServerResponse } from 'node:http';
import { LruCache } from '../../protocol/runtime/lru-cache.js';
import type { HttpProxyOutcome } from '../../protocol/wire/http-proxy.js';
import type { PeerRecord } from '../members/peer.js';

const MiB = 2 ** 20;
/** These files need no sign-in, and do not change while a node runs. */
const CACHED_URLS =
  /^\/static\/(dist\/(\d[\d.]{0,20}\/)?[\w.-]{1,100}(\?v=[\w.-]{1,40})?|galaxy-node\/page\.[0-9a-f]{20}\.js)$/;
const FILE_BYTES_MAX = 16 * MiB;
const CACHE_BYTES_MAX = 64 * MiB;
const ENTRIES_MAX = 20_000;
/** Number of responses that are copied at the same time. Each takes memory until its browser has received it. */
const FILLING_MAX = 16;
const KEPT_HEADERS = [
  ...['cache-control', 'content-encoding', 'content-security-policy', 'content-type', 'etag', 'last-modified'],
  ...['accept-ranges', 'referrer-policy', 'vary', 'x-content-type-options', 'x-galaxy-node'],
];

type CachedRequest = Pick<IncomingMessage, 'method' | 'url' | 'headers'>;

/** Returns the key of a request to this node, or undefined if its answer is not cached. */
function getFileCacheKey(
  { method, url = '', headers }: CachedRequest,
  { peerId, last }: Pick<PeerRecord, 'peerId' | 'last'>,
): string | undefined {
  if (method !== 'GET' || !CACHED_URLS.test(url) || headers.range !== undefined || last === undefined) return undefined;
  return `${peerId} ${last.bootNonce} ${url} ${hash('sha1', String(headers['accept-encoding']))}`;
}

export class GatewayFileCache {
  private readonly entries = new LruCache<string, { headers: OutgoingHttpHeaders; digest: string }>(ENTRIES_MAX);
  private readonly bodies = new LruCache<string, Buffer>(CACHE_BYTES_MAX, (body) => body.length);
  private readonly filling = new Set<string>();

  /** Answers a request for this node from the cache, or else with `proxy`, whose response it may keep. */
  serve(
    request: CachedRequest,
    response: ServerResponse,
    node: PeerRecord,
    proxy: () => Promise<HttpProxyOutcome>,
  ): Promise<HttpProxyOutcome> {
    const key = getFileCacheKey(request, node);
    if (key === undefined) return proxy();
    if (this.sendCached(key, request, response)) return Promise.resolve({ kind: 'answered' });
    const fill = (body: IncomingMessage) => this.fill(key, body, response.getHeaders());
    response.once('pipe', fill);
    // Another node may answer after a failure, and its file must not be kept under this key.
    return proxy().finally(() => response.off('pipe', fill));
  }

  private sendCached(key: string, request: CachedRequest, response: ServerResponse): boolean {
    const entry = this.entries.get(key);
    const body = entry && this.bodies.get(entry.digest);
    if (entry === undefined || body === undefined) return false;
    const { headers } = entry;
    if (headers.etag !== undefined && request.headers['if-none-match'] === headers.etag)
      response.writeHead(304, headers).end();
    else response.writeHead(200, { ...headers, 'content-length': body.length }).end(body);
    return true;
  }

  /** Copies a node's response while it is passed on, and keeps it if it arrives whole. */
  private fill(key: string, response: IncomingMessage, passed: OutgoingHttpHeaders): void {
    const isPublic = response.statusCode === 200 && /^public\b/.test(String(passed['cache-control']));
    if (!isPublic || this.filling.has(key) || this.filling.size >= FILLING_MAX) return;
    this.filling.add(key);
    const chunks: Buffer[] = [];
    let size = 0;
    response.on('data', (chunk: Buffer) => {
      size += chunk.length;
      if (size < FILE_BYTES_MAX) chunks.push(chunk);
    });
    response.once('end', () => {
      if (size >= FILE_BYTES_MAX) return;
      const body = Buffer.concat(chunks);
      const digest = hash('sha256', body);
      const headers = Object.fromEntries(Object.entries(passed).filter(([name]) => KEPT_HEADERS.includes(name)));
      this.bodies.getOrMake(digest, () => body);
      this.entries.set(key, { headers, digest });
    });
    response.once('close', () => this.filling.delete(key));
  }
}
