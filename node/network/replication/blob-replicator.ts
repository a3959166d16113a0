/**
 * Replicates every tracked blob to `copies` confirmed holders. A blob is checked only when it is tracked, confirmed or
 * rejected, or when it lacks copies and the holders change. The check decides which copies it needs (repair.ts,
 * placement.ts) and queues them for holders (pushes.ts). Repairs are throttled, so they have their own backlog and
 * queues.
 * backlog → queued → in transfer → confirmed (rechecked at each ledger change)
 * backlog → parked (no suitable holder) → backlog (holders changed, space was freed, or a minute after a rejection)
 * The backlog is on disk (backlog.ts). Only enough of it is queued in memory to keep every holder busy.
 */
import type { BlobId, BlobStore } from '../../../protocol/blobs/blob.js';
import type { BlobPlacementRule, BlobPlacementRules } from '../../../protocol/placement/blob-rules.js';
import type { DataPlacementPolicy } from '../../../protocol/placement/policy.js';
import type { SignedDataPlacementRules } from '../../../protocol/placement/rules.js';
import { type Clock, yieldToEventLoop } from '../../../protocol/runtime/clock.js';
import { BackgroundTasks, type LifecycleService } from '../../../protocol/runtime/lifecycle.js';
import type { Logger } from '../../../protocol/runtime/logging/logger.js';
import type { Random } from '../../../protocol/runtime/random.js';
import type { NextPass } from '../../../protocol/runtime/waiting/supervised-loop.js';
import { WakeupSignal } from '../../../protocol/runtime/waiting/wakeup.js';
import { withDefaults } from '../../../protocol/runtime/with-defaults.js';
import { BlobReplicationBacklog, type UnderReplicatedBlob, type UnderReplicatedBlobGroupToScan } from './backlog.js';
import { MissingBlobHolderFinder } from './blob-finder.js';
import type { FailureDomainLookup } from './holder-sets.js';
import {
  type BlobTransferChannel,
  excludeOfflineHolders,
  explainUncountedHolderCopies,
  isHolderReachable,
  listHoldersWithinInstitution,
  type ReplicaHolder,
  type ReplicaHolderList,
} from './holders.js';
import { getConfirmedHolders, type ReplicationLedger } from './ledger.js';
import { chooseHolders, type ReplicaPlacementRequest } from './placement.js';
import { BlobPushScheduler } from './pushes.js';
import { type ReplicationBandwidthLimits, ReplicationRateLimiter } from './rate-limiter.js';
import { BLOB_REPLICATOR_DEFAULTS } from './released-defaults.js';
import {
  type BlobReplicationNeed,
  type BlobReplicationNeedInputs,
  getBlobReplicationNeed,
  needsMoreCopiesNow,
} from './repair.js';

export interface BlobReplicatorOptions extends ReplicationBandwidthLimits {
  copies: number;
  maySendTo: readonly string[] | null;
  /** Timeout of one push, regardless of its size. */
  pushDeadlineMs: number;
}

/**
 * Totals of blobs with missing copies: `awaited` if their holders may return, and `due` if the copies must be replaced.
 */
export type BlobRepairBacklogTotals = Record<'awaited' | 'due', { objects: number; bytes: number }>;

export interface ReplicationSendStats {
  bytes: { copy: number; repair: number };
  failures: number;
}

/** Number of blobs to assign to holders before yielding to the event loop. */
const BLOBS_PER_ROUND = 1000;
/** Maximum number of blobs that are queued or in transfer, over all holders. */
const QUEUED_MAX = 20_000;
/** Length of the blob finder's queue at which no more repairs are added, to leave capacity for other blobs. */
const REPAIR_LOOKUPS_MAX = 5000;
/** Queue length at which a node is skipped if other holders are suitable, so that slow nodes do not fill the queues. */
const QUEUED_FOR_NODE_MAX = 2000;
/** Delay before rejected blobs are offered again, unless the holders change sooner. */
const PARKED_MS = 60_000;
/** Delay before retrying blobs for which no holder has free space. */
const NO_SPACE_RETRY_MS = 600_000;
/** Delay before retrying after the ledger could not be read. */
const RETRY_MS = 2000;
/** Maximum number of rejections stored per holder. A holder that reaches it is skipped until they are cleared. */
const REFUSALS_MAX = 10_000;
/** Minimum increase in a holder's free space that triggers a retry of the blobs that no holder could accept. */
const FREE_SPACE_STEP_BYTES = 2 ** 20;

