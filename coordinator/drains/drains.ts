/**
 * This folder verifies drains and issues their receipts: the coordinator, not the leaving node, declares a drain
 * complete. This file manages each drain's steps:
 * announced → accounts moved → inventory sent in pages → compared (comparison.ts) → receipt
 * Receipts are issued one at a time, after rechecking that all counted holders still serve; otherwise two draining
 * nodes could count as each other's copy. The receipt and the `drained` state are written atomically.
 * Drains are persisted, so a restarted coordinator resumes the comparison. An incomplete inventory must be resent, and
 * a restarted node must announce and send again.
 */
import { SortedListMerkleHasher } from '../../protocol/blobs/inventory.js';
import {
  DRAIN_INVENTORY_ITEMS_MAX,
  DRAIN_INVENTORY_PAGES_MAX,
  type DrainInventoryComparisonResponse,
  type DrainInventoryItem,
  type DrainTerms,
  toInventoryMerkleLeaf,
} from '../../protocol/calls/handover.js';
import { drainAndReceiptErrors } from '../../protocol/calls/handover-errors.js';
import { type Clock, sleep } from '../../protocol/runtime/clock.js';
import { BackgroundTasks, type LifecycleService } from '../../protocol/runtime/lifecycle.js';
import type { Logger } from '../../protocol/runtime/logging/logger.js';
import type { Random } from '../../protocol/runtime/random.js';
import type { KeyValueStore } from '../../protocol/runtime/store/store.js';
import { KeyedMutex } from '../../protocol/runtime/waiting/keyed-mutex.js';
import { Semaphore } from '../../protocol/runtime/waiting/semaphore.js';
import { COORDINATOR_STORAGE_FAILURE_DOMAIN } from '../../protocol/trust/credential.js';
import type { Signer } from '../../protocol/trust/identity.js';
import type { CoordinatorSerialNumberCounters } from '../directory/counters.js';
import type { CoordinatorAccountDirectory } from '../directory/directory.js';
import type { CoordinatorPeerView, PeerRecord } from '../members/peer.js';
import type { MemberNodeRegistry } from '../members/registry.js';
import { COORDINATOR_STORE_NAMESPACES } from '../namespaces.js';
import { DrainInventoryVerifier, type DrainVerificationSummary } from './comparison.js';
import { type HolderContentQueries, HolderCopyVerifier, type ReplicaHolderIdentity } from './holder-verifier.js';
import { type DrainInventoryStatus, DrainInventoryStore } from './inventories.js';
import { decideWhetherNodeMayDrain } from './may-leave.js';
import {
  DRAIN_RECEIPT_HOLDERS_MAX,
  type DrainReceiptNotes,
  findInventoryOrderError,
  signReceipt,
  verifyReceipt,
} from './receipts.js';

interface Drain {
  readonly record: DrainInventoryStatus;
  comparison: DrainInventoryVerifier;
  /** Merkle tree over the pages received so far. Undefined once the inventory is complete. */
  tree: SortedListMerkleHasher | undefined;
}

export interface CoordinatorDrainManagerDeps {
  registry: Pick<
    MemberNodeRegistry,
    'find' | 'get' | 'list' | 'draining' | 'drainCancelled' | 'drainReopened' | 'drainedOp' | 'startedAtMs'
  >;
  directory: Pick<CoordinatorAccountDirectory, 'homes'>;
  counters: CoordinatorSerialNumberCounters;
  store: KeyValueStore;
  queries: HolderContentQueries;
  isErased: (account: string) => boolean;
  signer: Signer;
  clock: Clock;
  random: Random;
  log: Logger;
}

export interface CoordinatorDrainManagerOptions {
  network: string;
  copies: number;
  /**
   * Time allowed for holders to reconnect after the coordinator starts, before any draining node's inventory is checked
   * against their copies.
   */
  startGraceMs: number;
}

/** Maximum number of inventory pages verified concurrently across all drains, which limits memory use. */
const PAGE_CONCURRENCY = 4;
/** Placeholder store id for the repository, which is queried directly in this process. */
const OWN_STORE = 'own';

export class CoordinatorDrainManager implements LifecycleService {
  private readonly drains = new Map<string, Drain>();
  private readonly locks = new KeyedMutex();
  private readonly inventories: DrainInventoryStore;
  private readonly questions: HolderCopyVerifier;
  private readonly background: BackgroundTasks;
  private readonly pages = new Semaphore(PAGE_CONCURRENCY);

