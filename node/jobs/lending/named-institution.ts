/** Decides whether a job that the routing rules send to another institution can ever go there. No I/O. */
import type { JobRecord } from '../../../protocol/account/records.js';
import { NOT_YET_REGISTERED } from '../../../protocol/placement/decisions.js';
import type { JobSlotLenderCandidate } from './choice.js';
import { checkLentCommandReproducible, type JobOffloadCheckDeps } from './lendable.js';

/** Returns the nodes of an institution. They are asked regardless of their reported load, which may be out of date. */
export function listInstitutionNodes(
  peers: readonly JobSlotLenderCandidate[],
  institution: string,
): JobSlotLenderCandidate[] {
  return peers
    .filter(({ name, state }) => name === institution && state !== 'revoked' && state !== 'drained')
    .map((peer) => ({ ...peer, spareCores: peer.spareCores || 1 }));
}

/** Returns why none of the institution's `nodes` will ever accept the job, if so. */
export function findLastingObstacle(
  deps: JobOffloadCheckDeps,
  job: JobRecord,
  nodes: readonly JobSlotLenderCandidate[],
  whyNotPlaced: (peer: string) => string | undefined,
): string | undefined {
  const reasons = nodes.map(({ peerId }) => whyNotPlaced(peerId));
  const isForbidden = reasons.every((reason) => reason !== undefined && !reason.endsWith(NOT_YET_REGISTERED));
  return (isForbidden ? reasons[0] : undefined) ?? checkLentCommandReproducible(deps, job);
}