/**
 * The holders and settings used to choose where a batch of blobs is replicated. A blob with a placement rule gets its
 * own adjusted copy of them.
 */
interface Round extends BlobReplicationNeedInputs {
  serving: ReplicaHolder[];
  domainOf: FailureDomainLookup;
  rule?: BlobPlacementRule;
}

interface Track {
  backlog: BlobReplicationBacklog;
  pushes: BlobPushScheduler;
}

export interface BlobReplicatorDeps {
  blobs: Pick<BlobStore, 'has'>;
  ledger: ReplicationLedger;
  lane: BlobTransferChannel;
  holders: ReplicaHolderList;
  blobRules: Pick<BlobPlacementRules, 'of'> & {
    policy: Pick<DataPlacementPolicy, 'isUnused' | 'hasLocalOnly'> & {
      rules: Pick<SignedDataPlacementRules, 'onChange'>;
    };
  };
  /** Whether users are currently sending requests to this node. */
  isAsked: () => boolean;
  /** Called with a blob that could not be fetched. */
  onMissed?: (blob: BlobId) => void;
  clock: Clock;
  random: Random;
  logger: Logger;
}

export class BlobReplicator implements LifecycleService {
  private readonly background: BackgroundTasks;
  private readonly wakeup: WakeupSignal;
  private readonly finder: MissingBlobHolderFinder;
  readonly allowance: ReplicationRateLimiter;
  private readonly usual: Track;
  private readonly repairs: Track;
  /** Whether some under-replicated blob is waiting because no holder can currently accept it. */
  private hasParked = false;
  private parkedUntil = Number.POSITIVE_INFINITY;
  /** The blobs that each holder rejected, with the reasons. Cleared when the holders change, or after a minute. */
  private readonly refused = new Map<string, Map<BlobId, string>>();
  /** The holders as of the last check, used to detect changes. */
  private known = new Map<string, ReplicaHolder>();
  private readonly lastFreeBytes = new Map<string, number>();
  private readonly releases: (() => void)[] = [];
  private paused: boolean;
  private copies: number;
  /** Whether full replication is allowed now: within the replication hours, or in an urgent drain. */
  private isOpen = true;
  private isLeaving = false;
  private readonly deps: BlobReplicatorDeps;

  constructor(
    deps: BlobReplicatorDeps,
    private readonly options: BlobReplicatorOptions & { paused: boolean },
  ) {
    this.deps = withDefaults(deps, BLOB_REPLICATOR_DEFAULTS);
    this.paused = options.paused;
    this.copies = options.copies;
    this.background = new BackgroundTasks({ log: this.deps.logger });
    this.wakeup = new WakeupSignal(this.deps.clock);
    this.allowance = new ReplicationRateLimiter(this.deps.clock, options, () => !this.isLeaving && this.deps.isAsked());
    this.finder = new MissingBlobHolderFinder(
      {
        ...this.deps,
        background: this.background,
        allowance: this.allowance,
        isWanted: async (blob) => (await this.lackingCopies([blob])).length > 0,
        onFound: (blobs) => this.changed(blobs),
      },
      { fetchDeadlineMs: options.pushDeadlineMs },
    );
    this.usual = this.track(false);
    this.repairs = this.track(true);
  }

