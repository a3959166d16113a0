/**
 * Implements the account log on the key-value store. Each change is applied to the in-memory view synchronously and
 * committed as one batch. Several appends to an account can be in flight and share an fsync. working-memory.ts handles
 * failed writes.
 * A per-account lock was rejected, because each append would wait for the previous fsync.
 */

import { type CopyGuard, hideControlledContent } from '../account/copy-control.js';
import { LOG_ENTRY_SCHEMA_VERSION } from '../account/entries.js';
import {
  type AccountLogEntry,
  type AccountLogSegmentKey,
  type AccountLogWriterProcessId,
  type DraftLogEntry,
  formatSegmentKey,
  type JsonObject,
} from '../account/entry.js';
import { requiresHomeNode } from '../account/home-only.js';
import { applyIntermediateRules } from '../account/intermediate-uses.js';
import { withoutDraftPeeks } from '../account/peeks.js';
import { isAccountReadOnly, isPermittedWhileReadOnly } from '../account/read-only.js';
import type { AccountRecordKind, AccountView } from '../account/records.js';
import { type Clock, yieldToEventLoop } from '../runtime/clock.js';
import type { Logger } from '../runtime/logging/logger.js';
import type { Random } from '../runtime/random.js';
import type { KeyValueStore, KeyValueWriteOp } from '../runtime/store/store.js';
import { createDeferred } from '../runtime/waiting/deferred.js';
import { KeyedMutex } from '../runtime/waiting/keyed-mutex.js';
import { Listeners } from '../runtime/waiting/listeners.js';
import { ACCOUNT_LOG_ENTRY_PAYLOAD_BYTES_MAX } from '../wire/limits.js';
import type {
  AccountAppendOptions,
  AccountLog,
  AccountLogEntriesAppliedEvent,
  AccountLogJournalItem,
  AccountLogWriteLease,
  AccountLogWriteLeaseSource,
  AccountViewOptions,
} from './account-log.js';
import { OutdatedAccountViewRebuilder } from './account-rebuilder.js';
import {
  type AccountLogSegmentState,
  applyAccountLogEntriesInMemory,
  buildAccountLogStatePutOp,
  createAccountLogSegmentState,
  type InMemoryAccountLogState,
  takeIndexUpdateOps,
} from './account-state.js';
import { AccountSummaryReader } from './account-summaries.js';
import { BlobReferenceIndex } from './blob-needs.js';
import { UPDATE_TIME_CLOCK_LEAD_MS_MAX } from './change-times.js';
import { isLongEntry, type ValidatedDraftLogEntry, validateDraftEntry } from './draft-check.js';
import { createStoredEntryReader } from './entry-walk.js';
import { accountLogErrors } from './errors.js';
import { FutureTimestampWarner } from './future-dates.js';
import { JournalTailCache } from './journal-tail.js';
import { AccountLogReplicationReader } from './log-reader.js';
import { joinLongEntries, needsEarlierParts, splitLongEntry } from './long-entries.js';
import { ACCOUNT_CACHE_BYTES_DEFAULT, bytesToCachedRecordCount } from './memory-bound.js';
import { ACCOUNT_LOG_DB_NAMESPACE_SET } from './namespaces.js';
import { CrossAccountWriteOrderJournal } from './own-journal.js';
import { AccountRebuildMonitor } from './rebuild-monitor.js';
import { AccountLogRowParser } from './rows.js';
import { type AuthenticatedAccountLogBatch, authenticateLogEntryBatch, verifyChainContinuity } from './run-check.js';
import type { AccountSecretSealer } from './secret-sealer.js';
import {
  type AccountLogSegmentPosition,
  assembleLogEntry,
  computeParentSegmentPositions,
  decodeLogEntryPayload,
  encodeAccountLogEntry,
  extendChainHash,
  type HashChainedLogEntry,
  type LogSegmentEntryBatch,
  toHex,
  type VersionVector,
} from './segment.js';
import { OwnerAndSharingIndex, type UserSharedItemRef } from './shareable.js';
import type { AccountLogSegmentAuthenticator } from './trust.js';
import { CachedAccountOperationRunner } from './working-memory.js';

