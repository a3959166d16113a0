/** Derives this server's base URL from request headers. It is client-controlled, so return it only to that client. */
import type { FastifyRequest } from 'fastify';
import { cookieOptions } from './cookies.js';
import { apiErrors } from './errors.js';

/**
 * Returns the base URL that the client used, without a trailing slash.
 * @throws `api/bad-parameter`
 */
export function getRequestBaseUrl(request: FastifyRequest, publicUrl: string | null): string {
  const { host, 'x-forwarded-host': forwarded } = request.headers;
  const named = typeof forwarded === 'string' ? forwarded : host;
  const address = `${cookieOptions(request, publicUrl).secure ? 'https' : 'http'}://${named}`;
  if (!URL.canParse(address))
    throw apiErrors('bad-parameter', { parameter: 'Host', reason: 'is not a valid host name' });
  return address;
}
