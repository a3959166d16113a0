/**
 * Drops ledger confirmations that no longer count because a file became, or stopped being, local-only. Copies of a
 * local-only file count only within its institution, and those of other files only outside this one. A file's status
 * changes with its account's, when another user stores the same content, or when such a user arrives or leaves.
 * Also tells the coordinator which files local-only accounts need, before it has the copies outside deleted.
 */
import type { BlobStore } from '../../../protocol/blobs/blob.js';
import type { LocalOnlyBlobNeeds } from '../../../protocol/calls/placement.js';
import { listBlobIdsInAccountLog } from '../../../protocol/erasure/log-rows.js';
import type { AccountLog } from '../../../protocol/log/account-log.js';
import type { BlobPlacementRules } from '../../../protocol/placement/blob-rules.js';
import type { Clock } from '../../../protocol/runtime/clock.js';
import { BackgroundTasks, type LifecycleService } from '../../../protocol/runtime/lifecycle.js';
import type { Logger } from '../../../protocol/runtime/logging/logger.js';
import type { KeyValueStore } from '../../../protocol/runtime/store/store.js';
import { WakeupSignal } from '../../../protocol/runtime/waiting/wakeup.js';
import type { HeldAccountLeases } from '../../accounts/held-leases.js';
import type { BlobTrackedForReplication, ReplicationLedger } from '../replication/ledger.js';
import { getReferencedBlobs } from '../replication/replication.js';
import type { LocalOnlyTally } from './local-tally.js';

const RETRY_MS = 5000;
const REVIEW_BATCH_SIZE = 500;

export interface LocalOnlyFileConfirmationPrunerDeps {
  blobRules: BlobPlacementRules;
  store: KeyValueStore;
  log: Pick<AccountLog, 'onApplied' | 'needs'>;
  blobs: Pick<BlobStore, 'has' | 'onAdded' | 'checkFiles'>;
  leases: Pick<HeldAccountLeases, 'current' | 'onChange'>;
  ledger: Pick<ReplicationLedger, 'find' | 'lapse' | 'onChange'>;
  isPaused(): boolean;
  /** Called with the blobs whose local-only status was rechecked, since their allowed holders may have changed. */
  onReviewed(blobs: string[]): void;
  /** Is told which of the reviewed files are local-only, for the status. */
  tally: Pick<LocalOnlyTally, 'set' | 'listFiles'>;
  clock: Clock;
  logger: Logger;
}

export class LocalOnlyFileConfirmationPruner implements LifecycleService {
  /** The serial number of the placement rule under which each account's files were last reviewed. */
  private readonly reviewed = new Map<string, number | undefined>();
  private readonly waiting = new Set<string>();
  /** The accounts that have arrived at this node or left it since the last review. */
  private readonly moved = new Set<string>();
  private readonly background: BackgroundTasks;
  private readonly wakeup: WakeupSignal;
  private readonly releases: (() => void)[] = [];

  constructor(private readonly deps: LocalOnlyFileConfirmationPrunerDeps) {
    this.background = new BackgroundTasks({ log: this.deps.logger });
    this.wakeup = new WakeupSignal(this.deps.clock);
  }

  async start(): Promise<void> {
    const { blobRules, log, ledger, leases, tally, clock } = this.deps;
    const { policy } = blobRules;
    this.releases.push(
      policy.rules.onChange(() => this.wakeup.wake()),
      ledger.onChange(({ blobs, holder }) => {
        if (blobs.length > 0 && policy.hasLocalOnly) this.add(blobs);
        if (holder !== undefined) this.add(tally.listFiles());
      }),
      log.onApplied(({ entries }) => {
        if (policy.hasLocalOnly)
          this.add(entries.flatMap((entry) => getReferencedBlobs(entry).map(({ blob }) => blob)));
      }),
      leases.onChange((account) => {
        if (!policy.hasLocalOnly) return;
        this.moved.add(account);
        this.wakeup.wake();
      }),
      this.deps.blobs.onAdded(({ blob }) => policy.hasLocalOnly && this.add([blob])),
    );
    this.background.repeat('review the copies of local-only files', {
      clock,
      wakeup: this.wakeup,
      retryMs: RETRY_MS,
      failureMessage: 'failed to review the copies of local-only files; will retry',
      pass: (signal) => this.reviewAll(signal).then(() => 'idle' as const),
    });
  }

  async stop(): Promise<void> {
    for (const release of this.releases.splice(0)) release();
    await this.background.stop();
  }

