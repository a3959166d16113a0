/**
 * The drain step that replicates all of this node's data. A draining node is responsible for every blob that it holds,
 * not only for its own users' blobs. Home nodes also re-replicate their blobs after the announcement, but a home may be
 * dead or slow, and a file that no entry names (the output of a losing or abandoned attempt) has no home. The step
 * first queries the holders, then pushes only the blobs that still lack copies, starting with those that only this node
 * has (`BlobReplicator`).
 * A confirmation in the ledger satisfies this step. The coordinator verifies the copies later, and missing ones come
 * back through `distrust`.
 * Quarantined blobs cannot be sent, but are listed in the inventory. If the coordinator finds too few intact copies of
 * one, this step reports that and waits until other nodes have enough.
 */

import type { BlobId, BlobRef, BlobStore, DamagedBlob } from '../../../protocol/blobs/blob.js';
import { type Clock, sleep } from '../../../protocol/runtime/clock.js';
import { describeError, isDomainError } from '../../../protocol/runtime/errors.js';
import type { Logger } from '../../../protocol/runtime/logging/logger.js';
import { formatBytes, pluralise } from '../../../protocol/runtime/text/amounts.js';
import { runWithTimeout } from '../../../protocol/runtime/waiting/deadline.js';
import { WakeupSignal } from '../../../protocol/runtime/waiting/wakeup.js';
import {
  type BlobTransferChannel,
  isHolderReachable,
  listHoldersWithinInstitution,
  listReachableHolders,
  listServingHolders,
  type ReplicaHolderList,
} from '../replication/holders.js';
import { isWithinTimeWindow } from '../replication/hours.js';
import { getConfirmedFailureDomains, type ReplicationLedger } from '../replication/ledger.js';
import type { ReplicationBandwidthLimits } from '../replication/rate-limiter.js';
import { type CheckedBlobSource, listCheckedBlobs } from './checked-blobs.js';
import { CopyBacklog } from './copy-backlog.js';
import { createCopyDemandLookup } from './copy-demand.js';
import type { UnderReplicatedDataSummary, UnderReplicatedDrainItem } from './handover.js';
import { QUERY_BATCH_SIZE, queryHolders } from './holder-query.js';
import { type DrainPlacementRules, explainTooFewAllowedHolders, explainUnreachableHolders } from './restrictions.js';
import type { NodeDrainStep, NodeDrainStepContext, NodeDrainStepResult } from './step.js';

/** The operations of the blob replicator that a drain uses. */
export interface DrainReplicationControl {
  /** Sets the target number of copies. `isUrgent` ignores the bandwidth limits and the replication hours. */
  setCopies(copies: number, isUrgent?: boolean, isLeaving?: boolean): void;
  setPaused(paused: boolean): void;
  isPaused(): boolean;
  recount(): void;
  refusals(): { peer: string; blob: BlobId; reason: string }[];
}

export interface ReplicateAllDataDrainStepDeps {
  blobs: CheckedBlobSource &
    Pick<BlobStore, 'has' | 'damaged' | 'listDamaged' | 'folders'> &
    Partial<Pick<BlobStore, 'onAdded'>>;
  ledger: Pick<ReplicationLedger, 'track' | 'find' | 'confirmBlobs' | 'lapse' | 'onChange'>;
  lane: Pick<BlobTransferChannel, 'have'>;
  /** Sends a holder the entries of an account's log that it lacks. */
  offerAccount: (peer: string, account: string, signal: AbortSignal) => Promise<unknown>;
  holders: ReplicaHolderList;
  copies: DrainReplicationControl;
  blobRules: DrainPlacementRules;
  clock: Clock;
  logger: Logger;
}

export interface ReplicateAllDataDrainStepOptions {
  copies: number;
  limits: ReplicationBandwidthLimits;
}