  async start(): Promise<void> {
    this.updateHolders();
    this.recount();
    this.releases.push(
      this.deps.ledger.onChange(({ blobs, holder }) => {
        if (holder !== undefined) this.restart();
        this.changed(blobs);
      }),
      this.deps.holders.onChange(() => this.holdersChanged()),
      this.deps.blobRules.policy.rules.onChange(() => this.optionsChanged()),
    );
    this.background.repeat('replicate blobs', {
      clock: this.deps.clock,
      wakeup: this.wakeup,
      retryMs: RETRY_MS,
      failureMessage: 'failed to look up under-replicated blobs; will retry',
      pass: (_signal, { failures }) => {
        // The failed pass may have taken blobs off the backlog.
        if (failures > 0) this.restart();
        return this.schedule();
      },
    });
  }

  async stop(): Promise<void> {
    for (const release of this.releases.splice(0)) release();
    await this.background.stop();
  }

  setPaused(paused: boolean): void {
    this.paused = paused;
    this.wakeup.wake();
  }

  /**
   * Applies changed options. Pushes in progress are interrupted, and resume if still allowed. A drain retains its
   * number of copies.
   */
  optionsChanged(): void {
    if (!this.isLeaving) this.copies = this.options.copies;
    this.allowance.renew();
    for (const { pushes } of this.tracks) pushes.interrupt();
    this.recount();
  }

  /** Counts bytes that another service sends, such as bundle files, against the replication bandwidth limits. */
  pace(bytes: number): Promise<void> | undefined {
    return this.allowance.pacer(false)?.(bytes);
  }

  isPaused(): boolean {
    return this.paused;
  }

  /** Whether replication is stalled: nothing is queued or in transfer, and no holder accepts the remaining blobs. */
  isStuck(): boolean {
    const { backlog, pushes } = this.usual;
    return (this.hasParked || backlog.hasSkipped) && backlog.isEmpty && pushes.size === 0;
  }

  /** Overrides the target number of copies for a drain. `isUrgent` ignores the bandwidth limits and hours. */
  setCopies(copies: number, isUrgent = false, isLeaving = isUrgent): void {
    this.copies = copies;
    this.allowance.isUrgent = isUrgent;
    this.isLeaving = isLeaving;
    this.recount();
  }

  /** Returns the combined transfer rate to all holders since startup, or undefined until enough data has been sent. */
  bytesPerSecond(): number | undefined {
    return this.usual.pushes.bytesPerSecond();
  }

  /** Returns the bytes replicated and the number of failed pushes since startup. */
  sent(): ReplicationSendStats {
    const [usual, repairs] = [this.usual.pushes.sent, this.repairs.pushes.sent];
    return { bytes: { copy: usual.bytes, repair: repairs.bytes }, failures: usual.failures + repairs.failures };
  }

  /**
   * Counts the blobs that wait for an absent holder or need repair. Linear in the number of under-replicated holder
   * sets.
   */
  repairCount(): BlobRepairBacklogTotals {
    const round = { ...this.round(), copies: this.copies };
    const count = { awaited: { objects: 0, bytes: 0 }, due: { objects: 0, bytes: 0 } };
    for (const set of this.deps.ledger.lacking(round.copies, round.domainOf)) {
      const { is } = getBlobReplicationNeed(set, round);
      if (is !== 'awaited' && is !== 'repair') continue;
      const amount = is === 'awaited' ? count.awaited : count.due;
      amount.objects += set.blobs;
      amount.bytes += set.bytes;
    }
    return count;
  }

  /** Lists the blobs that holders recently rejected, with the reasons. */
  refusals(): { peer: string; blob: BlobId; reason: string }[] {
    return [...this.refused].flatMap(([peer, blobs]) => [...blobs].map(([blob, reason]) => ({ peer, blob, reason })));
  }

  /** Queries the holders about the blobs of an adopted account, so that existing copies are not sent again. */
  survey(blobs: Iterable<BlobId>): void {
    this.finder.ask(blobs);
    this.wakeup.wake();
  }