  constructor(
    private readonly deps: CoordinatorDrainManagerDeps,
    private readonly options: CoordinatorDrainManagerOptions,
  ) {
    this.inventories = new DrainInventoryStore(deps);
    this.questions = new HolderCopyVerifier(deps);
    this.background = new BackgroundTasks(deps);
  }

  /** Restores the drains announced before a restart. Must run after the registry has started. */
  async start(): Promise<void> {
    for await (const [peer, record] of this.inventories.all()) {
      const known = this.deps.registry.get(peer)?.record;
      if (known?.state !== 'draining' || getBootId(known) !== record.start) {
        await this.inventories.forget(peer);
        continue;
      }
      if (!record.complete) {
        await this.inventories.clear(peer);
        Object.assign(record, emptyInventory());
      }
      this.deps.registry.draining(peer);
      await this.add(peer, record).comparison.load();
    }
  }

  async stop(): Promise<void> {
    await this.background.stop();
  }

  /** Returns the required number of copies and the number of failure domains available if the node drained now. */
  terms(peer: string): DrainTerms {
    return { copies: this.options.copies, domains: this.domains(peer).size };
  }

  /**
   * Starts or resumes a node's drain.
   * @throws `handover/too-few-domains`, `handover/others-away`, `handover/not-registered`
   */
  announce(
    peer: string,
    acceptCopies: number | undefined,
  ): Promise<{ copies: number; domains: number; accounts: number }> {
    return this.withLock(peer, async () => {
      const copies = Math.min(acceptCopies ?? this.options.copies, this.options.copies);
      const domains = this.assertMayLeave(peer, copies);
      const { record } = this.deps.registry.find(peer);
      if (record.state === 'joined') throw drainAndReceiptErrors('not-registered');
      if (record.state !== 'drained') this.deps.registry.draining(peer);
      const start = getBootId(record);
      const before = this.drains.get(peer);
      if (before?.record.start === start) {
        before.record.copies = copies;
        await this.inventories.save(peer, before.record);
      } else {
        before?.comparison.stop();
        await this.inventories.clear(peer);
        const fresh: DrainInventoryStatus = { start, copies, ...emptyInventory() };
        await this.inventories.save(peer, fresh);
        this.add(peer, fresh);
      }
      return { copies, domains, accounts: this.deps.directory.homes(peer) };
    });
  }

  private domains(leaver: string): Set<string> {
    return new Set(this.holders(leaver).map(({ domain }) => domain));
  }

  /**
   * Checks that enough other failure domains are serving, and returns their number.
   * @throws `handover/too-few-domains`, `handover/others-away`
   */
  private assertMayLeave(leaver: string, copies: number): number {
    const { clock } = this.deps;
    const present = this.domains(leaver);
    const others = this.others(leaver);
    const answer = decideWhetherNodeMayDrain({ present, others, copies, nowMs: clock.monotonic() });
    const domains = present.size;
    if (answer.may === 'wait')
      throw drainAndReceiptErrors('others-away', { domains, copies, names: answer.for.join(', ') });
    if (answer.may === 'not') throw drainAndReceiptErrors('too-few-domains', { domains, copies });
    return domains;
  }

  async cancel(peer: string): Promise<void> {
    this.drop(peer);
    this.deps.registry.drainCancelled(peer);
  }

  /**
   * Checks that the node has announced a drain.
   * @throws `handover/not-draining`
   */
  assertDraining(peer: string): void {
    this.requireDrain(peer);
  }

  /**
   * Stores an inventory page and returns the number of items so far.
   * @throws `handover/not-draining`, `handover/inventory-order`, `handover/inventory-too-large`
   */
  addPage(peer: string, page: number, items: readonly DrainInventoryItem[], last: boolean): Promise<number> {
    return this.withLock(peer, async () => {
      const drain = this.requireDrain(peer);
      const { record } = drain;
      // The node is resending the last page because the response was lost.
      if (page === record.pages - 1 && last === record.complete && (await this.isSame(peer, page, items))) {
        return record.accounts + record.blobs;
      }
      if (page === 0) return this.addTo(peer, await this.resetInventory(peer, drain), items, last);
      if (page !== record.pages || record.complete || drain.tree === undefined) {
        throw drainAndReceiptErrors('inventory-order', {
          reason: `expected page ${record.pages} but received page ${page}`,
        });
      }
      return this.addTo(peer, drain, items, last);
    });
  }

