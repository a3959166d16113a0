/** When a node must not delete blobs. */

import type { DrainState } from '../drain/drain.js';

/** A member whose network client has not started cannot ask its peers, and must not decide as if it were standalone. */
export function isDeletionPaused(node: { drain: DrainState; isMember: boolean; isAlone: boolean }): boolean {
  return node.drain !== 'serving' || (node.isMember && node.isAlone);
}
