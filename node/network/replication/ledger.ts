/**
 * Who has confirmed what. A rebuildable cache, kept in the store so that counts survive a restart; the truth is each
 * holder's own inventory. A confirmation names the holder's store id: a holder that was restored or set up anew has
 * another one, and what its old store confirmed lapses.
 *
 * The disk comes first: memory shows a change when it is fsynced, so a full disk makes this forget nothing and promise
 * nothing. Blobs are on the disk alone, counted by who has confirmed them (blob-table.ts, which has the rows): what a
 * report, a peer that connects, or a holder that is gone costs does not grow with them.
 *
 * | namespace        | key           | value                           |
 * |------------------|---------------|---------------------------------|
 * | ledger.log       | writer/peer   | JSON: position, storeId, at     |
 * | ledger.foreign   | account/peer  | JSON: storeId, digest, entries  |
 * | ledger.cursor    | writer        | position looked through         |
 * | ledger.own       | store         | id of the own store: see `start` |
 * | ledger.own       | restored      | the writers whose journals came from a backup |
 */
import { z } from 'zod';
import type { BlobId } from '../../../protocol/blobs/blob.js';
import type { Clock } from '../../../protocol/runtime/clock.js';
import type { Part } from '../../../protocol/runtime/lifecycle.js';
import { SharedLock } from '../../../protocol/runtime/shared-lock.js';
import { readJson, type Store, type StoreOp } from '../../../protocol/runtime/store/store.js';
import { Listeners } from '../../../protocol/runtime/waiting/listeners.js';
import { type BlobRow, BlobTable, type IndexedBlob, LOST, without } from './blob-table.js';
import { type DomainOf, holdersOf } from './holder-sets.js';
import type { Confirmed } from './repair.js';

export interface Confirmation {
  peer: string;
  storeId: string;
  at: number;
}

/** A blob this node is answerable for, because it is home of an account that uses it. */
export interface TrackedBlob {
  size: number;
  /** When it was accepted here. */
  since: number;
  confirmations: Confirmation[];
  /** See `Confirmed`. */
  hasLostCopy?: true;
}

export interface DurabilityCount {
  safe: { blobs: number; bytes: number };
  atRisk: { blobs: number; bytes: number; oldestAgeMs: number };
}

export interface LogConfirmation {
  position: number;
  storeId: string;
  at: number;
}

/** What a change was about, so that nobody has to look at everything. */
export interface LedgerChange {
  /** Tracked now, confirmed, lapsed, or released. */
  blobs: readonly BlobId[];
  /** All that this holder had confirmed lapsed, and may be too much to name. */
  holder?: string;
  /** Whether a log confirmation changed. */
  log: boolean;
}

const size = z.number().int().nonnegative();
const logShape = z.object({ position: z.number().int().nonnegative(), storeId: z.string(), at: z.number() });
const foreignShape = z.object({ storeId: z.string(), digest: z.string(), entries: size });
type Foreign = z.output<typeof foreignShape>;

const NS_LOG = 'ledger.log';
const NS_FOREIGN = 'ledger.foreign';
const NS_CURSOR = 'ledger.cursor';
const NS_OWN = 'ledger.own';

/** Blobs that lack copies and are held by the same: how many institutions have them. */
export interface LackingSet extends Confirmed {
  name: string;
  domains: number;
  blobs: number;
  bytes: number;
}

export class Ledger implements Part {
  private readonly table: BlobTable;
  /** writer → holder → position. */
  private readonly logs = new Map<string, Map<string, LogConfirmation>>();
  /** holder → account → what it has of what others wrote. */
  private readonly foreign = new Map<string, Map<string, Foreign>>();
  private readonly cursors = new Map<string, number>();
  private restoredWriters = new Set<string>();
  /** holder → the store that everything it confirmed is in; '' for more than one, until the older ones lapse. */
  private readonly stores = new Map<string, string>();
  private readonly listeners = new Listeners<LedgerChange>();
  /** Questions to holders that are under way, each with the blobs that its holder has not confirmed since it began. */
  private readonly questions = new Set<{ peer: string; doubted: Set<BlobId> }>();
  /** Nothing is tracked or confirmed while blobs are released. */
  private readonly lock = new SharedLock();

