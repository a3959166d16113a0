/**
 * This folder stores account logs, applies their entries to records and exchanges them with peers. This file declares
 * the interface that nodes and the repository use. Entries and the records derived from them are written in one atomic
 * batch.
 */

import type { CopyGuard } from '../account/copy-control.js';
import type {
  AccountLogEntry,
  AccountLogSegmentKey,
  AccountLogWriterProcessId,
  DraftLogEntry,
} from '../account/entry.js';
import type { AccountRecordKind, AccountView } from '../account/records.js';
import type { InterruptibleService } from '../runtime/lifecycle.js';
import type { KeyValueWriteOp } from '../runtime/store/store.js';
import type { AccountSummaryReader } from './account-summaries.js';
import type { BlobReferenceIndex } from './blob-needs.js';
import type { MonotonicUpdateTimeClock } from './change-times.js';
import type { AccountRebuildMonitor } from './rebuild-monitor.js';
import type { AccountLogSegmentPosition, LogSegmentEntryBatch, VersionVector } from './segment.js';
import type { UserSharedItemRef } from './shareable.js';

/**
 * A lease this process may write under. `token` is the signed lease (protocol/trust/lease.ts) that goes with the
 * segment.
 */
export interface AccountLogWriteLease {
  account: string;
  epoch: number;
  token: string;
  /** This node's PeerId, if it writes as a temporary home in place of the account's home node. */
  standIn?: string;
}

/** Provides the leases under which this process may write. Queried synchronously at each append. */
export interface AccountLogWriteLeaseSource {
  /**
   * Returns the account's lease. Undefined if this node is not its home, in which case appends fail with
   * `log/not-home`.
   */
  current(account: string): AccountLogWriteLease | undefined;
}

/**
 * One item of a writer's journal, which lists a process's entries across all accounts in write order, for replication.
 */
export interface AccountLogJournalItem {
  position: number;
  key: AccountLogSegmentKey;
  seq: number;
  /** Set if the account was erased, so that this journal position no longer has an entry. */
  isErased?: true;
}

export interface AccountLogEntriesAppliedEvent {
  account: string;
  /** The entries that were new to this node, in the order applied. */
  entries: AccountLogEntry[];
  /** Whether this process wrote the entries. */
  own: boolean;
  /** The journal position of the last entry, if this process wrote the entries. */
  journal?: { writer: AccountLogWriterProcessId; position: number };
}

export interface AccountViewOptions {
  inPassing: boolean;
  /**
   * The only kinds of records that the caller reads. The log may then return a snapshot without the rest, instead of
   * loading the account or copying it from another thread.
   */
  kinds?: readonly AccountRecordKind[];
}

export interface AccountAppendOptions {
  /** Also writes to an imported account that is still read-only. For the import itself, erasure and signing in. */
  ignoresReadOnly?: boolean;
  /**
   * For one small write to each of many accounts. It evicts no active account, and leaves verifying the log to the
   * account's next use, so the caller must not rely on the view.
   */
  inPassing?: boolean;
}

