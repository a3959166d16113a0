/** Decides which responses both programs compress (docs/design/decisions/146-response-policy.md). */
import type { IncomingHttpHeaders } from 'node:http';

const COMPRESSED_TYPES = /^(application\/([\w.-]+\+)?json|text\/(html|javascript))(;|$)/;
/** A response with one of these is a file, whose length, offsets and validator must stay those of its bytes. */
const FILE_HEADERS = ['accept-ranges', 'content-disposition', 'content-length', 'content-range', 'etag'];
/** Every page that carries the CSRF token has this name beside it. */
const CSRF_TOKEN_NAME = 'session_csrf_token';

export interface ResponseFacts {
  request: { method: string; headers: IncomingHttpHeaders };
  headers: Record<string, unknown>;
  /** A text, a buffer or a stream. */
  payload: unknown;
}

export function mayCompressResponse({ request, headers, payload }: ResponseFacts): boolean {
  const type = String(headers['content-type']);
  if (request.method === 'HEAD' || !COMPRESSED_TYPES.test(type)) return false;
  if (FILE_HEADERS.some((name) => name in headers)) return false;
  // A compressed answer's length gives away its content to a site that can choose part of the request (BREACH).
  if (['cross-site', 'same-site'].includes(String(request.headers['sec-fetch-site']))) return false;
  return !type.startsWith('text/html') || (typeof payload === 'string' && !payload.includes(CSRF_TOKEN_NAME));
}

/** The options of a route whose answers have a secret. */
export const UNCOMPRESSED = { compress: false } as const;

/** Leaves one response as it is, for a route that has a secret in only some of its answers. */
export function keepUncompressed(request: { headers: IncomingHttpHeaders }): void {
  request.headers['x-no-compression'] = '1';
}

/** The options of `@fastify/compress`, which must be registered before the routes. */
export const COMPRESSION_OPTIONS = { encodings: ['gzip' as const], globalDecompression: false };

/** An `onSend` hook. It runs before those that `@fastify/compress` adds to each route. */
export function applyResponsePolicy(
  request: ResponseFacts['request'],
  reply: { getHeaders(): ResponseFacts['headers'] },
  payload: unknown,
  done: () => void,
): void {
  const isAsked = request.headers['accept-encoding'] !== undefined;
  if (isAsked && !mayCompressResponse({ request, headers: reply.getHeaders(), payload })) keepUncompressed(request);
  done();
}
