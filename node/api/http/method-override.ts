/**
 * Supports `X-HTTP-Method-Override` on upload routes, as the TUS protocol requires for clients behind proxies that
 * allow only GET and POST.
 */
import type { IncomingMessage } from 'node:http';
import { TUS_UPLOAD_URL_PATH } from '../../data/uploads/uploads.js';

const METHODS = new Set(['POST', 'PATCH', 'HEAD', 'DELETE', 'OPTIONS']);

/** Applies `X-HTTP-Method-Override` to an upload request. Must run before routing and authentication. */
export function applyMethodOverride(request: IncomingMessage): void {
  const named = request.headers['x-http-method-override'];
  if (typeof named !== 'string' || !request.url?.startsWith(TUS_UPLOAD_URL_PATH)) return;
  const method = named.trim().toUpperCase();
  if (METHODS.has(method)) request.method = method;
}
