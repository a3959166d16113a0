/** Decides whether a copy of a log is current although its home does not answer. Pure. */
import type { LogExtent } from '../../../protocol/calls/sharing.js';
import type { Vector } from '../../../protocol/log/segment.js';

export interface Evidence {
  self: string;
  ours: Vector;
  /** The log position of each peer that answered. */
  theirs: ReadonlyMap<string, Vector>;
  /** The coordinator's answer, if it gave one. */
  extent: LogExtent | undefined;
  /** The partners that the home last announced as up to date. Undefined if no such announcement is known. */
  followers: readonly string[] | undefined;
  /** How many of the peers that the home would choose as holders did not answer, the repository included. */
  silent: number;
}

/** A safe change is at two holders, so one silent holder cannot hide it. */
const SILENT_MAX = 1;

export function isCurrent({ self, ours, theirs, extent, followers, silent }: Evidence): boolean {
  // A node that hears nobody cannot know whether the home went on without it.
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

function isEmpty(vector: Vector): boolean {
  return Object.keys(vector).length === 0;
}
