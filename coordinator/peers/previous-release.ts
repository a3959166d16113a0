/**
 * The values that the coordinator sends or stores only because version 0.6.0 expects them. This release does not read
 * them, and the next one empties this file. One more stored value is in `save` of repository/rebuild.ts, a lower layer.
 */

import { DRAIN_INVENTORY_ITEMS_MAX } from '../../protocol/calls/handover.js';

export const FIELDS_FOR_PREVIOUS_RELEASE = {
  /** A node of 0.6.0 turns off failover to temporary homes while any member's status lacks this. */
  peerStatus: { readsGuests: true },
  /** A coordinator of 0.6.0 builds that status from the stored record, after a takeover or a downgrade. */
  peerRecord: { readsGuests: true },
  /** A node of 0.6.0 would otherwise limit its drain to a million items. */
  drainTerms: { itemsMax: DRAIN_INVENTORY_ITEMS_MAX },
  /** A node of 0.6.0 would otherwise report that the sessions at the network's address remain. */
  endedSessions: { sessionsEnded: true },
} as const;