  constructor(
    private readonly deps: { store: Store; clock: Clock },
    private readonly options: { storeId?: string } = {},
  ) {
    this.table = new BlobTable(deps.store);
  }

  /**
   * What others confirmed holds as long as this node reports what it needs. One that was restored from a backup has not, for
   * a time that it knows nothing of: it goes on with another store, and all is asked for anew.
   */
  async start(): Promise<void> {
    const { store } = this.deps;
    const { storeId } = this.options;
    const known = await store.get(NS_OWN, 'store');
    if (storeId !== undefined && (known === undefined || readJson(known) !== storeId)) {
      const ops = [json(NS_OWN, 'store', storeId)];
      if (known !== undefined) {
        await this.forgetCopies();
        const writers: string[] = [];
        for await (const [writer] of store.iterate(NS_CURSOR)) writers.push(writer);
        ops.push(json(NS_OWN, 'restored', writers));
      }
      await store.commit(ops);
    }
    const restored = await store.get(NS_OWN, 'restored');
    this.restoredWriters = new Set(restored && z.array(z.string()).parse(readJson(restored)));
    await this.table.start();
    for (const { peer, storeId } of this.table.stores()) this.note(peer, storeId);
    for await (const [key, bytes] of store.iterate(NS_LOG)) {
      const [writer, peer] = key.split('/') as [string, string];
      const confirmed = logShape.parse(readJson(bytes));
      inner(this.logs, writer).set(peer, confirmed);
      this.note(peer, confirmed.storeId);
    }
    for await (const [key, bytes] of store.iterate(NS_FOREIGN)) {
      const [account, peer] = key.split('/') as [string, string];
      const { success, data: confirmed } = foreignShape.safeParse(readJson(bytes));
      // Written before entries were counted: it is asked once more.
      if (!success) continue;
      inner(this.foreign, peer).set(account, confirmed);
      this.note(peer, confirmed.storeId);
    }
    for await (const [writer, bytes] of store.iterate(NS_CURSOR))
      this.cursors.set(writer, z.number().parse(readJson(bytes)));
  }

  /** Before the start: who has which blob is asked anew. So it is when this node had left the network, and comes back. */
  forgetCopies(): Promise<void> {
    return this.table.forgetHolders();
  }

  /** Whether the writer's journal came from a backup. Its segments may then have later entries, which came back from holders. */
  isRestored(writer: string): boolean {
    return this.restoredWriters.has(writer);
  }

  /** How far a writer's journal has been looked through for blobs to track. */
  cursor(writer: string): number {
    return this.cursors.get(writer) ?? 0;
  }

  /** Answerable from now on for these blobs; `cursor` moves in the same batch. Returns those that are new here. */
  track(
    blobs: readonly { blob: BlobId; size: number }[],
    cursor?: { writer: string; position: number },
  ): Promise<BlobId[]> {
    return this.lock.share(() => this.trackNow(blobs, cursor));
  }

  /** As `track`, for an account whose former home was lost: the copies that these lack are repairs. */
  inherit(blobs: readonly { blob: BlobId; size: number }[]): Promise<BlobId[]> {
    return this.lock.share(() => this.trackNow(blobs, undefined, [LOST]));
  }

  /** Blobs that are not tracked are passed over. */
  confirmBlobs(peer: string, storeId: string, blobs: readonly BlobId[]): Promise<void> {
    for (const question of this.questions) {
      if (question.peer === peer) for (const blob of blobs) question.doubted.delete(blob);
    }
    return this.lock.share(() => this.confirmNow(peer, storeId, blobs));
  }