/** The part of the release gate (releases/gate.ts) that the log uses. */
export interface LongEntryGate {
  readonly isOpen: boolean;
  readonly isAvailable: boolean;
  require(feature: string): Promise<void>;
}

export interface AccountLogDeps {
  store: KeyValueStore;
  clock: Clock;
  random: Random;
  log: Logger;
  leases: AccountLogWriteLeaseSource;
  trust: AccountLogSegmentAuthenticator;
  /** An erased account reads as empty, and entries that peers send for it are acknowledged and dropped. */
  isErased: (account: string) => boolean;
  /** Seals and opens the secrets of URLs. The coordinator has none, because it writes no entries. */
  secrets: AccountSecretSealer | undefined;
  /** Guards long entries, which release 0.6.0 would ignore. A log without a gate writes none. */
  releaseGate: LongEntryGate | undefined;
  /** Returns extra operations to commit together with received entries that `node` wrote. */
  withReceived?: (key: AccountLogSegmentKey, node: string, entries: readonly AccountLogEntry[]) => KeyValueWriteOp[];
}

export interface AccountLogOptions {
  /** The store's folder, used in error messages. */
  folder: string;
  /** Maximum number of cached records across all accounts. Accounts in use are never evicted. */
  viewRecordsMax?: number;
}

type Build = Parameters<AccountLog['append']>[1];

function runBuild(build: Build, view: AccountView): { drafts: DraftLogEntry[]; also: KeyValueWriteOp[] } {
  const result = build(view);
  return Array.isArray(result) ? { drafts: result, also: [] } : result;
}

export async function openAccountLog(deps: AccountLogDeps, options: AccountLogOptions): Promise<AccountLog> {
  return new StoreAccountLog(deps, options, await CrossAccountWriteOrderJournal.open(deps));
}

export class StoreAccountLog implements AccountLog {
  readonly needs: BlobReferenceIndex;
  readonly census: AccountSummaryReader;
  readonly rebuilds: AccountRebuildMonitor;
  protected readonly rows: AccountLogRowParser;
  private readonly reader: AccountLogReplicationReader;
  private readonly memory: CachedAccountOperationRunner;
  private readonly shareable: OwnerAndSharingIndex;
  private readonly tail: JournalTailCache;
  private readonly futureDates: FutureTimestampWarner;
  private readonly sealed = new Map<string, number>();
  /** Accounts whose stored log was deleted. Entries that this process wrote for them may come back from a peer. */
  private readonly unloaded = new Set<string>();
  /** Serialises the receiving of entries per segment. */
  private readonly segmentLocks = new KeyedMutex();
  private readonly listeners = new Listeners<AccountLogEntriesAppliedEvent>();
  private copyGuard: CopyGuard | undefined;
  /** By account, the append that is opening the release gate. Others wait, so that the view stays as it has read it. */
  private readonly gateOpenings = new Map<string, Promise<void>>();