  /** Rechecks all under-replicated blobs, after the holders or the target number of copies have changed. */
  recount(): void {
    this.refused.clear();
    for (const { pushes } of this.tracks) pushes.clear();
    this.finder.forgetAsked();
    this.unpark();
  }

  private track(isRepair: boolean): Track {
    const { deps, background } = this;
    const pushes = new BlobPushScheduler(
      {
        ...deps,
        background,
        pacer: () => this.allowance.pacer(isRepair),
        stillWanted: async (blobs) => (await this.lackingCopies(blobs)).filter((blob) => deps.blobs.has(blob)),
        onRefused: (...refusal) => this.refuse(...refusal),
        onEnded: (blobs) => this.changed(blobs),
      },
      this.options,
    );
    return { backlog: new BlobReplicationBacklog({ ...deps, sets: () => this.setsToScan(isRepair) }), pushes };
  }

  private get tracks(): Track[] {
    return [this.usual, this.repairs];
  }

  private restart(): void {
    for (const { backlog } of this.tracks) backlog.restart();
  }

  /** Queues these blobs for another replication check. */
  changed(blobs: Iterable<BlobId>): void {
    this.usual.backlog.add(blobs);
    this.wakeup.wake();
  }

  /**
   * Handles an update of the peers' statuses. These arrive every second, so only changes in holder availability or free
   * space trigger a recheck.
   */
  private holdersChanged(): void {
    const isSame = this.updateHolders();
    if (!isSame) {
      for (const { pushes } of this.tracks) pushes.forgetFailures();
      this.recount();
    } else if (this.updateFreeSpace()) this.unpark();
  }

  private updateHolders(): boolean {
    const holders = this.deps.holders.list();
    const isSame =
      holders.length === this.known.size && holders.every((one) => isUnchanged(one, this.known.get(one.peer)));
    if (isSame) return true;
    this.known = new Map(holders.map((holder) => [holder.peer, holder]));
    this.updateFreeSpace();
    return false;
  }

  private updateFreeSpace(): boolean {
    let isMore = false;
    for (const { peer, freeBytes } of this.deps.holders.list()) {
      const before = this.lastFreeBytes.get(peer);
      if (before !== undefined && freeBytes > before * 1.1 + FREE_SPACE_STEP_BYTES) isMore = true;
      if (before === undefined || freeBytes < before || isMore) this.lastFreeBytes.set(peer, freeBytes);
    }
    return isMore;
  }

  private unpark(): void {
    this.parkedUntil = Number.POSITIVE_INFINITY;
    this.refused.clear();
    this.hasParked = false;
    this.restart();
    this.wakeup.wake();
  }

  private async schedule(): Promise<NextPass> {
    if (this.paused) return 'idle';
    const { clock } = this.deps;
    this.checkHours();
    if (this.parkedUntil <= clock.monotonic()) this.unpark();
    const isDone = await this.placeBatch();
    const delays = this.tracks.map(({ pushes }) => pushes.step());
    const next = earliest(
      this.finder.step(),
      ...delays,
      this.allowance.nextLookMs(),
      this.parkedUntil - clock.monotonic(),
    );
    if (isDone) return next ?? 'idle';
    await yieldToEventLoop();
    return 'again';
  }

  private checkHours(): void {
    if (this.isOpen === this.allowance.isOpen()) return;
    this.isOpen = !this.isOpen;
    // Interrupt pushes when the replication hours end, since a large blob could take all day. First copies then resume.
    if (!this.isOpen) for (const { pushes } of this.tracks) pushes.interrupt();
    this.recount();
  }