const OFFER_TIMEOUT_MS = 60_000;
/** Interval between queries about under-replicated blobs, which their home nodes may have replicated meanwhile. */
const REQUERY_MS = 60_000;
const POLL_MS = 1000;
/** Above this many under-replicated blobs, the list is checked once a second instead of at each confirmation. */
const LARGE_BACKLOG = 10_000;
/** Maximum number of blob ids in one log line. */
const LOGGED_IDS_MAX = 100;
const FORKED_REASON =
  'other holders have another version of this log (log/chain-broken), so some entries here cannot be copied; keep the data folder';

export class ReplicateAllDataDrainStep implements NodeDrainStep {
  readonly name = 'data';
  readonly say = 'copying data to other nodes';
  readonly bar = 'copying';
  private readonly wakeup: WakeupSignal;
  private readonly suspects = new Map<string, UnderReplicatedDrainItem>();
  /** The accounts of whose log a holder had another version at the last offer. */
  private readonly forked = new Set<string>();
  /** Why placement rules block copying the blobs that were under-replicated at the last check, if they do. */
  private restriction: string | undefined;
  /** Whether the coordinator's list of under-replicated items was truncated, so that all blobs must be rechecked. */
  private suspectsAll = false;
  /** Whether the current drain ignores bandwidth limits and replication hours (`--now`). */
  isUrgent = false;
  private wanted: number;
  private pausedBefore: boolean | undefined;

  constructor(
    private readonly deps: ReplicateAllDataDrainStepDeps,
    private readonly options: ReplicateAllDataDrainStepOptions,
  ) {
    this.wakeup = new WakeupSignal(this.deps.clock);
    this.wanted = options.copies;
  }

  /**
   * Starts the drain's replication: resumes it if paused, and targets the number of copies that the coordinator
   * requires.
   */
  async open(copies: number = this.wanted, now = false): Promise<void> {
    this.isUrgent = now;
    this.wanted = copies;
    const { copies: replicator } = this.deps;
    this.pausedBefore ??= replicator.isPaused();
    replicator.setCopies(copies, now, true);
    replicator.setPaused(false);
    replicator.recount();
  }

  /**
   * Schedules a recheck of the items for which the coordinator found too few copies, whatever the ledger records. If
   * its list is truncated, all blobs are rechecked.
   */
  distrust({ objects, first }: Pick<UnderReplicatedDataSummary, 'objects' | 'first'>): void {
    for (const item of first) this.suspects.set(`${item.kind} ${item.id}`, item);
    this.suspectsAll = objects > first.length;
  }

  /** Reports the forked logs that the coordinator found, because replication cannot repair them. */
  explain(unsafe: UnderReplicatedDataSummary): UnderReplicatedDataSummary {
    const first = unsafe.first.map((item) =>
      item.kind === 'account' && this.forked.has(item.id) ? { ...item, reason: FORKED_REASON } : item,
    );
    return { ...unsafe, first };
  }

  async run(context: NodeDrainStepContext): Promise<NodeDrainStepResult> {
    const named = new Set([...this.suspects.values()].filter(({ kind }) => kind === 'blob').map(({ id }) => id));
    await this.recheckSuspects(context.signal);
    const backlog = new CopyBacklog();
    await backlog.workOff(
      () => this.trackAllBlobs(context.signal),
      () => this.waitForCopies(backlog, context),
    );
    return this.waitForDamagedBlobs(named, context);
  }

