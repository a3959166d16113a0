/**
 * The ledger records which holders have confirmed which blobs and log entries. It is a rebuildable cache of the
 * holders' own inventories, persisted so that counts survive a restart. Each confirmation names the holder's store id,
 * and becomes invalid when that holder is restored or reinstalled.
 * A blob's confirmation reaches memory only after its fsync, so a full disk cannot lose or invent one. Blobs are stored
 * only on disk and counted by holder set (blob-table.ts), so the cost of a report or a holder change does not grow with
 * their number. Confirmations of log entries are in log-table.ts. The other namespaces, as key → value:
 * - `ledger.cursor`: writer → the journal position scanned for blobs
 * - `ledger.own`: `store` → this node's store id (see `start`); the rows of restored-writers.ts
 */
import { z } from 'zod';
import type { BlobId } from '../../../protocol/blobs/blob.js';
import { PositionWriter } from '../../../protocol/log/position-writer.js';
import type { Clock } from '../../../protocol/runtime/clock.js';
import type { LifecycleService } from '../../../protocol/runtime/lifecycle.js';
import type { Logger } from '../../../protocol/runtime/logging/logger.js';
import { ReadWriteLock } from '../../../protocol/runtime/shared-lock.js';
import { type KeyValueStore, type KeyValueWriteOp, parseStoredJson } from '../../../protocol/runtime/store/store.js';
import { Listeners } from '../../../protocol/runtime/waiting/listeners.js';
import {
  type BlobHolderConfirmationsRow,
  BlobHolderConfirmationsTable,
  type BlobsByHolderSetIndexEntry,
  LOST_BLOB_COPY_MARKER,
  removeLostHolders,
} from './blob-table.js';
import { type FailureDomainLookup, parseHolderNumbersFromSetKey } from './holder-sets.js';
import { type AccountLogCopyConfirmation, LogConfirmationsTable } from './log-table.js';
import type { ConfirmedBlobHolders } from './repair.js';
import { createRestoredWritersOp, LEDGER_OWN_NAMESPACE, RestoredWriters } from './restored-writers.js';

export interface BlobCopyConfirmation {
  peer: string;
  storeId: string;
  at: number;
}

/** A blob that this node must replicate, because it is the home of an account that uses the blob. */
export interface BlobTrackedForReplication {
  size: number;
  /** When this node started tracking the blob, in ms since the Unix epoch. */
  since: number;
  confirmations: BlobCopyConfirmation[];
  /** Set if the blob has lost a copy, in which case new copies count as repairs. */
  hasLostCopy?: true;
}

export interface SafeAndAtRiskBlobTotals {
  safe: { blobs: number; bytes: number };
  atRisk: { blobs: number; bytes: number; oldestAgeMs: number };
}

/** Describes a change to the ledger, so that listeners need to recheck only the affected items. */
export interface ReplicationLedgerChange {
  /** The blobs that were tracked or released, or that gained or lost a confirmation. */
  blobs: readonly BlobId[];
  /** Set if these blobs are no longer tracked. */
  isReleased?: true;
  /** A holder whose confirmations have all been invalidated. Its blobs may be too many to list. */
  holder?: string;
  /** Whether any holder's confirmation of log entries changed. */
  log: boolean;
}

/** Number of journal positions without blobs after which the cursor is saved anyway. */
const CURSOR_STEP = 256;

const NS_CURSOR = 'ledger.cursor';

/** A group of under-replicated blobs with the same holders, and the number of failure domains that have them. */
export interface UnderReplicatedBlobGroup extends ConfirmedBlobHolders {
  name: string;
  domains: number;
  blobs: number;
  bytes: number;
}

