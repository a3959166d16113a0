/** The one name of a request, from the first program that sees it to the jobs that it makes. */
import type { IncomingHttpHeaders } from 'node:http';
import { type Random, randomHex } from '../random.js';

export const REQUEST_ID_HEADER = 'x-request-id';

/** It fits UUIDs and the ids of reverse proxies, and can do no harm in a log, a header or a page. */
const WELL_FORMED = /^[A-Za-z0-9][\w.-]{7,63}$/;

/** Keeps a caller's id if it is well formed, else makes one. It is written into the headers, so a proxy passes it on. */
export function settleRequestId(headers: IncomingHttpHeaders, random: Random): string {
  const given = headers[REQUEST_ID_HEADER];
  const id = typeof given === 'string' && WELL_FORMED.test(given) ? given : randomHex(random, 6);
  headers[REQUEST_ID_HEADER] = id;
  return id;
}
