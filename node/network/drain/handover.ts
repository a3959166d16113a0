/**
 * The interface through which a drain calls the coordinator, implemented in peers/handover-client.ts. Every call can be
 * retried.
 */
import type { CompareAnswer, InventoryItem } from '../../../protocol/calls/handover.js';
import type { NewHome } from '../homes/hand-over.js';

export interface UnsafeItem {
  kind: InventoryItem['kind'];
  id: string;
  reason: string;
}

export interface Unsafe {
  objects: number;
  bytes: number;
  /** The first unsafe items. The list may be shorter than `objects`. */
  first: UnsafeItem[];
}

/**
 * The coordinator's drain operations. Each throws `drain/away` if the coordinator is unreachable, and `handover/…` or
 * `directory/…` if it rejects the call.
 */
export interface Handover {
  /** Whether the coordinator is currently reachable. */
  reachable(): boolean;
  /** Returns the number of copies that a drain would require now, and the number of other serving failure domains. */
  terms(signal: AbortSignal): Promise<{ copies: number; domains: number }>;
  announce(
    acceptCopies: number | undefined,
    signal: AbortSignal,
  ): Promise<{ copies: number; domains: number; accounts: number }>;
  rehome(account: string, signal: AbortSignal): Promise<NewHome>;
  inventory(page: number, items: readonly InventoryItem[], last: boolean, signal: AbortSignal): Promise<number>;
  /**
   * Starts verifying the inventory against the holders, and returns the progress. A higher `round` rechecks items that
   * lacked copies.
   */
  compare(root: string, round: number, signal: AbortSignal): Promise<CompareAnswer>;
  /**
   * Requests the signed receipt for a verified inventory.
   * @throws `handover/not-compared`
   */
  receipt(root: string, signal: AbortSignal): Promise<string>;
  cancel(signal: AbortSignal): Promise<void>;
}
