/**
 * Distinguishes Galaxy's web client from scripts. Some fields from version 0.1.0 are retained for scripts but omitted
 * for the client, which displays them wrongly. The caller controls the result: never use it for access control.
 */
import type { FastifyRequest } from 'fastify';

/**
 * Whether the request comes from Galaxy's web client. Falls back to `Referer`, because browsers send `Sec-Fetch-Site`
 * only over HTTPS and to localhost.
 */
export function isWebClient({ caller, headers }: Pick<FastifyRequest, 'caller' | 'headers'>): boolean {
  const hasKey = !['session', 'visitor', 'anonymous'].includes(caller.via);
  return !hasKey && (headers['sec-fetch-site'] === 'same-origin' || headers.referer !== undefined);
}