  constructor(
    private readonly deps: AccountLogDeps,
    options: AccountLogOptions,
    private readonly ownJournal: CrossAccountWriteOrderJournal,
  ) {
    const { isErased } = this.deps;
    this.futureDates = new FutureTimestampWarner(this.deps);
    this.rows = new AccountLogRowParser({ folder: options.folder });
    this.tail = new JournalTailCache(this.deps.trust);
    // A write that was reported as failed may have reached the disk.
    const tail = () => (this.memory.isInDoubt || this.tail.end?.writer !== this.writer ? undefined : this.tail);
    this.reader = new AccountLogReplicationReader({
      store: this.deps.store,
      rows: this.rows,
      trust: this.deps.trust,
      tail,
      isErased,
    });
    const rebuilds = new AccountRebuildMonitor({ ...this.deps, listOutdated: () => refolding.listOutdated() });
    this.rebuilds = rebuilds;
    this.memory = new CachedAccountOperationRunner(
      { ...this.deps, rows: this.rows, journal: ownJournal, rebuilds, findCopyGuard: () => this.copyGuard },
      { viewRecordsMax: options.viewRecordsMax ?? bytesToCachedRecordCount(ACCOUNT_CACHE_BYTES_DEFAULT) },
    );
    const { store } = this.deps;
    const view = (account: string) => this.view(account, { inPassing: true, kinds: ['account'] });
    const refolding = new OutdatedAccountViewRebuilder({ store, rows: this.rows, load: view, isErased });
    this.census = new AccountSummaryReader({ store, rows: this.rows, refolding, view, isErased });
    this.shareable = new OwnerAndSharingIndex({ store, refolding });
    this.needs = new BlobReferenceIndex({ store, refolding });
  }

  get writer(): AccountLogWriterProcessId {
    return this.ownJournal.writer;
  }

  interrupt(): void {
    this.memory.interrupt();
  }

  stop(): Promise<void> {
    return this.memory.stop();
  }

  useCopyGuard(guard: CopyGuard): void {
    this.copyGuard = guard;
  }

  get acceptsLongEntries(): boolean {
    return this.deps.releaseGate?.isAvailable === true;
  }

  view(account: string, options?: AccountViewOptions): Promise<AccountView> {
    if (options?.inPassing && options.kinds) return this.memory.excerpt(account, options.kinds);
    return this.memory.work(account, async (state) => state.view, options?.inPassing ? 'pass' : 'read');
  }

  append(
    account: string,
    build: Build,
    options?: AccountAppendOptions,
  ): Promise<{ entries: AccountLogEntry[]; view: AccountView }> {
    if (!this.memory.isInDoubt) return this.appendNow(account, build, options);
    return this.memory.ready().then(
      () => this.appendNow(account, build, options),
      (error: unknown) => this.appendNothing(account, build, error),
    );
  }

  private appendNow(
    account: string,
    build: Build,
    options?: AccountAppendOptions,
  ): Promise<{ entries: AccountLogEntry[]; view: AccountView }> {
    const write = async (state: InMemoryAccountLogState) => {
      while (this.gateOpenings.has(account)) {
        await this.gateOpenings.get(account);
        this.memory.assertCurrent(state);
      }
      let lease = this.leaseFor(account);
      const { drafts, also } = runBuild(build, state.view);
      for (const op of also) {
        if (ACCOUNT_LOG_DB_NAMESPACE_SET.has(op.ns))
          throw new Error(`namespace ${op.ns} is reserved for the account log`);
      }
      if (lease.standIn !== undefined && drafts.some(requiresHomeNode)) throw accountLogErrors('home-only');
      if (!options?.ignoresReadOnly && isAccountReadOnly(state.view) && !drafts.every(isPermittedWhileReadOnly))
        throw accountLogErrors('read-only');
      const bare = applyIntermediateRules(state.view, drafts).map(withoutDraftPeeks);
      const sealed = this.deps.secrets?.sealDrafts(state.view, bare) ?? bare;
      const isControlled = (id: string) => Boolean(state.view.storedOf('dataset', id)?.last.control?.[1]);
      const payloads = hideControlledContent(sealed, isControlled).map(validateDraftEntry);
      const long = payloads.find(isLongEntry);
      if (long && !this.deps.releaseGate?.isOpen) {
        const { ended, end } = createDeferred();
        this.gateOpenings.set(account, ended);
        try {
          await this.requireLongEntries(long);
        } finally {
          this.gateOpenings.delete(account);
          end();
        }
        this.memory.assertCurrent(state);
        lease = this.leaseFor(account);
      }
      if (payloads.length === 0) {
        await this.deps.store.commit(also);
        return { entries: [], view: state.view };
      }
      const { entries, chained, segment, ops, needed } = this.memory.whole(() => this.stageOwn(state, lease, payloads));
      const journal = this.writtenBy(Number.POSITIVE_INFINITY);
      this.needs.tell(needed);
      await this.memory.commit(state, segment, ops.concat(also));
      this.tail.add(segment, chained, journal.position);
      this.emit({ account, entries, own: true, journal });
      return { entries, view: state.view };
    };
    return this.memory.work(account, write, options?.inPassing ? 'pass-write' : 'write');
  }

