/** Decides when a node must pause the deletion of blobs. */

import type { DrainState } from '../drain/drain.js';

/**
 * Whether blob deletion must pause: during a drain, or on a member whose network client has not started and cannot
 * query peers.
 */
export function isBlobDeletionPaused(node: { drain: DrainState; isMember: boolean; isAlone: boolean }): boolean {
  return node.drain !== 'serving' || (node.isMember && node.isAlone);
}
