/**
 * Replicates every tracked blob to `copies` confirmed holders. A blob is checked only when it is tracked, confirmed or
 * rejected, or when it lacks copies and the holders change. The check decides which copies it needs (placement-round.ts),
 * and copy-placer.ts queues them for holders (pushes.ts). A blob with enough copies is
 * also sent to the repository, if that lacks it.
 * backlog → queued → in transfer → confirmed (rechecked at each ledger change)
 * backlog → parked (no suitable holder) → backlog (holders changed, space was freed, or a minute after a rejection)
 * Each kind of copy has a backlog on disk (backlog.ts). Only enough of it is queued in memory to keep every holder busy.
 */

import type { BlobId, BlobStore } from '../../../protocol/blobs/blob.js';
import type { BlobPlacementRules } from '../../../protocol/placement/blob-rules.js';
import type { DataPlacementPolicy } from '../../../protocol/placement/policy.js';
import type { SignedDataPlacementRules } from '../../../protocol/placement/rules.js';
import { type Clock, sleep, yieldToEventLoop } from '../../../protocol/runtime/clock.js';
import { BackgroundTasks, type LifecycleService } from '../../../protocol/runtime/lifecycle.js';
import type { Logger } from '../../../protocol/runtime/logging/logger.js';
import type { Random } from '../../../protocol/runtime/random.js';
import type { NextPass } from '../../../protocol/runtime/waiting/supervised-loop.js';
import { WakeupSignal } from '../../../protocol/runtime/waiting/wakeup.js';
import { BlobReplicationBacklog, type UnderReplicatedBlob, type UnderReplicatedBlobGroupToScan } from './backlog.js';
import { MissingBlobHolderFinder } from './blob-finder.js';
import { type CopyKind, rankCopy } from './copy-order.js';
import { type AppraisedCopy, CopyPlacer, QUEUED_COPIES_MAX } from './copy-placer.js';
import { type FileWorthTracker, toFileWorth } from './file-worth.js';
import { HolderChangeDetector } from './holder-changes.js';
import type { BlobTransferChannel, ReplicaHolderList } from './holders.js';
import { getConfirmedHolders, type ReplicationLedger } from './ledger.js';
import { chooseHolders } from './placement.js';
import { createPlacementRound, type DueCopy, findDueCopy, type PlacementRound } from './placement-round.js';
import { BlobPushScheduler } from './pushes.js';
import { type ReplicationBandwidthLimits, ReplicationRateLimiter } from './rate-limiter.js';
import { getBlobReplicationNeed } from './repair.js';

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
/** Enough to keep one holder busy. A full repository rejects them all, every minute. */
const QUEUED_REFILLS_MAX = 1000;
/** The pause before each piece that the repository fetches while first copies need the link. */
const REFILL_YIELD_MS = 2000;
/** Length of the blob finder's queue at which no more repairs are added, to leave capacity for other blobs. */
const REPAIR_LOOKUPS_MAX = 5000;
/** Delay before retrying after the ledger could not be read. */
const RETRY_MS = 2000;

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
  fileWorth: Pick<FileWorthTracker, 'of' | 'isServed' | 'hasMoved' | 'isNeeded' | 'onChange'>;
  /** Returns the measured speed of the link to a holder, in bytes per second. */
  speedTo: (peer: string) => number | undefined;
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
  private readonly pushes: BlobPushScheduler;
  /** The blobs that have changed. They are checked at once, however long the backlogs are. */
  private readonly changes: BlobReplicationBacklog;
  private readonly backlogs: Record<CopyKind, BlobReplicationBacklog>;
  private readonly placer: CopyPlacer;
  private readonly holderChanges = new HolderChangeDetector();
  private readonly releases: (() => void)[] = [];
  private paused: boolean;
  private copies: number;
  /** Whether full replication is allowed now: within the replication hours, or in an urgent drain. */
  private isOpen = true;
  private isLeaving = false;
  /** Whether blobs have left a backlog, and are not queued yet. */
  private isPlacing = false;

  constructor(
    private readonly deps: BlobReplicatorDeps,
    private readonly options: BlobReplicatorOptions & { paused: boolean },
  ) {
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
        isWanted: async (blob) => (await this.listStillDue([blob])).some(({ kind }) => kind !== 'refill'),
        onFound: (blobs) => this.changed(blobs),
      },
      { fetchDeadlineMs: options.pushDeadlineMs },
    );
    this.pushes = this.createPushes();
    this.placer = new CopyPlacer({ ...this.deps, pushes: this.pushes }, options);
    const backlogOf = (kind: CopyKind) =>
      new BlobReplicationBacklog({ ...this.deps, sets: () => this.setsToScan(kind) });
    this.backlogs = {
      first: backlogOf('first'),
      further: backlogOf('further'),
      repair: backlogOf('repair'),
      refill: backlogOf('refill'),
    };
    this.changes = new BlobReplicationBacklog({
      ...this.deps,
      // The changes that do not fit in memory are found by the other backlogs.
      sets: () => {
        for (const backlog of Object.values(this.backlogs)) backlog.rescan();
        return [];
      },
    });
  }

  async start(): Promise<void> {
    this.holderChanges.compare(this.deps.holders.list());
    this.recount();
    this.releases.push(
      this.deps.ledger.onChange(({ blobs, holder, isReleased }) => {
        if (isReleased) for (const blob of blobs) this.pushes.withdraw(blob);
        if (holder !== undefined) this.restart();
        this.changed(blobs);
      }),
      this.deps.fileWorth.onChange((blobs) => this.changed(blobs)),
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
    this.pushes.interrupt();
    this.recount();
  }

  /** Counts bytes that another service sends, such as bundle files, against the replication bandwidth limits. */
  pace(bytes: number): Promise<void> | undefined {
    return this.allowance.pacer(false)?.(bytes);
  }

  /** Limits what the repository fetches from this node as a repair, which gives way to first copies. */
  async paceRefill(bytes: number): Promise<void> {
    const { signal } = this.background;
    if (this.pushes.isLedByFirstCopy) await sleep(this.deps.clock, REFILL_YIELD_MS, signal);
    await this.allowance.pacer(true)?.(bytes, signal);
  }

  isPaused(): boolean {
    return this.paused;
  }

  /** Whether replication is stalled: nothing is queued or in transfer, and no holder accepts the remaining blobs. */
  isStuck(): boolean {
    const { first, further } = this.backlogs;
    if (!this.placer.hasParked && !first.hasSkipped && !further.hasSkipped) return false;
    const isPlaced = !this.isPlacing && this.changes.isEmpty && first.isEmpty && further.isEmpty;
    return isPlaced && this.placer.countQueued('first') + this.placer.countQueued('further') === 0;
  }

  /** Whether this node may still send files to the repository, now or once its options allow it. */
  hasFilesFor(repository: string): boolean {
    const { pushes } = this;
    const { rejected } = this.placer;
    if (this.paused || !this.isOpen || this.isDeparting || this.isPlacing || this.finder.waiting > 0) return true;
    if (pushes.countFor(repository) > 0 || pushes.isFailing(repository)) return true;
    if (rejected.copies.hasAny(repository) || rejected.refills.hasAny(repository)) return true;
    return [this.changes, ...Object.values(this.backlogs)].some(({ isEmpty }) => !isEmpty);
  }

  /** Counts the files that are queued only to complete the repository. */
  countRefills(): number {
    return this.placer.countQueued('refill');
  }

  /** Makes the copies of files wait while this push of log entries is slow. */
  yieldToLog<T>(peer: string, push: Promise<T>, bytes?: number): Promise<T> {
    return this.pushes.yieldToLog(peer, push, bytes);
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
    return this.pushes.bytesPerSecond();
  }

  /** Returns the bytes replicated and the number of failed pushes since startup. */
  sent(): ReplicationSendStats {
    const { bytes, repairBytes, failures } = this.pushes.sent;
    return { bytes: { copy: bytes - repairBytes, repair: repairBytes }, failures };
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
    return this.placer.rejected.copies.list();
  }

  /** Queries the holders about the blobs of an adopted account, so that existing copies are not sent again. */
  survey(blobs: Iterable<BlobId>): void {
    this.finder.ask(blobs);
    this.wakeup.wake();
  }

  isSurveying(blob: BlobId): boolean {
    return this.finder.isAsking(blob);
  }

  /** Rechecks all under-replicated blobs, after the holders or the target number of copies have changed. */
  recount(): void {
    this.pushes.clear();
    this.finder.forgetAsked();
    this.unpark();
  }

  private createPushes(): BlobPushScheduler {
    const { deps, background } = this;
    return new BlobPushScheduler(
      {
        ...deps,
        background,
        pacer: (isRepair) => this.allowance.pacer(isRepair),
        isDeparting: () => this.isDeparting,
        stillWanted: async (blobs, peer) =>
          (await this.listStillDue(blobs))
            .filter(({ blob, kind, round }) => deps.blobs.has(blob) && (kind !== 'refill' || peer === round.repository))
            .map(({ blob }) => blob),
        onRefused: (...refusal) => this.placer.refuse(...refusal),
        onStalled: (blobs) => this.changed(blobs),
        onEnded: (blobs) => this.changed(blobs),
      },
      this.options,
    );
  }

  private get isDeparting(): boolean {
    return this.isLeaving || this.allowance.isStopping;
  }

  private restart(): void {
    const { refill, ...others } = this.backlogs;
    for (const backlog of Object.values(others)) backlog.restart();
    // This scan goes on where it is, so that files which cannot be sent do not hide the others.
    refill.rescan();
  }

  /** Queues these blobs for another replication check. */
  changed(blobs: Iterable<BlobId>): void {
    this.changes.add(blobs);
    this.wakeup.wake();
  }

  /**
   * Handles an update of the peers' statuses. These arrive every second, so only changes in holder availability or free
   * space trigger a recheck.
   */
  private holdersChanged(): void {
    const change = this.holderChanges.compare(this.deps.holders.list());
    if (change === 'space') this.unpark();
    if (change !== 'holders') return;
    this.pushes.forgetFailures();
    this.recount();
  }

  private unpark(): void {
    this.placer.unpark();
    this.restart();
    this.wakeup.wake();
  }

  private async schedule(): Promise<NextPass> {
    if (this.paused) {
      // A query copies nothing, and without it every file of an adopted account would seem to have no copy.
      this.finder.startQueries();
      return earliest(this.pushes.step(true)) ?? 'idle';
    }
    const { clock } = this.deps;
    this.checkHours();
    if (this.placer.parkedUntil <= clock.monotonic()) this.unpark();
    const isDone = await this.placeBatch();
    const next = earliest(
      this.finder.step(),
      this.pushes.step(this.paused),
      this.allowance.nextLookMs(),
      this.placer.parkedUntil - clock.monotonic(),
    );
    if (isDone) return next ?? 'idle';
    await yieldToEventLoop();
    return 'again';
  }

  private checkHours(): void {
    if (this.isOpen === this.allowance.isOpen()) return;
    this.isOpen = !this.isOpen;
    // Interrupt pushes when the replication hours end, since a large blob could take all day. First copies then resume.
    if (!this.isOpen) this.pushes.interrupt();
    this.recount();
  }

  /**
   * Assigns one batch of the blobs awaiting replication to holders. Returns true if there is nothing to process at the
   * moment.
   */
  private async placeBatch(): Promise<boolean> {
    const kinds = Object.keys(this.backlogs) as CopyKind[];
    const source = this.changes.isEmpty ? kinds.find((kind) => this.canScan(kind)) : 'changes';
    if (source === undefined) return true;
    this.isPlacing = true;
    try {
      const found = await (source === 'changes' ? this.changes : this.backlogs[source]).next(BLOBS_PER_ROUND);
      const due = await this.findDueCopies(found);
      for (const copy of due.filter(({ blob }) => !this.finder.isAsking(blob))) {
        const { blob, size, kind } = copy;
        if (kind !== source && !this.hasRoomFor(copy)) this.backlogs[kind].add([blob]);
        else if (!this.deps.blobs.has(blob)) this.finder.find(blob, kind === 'repair' ? size : undefined, size);
        else if (kind === 'refill') this.placer.placeRefill(copy);
        else this.placer.place(copy);
      }
    } finally {
      this.isPlacing = false;
    }
    return false;
  }

  private canScan(kind: CopyKind): boolean {
    const backlog = this.backlogs[kind];
    const queuedMax = kind === 'refill' ? QUEUED_REFILLS_MAX : QUEUED_COPIES_MAX;
    if (backlog.isEmpty || this.placer.countQueued(kind) >= queuedMax) return false;
    if (kind === 'refill') return !this.placer.rejected.refills.rejectsAll(this.round().repository ?? '');
    return kind === 'repair' ? this.finder.waiting < REPAIR_LOOKUPS_MAX : backlog.hasNamed || !this.finder.isFull;
  }

  /** Each rank has its own limit here, so that a new upload overtakes a full queue of results. */
  private hasRoomFor({ blob, kind, worth }: AppraisedCopy): boolean {
    if (this.pushes.peersOf(blob).length > 0) return true;
    if (kind === 'repair' && this.finder.waiting >= REPAIR_LOOKUPS_MAX) return false;
    return this.pushes.countRanked([rankCopy(kind, worth)]) < QUEUED_COPIES_MAX;
  }

  /** Returns the copies that the blobs need now. Those that no account needs any more are released from the ledger. */
  private async findDueCopies(found: readonly UnderReplicatedBlob[]): Promise<AppraisedCopy[]> {
    const { blobs, blobRules, fileWorth } = this.deps;
    const rules = await blobRules.of(found.map(({ blob }) => blob));
    const round = this.round();
    const due = found
      .flatMap((one) => findDueCopy(one, round, rules.get(one.blob)) ?? [])
      // The repository fetches a file that this node lacks, which saves a transfer and this node's space.
      .filter(({ blob, kind }) => kind !== 'refill' || blobs.has(blob));
    const appraisals = await fileWorth.of(due.map(({ blob }) => blob));
    const copies: AppraisedCopy[] = [];
    const purged: BlobId[] = [];
    const moved: BlobId[] = [];
    for (const [index, appraisal] of appraisals.entries()) {
      const copy = due[index] as DueCopy<UnderReplicatedBlob>;
      // A drain's receipt covers every stored file, because another account may have just copied it.
      if (appraisal.worth === 'purged' && !this.isLeaving) purged.push(copy.blob);
      // Only the home repairs, because a former home may not know of a purge.
      else if (copy.kind === 'repair' && fileWorth.hasMoved(appraisal)) moved.push(copy.blob);
      else if (copy.kind !== 'refill' || fileWorth.isServed(appraisal))
        copies.push({ ...copy, worth: toFileWorth(appraisal) });
    }
    this.release(purged, 'anywhere');
    this.release(moved, 'here');
    return copies;
  }

  private release(blobs: readonly BlobId[], unneeded: 'anywhere' | 'here'): void {
    if (blobs.length === 0) return;
    const { ledger, fileWorth } = this.deps;
    this.background.run('release unneeded blobs', async () => {
      await ledger.release(blobs, async (blob) => (await fileWorth.isNeeded(blob, unneeded)) || this.isLeaving);
    });
  }

  private setsToScan(kind: CopyKind): UnderReplicatedBlobGroupToScan[] {
    const round = this.round();
    const {
      ledger,
      blobRules: { policy },
    } = this.deps;
    if (kind === 'refill' && round.repository === undefined) return [];
    const sets =
      kind === 'refill'
        ? ledger.lacking(1, (peer) => (peer === round.repository ? peer : undefined))
        : ledger.lacking(round.copies, round.domainOf);
    return sets.flatMap((set) => {
      const due = findDueCopy(set, round, undefined);
      if (due?.kind !== kind) return [];
      // Placement rules exempt the data owners' institutions from the `maySendTo` allow list, and the owners of this
      // group of blobs are unknown.
      const request = this.placer.request('', due.need);
      if (!policy.isUnused) request.maySendTo = null;
      const canBeTaken = () =>
        kind === 'refill' || policy.hasLocalOnly || chooseHolders(request, round.allowed).chosen.length > 0;
      return [{ ...set, canBeTaken }];
    });
  }

  private async listStillDue(blobs: readonly BlobId[]): Promise<AppraisedCopy[]> {
    const tracked = await this.deps.ledger.find(blobs);
    return this.findDueCopies(
      blobs.flatMap((blob) => {
        const one = tracked.get(blob);
        return one === undefined ? [] : { blob, size: one.size, ...getConfirmedHolders(one) };
      }),
    );
  }

  private round(): PlacementRound {
    // Outside the replication hours, send only blobs that have no copy on another holder yet.
    const copies = this.isOpen ? this.copies : Math.min(1, this.copies);
    const refills = this.isOpen && !this.isDeparting;
    return createPlacementRound(this.deps.holders, { copies, refills, isLeaving: this.isLeaving });
  }
}

function earliest(...delays: (number | undefined)[]): number | undefined {
  const least = Math.min(...delays.map((delay) => delay ?? Number.POSITIVE_INFINITY));
  return Number.isFinite(least) ? Math.max(0, least) : undefined;
}