  /** Returns which of the blobs are needed by accounts whose logs the repository may lack. */
  async findNeeds(some: readonly string[], isPaused = this.deps.isPaused()): Promise<LocalOnlyBlobNeeds> {
    const { blobRules, log, leases, blobs } = this.deps;
    const { policy } = blobRules;
    // The log of an account that is no longer local-only may be stale on this node, unless this is its home.
    const isUnreported = (account: string) =>
      policy.isLocalHere(account) || (policy.ruleOf(account) !== undefined && leases.current(account) !== undefined);
    // During a pause, the repository does not learn of any account's imports.
    const isHeldBack = (account: string) =>
      isPaused && leases.current(account) !== undefined && policy.mayPlace(account, policy.self);
    const needs: LocalOnlyBlobNeeds = { awaited: [], held: [] };
    // Other holders delete their copies of what is reported as held.
    await blobs.checkFiles?.(some);
    for (const blob of new Set(some)) {
      const accounts = [...(await log.needs.of(blob)).neededBy];
      for (const account of accounts) await policy.learn(account);
      if (accounts.some(isUnreported)) needs[blobs.has(blob) ? 'held' : 'awaited'].push(blob);
      else if (!blobs.has(blob) && accounts.some(isHeldBack)) needs.awaited.push(blob);
    }
    return needs;
  }

  /** Like `findNeeds`, for blobs that holders outside the institution may delete next. Their copies stop counting first. */
  async prepareDeletion(some: readonly string[]): Promise<LocalOnlyBlobNeeds> {
    // The files that are awaited only because of a pause keep their outside copies.
    const needs = await this.findNeeds(some, false);
    const { policy } = this.deps.blobRules;
    const own = policy.institutionOfPeer(policy.self);
    const tracked = await this.deps.ledger.find([...needs.awaited, ...needs.held]);
    await this.keepOnly(tracked, (_blob, institution) => institution === own);
    return this.deps.isPaused() ? this.findNeeds(some) : needs;
  }

  private add(blobs: Iterable<string>): void {
    for (const blob of blobs) this.waiting.add(blob);
    this.wakeup.wake();
  }

  private async reviewAll(signal: AbortSignal): Promise<void> {
    const { policy } = this.deps.blobRules;
    for (const account of policy.rules.accounts.keys()) {
      await policy.learn(account);
      const serial = policy.ruleOf(account)?.serial;
      if (this.reviewed.get(account) === serial) continue;
      for await (const blob of listBlobIdsInAccountLog(this.deps.store, account)) this.waiting.add(blob);
      this.reviewed.set(account, serial);
      if (this.waiting.size >= REVIEW_BATCH_SIZE) await this.reviewWaiting(signal);
    }
    for (const account of [...this.moved]) {
      this.moved.delete(account);
      try {
        for await (const blob of listBlobIdsInAccountLog(this.deps.store, account)) this.waiting.add(blob);
      } catch (error) {
        this.moved.add(account);
        throw error;
      }
    }
    if (!policy.hasLocalOnly) for (const blob of this.deps.tally.listFiles()) this.waiting.add(blob);
    await this.reviewWaiting(signal);
  }

  private async reviewWaiting(signal: AbortSignal): Promise<void> {
    const blobs = [...this.waiting];
    this.waiting.clear();
    try {
      for (let from = 0; from < blobs.length && !signal.aborted; from += REVIEW_BATCH_SIZE)
        await this.review(blobs.slice(from, from + REVIEW_BATCH_SIZE));
    } catch (error) {
      for (const blob of blobs) this.waiting.add(blob);
      throw error;
    }
  }

  private async review(blobs: string[]): Promise<void> {
    const { blobRules, ledger, tally } = this.deps;
    const { policy } = blobRules;
    const own = policy.institutionOfPeer(policy.self);
    const tracked = await ledger.find(blobs);
    const rules = await blobRules.of([...tracked.keys()]);
    for (const blob of blobs) {
      const isLocal = own !== undefined && rules.get(blob)?.localTo === own;
      const one = tracked.get(blob);
      // An import stays at risk until the institution has fetched it.
      const isInside = () =>
        this.deps.blobs.has(blob) || one?.confirmations.some(({ peer }) => policy.institutionOfPeer(peer) === own);
      tally.set(blob, isLocal && isInside() ? one : undefined);
    }
    await this.keepOnly(tracked, (blob, institution) => {
      const localTo = rules.get(blob)?.localTo;
      return localTo === undefined ? institution !== own : institution === localTo;
    });
  }

  /** Drops the confirmations for which `counts` is false. */
  private async keepOnly(
    tracked: ReadonlyMap<string, BlobTrackedForReplication>,
    counts: (blob: string, institution: string | undefined) => boolean,
  ): Promise<void> {
    const { blobRules, ledger, onReviewed } = this.deps;
    const stale = new Map<string, string[]>();
    for (const [blob, { confirmations }] of tracked) {
      for (const { peer } of confirmations) {
        if (!counts(blob, blobRules.policy.institutionOfPeer(peer)))
          stale.set(peer, [...(stale.get(peer) ?? []), blob]);
      }
    }
    for (const [peer, some] of stale) await ledger.lapse(peer, undefined, some);
    onReviewed([...tracked.keys()]);
  }
}
