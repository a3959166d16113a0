/** This Galaxy as the caller names it: for answers to nobody but the caller. */
import type { FastifyRequest } from 'fastify';
import { cookieOptions } from './auth.js';
import { apiErrors } from './errors.js';

/** Without a slash at its end. Errors: `api/bad-parameter`. */
export function requestAddress(request: FastifyRequest, publicUrl: string | null): string {
  const { host, 'x-forwarded-host': forwarded } = request.headers;
  const named = typeof forwarded === 'string' ? forwarded : host;
  const address = `${cookieOptions(request, publicUrl).secure ? 'https' : 'http'}://${named}`;
  if (!URL.canParse(address)) throw apiErrors('bad-parameter', { parameter: 'Host', reason: 'is no name of a host' });
  return address;
}