  private async waitForCopies(backlog: CopyBacklog, { signal, report }: NodeDrainStepContext): Promise<void> {
    const { blobs, ledger, holders, clock, copies: replicator } = this.deps;
    const lacking = backlog.window;
    /** Blobs to recheck: those that changed in the ledger, or all of them when the set of holders changes. */
    const dirty = new Set<BlobId>();
    const markAllDirty = () => {
      for (const blob of lacking.keys()) dirty.add(blob);
    };
    let serving = this.serving();
    const releases = [
      ledger.onChange((change) => {
        for (const blob of change.blobs) if (lacking.has(blob)) dirty.add(blob);
        if (change.holder !== undefined) markAllDirty();
        this.wakeup.wake();
      }),
      // Recheck the under-replicated blobs when the holders change: rejected pushes are then retried, and only copies
      // on serving holders count.
      holders.onChange(() => this.wakeup.wake()),
    ];
    try {
      let askedAt = clock.monotonic();
      replicator.recount();
      markAllDirty();
      for (;;) {
        if (serving !== this.serving()) markAllDirty();
        serving = this.serving();
        const looked = [...dirty];
        dirty.clear();
        const lacks = await this.lacking(looked);
        for (const blob of looked) if (!lacks.has(blob)) lacking.delete(blob);
        // A quarantined blob cannot be sent; `waitForDamagedBlobs` handles it.
        backlog.dropAbsent((blob) => blobs.has(blob));
        const { progress } = backlog;
        report({ ...progress, ...(lacking.size > 0 ? { say: this.describeBacklog(lacking, progress.objects) } : {}) });
        if (lacking.size === 0) return;
        await this.wakeup.wait(signal, POLL_MS);
        signal.throwIfAborted();
        if (lacking.size > LARGE_BACKLOG) await sleep(clock, POLL_MS, signal);
        if (clock.monotonic() - askedAt >= REQUERY_MS) {
          askedAt = clock.monotonic();
          await this.refreshConfirmations(lacking.keys(), signal);
        }
      }
    } finally {
      for (const release of releases) release();
    }
  }

  /** Waits until other holders report enough copies of the `named` blobs that are damaged on this node. */
  private async waitForDamagedBlobs(
    named: ReadonlySet<BlobId>,
    { signal, report }: NodeDrainStepContext,
  ): Promise<NodeDrainStepResult> {
    const { blobs, holders, clock } = this.deps;
    for (;;) {
      const gone: DamagedBlob[] = [];
      for await (const one of this.deps.blobs.listDamaged(named)) {
        signal.throwIfAborted();
        if (named.has(one.id)) gone.push(one);
      }
      if (gone.length === 0) return undefined;
      const demandOf = createCopyDemandLookup(holders, this.wanted);
      const found = new Map<BlobId, Set<string>>(gone.map(({ id }) => [id, new Set()]));
      const asked = gone.map(({ id }) => id);
      const rules = await this.deps.blobRules.of(asked);
      for (const { peer, held } of await queryHolders(this.deps, asked, signal)) {
        for (const blob of held) {
          const domain = demandOf(rules.get(blob)).domainOf(peer);
          if (domain !== undefined) found.get(blob)?.add(domain);
        }
      }
      const lacking = gone.filter(({ id }) => (found.get(id)?.size ?? 0) < demandOf(rules.get(id)).required);
      if (lacking.length === 0) return undefined;
      const lost = lacking.filter(({ id }) => found.get(id)?.size === 0).length;
      const isAway = lacking.some(({ id }) => blobs.folders?.isAway(id));
      const remedy = isAway ? 'a storage folder is missing, see `galaxy-node storage list`' : 'see the log';
      report({
        objects: lacking.length,
        bytes: lacking.reduce((sum, { size }) => sum + size, 0),
        say: `${pluralise(lacking.length, 'object')} damaged on this node with too few copies elsewhere (${lost} with none); ${remedy}`,
      });
      const ids = lacking.slice(0, LOGGED_IDS_MAX).map(({ id }) => id);
      this.deps.logger.error(
        { blobs: ids },
        'drain is blocked: blobs are damaged on this node and have too few copies elsewhere',
      );
      const wake = () => this.wakeup.wake();
      const releases = [holders.onChange(wake), blobs.onAdded?.(wake)];
      try {
        const until = clock.monotonic() + REQUERY_MS;
        // Limit the query rate, because holders change often and each query goes to all of them.
        await sleep(clock, POLL_MS, signal);
        await this.wakeup.wait(signal, Math.max(0, until - clock.monotonic()));
      } finally {
        for (const release of releases) release?.();
      }
      signal.throwIfAborted();
    }
  }