  /**
   * Lets lapse what the holder says it lacks, and returns how many confirmations went. What it confirms while the question is
   * under way may be newer than the answer, and stays.
   */
  async compare(
    peer: string,
    blobs: readonly BlobId[],
    ask: () => Promise<{ storeId: string; held: readonly BlobId[] }>,
  ): Promise<number> {
    const doubted = new Set(blobs);
    const question = { peer, doubted };
    const known = this.stores.get(peer);
    const numbers = this.table.numbersOf(peer, undefined);
    this.questions.add(question);
    try {
      const { storeId, held } = await ask();
      if (this.stores.get(peer) !== known) return 0;
      const withStore = await this.lapse(peer, storeId);
      for (const blob of held) doubted.delete(blob);
      if (doubted.size === 0) return withStore;
      return withStore + (await this.lapseSome([...doubted], numbers, (blob) => doubted.has(blob)));
    } finally {
      this.questions.delete(question);
    }
  }

  /**
   * Lets go of those that nothing needs any more: from then on this node counts on nobody's copy of them, and their holders
   * may delete them. What is named again afterwards is tracked anew, and asked for anew.
   */
  release(blobs: readonly BlobId[], isNeeded: (blob: BlobId) => Promise<boolean>): Promise<number> {
    return this.lock.exclude(async () => {
      const free = new Set<BlobId>();
      for (const blob of blobs) if (!(await isNeeded(blob))) free.add(blob);
      const released = await this.table.change([...free], () => undefined);
      if (released.length > 0) this.listeners.tell({ blobs: released, log: false });
      return released.length;
    });
  }

  /**
   * A holder that answers with another store id has forgotten everything (at no cost when it has not); one that lost a
   * blob says so. Returns how many confirmations went.
   */
  async lapse(peer: string, keepStoreId?: string, only?: BlobId | readonly BlobId[]): Promise<number> {
    const known = this.stores.get(peer);
    if (known === undefined || (keepStoreId !== undefined && known === keepStoreId)) return 0;
    const gone = this.table.numbersOf(peer, keepStoreId);
    if (only !== undefined) return this.lapseSome([only].flat(), gone);
    const isGone = (one: { storeId: string } | undefined) => one !== undefined && one.storeId !== keepStoreId;
    const ops = this.table.forgetOps(gone);
    const writers = [...this.logs].filter(([, holders]) => isGone(holders.get(peer)));
    for (const [writer] of writers) ops.push({ ns: NS_LOG, key: `${writer}/${peer}`, delete: true });
    const accounts = [...(this.foreign.get(peer) ?? [])].filter(([, one]) => isGone(one));
    for (const [account] of accounts) ops.push({ ns: NS_FOREIGN, key: `${account}/${peer}`, delete: true });
    await this.deps.store.commit(ops);
    const blobs = gone.reduce((sum, number) => sum + this.table.sets.heldBy(number), 0);
    this.table.forget(gone);
    for (const [, holders] of writers) holders.delete(peer);
    for (const [account] of accounts) this.foreign.get(peer)?.delete(account);
    if (keepStoreId === undefined) this.stores.delete(peer);
    else this.stores.set(peer, keepStoreId);
    if (ops.length > 0) this.listeners.tell({ blobs: [], holder: peer, log: writers.length > 0 });
    return blobs + writers.length + accounts.length;
  }

  /** Undefined: this node is not answerable for it. */
  async blob(blob: BlobId): Promise<TrackedBlob | undefined> {
    return (await this.find([blob])).get(blob);
  }

  /** Those of them that are tracked. */
  async find(blobs: Iterable<BlobId>): Promise<Map<BlobId, TrackedBlob>> {
    const found = new Map<BlobId, TrackedBlob>();
    for (const [blob, row] of await this.table.rows(blobs)) found.set(blob, this.read(row));
    return found;
  }

  /** Every one, off the disk. */
  async *tracked(): AsyncIterable<[BlobId, TrackedBlob]> {
    for await (const [blob, row] of this.table.all()) yield [blob, this.read(row)];
  }

