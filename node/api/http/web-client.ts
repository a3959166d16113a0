/**
 * Distinguishes Galaxy's web client from scripts. The client gets what only its pages need, such as extra details and
 * shorter lists. The caller controls the result: never use it for access control.
 */
import type { FastifyRequest } from 'fastify';
import { PAGE_PASS_HEADER } from '../../../protocol/trust/page-pass.js';

/**
 * Whether the request comes from Galaxy's web client. Falls back to `Referer`, because browsers send `Sec-Fetch-Site`
 * only over HTTPS and to localhost.
 */
export function isWebClient({ caller, headers }: Pick<FastifyRequest, 'caller' | 'headers'>): boolean {
  if (hasKey(caller)) return false;
  return headers['sec-fetch-site'] === 'same-origin' || headers.referer !== undefined || PAGE_PASS_HEADER in headers;
}

/**
 * Whether a browser will show the response in a tab or frame. Where browsers send no `Sec-Fetch-Dest`, they still send
 * `Upgrade-Insecure-Requests` with these requests only.
 */
export function isBrowserNavigation({ caller, headers }: Pick<FastifyRequest, 'caller' | 'headers'>): boolean {
  const destination = headers['sec-fetch-dest'] ?? (headers['upgrade-insecure-requests'] ? 'document' : '');
  return !hasKey(caller) && ['document', 'iframe', 'frame', 'embed', 'object'].includes(destination);
}

function hasKey({ via }: FastifyRequest['caller']): boolean {
  return !['session', 'visitor', 'anonymous'].includes(via);
}