  async undo(): Promise<void> {
    this.forked.clear();
    this.suspects.clear();
    this.suspectsAll = false;
    this.isUrgent = false;
    this.wanted = this.options.copies;
    this.deps.copies.setCopies(this.options.copies);
    if (this.pausedBefore !== undefined) this.deps.copies.setPaused(this.pausedBefore);
    this.pausedBefore = undefined;
  }

  /** Tracks every local blob in the ledger, and lists the under-replicated ones. */
  private async *trackAllBlobs(signal: AbortSignal): AsyncIterable<BlobRef> {
    const batch: BlobRef[] = [];
    const take = async () => {
      await this.trackBatch(batch, signal);
      const lacks = await this.lacking(batch.map(({ blob }) => blob));
      return batch.splice(0).filter(({ blob }) => lacks.has(blob));
    };
    for await (const ref of listCheckedBlobs(this.deps.blobs)) {
      signal.throwIfAborted();
      batch.push(ref);
      if (batch.length >= QUERY_BATCH_SIZE) yield* await take();
    }
    yield* await take();
  }

  private async trackBatch(some: readonly BlobRef[], signal: AbortSignal): Promise<void> {
    const { ledger, copies: replicator } = this.deps;
    const unsure = await this.lacking(some.map(({ blob }) => blob));
    const responses = await queryHolders(this.deps, [...unsure], signal);
    // Pause replication until the existing copies are recorded, or every newly tracked blob would be sent again.
    replicator.setPaused(true);
    try {
      await ledger.track(some);
      for (const { peer, storeId, held } of responses) await ledger.confirmBlobs(peer, storeId, held);
    } finally {
      replicator.setPaused(false);
    }
  }

  /**
   * Queries the holders and confirms the copies that they report. With `isSuspect`, also drops confirmations of missing
   * copies.
   */
  private async refreshConfirmations(ids: Iterable<BlobId>, signal: AbortSignal, isSuspect = false): Promise<void> {
    for (const { peer, storeId, asked, held } of await queryHolders(this.deps, [...ids], signal)) {
      await this.deps.ledger.confirmBlobs(peer, storeId, held);
      if (!isSuspect) continue;
      const has = new Set(held);
      for (const blob of asked) if (!has.has(blob)) await this.deps.ledger.lapse(peer, undefined, blob);
    }
  }

  private async recheckSuspects(signal: AbortSignal): Promise<void> {
    const items = [...this.suspects.values()];
    if (items.length === 0) return;
    if (this.suspectsAll) await this.recheckAllBlobs(signal);
    else
      await this.refreshConfirmations(
        items.filter(({ kind }) => kind === 'blob').map(({ id }) => id),
        signal,
        true,
      );
    for (const { kind, id } of items) if (kind === 'account') await this.offer(id, signal);
    this.suspects.clear();
    this.suspectsAll = false;
  }

  private async recheckAllBlobs(signal: AbortSignal): Promise<void> {
    let ids: BlobId[] = [];
    for await (const { blob } of this.deps.blobs.list()) {
      if (ids.push(blob) < QUERY_BATCH_SIZE) continue;
      await this.refreshConfirmations(ids, signal, true);
      ids = [];
    }
    await this.refreshConfirmations(ids, signal, true);
  }

