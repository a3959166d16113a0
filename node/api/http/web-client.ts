/**
 * Tells Galaxy's web client from other programs. Version 0.1.0 sent some fields that programs may rely on, but that the
 * client displays wrongly, so only the client goes without them. The caller controls the result: never decide access by it.
 */
import type { FastifyRequest } from 'fastify';

/** Browsers send `Sec-Fetch-Site` only over HTTPS and to localhost; our referrer policy lets them send `Referer` elsewhere. */
export function isWebClient({ caller, headers }: Pick<FastifyRequest, 'caller' | 'headers'>): boolean {
  const hasKey = !['session', 'visitor', 'anonymous'].includes(caller.via);
  return !hasKey && (headers['sec-fetch-site'] === 'same-origin' || headers.referer !== undefined);
}