export interface AccountLog extends InterruptibleService {
  /** Sets the guard of all views, which itself reads this log. Until then, no controlled copy can be read. */
  useCopyGuard?(guard: CopyGuard): void;
  /**
   * This process's writer id. It changes after a failed write, so that a segment in an unknown state is never
   * continued.
   */
  readonly writer: AccountLogWriterProcessId;
  /** The index of the blobs that locally stored accounts reference. */
  readonly needs: Pick<BlobReferenceIndex, 'of' | 'all' | 'onNeeded' | 'withoutIntermediates'>;
  /** Totals and names of all locally stored accounts, available without loading them. */
  readonly census: Pick<AccountSummaryReader, 'all' | 'of' | 'where' | 'writtenByOthers' | 'recordOf'>;
  /** The progress of the rebuilds after a change of version. */
  readonly rebuilds?: Pick<AccountRebuildMonitor, 'status' | 'onChange'>;
  /**
   * Returns an account's view, loading it if necessary. Request it again after a failed append, since it may show
   * unsaved changes. Scans over many accounts set `inPassing`, so that active accounts are not evicted.
   */
  view(account: string, options?: AccountViewOptions): Promise<AccountView>;
  /** Whether `append` accepts a payload that needs several entries. The first opens a standalone node's release gate. */
  readonly acceptsLongEntries: boolean;
  /**
   * Atomically reads and appends: `build` receives the current view and returns the draft entries, with no other
   * operation on the account in between. Resolves when the entries, records and `also` are fsynced in one batch.
   * @throws `log/not-home`, `log/invalid-entry`, `log/too-large`, `log/sealed`, `log/read-only`,
   * `release/needs-gate`, or store errors
   */
  append(
    account: string,
    build: (view: AccountView) => DraftLogEntry[] | { drafts: DraftLogEntry[]; also: KeyValueWriteOp[] },
    options?: AccountAppendOptions,
  ): Promise<{ entries: AccountLogEntry[]; view: AccountView }>;
  /** Lists the accounts with a locally stored segment, in id order, starting after the given id. */
  accounts(after?: string): AsyncIterable<string>;
  /** Returns the account that owns a shareable record, or undefined if no local account does. */
  ownerOf(id: string): Promise<string | undefined>;
  /**
   * Lists the records of a kind that are shared with an account, or published (`PUBLISHED_RECORDS_INDEX_KEY`), in id
   * order. Those that are published to a limited audience come last. With `after`, which may be empty, it lists only
   * the later ids, and only under that one index key.
   */
  listedFor(audience: string, kind: AccountRecordKind, after?: string): AsyncIterable<UserSharedItemRef>;
  vector(account: string): Promise<VersionVector>;
  /** The nodes that have written to the account, the one with the highest epoch first. */
  writingNodes?(account: string): Promise<string[]>;
  /**
   * Reads about `maxBytes` of a segment's entries, starting at `from`. The result ends at a signed head: it reaches at
   * least the next one and fits in one message. `through` is the last sequence number wanted; another node's next
   * signed head may be later.
   * @returns An empty batch if there are no further entries, or undefined if the segment is unknown.
   */
  read(
    key: AccountLogSegmentKey,
    from: number,
    maxBytes: number,
    through?: number,
  ): Promise<LogSegmentEntryBatch | undefined>;
  /**
   * Verifies the lease, head and hash chain of a peer's entries, then stores and applies the new ones. Idempotent.
   * @throws `log/untrusted`, `log/chain-broken` (same key and seq with another hash), `log/gap` (with the local
   * position)
   */
  receive(run: LogSegmentEntryBatch): Promise<AccountLogSegmentPosition>;
  /** Reads and decodes one entry. The last of a long entry's is returned as the whole, like in events. */
  entry(key: AccountLogSegmentKey, seq: number): Promise<AccountLogEntry | undefined>;
  /** Returns the chain hash at one entry, in hex, or undefined if the entry is not stored. */
  hashAt?(key: AccountLogSegmentKey, seq: number): Promise<string | undefined>;
  /** The journal of one writer, from `position` on (1 is the first). */
  journal(writer: AccountLogWriterProcessId, position: number, limit: number): Promise<AccountLogJournalItem[]>;
  /** Lists the local journals, of this process and of earlier starts, with the last position of each. */
  writers(): Promise<{ writer: AccountLogWriterProcessId; last: number }[]>;
  /**
   * Returns the journal position that covers this process's writes up to a record's `applied` time, including
   * uncommitted ones. Changes older than this journal are in those of earlier writers.
   */
  writtenBy(applied: number): { writer: AccountLogWriterProcessId; position: number };
  /** Closes this process's segment of the account. Appends fail with `log/sealed` until there is a newer lease. */
  seal(account: string): Promise<AccountLogSegmentPosition | undefined>;
  /** Reverts `seal` after a cancelled handover. The segment continues under the same lease. */
  unseal(account: string): void;
  /**
   * Call on becoming the account's home node. Raises each history's change timestamp above all known ones, so that a
   * client that polled the former home sees later changes.
   */
  adopted(account: string): Promise<void>;
  /** Waits for the work that began before an account was erased, and drops the account from memory. */
  unload?(account: string): Promise<void>;
  /** The source of `applied` timestamps, for polling and for changes that are not logged. */
  readonly times: Pick<MonotonicUpdateTimeClock, 'next' | 'tell'> & { readonly ceiling?: number };
  /** Registers a listener that is called after each batch of entries is fsynced. */
  onApplied(listener: (applied: AccountLogEntriesAppliedEvent) => void): () => void;
}