  /**
   * Starts checking a draining node's inventory against the holders' copies if needed, and returns the progress.
   * @throws `handover/not-draining`, `handover/accounts-left`, `handover/inventory-order`
   */
  async compare(peer: string, root: string, round: number): Promise<DrainInventoryComparisonResponse> {
    const issued = await this.existingReceipt(peer, root);
    if (issued !== undefined) {
      const { accounts, blobs, bytes } = verifyReceipt(issued).receipt;
      const all = { objects: accounts + blobs, bytes };
      return { state: 'safe', checked: all, total: all, missing: { objects: 0, bytes: 0, first: [] } };
    }
    const { comparison } = this.requireComplete(peer, root);
    await comparison.begin(round);
    return comparison.answer();
  }

  /**
   * Returns the progress of checking a draining node's inventory against the holders' copies, or undefined until the
   * whole inventory has arrived.
   */
  async progress(peer: string): Promise<DrainInventoryComparisonResponse | undefined> {
    const drain = this.drains.get(peer);
    return drain?.record.complete ? drain.comparison.answer() : undefined;
  }

  /**
   * Issues the signed receipt for a verified inventory.
   * @throws `handover/not-compared`, and the errors of `compare`
   */
  receipt(peer: string, root: string, notes: DrainReceiptNotes = {}): Promise<string> {
    return this.locks.take('receipt', () => this.issue(peer, root, notes));
  }

  private async issue(peer: string, root: string, notes: DrainReceiptNotes): Promise<string> {
    const { registry, store } = this.deps;
    const issued = await this.existingReceipt(peer, root);
    if (issued !== undefined) return issued;
    const drain = this.requireComplete(peer, root);
    const serving = new Set([...this.holders(peer), ...this.nodes(peer)].map(({ peerId }) => peerId));
    // Do not await between this check and the commit, or the receipt could certify a stale result.
    const compared = drain.comparison.safeNow((holder) => serving.has(holder));
    if (compared === undefined || registry.get(peer)?.record.state !== 'draining')
      throw drainAndReceiptErrors('not-compared');
    const { number, op, text } = this.buildReceipt(peer, drain.record, compared, notes);
    const drained = registry.drainedOp(peer, String(number));
    const receiptOp = { ns: COORDINATOR_STORE_NAMESPACES.receipts, key: String(number), value: text };
    await store.commit([op, receiptOp, drained.op]).catch((error: unknown) => {
      drained.abandon();
      throw error;
    });
    const isDrained = drained.done();
    if (this.drains.get(peer) === drain) this.drop(peer);
    // The node restarted while the receipt was being saved, so the receipt describes its state before the restart and
    // is withheld.
    if (!isDrained) throw drainAndReceiptErrors('not-draining');
    return text;
  }

  private buildReceipt(
    peer: string,
    record: DrainInventoryStatus,
    compared: DrainVerificationSummary,
    notes: DrainReceiptNotes,
  ) {
    const { registry, counters, signer, clock } = this.deps;
    const { record: known, location } = registry.find(peer);
    const { accounts, blobs, bytes, copies, root } = record;
    const domains = new Map([...this.holders(peer), ...this.nodes(peer)].map((holder) => [holder.peerId, holder]));
    const { number, op } = counters.nextReceipt();
    const text = signReceipt(signer, {
      number,
      network: this.options.network,
      node: peer,
      name: known.name,
      location: location ?? null,
      boot: known.last?.boot ?? 0,
      accounts,
      blobs,
      bytes,
      copiesAsked: copies,
      copiesLeast: accounts + blobs === 0 ? copies : compared.copiesLeast,
      root,
      holders: compared.holders.slice(0, DRAIN_RECEIPT_HOLDERS_MAX).map((peerId) => {
        const { name = '', domain = '' } = domains.get(peerId) ?? {};
        return { peerId, name, domain };
      }),
      sampled: compared.sampled,
      issuedAt: clock.now(),
      ...notes,
    });
    return { number, op, text };
  }