export class ReplicationLedger implements LifecycleService {
  readonly restoredWriters: RestoredWriters;
  private readonly table: BlobHolderConfirmationsTable;
  private readonly logTable: LogConfirmationsTable;
  private readonly positions: PositionWriter;
  private readonly cursors = new Map<string, number>();
  /** The writers whose cursor was saved since the start. */
  private readonly savedWriters = new Set<string>();
  /** The store id of each holder's confirmations; an empty string while they span several stores. */
  private readonly stores = new Map<string, string>();
  private readonly listeners = new Listeners<ReplicationLedgerChange>();
  /** The holder queries in progress, each with the blobs that the holder has not confirmed since the query started. */
  private readonly queries = new Set<{ peer: string; doubted: Set<BlobId> }>();
  /** Prevents blobs from being tracked or confirmed while others are being released. */
  private readonly lock = new ReadWriteLock();

  constructor(
    private readonly deps: { store: KeyValueStore; clock: Clock; logger: Logger },
    private readonly options: { storeId?: string } = {},
  ) {
    this.restoredWriters = new RestoredWriters(deps.store);
    this.table = new BlobHolderConfirmationsTable(deps.store);
    this.positions = new PositionWriter(deps);
    this.logTable = new LogConfirmationsTable(deps.store, this.positions);
  }

  /**
   * Loads the ledger. If this node was restored from a backup (its store id changed), drops all blob confirmations,
   * because holders may have deleted those blobs since.
   */
  async start(): Promise<void> {
    const { store } = this.deps;
    const { storeId } = this.options;
    const known = await store.get(LEDGER_OWN_NAMESPACE, 'store');
    if (storeId !== undefined && (known === undefined || parseStoredJson(known) !== storeId)) {
      const ops = [json(LEDGER_OWN_NAMESPACE, 'store', storeId)];
      if (known !== undefined) {
        await this.forgetCopies();
        const writers: string[] = [];
        for await (const [writer] of store.iterate(NS_CURSOR)) writers.push(writer);
        ops.push(createRestoredWritersOp(writers));
      }
      await store.commit(ops);
    }
    await this.restoredWriters.load();
    await this.table.start();
    await this.logTable.start();
    for (const { peer, storeId } of [...this.table.stores(), ...this.logTable.stores()])
      this.recordStoreId(peer, storeId);
    for await (const [writer, bytes] of store.iterate(NS_CURSOR))
      this.cursors.set(writer, z.number().parse(parseStoredJson(bytes)));
  }

  stop(): Promise<void> {
    return this.positions.flush();
  }

  /** Drops all blob confirmations, for example when a drained node returns. Must be called before `start`. */
  forgetCopies(): Promise<void> {
    return this.table.forgetHolders();
  }

  isRestored(writer: string): boolean {
    return this.restoredWriters.has(writer);
  }

  /** Returns the position up to which a writer's journal has been scanned for blobs to track. */
  cursor(writer: string): number {
    return this.cursors.get(writer) ?? 0;
  }

  /**
   * Starts tracking the blobs for replication, and saves `cursor` in the same batch. Returns the newly tracked blobs.
   */
  track(
    blobs: readonly { blob: BlobId; size: number }[],
    cursor?: { writer: string; position: number },
  ): Promise<BlobId[]> {
    const step = (position: number) => Math.ceil(position / CURSOR_STEP);
    const isNearSaved =
      cursor && this.savedWriters.has(cursor.writer) && step(cursor.position) === step(this.cursor(cursor.writer));
    if (blobs.length > 0 || !isNearSaved) return this.lock.share(() => this.trackNow(blobs, cursor));
    // The cursor alone is not worth an fsync: the next start scans these entries again, and then saves the cursor.
    this.cursors.set(cursor.writer, Math.max(cursor.position, this.cursor(cursor.writer)));
    return Promise.resolve([]);
  }

  /** Starts tracking the blobs of an account whose former home was lost. Their missing copies count as repairs. */
  inherit(blobs: readonly { blob: BlobId; size: number }[]): Promise<BlobId[]> {
    return this.lock.share(() => this.trackNow(blobs, undefined, [LOST_BLOB_COPY_MARKER]));
  }

  /** Records that a holder has the blobs. Untracked blobs are ignored. */
  confirmBlobs(peer: string, storeId: string, blobs: readonly BlobId[]): Promise<void> {
    for (const query of this.queries) {
      if (query.peer === peer) for (const blob of blobs) query.doubted.delete(blob);
    }
    return this.lock.share(() => this.confirmNow(peer, storeId, blobs));
  }