  /** Where to look for blobs that fewer than `copies` distinct domains have: what the fewest have first. */
  lacking(copies: number, domainOf: DomainOf): LackingSet[] {
    return [...this.table.sets.lacking(copies, domainOf)]
      .map(([name, domains]) => {
        const { blobs = 0, bytes = 0 } = this.table.sets.get(name) ?? {};
        const peers = this.peersOf(name);
        return { name, domains, blobs, bytes, peers, hasLostCopy: peers.length < holdersOf(name).length };
      })
      .sort((a, b) => a.domains - b.domains);
  }

  /** The next blobs of such a set, the oldest first. */
  slice(set: string, limit: number, after?: string): Promise<IndexedBlob[]> {
    return this.table.slice(set, limit, after);
  }

  /** Those that have confirmed a blob at some time, out of a store that still counts. */
  blobHolders(): Set<string> {
    return new Set(Array.from(this.table.stores(), ({ peer }) => peer));
  }

  /**
   * What a holder has confirmed, off the disk, `limit` at a time; `after` is the key of a blob that was given before. A blob
   * whose holders change meanwhile may be left out, or come twice.
   */
  async *confirmedBy(peer: string, limit: number, after?: string): AsyncGenerator<IndexedBlob[], void, undefined> {
    const first = after?.slice(0, after.indexOf('/')) ?? '';
    const sets = this.table.numbersOf(peer, undefined).flatMap((number) => this.table.sets.namesWith(number));
    let found: IndexedBlob[] = [];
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

  logConfirmation(writer: string, peer: string): LogConfirmation | undefined {
    return this.logs.get(writer)?.get(peer);
  }

  /** The holder's own word, also when it is less than before. */
  async confirmLog(writer: string, peer: string, position: number, storeId: string): Promise<void> {
    const known = this.logConfirmation(writer, peer);
    if (known?.position === position && known.storeId === storeId) return;
    await this.lapse(peer, storeId);
    const confirmation: LogConfirmation = { position, storeId, at: this.deps.clock.now() };
    await this.deps.store.commit([json(NS_LOG, `${writer}/${peer}`, confirmation)]);
    this.note(peer, storeId);
    inner(this.logs, writer).set(peer, confirmation);
    this.listeners.tell({ blobs: [], log: true });
  }

  /** Which segments of other nodes the holder has of an account, as a digest of the list; undefined: none that is known. */
  foreignConfirmation(account: string, peer: string): string | undefined {
    return this.foreign.get(peer)?.get(account)?.digest;
  }

  /** `entries`: how many these segments had together. */
  async confirmForeign(
    account: string,
    peer: string,
    { digest, entries }: { digest: string; entries: number },
    storeId: string,
  ): Promise<void> {
    await this.lapse(peer, storeId);
    const confirmation: Foreign = { storeId, digest, entries };
    await this.deps.store.commit([json(NS_FOREIGN, `${account}/${peer}`, confirmation)]);
    this.note(peer, storeId);
    inner(this.foreign, peer).set(account, confirmation);
  }

  /** How many of an account's entries that other nodes wrote are in `copies` distinct domains. */
  safeForeignEntries(account: string, copies: number, domainOf: (peer: string) => string | undefined): number {
    const best = new Map<string, number>();
    for (const [peer, accounts] of this.foreign) {
      const domain = domainOf(peer);
      const entries = accounts.get(account)?.entries;
      if (domain !== undefined && entries !== undefined) best.set(domain, Math.max(best.get(domain) ?? 0, entries));
    }
    return reachedBy(best, copies);
  }

  /** The journal position that `copies` distinct domains have confirmed; 0 when there are fewer. */
  safeLogPosition(writer: string, copies: number, domainOf: (peer: string) => string | undefined): number {
    const best = new Map<string, number>();
    for (const [peer, { position }] of this.logs.get(writer) ?? []) {
      const domain = domainOf(peer);
      if (domain !== undefined) best.set(domain, Math.max(best.get(domain) ?? 0, position));
    }
    return reachedBy(best, copies);
  }

  /** Costs as much as there are holders. */
  count(copies: number, domainOf: DomainOf): DurabilityCount {
    const { safe, atRisk, oldest } = this.table.sets.count(copies, domainOf);
    const oldestAgeMs = oldest === undefined ? 0 : Math.max(0, this.deps.clock.now() - oldest);
    return { safe, atRisk: { ...atRisk, oldestAgeMs } };
  }

  onChange(listener: (change: LedgerChange) => void): () => void {
    return this.listeners.add(listener);
  }

  private async trackNow(
    blobs: readonly { blob: BlobId; size: number }[],
    cursor: { writer: string; position: number } | undefined,
    by: BlobRow['by'] = [],
  ): Promise<BlobId[]> {
    const since = this.deps.clock.now();
    const sizes = new Map(blobs.map(({ blob, size }) => [blob, size]));
    const added = await this.table.change(
      [...sizes.keys()],
      (row, blob) => row ?? { size: sizes.get(blob) ?? 0, since, by },
      cursor === undefined ? [] : [json(NS_CURSOR, cursor.writer, cursor.position)],
    );
    if (cursor) this.cursors.set(cursor.writer, Math.max(cursor.position, this.cursor(cursor.writer)));
    if (added.length > 0) this.listeners.tell({ blobs: added, log: false });
    return added;
  }

  private async confirmNow(peer: string, storeId: string, blobs: readonly BlobId[]): Promise<void> {
    if (blobs.length === 0) return;
    await this.lapse(peer, storeId);
    const number = await this.table.number(peer, storeId);
    this.note(peer, storeId);
    const at = this.deps.clock.now();
    const confirmed = await this.table.change(blobs, (row) => {
      if (row === undefined || row.by.some(([holder]) => holder === number)) return row;
      // Holders that are gone leave the row when it is written anyway.
      return { ...row, by: [...without(row, (holder) => this.table.holder(holder) === undefined), [number, at]] };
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
      row?.by.some(([holder]) => isGone(holder)) && isStillLost(blob) ? { ...row, by: without(row, isGone) } : row,
    );
    if (lapsed.length > 0) this.listeners.tell({ blobs: lapsed, log: false });
    return lapsed.length;
  }

  private read({ size, since, by }: BlobRow): TrackedBlob {
    const confirmations = by.flatMap(([number, at]) => {
      const holder = this.table.holder(number);
      return holder === undefined ? [] : [{ ...holder, at }];
    });
    return { size, since, confirmations, ...(confirmations.length < by.length ? { hasLostCopy: true } : {}) };
  }

  private peersOf(set: string): string[] {
    return holdersOf(set).flatMap((number) => this.table.holder(number)?.peer ?? []);
  }

  private note(peer: string, storeId: string): void {
    const known = this.stores.get(peer);
    this.stores.set(peer, known === undefined || known === storeId ? storeId : '');
  }
}

/** Distinct domains with a confirmed copy; a peer whose domain is not known (revoked, draining) counts for none. */
export function domainsOf(tracked: TrackedBlob, domainOf: (peer: string) => string | undefined): Set<string> {
  const domains = new Set<string>();
  for (const { peer } of tracked.confirmations) {
    const domain = domainOf(peer);
    if (domain !== undefined) domains.add(domain);
  }
  return domains;
}

export function confirmedOf({ confirmations, hasLostCopy }: TrackedBlob): Confirmed {
  return { peers: confirmations.map(({ peer }) => peer), hasLostCopy };
}

/** What so many domains have at least. */
function reachedBy(best: ReadonlyMap<string, number>, copies: number): number {
  return [...best.values()].sort((a, b) => b - a)[copies - 1] ?? 0;
}

function inner<K, V>(maps: Map<string, Map<K, V>>, name: string): Map<K, V> {
  let found = maps.get(name);
  if (found === undefined) {
    found = new Map();
    maps.set(name, found);
  }
  return found;
}

function json(ns: string, key: string, value: unknown): StoreOp {
  return { ns, key, value: JSON.stringify(value) };
}