  /**
   * Assigns one batch of the blobs awaiting replication to holders. Returns true if there is nothing to process at the
   * moment.
   */
  private async placeBatch(): Promise<boolean> {
    const { usual, finder } = this;
    const track = this.tracks.find((one) => {
      if (one.backlog.isEmpty || one.pushes.size >= QUEUED_MAX) return false;
      return one === usual ? one.backlog.hasNamed || !finder.isFull : finder.waiting < REPAIR_LOOKUPS_MAX;
    });
    if (track === undefined) return true;
    const found = await track.backlog.next(BLOBS_PER_ROUND);
    const rules = await this.deps.blobRules.of(found.map(({ blob }) => blob));
    const common = this.round();
    for (const one of found) {
      const round = applyRule(common, rules.get(one.blob));
      const need = getBlobReplicationNeed(one, round);
      if (!needsMoreCopiesNow(need) || finder.isAsking(one.blob)) continue;
      const right = need.is === 'repair' ? this.repairs : usual;
      if (right !== track) right.backlog.add([one.blob]);
      else if (this.deps.blobs.has(one.blob)) this.place(one, need, round, track.pushes);
      else finder.find(one.blob, need.is === 'repair' ? one.size : undefined, one.size);
    }
    return false;
  }

  private place(
    { blob, size }: UnderReplicatedBlob,
    need: BlobReplicationNeed,
    round: Round,
    pushes: BlobPushScheduler,
  ): void {
    const { serving, domainOf, rule } = round;
    // Move the blob out of the throttled repair queue if it has become urgent: its last remote copy is lost, or this
    // node drains.
    if (need.is !== 'repair') this.repairs.pushes.withdraw(blob);
    const inFlight = this.tracks.flatMap((track) => track.pushes.peersOf(blob));
    const placedDomains = new Set([...need.have, ...inFlight.flatMap((peer) => domainOf(peer) ?? [])]);
    if (placedDomains.size >= need.wanted) return;
    const request = { ...this.request(blob, need), placedDomains, sizeBytes: size, owners: rule?.institutions };
    if (rule?.localTo !== undefined) request.maySendTo = null;
    // A holder that is busy with transfers can still be chosen for this blob, unless pushes to it keep failing or its
    // queue is too long.
    const allowed = rule === undefined ? serving : serving.filter(({ peer }) => rule.whyNot(peer) === undefined);
    const open = allowed.filter(({ peer }) => !this.hasRefused(peer, blob) && !pushes.isFailing(peer));
    const free = open.filter(({ peer, kind }) => kind === 'repository' || pushes.queuedFor(peer) < QUEUED_FOR_NODE_MAX);
    let placement = chooseHolders(request, free);
    if (placement.missing > 0 && free.length < open.length) placement = chooseHolders(request, open);
    const isRarest = need.have.size === (need.is === 'repair' ? 1 : 0);
    // The best holder always gets the blob immediately, so batching does not prolong the time without a copy.
    for (const [rank, holder] of placement.chosen.entries())
      pushes.add(holder, blob, size, isRarest, rank > 0 && !round.isLeaving);
    if (placement.missing === 0) return;
    this.hasParked = true;
    // If no holder has rejected the blob or is failing, only a new holder or freed space can help. Both trigger a
    // recheck anyway, so use the long retry delay.
    this.offerAgain(open.length < allowed.length || rule?.isUnknown ? PARKED_MS : NO_SPACE_RETRY_MS);
  }

  private request(key: string, { have, wanted }: BlobReplicationNeed): ReplicaPlacementRequest {
    const { maySendTo } = this.options;
    return { key, sizeBytes: 0, copies: wanted, ownDomain: this.deps.holders.domain, placedDomains: have, maySendTo };
  }

  private setsToScan(isRepair: boolean): UnderReplicatedBlobGroupToScan[] {
    const round = this.round();
    const { policy } = this.deps.blobRules;
    return this.deps.ledger.lacking(round.copies, round.domainOf).flatMap((set) => {
      const need = getBlobReplicationNeed(set, round);
      if (!needsMoreCopiesNow(need) || (need.is === 'repair') !== isRepair) return [];
      // Placement rules exempt the data owners' institutions from the `maySendTo` allow list, and the owners of this
      // group of blobs are unknown.
      const request = this.request('', need);
      if (!policy.isUnused) request.maySendTo = null;
      const canBeTaken = () => policy.hasLocalOnly || chooseHolders(request, round.serving).chosen.length > 0;
      return [{ ...set, canBeTaken }];
    });
  }

