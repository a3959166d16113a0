/**
 * Decides which requests a node sends on to the network's address once it is no longer a member. An excluded node still
 * serves its local-only users, so a caller who is signed in here gets every error as it is.
 */
import type { FastifyRequest } from 'fastify';
import { isDomainError } from '../../../protocol/runtime/errors.js';
import type { NodeDeparture } from '../../network/own-state.js';
import { isAnonymousCaller } from './required-caller.js';

declare module 'fastify' {
  interface FastifyRequest {
    /** Why this node is no longer a member of its network, as of the start of the request. */
    departure: NodeDeparture | undefined;
  }
}

/** The errors of a lookup in the network, which can only fail again at a node that has left it. */
const NETWORK_LOOKUP_ERRORS = new Set([
  'directory/away',
  'accounts/unconfirmed',
  'sharing/unconfirmed',
  'sharing/rights-unconfirmed',
]);

const DEPARTURE_TEXTS: Record<NodeDeparture, string> = {
  revoked: 'has been removed from its network, and now serves only local-only users',
  expired: 'is no longer a member of its network, because its credential expired, and now serves only local-only users',
  drained: 'has left its network',
};

/** The sentence is public, so it omits the reason that the operator gave for a revocation. */
export function describeDeparture(nodeName: string, departure: NodeDeparture): string {
  return `This node of ${nodeName} ${DEPARTURE_TEXTS[departure]}.`;
}

/** Whether the request failed only because this node has left its network, so that a member can answer it. */
export function hasFailedByDeparture(request: FastifyRequest, error: unknown): boolean {
  if (request.departure === undefined || (request.caller && !isAnonymousCaller(request.caller))) return false;
  return isDomainError(error) && NETWORK_LOOKUP_ERRORS.has(error.code);
}