  /** Discards the draining node's previous inventory of accounts and blobs, and starts an empty one. */
  private async resetInventory(peer: string, before: Drain): Promise<Drain> {
    before.comparison.stop();
    const { start, copies } = before.record;
    // Replace the drain's record first, so that the old inventory pages are not used while they are being deleted.
    const record = { start, copies, ...emptyInventory() };
    const drain = this.add(peer, record);
    await this.inventories.save(peer, record);
    await this.inventories.clear(peer);
    return drain;
  }

  private async addTo(
    peer: string,
    drain: Drain,
    items: readonly DrainInventoryItem[],
    last: boolean,
  ): Promise<number> {
    const { record, tree } = drain;
    const problem = findInventoryOrderError(record.last, items);
    if (problem !== undefined) throw drainAndReceiptErrors('inventory-order', { reason: problem });
    const total = record.accounts + record.blobs + items.length;
    if (total > DRAIN_INVENTORY_ITEMS_MAX || record.pages >= DRAIN_INVENTORY_PAGES_MAX) {
      throw drainAndReceiptErrors('inventory-too-large', { max: DRAIN_INVENTORY_ITEMS_MAX });
    }
    if (tree === undefined)
      throw drainAndReceiptErrors('inventory-order', { reason: 'the last page has already been received' });
    const accounts = items.filter(({ kind }) => kind === 'account').length;
    const end = items.at(-1) ?? record.last;
    const next: DrainInventoryStatus = {
      ...record,
      pages: record.pages + 1,
      accounts: record.accounts + accounts,
      blobs: record.blobs + items.length - accounts,
      bytes: items.reduce((sum, { bytes }) => sum + bytes, record.bytes),
      complete: last,
      // Checking the sort order of the next inventory page needs only the last item's kind and id, not its version
      // vector.
      ...(end === undefined ? {} : { last: { kind: end.kind, id: end.id, bytes: 0 } }),
    };
    for (const item of items) tree.add(toInventoryMerkleLeaf(item));
    if (last) next.root = tree.rootHex();
    try {
      await this.inventories.addPage(peer, record.pages, items, next);
    } catch (error) {
      // The Merkle tree now includes a page that was not saved, so the inventory must be resent from the start.
      drain.tree = undefined;
      throw error;
    }
    // The drain was cancelled, or announced again after a node restart, during the write.
    if (this.drains.get(peer) !== drain) throw drainAndReceiptErrors('not-draining');
    Object.assign(record, next);
    if (last) drain.tree = undefined;
    return total;
  }

  private async isSame(peer: string, page: number, items: readonly DrainInventoryItem[]): Promise<boolean> {
    return JSON.stringify(await this.inventories.page(peer, page)) === JSON.stringify(items);
  }

  private add(peer: string, record: DrainInventoryStatus): Drain {
    const isCurrent = () => this.drains.get(peer) === drain && this.isFromCurrentBoot(peer, drain);
    const comparison = new DrainInventoryVerifier(
      {
        inventories: this.inventories,
        questions: this.questions,
        holders: () => this.holders(peer),
        localHolders: (institution) => this.nodes(peer).filter(({ name }) => name === institution),
        counts: (holder) => this.isHolderValid(holder),
        isCurrent,
        settled: (signal) => this.settled(signal),
        pages: this.pages,
        isErased: this.deps.isErased,
        background: this.background,
        log: this.deps.log,
      },
      peer,
      record,
    );
    const drain: Drain = { record, comparison, tree: record.complete ? undefined : new SortedListMerkleHasher() };
    this.drains.set(peer, drain);
    return drain;
  }

  private drop(peer: string): void {
    const drain = this.drains.get(peer);
    if (drain === undefined) return;
    drain.comparison.stop();
    this.drains.delete(peer);
    this.background.retry('delete an inventory', {
      clock: this.deps.clock,
      details: { peer },
      attempt: () =>
        this.withLock(peer, async () => {
          if (!this.drains.has(peer)) await this.inventories.forget(peer);
        }),
    });
  }

  private async settled(signal: AbortSignal): Promise<void> {
    const { clock, registry } = this.deps;
    const waitMs = registry.startedAtMs + this.options.startGraceMs - clock.monotonic();
    if (waitMs > 0) await sleep(clock, Math.min(waitMs, this.options.startGraceMs), signal);
  }

  /** Returns the members of other institutions. Nodes of the leaving node's institution share its failure domain. */
  private others(leaver: string): CoordinatorPeerView[] {
    const { registry } = this.deps;
    const own = registry.get(leaver)?.record.name;
    return registry.list().filter(({ record }) => record.name !== own);
  }

