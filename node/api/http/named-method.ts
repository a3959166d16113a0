/**
 * Some proxies let only GET and POST through. TUS clients behind one name the method they mean in a header, and that of
 * the request says nothing then. Obeyed where it is a part of the protocol: for uploads.
 */
import type { IncomingMessage } from 'node:http';
import { UPLOAD_PATH } from '../../data/uploads/uploads.js';

const METHODS = new Set(['POST', 'PATCH', 'HEAD', 'DELETE', 'OPTIONS']);

/** Before anything looks at the request: who may call, and which route it is, depends on the method. */
export function obeyNamedMethod(request: IncomingMessage): void {
  const named = request.headers['x-http-method-override'];
  if (typeof named !== 'string' || !request.url?.startsWith(UPLOAD_PATH)) return;
  const method = named.trim().toUpperCase();
  if (METHODS.has(method)) request.method = method;
}