  private async requireLongEntries({ type, bytes }: ValidatedDraftLogEntry): Promise<void> {
    const { releaseGate } = this.deps;
    if (releaseGate) return releaseGate.require('Saving a job or workflow run with so many datasets or values');
    throw accountLogErrors('too-large', {
      type,
      bytes: bytes.byteLength,
      bytesMax: ACCOUNT_LOG_ENTRY_PAYLOAD_BYTES_MAX,
    });
  }

  /**
   * Handles an append while the store is not writable. It succeeds if there is nothing to write, and otherwise throws
   * `error`.
   */
  private appendNothing(
    account: string,
    build: Build,
    error: unknown,
  ): Promise<{ entries: AccountLogEntry[]; view: AccountView }> {
    const checkEmpty = async (state: InMemoryAccountLogState) => {
      this.leaseFor(account);
      const { drafts, also } = runBuild(build, state.view);
      if (drafts.length + also.length > 0) throw error;
      return { entries: [], view: state.view };
    };
    return this.memory.work(account, checkEmpty, 'read');
  }

  accounts(after?: string): AsyncIterable<string> {
    return this.reader.accounts(after);
  }

  ownerOf(id: string): Promise<string | undefined> {
    return this.shareable.ownerOf(id);
  }

  listedFor(whom: string, kind: AccountRecordKind, after?: string): AsyncIterable<UserSharedItemRef> {
    return this.shareable.listedFor(whom, kind, after);
  }

  vector(account: string): Promise<VersionVector> {
    return this.reader.vector(account);
  }

  async writingNodes(account: string): Promise<string[]> {
    const segments = await this.memory.work(account, async (state) => [...state.segments.values()], 'read');
    return [...new Set(segments.sort((a, b) => b.key.epoch - a.key.epoch).map(({ node }) => node))];
  }

  read(
    key: AccountLogSegmentKey,
    from: number,
    maxBytes: number,
    through?: number,
  ): Promise<LogSegmentEntryBatch | undefined> {
    return this.reader.run(key, from, maxBytes, through);
  }

  entry(key: AccountLogSegmentKey, seq: number): Promise<AccountLogEntry | undefined> {
    return this.reader.entry(key, seq);
  }

  async hashAt(key: AccountLogSegmentKey, seq: number): Promise<string | undefined> {
    const found = await this.reader.chained(key, seq);
    return found && toHex(found.hash);
  }

  journal(writer: AccountLogWriterProcessId, position: number, limit: number): Promise<AccountLogJournalItem[]> {
    return this.reader.journal(writer, position, limit);
  }

  writtenBy(applied: number): { writer: AccountLogWriterProcessId; position: number } {
    return this.ownJournal.writtenBy(applied);
  }

  writers(): Promise<{ writer: AccountLogWriterProcessId; last: number }[]> {
    return this.reader.writers();
  }

  async receive(run: LogSegmentEntryBatch): Promise<AccountLogSegmentPosition> {
    const offered = authenticateLogEntryBatch(this.deps.trust, run);
    // Acknowledge and drop the entries. A rejection would block the sender's journal for all other accounts.
    if (this.deps.isErased(run.key.account)) return { seq: offered.head.seq, hash: offered.head.hash };
    // The lock is released before the fsync, so that the segment's next batch is applied while this one is written.
    const { stored } = await this.segmentLocks.take(offered.text, async () => {
      const staged = createDeferred();
      const stored = this.memory.work(offered.key.account, (state) => this.storeBatch(state, offered, staged.end));
      await Promise.race([stored, staged.ended.then(yieldToEventLoop)]);
      return { stored };
    });
    return stored;
  }