  /**
   * Returns the serving, reachable nodes. By default this includes the leaving node's institution, which counts for
   * local-only data.
   */
  private nodes(
    leaver: string,
    among: readonly CoordinatorPeerView[] = this.deps.registry.list(),
  ): ReplicaHolderIdentity[] {
    return among
      .filter((peer) => peer.record.peerId !== leaver)
      .filter((peer) => peer.record.state === 'serving' && peer.routable && peer.awayUntil === undefined)
      .map(({ record: { peerId, name, last } }) => ({ peerId, name, domain: name, storeId: last?.storeId ?? '' }));
  }

  /** Returns the holders that can be queried now: the repository and the serving nodes of other institutions. */
  private holders(leaver: string): ReplicaHolderIdentity[] {
    const { signer } = this.deps;
    const nodes = this.nodes(leaver, this.others(leaver));
    const repository = {
      peerId: signer.peerId,
      name: COORDINATOR_STORAGE_FAILURE_DOMAIN,
      domain: COORDINATOR_STORAGE_FAILURE_DOMAIN,
      storeId: OWN_STORE,
    };
    return [repository, ...nodes];
  }

  /**
   * Whether a holder's confirmation is still valid. A briefly unreachable holder counts (the receipt waits for it); one
   * that announced an absence does not.
   */
  private isHolderValid({ peerId, storeId }: { peerId: string; storeId: string }): boolean {
    if (peerId === this.deps.signer.peerId) return true;
    const peer = this.deps.registry.get(peerId);
    if (peer?.record.state !== 'serving' || peer.awayUntil !== undefined) return false;
    return peer.presence !== 'dead' && peer.record.last?.storeId === storeId;
  }

  /**
   * Returns the drain after checking that its inventory is complete and matches `root`, and that no accounts remain.
   */
  private requireComplete(peer: string, root: string): Drain {
    const drain = this.requireDrain(peer);
    if (!drain.record.complete)
      throw drainAndReceiptErrors('inventory-order', { reason: 'the last page has not been received' });
    if (drain.record.root !== root) {
      throw drainAndReceiptErrors('inventory-order', {
        reason: 'its Merkle root differs from the one that the node computed',
      });
    }
    const left = this.deps.directory.homes(peer);
    if (left > 0) throw drainAndReceiptErrors('accounts-left', { count: left });
    return drain;
  }

  private requireDrain(peer: string): Drain {
    const drain = this.drains.get(peer);
    if (drain !== undefined && this.isFromCurrentBoot(peer, drain)) return drain;
    this.drop(peer);
    throw drainAndReceiptErrors('not-draining');
  }

  private isFromCurrentBoot(peer: string, { record }: Drain): boolean {
    const known = this.deps.registry.get(peer)?.record;
    return known !== undefined && record.start === getBootId(known);
  }

  /**
   * Returns a drained node's receipt if it matches this inventory and boot. Otherwise reopens the drain, so that the
   * node must announce it again.
   * @throws `handover/not-draining`
   */
  private async existingReceipt(peer: string, root: string): Promise<string | undefined> {
    const { registry, store, signer } = this.deps;
    const { state, receipt: number, last } = registry.find(peer).record;
    if (state !== 'drained') return undefined;
    const bytes = number === undefined ? undefined : await store.get(COORDINATOR_STORE_NAMESPACES.receipts, number);
    const text = bytes === undefined ? '' : Buffer.from(bytes).toString('utf8');
    if (text !== '') {
      const { receipt } = verifyReceipt(text, signer.peerId);
      if (receipt.root === root && receipt.boot === (last?.boot ?? 0)) return text;
    }
    this.drop(peer);
    registry.drainReopened(peer);
    throw drainAndReceiptErrors('not-draining');
  }

  /** Serialises changes to one node's stored inventory. */
  private withLock<T>(peer: string, work: () => Promise<T>): Promise<T> {
    return this.locks.take(`drain/${peer}`, work);
  }
}

function emptyInventory() {
  return { pages: 0, complete: false, root: '', accounts: 0, blobs: 0, bytes: 0, last: undefined, round: 0, wrong: {} };
}

function getBootId({ last }: PeerRecord): string {
  return last === undefined ? '' : `${last.boot} ${last.bootNonce}`;
}