  /**
   * Sends an account's log to as many failure domains as copies are required. An up-to-date holder costs only one
   * query.
   */
  private async offer(account: string, signal: AbortSignal): Promise<void> {
    const { clock, offerAccount } = this.deps;
    const domains = new Set<string>();
    this.forked.delete(account);
    const localTo = this.deps.blobRules.ruleFor([{ account }]).localTo;
    const holders =
      localTo === undefined
        ? listReachableHolders(this.deps.holders)
        : listHoldersWithinInstitution(localTo, this.deps.holders.list()).filter(
            (node) => node.serving && isHolderReachable(node),
          );
    for (const { peer, domain } of holders) {
      if (domains.size >= this.wanted) return;
      if (domains.has(domain)) continue;
      try {
        await runWithTimeout(clock, OFFER_TIMEOUT_MS, signal, (limit) => offerAccount(peer, account, limit));
        domains.add(domain);
      } catch (error) {
        signal.throwIfAborted();
        if (isDomainError(error, 'log/chain-broken')) this.forked.add(account);
        this.deps.logger.info(
          { peer, account, reason: describeError(error) },
          'a holder did not accept an account log',
        );
      }
    }
  }

  /** Returns the set of serving holders as a string, to detect changes. */
  private serving(): string {
    // Nodes of the same institution are included, because they count for local-only data.
    return listServingHolders({ list: () => this.deps.holders.list() })
      .map(({ peer, domain }) => JSON.stringify([peer, domain]))
      .sort()
      .join();
  }

  /** Returns the given blobs that have too few confirmed copies in the ledger. */
  private async lacking(blobs: readonly BlobId[]): Promise<Set<BlobId>> {
    const tracked = await this.deps.ledger.find(blobs);
    const { holders, blobRules } = this.deps;
    const rules = await blobRules.of(blobs);
    const demandOf = createCopyDemandLookup(holders, this.wanted);
    const lacking = blobs.filter((blob) => {
      const one = tracked.get(blob);
      const { required, domainOf } = demandOf(rules.get(blob));
      return one === undefined || getConfirmedFailureDomains(one, domainOf).size < required;
    });
    if (rules.size > 0 && lacking.length > 0)
      this.restriction = lacking
        .slice(0, LOGGED_IDS_MAX)
        .map((blob) => explainTooFewAllowedHolders(rules.get(blob), holders, this.wanted))
        .find(Boolean);
    return new Set(lacking);
  }

  private describeBacklog(lacking: ReadonlyMap<BlobId, number>, objects: number): string {
    const reasons = new Map<string, number>();
    for (const { blob, reason } of this.deps.copies.refusals()) {
      if (lacking.has(blob)) reasons.set(reason, (reasons.get(reason) ?? 0) + 1);
    }
    const serving = new Set(listReachableHolders(this.deps.holders).map(({ domain }) => domain)).size;
    const parts = [`${pluralise(objects, 'object')} to copy`];
    if (this.restriction !== undefined) parts.push(this.restriction);
    if (serving < this.wanted) {
      parts.push(`${pluralise(serving, 'institution')} reachable, ${this.wanted} required`);
    }
    const unreachable = explainUnreachableHolders(this.deps.holders);
    if (unreachable !== undefined) parts.push(unreachable);
    let largest = 0;
    for (const size of lacking.values()) largest = Math.max(largest, size);
    const full = this.deps.holders.list().filter((holder) => holder.serving && holder.freeBytes < largest).length;
    if (full > 0) parts.push(`${pluralise(full, 'node')} without enough space for copies (storage.capacityBytes)`);
    const { hours, maxBytesPerSecond } = this.isUrgent ? {} : this.options.limits;
    if (hours && !isWithinTimeWindow(hours, new Date(this.deps.clock.now()))) {
      parts.push(`additional copies are sent only during ${hours} (override with \`drain --now\`)`);
    } else if (maxBytesPerSecond)
      parts.push(`limited to ${formatBytes(maxBytesPerSecond)}/s (override with \`drain --now\`)`);
    const most = [...reasons].sort((a, b) => b[1] - a[1]).slice(0, 3);
    for (const [reason, count] of most) parts.push(`rejected ${pluralise(count, 'time')}: ${reason}`);
    return parts.join('; ');
  }
}
