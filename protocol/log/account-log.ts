/**
 * The account log of a process: appends entries under leases, takes segments from others, keeps the folded views in the
 * same atomic batch as the entries. Used by nodes and by the repository alike.
 */

import type { Draft, Entry, SegmentKey, WriterId } from '../account/entry.js';
import type { AccountView, RecordKind } from '../account/records.js';
import type { Part } from '../runtime/lifecycle.js';
import type { StoreOp } from '../runtime/store/store.js';
import type { BlobNeeds } from './blob-needs.js';
import type { Census } from './census.js';
import type { ChangeTimes } from './change-times.js';
import type { SegmentPosition, SegmentRun, Vector } from './segment.js';
import type { Listed } from './shareable.js';

/** A lease this process may write under. `token` is the signed lease (protocol/trust/lease.ts) that goes with the segment. */
export interface WriteLease {
  account: string;
  epoch: number;
  token: string;
  /** This node's PeerId when `token` is a guest lease: it writes in place of the home. */
  standIn?: string;
}

/** Who may write: asked synchronously at each append. */
export interface LeaseSource {
  /** Undefined: this process is not the account's home; the append fails with `log/not-home`. */
  current(account: string): WriteLease | undefined;
}

/** One line of a writer's journal: the order in which a process wrote, over all accounts. What log partners follow. */
export interface JournalItem {
  position: number;
  key: SegmentKey;
  seq: number;
  /** The account was erased, so this position has no entry any more. */
  isErased?: true;
}

export interface Applied {
  account: string;
  /** Entries that were new here, in the order applied. */
  entries: Entry[];
  /** True when they were written by this process. */
  own: boolean;
  /** Where this process's own entries end in its journal. */
  journal?: { writer: WriterId; position: number };
}

export interface AccountLog extends Part {
  /** This process's writer id. Another one after a failed write: what is in doubt on disk is never continued. */
  readonly writer: WriterId;
  /** Which blobs the accounts here need. */
  readonly needs: Pick<BlobNeeds, 'of' | 'all' | 'onNeeded'>;
  /** Totals and names of all accounts here, without loading any. */
  readonly census: Pick<Census, 'all' | 'of' | 'where' | 'writtenByOthers' | 'recordOf'>;
  /**
   * Loads the view when needed. Ask again after a failed append: that view may show what was not saved. Who goes over many
   * accounts asks `inPassing`, so that those of people at work stay in memory.
   */
  view(account: string, options?: { inPassing: boolean }): Promise<AccountView>;
  /**
   * Read, decide, write: `build` sees the current view and returns drafts (or none). Nothing else of the account runs
   * between its read and its write. Resolves when entries, views and `also` are fsynced in one batch.
   * Errors: `log/not-home`, `log/invalid-entry`, `log/too-large`, `log/sealed`, and the store's.
   */
  append(
    account: string,
    build: (view: AccountView) => Draft[] | { drafts: Draft[]; also: StoreOp[] },
  ): Promise<{ entries: Entry[]; view: AccountView }>;
  /** Every account with at least one segment here, in order of ids; after one of them. */
  accounts(after?: string): AsyncIterable<string>;
  /** Whose the thing with this id is, of a kind that can be shared; undefined: no account's that is here. */
  ownerOf(id: string): Promise<string | undefined>;
  /** What others show an account, or `EVERYBODY`, in her lists; in order of ids. */
  listedFor(whom: string, kind: RecordKind): AsyncIterable<Listed>;
  vector(account: string): Promise<Vector>;
  /** The nodes that have written to the account, the one with the highest epoch first. */
  writingNodes?(account: string): Promise<string[]>;
  /**
   * About `maxBytes` of entries of a segment from `from` on, as far as a signed head covers them (so at least one step,
   * at most one message); no entries when there are none after `from`; undefined when this process has none of it.
   * `through`: the last seq wanted; of a segment that another node wrote, the next signed head may lie beyond it.
   */
  read(key: SegmentKey, from: number, maxBytes: number, through?: number): Promise<SegmentRun | undefined>;
  /**
   * Takes a run from a peer: verifies lease, head and chain, appends what is new, folds it. Idempotent.
   * Errors: `log/untrusted`, `log/chain-broken` (an alarm: same key and seq, another hash), `log/gap` (with what it has).
   */
  receive(run: SegmentRun): Promise<SegmentPosition>;
  /** One entry, decoded. */
  entry(key: SegmentKey, seq: number): Promise<Entry | undefined>;
  /** The journal of one writer, from `position` on (1 is the first). */
  journal(writer: WriterId, position: number, limit: number): Promise<JournalItem[]>;
  /** Writers with a journal here (this process's and those of earlier starts), with the last position of each. */
  writers(): Promise<{ writer: WriterId; last: number }[]>;
  /**
   * Up to which position of its journal this process wrote what it had applied by then (`applied` of a record), also what
   * is still on its way to the disk. What is older than the journal is in those of earlier writers.
   */
  writtenBy(applied: number): { writer: WriterId; position: number };
  /** Ends this process's segment of the account: later appends fail with `log/sealed` until a newer lease is current. */
  seal(account: string): Promise<SegmentPosition | undefined>;
  /** A seal before a hand-over that did not come about: the same segment goes on under the same lease. */
  unseal(account: string): void;
  /**
   * On becoming the account's home: bumps every history's `applied` above the largest time known, so that a page that
   * polled the former home sees what changes from here on.
   */
  adopted(account: string): Promise<void>;
  /** Waits for the work that began before an account was erased, and drops the account from memory. */
  unload?(account: string): Promise<void>;
  /** Where `applied` comes from: for polls, and for changes that are in no log. */
  readonly times: Pick<ChangeTimes, 'next' | 'tell'> & { readonly ceiling?: number };
  /** Called after the batch is fsynced. */
  onApplied(listener: (applied: Applied) => void): () => void;
}