  /**
   * Queries a holder, drops its confirmations of the blobs that it lacks, and returns their number. Confirmations that
   * arrive during the query are retained, because they may be newer than the response.
   */
  async compare(
    peer: string,
    blobs: readonly BlobId[],
    ask: () => Promise<{ storeId: string; held: readonly BlobId[] }>,
  ): Promise<number> {
    const doubted = new Set(blobs);
    const query = { peer, doubted };
    const known = this.stores.get(peer);
    const numbers = this.table.numbersOf(peer, undefined);
    this.queries.add(query);
    try {
      const { storeId, held } = await ask();
      if (this.stores.get(peer) !== known) return 0;
      const withStore = await this.lapse(peer, storeId);
      for (const blob of held) doubted.delete(blob);
      if (doubted.size === 0) return withStore;
      return withStore + (await this.lapseSome([...doubted], numbers, (blob) => doubted.has(blob)));
    } finally {
      this.queries.delete(query);
    }
  }

  /**
   * Stops tracking the given blobs that are no longer needed, so that their holders may delete them. A blob that is
   * referenced again later starts without confirmations.
   */
  release(blobs: readonly BlobId[], isNeeded: (blob: BlobId) => Promise<boolean>): Promise<number> {
    return this.lock.exclude(async () => {
      const free = new Set<BlobId>();
      for (const blob of blobs) if (!(await isNeeded(blob))) free.add(blob);
      const released = await this.table.change([...free], () => undefined);
      if (released.length > 0) this.listeners.tell({ blobs: released, isReleased: true, log: false });
      return released.length;
    });
  }

  /**
   * Invalidates a holder's confirmations, except those from the store `keepStoreId`, and returns their number. `only`
   * restricts this to the given blobs. Cheap if the store id is unchanged.
   */
  async lapse(peer: string, keepStoreId?: string, only?: BlobId | readonly BlobId[]): Promise<number> {
    const known = this.stores.get(peer);
    if (known === undefined || (keepStoreId !== undefined && known === keepStoreId)) return 0;
    const gone = this.table.numbersOf(peer, keepStoreId);
    if (only !== undefined) return this.lapseSome([only].flat(), gone);
    const logs = this.logTable.prepareLapse(peer, keepStoreId);
    const ops = [...this.table.forgetOps(gone), ...logs.ops];
    await this.deps.store.commit(ops);
    const blobs = gone.reduce((sum, number) => sum + this.table.sets.heldBy(number), 0);
    this.table.forget(gone);
    logs.apply();
    if (keepStoreId === undefined) this.stores.delete(peer);
    else this.stores.set(peer, keepStoreId);
    if (ops.length > 0) this.listeners.tell({ blobs: [], holder: peer, log: logs.hasJournals });
    return blobs + logs.ops.length;
  }

  /** Returns a blob's ledger record, or undefined if this node does not track it. */
  async blob(blob: BlobId): Promise<BlobTrackedForReplication | undefined> {
    return (await this.find([blob])).get(blob);
  }

  /** Returns the ledger records of the given blobs, omitting untracked ones. */
  async find(blobs: Iterable<BlobId>): Promise<Map<BlobId, BlobTrackedForReplication>> {
    const found = new Map<BlobId, BlobTrackedForReplication>();
    for (const [blob, row] of await this.table.rows(blobs)) found.set(blob, this.read(row));
    return found;
  }

  /** Yields every tracked blob, reading from disk. */
  async *tracked(): AsyncIterable<[BlobId, BlobTrackedForReplication]> {
    for await (const [blob, row] of this.table.all()) yield [blob, this.read(row)];
  }

