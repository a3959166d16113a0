/**
 * The interface through which a drain calls the coordinator, implemented in peers/handover-client.ts. Every call can be
 * retried.
 */
import type {
  AcceptedLeftoverCount,
  DrainInventoryComparisonResponse,
  DrainInventoryItem,
  DrainTerms,
} from '../../../protocol/calls/handover.js';
import type { AssignedHomeNode } from '../homes/hand-over.js';

export interface UnderReplicatedDrainItem {
  kind: DrainInventoryItem['kind'];
  id: string;
  reason: string;
}

export interface UnderReplicatedDataSummary {
  objects: number;
  bytes: number;
  /** The first items that have too few copies. The list may be shorter than the total in `objects`. */
  first: UnderReplicatedDrainItem[];
}

/**
 * The coordinator's drain operations. Each throws `drain/away` if the coordinator is unreachable, and `handover/…` or
 * `directory/…` if it rejects the call.
 */
export interface CoordinatorDrainApi {
  /** Whether the coordinator is currently reachable. */
  reachable(): boolean;
  /** Returns the number of copies that a drain would require now, and the number of other serving failure domains. */
  terms(signal: AbortSignal): Promise<DrainTerms>;
  announce(
    acceptCopies: number | undefined,
    signal: AbortSignal,
  ): Promise<{ copies: number; domains: number; accounts: number }>;
  /** Has the account's next home copy its log, and waits briefly. Returns whether the handover may proceed. */
  prepare(account: string, signal: AbortSignal): Promise<boolean>;
  rehome(account: string, signal: AbortSignal): Promise<AssignedHomeNode>;
  inventory(page: number, items: readonly DrainInventoryItem[], last: boolean, signal: AbortSignal): Promise<number>;
  /**
   * Asks the coordinator to verify that holders have this draining node's logs and blobs, and returns the progress. A
   * higher `round` rechecks items that lacked copies.
   */
  compare(root: string, round: number, signal: AbortSignal): Promise<DrainInventoryComparisonResponse>;
  /**
   * Asks the coordinator for the signed drain receipt, once the copies of this node's logs and blobs are verified.
   * @throws `handover/not-compared`
   */
  receipt(root: string, accepted: AcceptedLeftoverCount[], signal: AbortSignal): Promise<string>;
  cancel(signal: AbortSignal): Promise<void>;
}
