/** Marks a response that lacks a part. A header does that, because Galaxy's clients rely on the status and the body. */
import type { FastifyReply } from 'fastify';
import type { IncompleteAnswerMarker } from '../../data/sharing/access.js';
import type { ApiCaller } from './context.js';

const INCOMPLETE_HEADER = 'x-galaxy-incomplete';

export function createIncompleteMarker(reply: FastifyReply): IncompleteAnswerMarker {
  return (cause) => void reply.header(INCOMPLETE_HEADER, cause);
}

/** Returns the first items, and marks the response if there are more. Pass only items that the caller may see. */
export function limitList<T>(caller: ApiCaller, items: readonly T[], max: number): T[] {
  if (items.length > max) caller.markIncomplete?.('limit');
  return items.slice(0, max);
}

/** Whether an administrator's list must leave out an account, because a proxy could read it. Marks the response if so. */
export function withholdFromProxy(caller: ApiCaller, account: string): boolean {
  const isForbidden = caller.hasForbiddenProxy?.(account) ?? false;
  if (isForbidden) caller.markIncomplete?.('proxied');
  return isForbidden;
}