  /** Returns the holder sets that span fewer than `copies` failure domains, those with the fewest first. */
  lacking(copies: number, domainOf: FailureDomainLookup): UnderReplicatedBlobGroup[] {
    return [...this.table.sets.lacking(copies, domainOf)]
      .map(([name, domains]) => {
        const { blobs = 0, bytes = 0 } = this.table.sets.get(name) ?? {};
        const peers = this.peersOf(name);
        return {
          name,
          domains,
          blobs,
          bytes,
          peers,
          hasLostCopy: peers.length < parseHolderNumbersFromSetKey(name).length,
        };
      })
      .sort((a, b) => a.domains - b.domains);
  }

  /** Returns one page of a holder set's blobs, oldest first. */
  slice(set: string, limit: number, after?: string): Promise<BlobsByHolderSetIndexEntry[]> {
    return this.table.slice(set, limit, after);
  }

  /** Returns the peers that have ever confirmed a blob from a store that is still valid. */
  blobHolders(): Set<string> {
    return new Set(Array.from(this.table.stores(), ({ peer }) => peer));
  }

  /**
   * Yields the blobs that a holder has confirmed, in pages of `limit`, starting after the index key `after`. A blob
   * whose holders change during the scan may be skipped or repeated.
   */
  async *confirmedBy(
    peer: string,
    limit: number,
    after?: string,
  ): AsyncGenerator<BlobsByHolderSetIndexEntry[], void, undefined> {
    const first = after?.slice(0, after.indexOf('/')) ?? '';
    const sets = this.table.numbersOf(peer, undefined).flatMap((number) => this.table.sets.namesWith(number));
    let found: BlobsByHolderSetIndexEntry[] = [];
    for (const set of sets.filter((name) => name >= first).sort()) {
      let from = set === first ? after : undefined;
      while (true) {
        found.push(...(await this.table.slice(set, limit - found.length, from)));
        if (found.length < limit) break;
        from = found.at(-1)?.key;
        yield found;
        found = [];
      }
    }
    if (found.length > 0) yield found;
  }

  logConfirmation(writer: string, peer: string): AccountLogCopyConfirmation | undefined {
    return this.logTable.journalAt(writer, peer);
  }

  /** Records the journal position that a holder reported, even if it is lower than the previous one. */
  async confirmLog(writer: string, peer: string, position: number, storeId: string): Promise<void> {
    const known = this.logConfirmation(writer, peer);
    if (known?.position === position && known.storeId === storeId) return;
    await this.lapse(peer, storeId);
    await this.logTable.saveJournal(writer, peer, { position, storeId, at: this.deps.clock.now() });
    this.recordStoreId(peer, storeId);
    this.listeners.tell({ blobs: [], log: true });
  }

  /**
   * Returns the digest of the account's segments written by other nodes, as the holder last confirmed it, if at all.
   */
  foreignConfirmation(account: string, peer: string): string | undefined {
    return this.logTable.foreignAt(account, peer)?.digest;
  }

  /** Records that a holder has the segments that other nodes wrote for an account. `entries` is their total length. */
  async confirmForeign(
    account: string,
    peer: string,
    { digest, entries }: { digest: string; entries: number },
    storeId: string,
  ): Promise<void> {
    await this.lapse(peer, storeId);
    await this.logTable.saveForeign(account, peer, { storeId, digest, entries });
    this.recordStoreId(peer, storeId);
  }

  /** Counts the account's entries from other nodes that `copies` distinct failure domains have confirmed. */
  safeForeignEntries(account: string, copies: number, domainOf: (peer: string) => string | undefined): number {
    return this.logTable.safeForeignEntries(account, copies, domainOf);
  }

  /**
   * Returns the highest journal position that `copies` distinct failure domains have confirmed, or 0 if too few have.
   */
  safeLogPosition(writer: string, copies: number, domainOf: (peer: string) => string | undefined): number {
    return this.logTable.safePosition(writer, copies, domainOf);
  }

  /** Counts the safe and the at-risk blobs. The cost depends on the holders, not on the number of blobs. */
  count(copies: number, domainOf: FailureDomainLookup): SafeAndAtRiskBlobTotals {
    const { safe, atRisk, oldest } = this.table.sets.count(copies, domainOf);
    const oldestAgeMs = oldest === undefined ? 0 : Math.max(0, this.deps.clock.now() - oldest);
    return { safe, atRisk: { ...atRisk, oldestAgeMs } };
  }

