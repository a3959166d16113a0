/** The correlation id that follows a request from the first server that receives it to the jobs that it creates. */
import type { IncomingHttpHeaders } from 'node:http';
import { type Random, randomHex } from '../random.js';

export const REQUEST_ID_HEADER = 'x-request-id';

/** Matches UUIDs and reverse proxies' request ids, using only characters that are safe in logs, headers and pages. */
const WELL_FORMED = /^[A-Za-z0-9][\w.-]{7,63}$/;

/**
 * Returns the caller's request id if it is well formed, or generates one. Stores it in the headers, so that proxying
 * forwards it.
 */
export function ensureRequestId(headers: IncomingHttpHeaders, random: Random): string {
  const given = headers[REQUEST_ID_HEADER];
  const id = typeof given === 'string' && WELL_FORMED.test(given) ? given : randomHex(random, 6);
  headers[REQUEST_ID_HEADER] = id;
  return id;
}
