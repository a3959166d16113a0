/** What the main thread (threaded-log.ts) and the repository's worker thread (log-thread-main.ts) send each other. */
import type { AccountLogSegmentKey } from '../../protocol/account/entry.js';
import type { StampedAccountRecord } from '../../protocol/account/patch.js';
import type { AccountRecordKind } from '../../protocol/account/records.js';
import type { AccountRebuildStatus } from '../../protocol/log/rebuild-monitor.js';
import type { AccountLogSegmentPosition, LogSegmentEntryBatch } from '../../protocol/log/segment.js';
import type { AccountLogOptions } from '../../protocol/log/store-account-log.js';
import type { UsageRowsRequest, UsageRowsResponse } from '../../protocol/ops/usage/collector.js';

export interface LogThreadSettings extends AccountLogOptions {
  /** The coordinator's PeerId. The worker only verifies signatures, so it gets no key. */
  coordinator: string;
}

/** The account that a call is about. Only the main thread knows which accounts are erased. */
export type AccountWithErasure = [account: string, isErased: boolean];

/** Node names by PeerId; undefined for a node that is not a member. */
export type NodeNames = Map<string, string | undefined>;

export type LogThreadCalls = {
  receive(account: AccountWithErasure, run: LogSegmentEntryBatch): Promise<AccountLogSegmentPosition>;
  records(account: AccountWithErasure, kinds: readonly AccountRecordKind[]): Promise<StampedAccountRecord[]>;
  interruptRebuilds(): void;
  unload(account: AccountWithErasure): Promise<void>;
  /** The worker caches node names. It takes `corrections` to the cache, and returns the `names` that it used. */
  readUsageRows(
    account: AccountWithErasure,
    request: UsageRowsRequest,
    corrections: NodeNames,
  ): Promise<UsageRowsResponse & { names: NodeNames }>;
};

export type LogThreadOwnerCalls = {
  blobsNeeded(blobs: readonly string[]): void;
  rebuildsChanged(status: AccountRebuildStatus | undefined): void;
  ownerOf(id: string): Promise<string | undefined>;
};

/**
 * The namespace of a `ReceivedEntriesMarker`, which is never stored. The marker is part of the commit of the entries,
 * so the main thread learns of every saved entry even if the worker crashes.
 */
export const RECEIVED_ENTRIES_MARKER = 'received entries';

export interface ReceivedEntriesMarker {
  ns: typeof RECEIVED_ENTRIES_MARKER;
  key: '';
  value: '';
  segment: AccountLogSegmentKey;
  /** The node that wrote the entries. */
  node: string;
}