  private hasRefused(peer: string, blob: BlobId): boolean {
    const refused = this.refused.get(peer);
    return refused !== undefined && (refused.has(blob) || refused.size >= REFUSALS_MAX);
  }

  private offerAgain(delayMs: number): void {
    this.parkedUntil = Math.min(this.parkedUntil, this.deps.clock.monotonic() + delayMs);
  }

  private refuse(peer: string, blob: BlobId, reason: string): void {
    const blobs = this.refused.get(peer) ?? new Map<BlobId, string>();
    if (blobs.size === 0) this.deps.logger.warn({ peer, blob, reason }, 'a holder rejected blobs');
    if (blobs.size < REFUSALS_MAX) blobs.set(blob, reason);
    this.refused.set(peer, blobs);
    this.offerAgain(PARKED_MS);
  }

  private async lackingCopies(blobs: readonly BlobId[]): Promise<BlobId[]> {
    const tracked = await this.deps.ledger.find(blobs);
    const round = this.round();
    const isWanted = (blob: BlobId, rule?: BlobPlacementRule) => {
      const one = tracked.get(blob);
      return one && needsMoreCopiesNow(getBlobReplicationNeed(getConfirmedHolders(one), applyRule(round, rule)));
    };
    // Apply placement rules, because copies of a local-only blob outside its institution do not count. Otherwise the
    // blob would be dequeued and immediately queued again.
    const rules = await this.deps.blobRules.of(blobs.filter((blob) => !isWanted(blob)));
    return blobs.filter((blob) => isWanted(blob, rules.get(blob)));
  }

  private round(): Round {
    const { isLeaving } = this;
    const ownDomain = this.deps.holders.domain;
    const all = (isLeaving ? excludeOfflineHolders(this.deps.holders) : this.deps.holders).list();
    const serving = all.filter((holder) => explainUncountedHolderCopies(holder, ownDomain) === undefined);
    const domains = new Map(serving.map(({ peer, domain }) => [peer, domain]));
    // Outside the replication hours, send only blobs that have no copy on another holder yet.
    const copies = this.isOpen ? this.copies : Math.min(1, this.copies);
    const holders = new Map(all.map((holder) => [holder.peer, holder]));
    return { holders, serving, ownDomain, copies, isLeaving, domainOf: (peer) => domains.get(peer) };
  }
}

/**
 * Returns the holders and settings for replicating one blob, adjusted for its placement rule. The only holders of a
 * local-only blob are its institution's nodes.
 */
function applyRule(round: Round, rule: BlobPlacementRule | undefined): Round {
  if (rule === undefined) return round;
  if (rule.localTo === undefined) return { ...round, rule };
  const nodes = listHoldersWithinInstitution(rule.localTo, [...round.holders.values()]);
  const serving = nodes.filter((node) => explainUncountedHolderCopies(node, undefined) === undefined);
  const domainOf = (peer: string) => serving.find((node) => node.peer === peer)?.domain;
  return { ...round, rule, serving, domainOf, holders: new Map(nodes.map((node) => [node.peer, node])) };
}

/** Whether a holder is unchanged in every property that affects counting or sending copies. */
function isUnchanged(now: ReplicaHolder, before: ReplicaHolder | undefined): boolean {
  if (before === undefined || isHolderReachable(now) !== isHolderReachable(before)) return false;
  return (
    now.domain === before.domain &&
    now.kind === before.kind &&
    now.serving === before.serving &&
    now.absence === before.absence
  );
}

function earliest(...delays: (number | undefined)[]): number | undefined {
  const least = Math.min(...delays.map((delay) => delay ?? Number.POSITIVE_INFINITY));
  return Number.isFinite(least) ? Math.max(0, least) : undefined;
}