  async seal(account: string): Promise<AccountLogSegmentPosition | undefined> {
    return this.memory.work(account, async (state) => {
      const own = [...state.segments.values()].filter((segment) => segment.key.writer === this.writer);
      const segment = own.sort((a, b) => a.key.epoch - b.key.epoch).at(-1);
      const epoch = Math.max(
        this.sealed.get(account) ?? -1,
        this.deps.leases.current(account)?.epoch ?? -1,
        segment?.key.epoch ?? -1,
      );
      // The seal that blocks appends need not be persisted: after a restart, a new writer opens a new segment, which
      // merges normally.
      if (epoch >= 0) this.sealed.set(account, epoch);
      if (segment === undefined) return undefined;
      await segment.committed;
      return { seq: segment.chain.seq, hash: toHex(segment.chain.hash) };
    });
  }

  async unload(account: string): Promise<void> {
    this.unloaded.add(account);
    await this.memory.unload(account);
    this.tail.clear();
  }

  unseal(account: string): void {
    this.sealed.delete(account);
  }

  get times(): AccountLog['times'] {
    return this.memory.times;
  }

  async adopted(account: string): Promise<void> {
    await this.memory.work(account, async (state) => {
      if (state.segments.size === 0) return;
      state.clock.keepPace();
      // Advance the change timestamps by the most that they may run ahead of the log's clock, because those that the
      // former home node showed to clients may exceed those of its log entries.
      this.times.next(state.clock.lastMs + UPDATE_TIME_CLOCK_LEAD_MS_MAX + 1);
      const applied = this.memory.nextApplied(state);
      state.view.bumpHistories(applied);
      const ops = [...takeIndexUpdateOps(state), buildAccountLogStatePutOp(state, applied)];
      await this.memory.commit(state, undefined, ops);
    });
  }

  onApplied(listener: (applied: AccountLogEntriesAppliedEvent) => void): () => void {
    return this.listeners.add(listener);
  }

  private leaseFor(account: string): AccountLogWriteLease {
    const lease = this.deps.leases.current(account);
    if (lease === undefined) throw accountLogErrors('not-home', { account });
    const sealed = this.sealed.get(account);
    if (sealed !== undefined && lease.epoch <= sealed) throw accountLogErrors('sealed', { account, epoch: sealed });
    return lease;
  }

  private stageOwn(state: InMemoryAccountLogState, lease: AccountLogWriteLease, payloads: ValidatedDraftLogEntry[]) {
    const key: AccountLogSegmentKey = { account: state.account, epoch: lease.epoch, writer: this.writer };
    const segment = state.segments.get(formatSegmentKey(key)) ?? this.openSegment(state, key, lease);
    const stored: HashChainedLogEntry[] = [];
    let { seq, hash } = segment.chain;
    for (const draft of payloads.flatMap((one) => (isLongEntry(one) ? splitLongEntry(one) : one))) {
      const envelope = { seq: ++seq, time: state.clock.tick(), type: draft.type, version: LOG_ENTRY_SCHEMA_VERSION };
      const bytes = encodeAccountLogEntry(envelope, draft.bytes);
      hash = extendChainHash(hash, bytes);
      // Decode the payload from its bytes, so that this node applies exactly what other nodes will.
      stored.push({
        entry: assembleLogEntry(key, envelope, decodeLogEntryPayload(draft.bytes) as JsonObject),
        bytes,
        hash,
      });
    }
    const chained = this.joinParts(key, stored);
    const entries = chained.map(({ entry }) => entry);
    const applied = this.memory.nextApplied(state);
    const journal = this.ownJournal.add(entries, applied);
    const { ops, needed } = applyAccountLogEntriesInMemory(state, segment, chained, applied);
    return { segment, entries, chained, ops: ops.concat(journal), needed };
  }

