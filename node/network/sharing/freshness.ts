/** Decides whether the local copy of an account log is current when the account's home does not respond. */
import type { ExpectedAccountLogPositions } from '../../../protocol/calls/sharing.js';
import type { VersionVector } from '../../../protocol/log/segment.js';

export interface AccountLogFreshnessEvidence {
  self: string;
  ours: VersionVector;
  /** The version vector of each peer that responded. */
  theirs: ReadonlyMap<string, VersionVector>;
  /**
   * The positions that the account log has reached according to the coordinator. Undefined if the coordinator did not
   * respond.
   */
  extent: ExpectedAccountLogPositions | undefined;
  /** The log partners that the home node last announced as up to date. Undefined if no such announcement is known. */
  followers: readonly string[] | undefined;
  /**
   * Number of peers that did not respond, among those that the home node would choose to hold the account log
   * (including the repository).
   */
  silent: number;
}

/**
 * Maximum number of unresponsive holders when checking that a log copy is current. A safe change is on two holders, so
 * at least one of them responds.
 */
const SILENT_MAX = 1;

export function isLogCopyCurrent({
  self,
  ours,
  theirs,
  extent,
  followers,
  silent,
}: AccountLogFreshnessEvidence): boolean {
  // Without any response, this node cannot know whether the home has written more.
  if (isEmpty(ours) || (theirs.size === 0 && extent === undefined)) return false;
  const lacks = (segment: string, seq: number) => (ours[segment]?.seq ?? 0) < seq;
  if (Object.entries(extent?.segments ?? {}).some(([segment, seq]) => lacks(segment, seq))) return false;
  for (const vector of theirs.values()) {
    if (Object.entries(vector).some(([segment, { seq }]) => lacks(segment, seq))) return false;
  }
  if (extent?.isComplete) return true;
  if (followers === undefined) return silent <= SILENT_MAX;
  return followers.some((peer) => peer === self || !isEmpty(theirs.get(peer) ?? {}));
}

function isEmpty(vector: VersionVector): boolean {
  return Object.keys(vector).length === 0;
}