  onChange(listener: (change: ReplicationLedgerChange) => void): () => void {
    return this.listeners.add(listener);
  }

  private async trackNow(
    blobs: readonly { blob: BlobId; size: number }[],
    cursor: { writer: string; position: number } | undefined,
    by: BlobHolderConfirmationsRow['by'] = [],
  ): Promise<BlobId[]> {
    const since = this.deps.clock.now();
    const sizes = new Map(blobs.map(({ blob, size }) => [blob, size]));
    const added = await this.table.change(
      [...sizes.keys()],
      (row, blob) => row ?? { size: sizes.get(blob) ?? 0, since, by },
      cursor === undefined ? [] : [json(NS_CURSOR, cursor.writer, cursor.position)],
    );
    if (cursor) {
      this.cursors.set(cursor.writer, Math.max(cursor.position, this.cursor(cursor.writer)));
      this.savedWriters.add(cursor.writer);
    }
    if (added.length > 0) this.listeners.tell({ blobs: added, log: false });
    return added;
  }

  private async confirmNow(peer: string, storeId: string, blobs: readonly BlobId[]): Promise<void> {
    if (blobs.length === 0) return;
    await this.lapse(peer, storeId);
    const number = await this.table.number(peer, storeId);
    this.recordStoreId(peer, storeId);
    const at = this.deps.clock.now();
    const confirmed = await this.table.change(blobs, (row) => {
      if (row === undefined || row.by.some(([holder]) => holder === number)) return row;
      // Remove invalidated holders now, since the row is rewritten anyway.
      return {
        ...row,
        by: [...removeLostHolders(row, (holder) => this.table.holder(holder) === undefined), [number, at]],
      };
    });
    if (confirmed.length > 0) this.listeners.tell({ blobs: confirmed, log: false });
  }

  private async lapseSome(
    blobs: readonly BlobId[],
    gone: readonly number[],
    isStillLost: (blob: BlobId) => boolean = () => true,
  ): Promise<number> {
    const isGone = (holder: number) => gone.includes(holder);
    const lapsed = await this.table.change(blobs, (row, blob) =>
      row?.by.some(([holder]) => isGone(holder)) && isStillLost(blob)
        ? { ...row, by: removeLostHolders(row, isGone) }
        : row,
    );
    if (lapsed.length > 0) this.listeners.tell({ blobs: lapsed, log: false });
    return lapsed.length;
  }

  private read({ size, since, by }: BlobHolderConfirmationsRow): BlobTrackedForReplication {
    const confirmations = by.flatMap(([number, at]) => {
      const holder = this.table.holder(number);
      return holder === undefined ? [] : [{ ...holder, at }];
    });
    return { size, since, confirmations, ...(confirmations.length < by.length ? { hasLostCopy: true } : {}) };
  }

  private peersOf(set: string): string[] {
    return parseHolderNumbersFromSetKey(set).flatMap((number) => this.table.holder(number)?.peer ?? []);
  }

  private recordStoreId(peer: string, storeId: string): void {
    const known = this.stores.get(peer);
    this.stores.set(peer, known === undefined || known === storeId ? storeId : '');
  }
}

/** Returns the failure domains that have a confirmed copy of a blob. Revoked and draining peers are ignored. */
export function getConfirmedFailureDomains(
  tracked: BlobTrackedForReplication,
  domainOf: (peer: string) => string | undefined,
): Set<string> {
  const domains = new Set<string>();
  for (const { peer } of tracked.confirmations) {
    const domain = domainOf(peer);
    if (domain !== undefined) domains.add(domain);
  }
  return domains;
}

export function getConfirmedHolders({ confirmations, hasLostCopy }: BlobTrackedForReplication): ConfirmedBlobHolders {
  return { peers: confirmations.map(({ peer }) => peer), hasLostCopy };
}

function json(ns: string, key: string, value: unknown): KeyValueWriteOp {
  return { ns, key, value: JSON.stringify(value) };
}