  /** Replaces the last entry of each long entry with the whole one. Its bytes and hash stay as they are stored. */
  private joinParts(key: AccountLogSegmentKey, stored: HashChainedLogEntry[]): HashChainedLogEntry[] {
    const readEarlier = createStoredEntryReader({ store: this.deps.store, rows: this.rows }, key);
    const entries = joinLongEntries(
      stored.map(({ entry }) => entry),
      readEarlier,
    );
    return stored.map((one, at) =>
      entries[at] === one.entry ? one : { ...one, entry: entries[at] as AccountLogEntry },
    );
  }

  private openSegment(
    state: InMemoryAccountLogState,
    key: AccountLogSegmentKey,
    lease: AccountLogWriteLease,
  ): AccountLogSegmentState {
    const known = [...state.segments.values()].map(({ key, base, chain }) => ({
      key,
      base,
      position: { seq: chain.seq, hash: toHex(chain.hash) },
    }));
    return createAccountLogSegmentState(key, {
      lease: lease.token,
      node: this.deps.trust.self,
      base: computeParentSegmentPositions(known),
    });
  }

  /** Stores a batch whose lease and head have been verified. The caller holds the segment's lock until `onStaged`. */
  private async storeBatch(
    state: InMemoryAccountLogState,
    run: AuthenticatedAccountLogBatch,
    onStaged: () => void,
  ): Promise<AccountLogSegmentPosition> {
    let segment = state.segments.get(run.text);
    // A batch that continues the segment is committed after the pending ones, and fails with them. Any other batch
    // waits for them, since it is compared with the entries on disk and may be acknowledged without a commit.
    if (run.entries.length === 0 || run.from - 1 !== segment?.chain.seq) {
      // A failed commit discards the account's state, so the batch is checked again against the disk.
      await segment?.committed.catch(() => {});
      this.memory.assertCurrent(state);
    }
    const { account } = run.key;
    const decision = await verifyChainContinuity(run, segment, {
      isOwn: run.key.writer === this.writer && !this.unloaded.has(account),
      entry: (seq) => this.reader.needed(run.key, seq),
    });
    if (decision.refused) {
      if (decision.alarm) {
        this.deps.log.error({ segment: run.text, seq: run.head.seq }, 'detected a forked log segment');
      }
      throw decision.refused;
    }
    // The earlier parts of a long entry are read from the disk.
    if (needsEarlierParts(decision.fresh.map(({ entry }) => entry))) await segment?.committed;
    this.memory.assertCurrent(state);
    segment =
      state.segments.get(run.text) ??
      createAccountLogSegmentState(run.key, { lease: run.lease, node: run.node, base: run.base });
    const fresh = this.deps.isErased(account) ? [] : this.joinParts(run.key, decision.fresh);
    if (fresh.length > 0) {
      const target = segment;
      const ahead = Math.max(...fresh.map(({ entry }) => state.clock.observe(entry.time)));
      this.futureDates.note(run.node, run.text, ahead);
      const entries = fresh.map(({ entry }) => entry);
      const also = this.deps.withReceived?.(run.key, run.node, entries) ?? [];
      const applied = this.memory.nextApplied(state);
      const { ops, needed } = this.memory.whole(() =>
        applyAccountLogEntriesInMemory(state, target, fresh, applied, run.headToken),
      );
      this.needs.tell(needed);
      const committed = this.memory.commit(state, target, ops.concat(also));
      onStaged();
      await committed;
      this.emit({ account, entries, own: false });
      // The segment in memory may already include later batches that are not on disk.
      return { seq: run.head.seq, hash: run.head.hash };
    }
    return { seq: segment.chain.seq, hash: toHex(segment.chain.hash) };
  }

  protected emit(applied: AccountLogEntriesAppliedEvent): void {
    // The change is already saved, so a listener's error must not fail the append.
    this.listeners.tell(applied, (error) =>
      this.deps.log.error({ account: applied.account, err: error }, 'a listener of the account log failed'),
    );
  }
}
