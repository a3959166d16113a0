/**
 * This folder replicates account logs and blobs to other holders, and tracks their copies. This file reports which data
 * is accepted, safe or at risk, and watches the log to add newly referenced blobs to the ledger.
 */

import { getReferencedBlobs } from '../../../protocol/account/entries.js';
import { isIntermediate } from '../../../protocol/account/intermediates.js';
import type { BlobReferencedByLogEntry } from '../../../protocol/account/kind.js';
import type { AccountView, DatasetRecord } from '../../../protocol/account/records.js';
import { getDatasetContent } from '../../../protocol/account/records.js';
import type { BlobId } from '../../../protocol/blobs/blob.js';
import type { AccountLog } from '../../../protocol/log/account-log.js';
import type { DataPlacementPolicy } from '../../../protocol/placement/policy.js';
import { type Clock, yieldToEventLoop } from '../../../protocol/runtime/clock.js';
import { BackgroundTasks, type LifecycleService } from '../../../protocol/runtime/lifecycle.js';
import type { Logger } from '../../../protocol/runtime/logging/logger.js';
import { WakeupSignal } from '../../../protocol/runtime/waiting/wakeup.js';
import type { FailureDomainLookup } from './holder-sets.js';
import {
  createInstitutionFailureDomainLookup,
  createServingFailureDomainLookup,
  findHolder,
  type ReplicaHolderList,
} from './holders.js';
import {
  type BlobTrackedForReplication,
  getConfirmedFailureDomains,
  type ReplicationLedger,
  type SafeAndAtRiskBlobTotals,
} from './ledger.js';
import type { MissingFileTracker } from './missing-files.js';

export { getReferencedBlobs };

export interface DatasetDurability {
  /**
   * The dataset's durability. `safe` means that `copies` other holders have both its content and its log entries,
   * and `lost` that no holder has one of its files. An intermediate is `recomputable`, and gets no copies.
   */
  state: 'accepted' | 'safe' | 'at-risk' | 'lost' | 'recomputable';
  /** The other holders that have a confirmed copy of every file of the dataset. */
  holders: { peer: string; name: string; confirmedAt: number }[];
  copies: number;
}

export interface ReplicationStatus extends SafeAndAtRiskBlobTotals {
  copies: number;
  /**
   * Number of log entries of this node or its accounts that have fewer than `copies` confirmations, or whose blobs are
   * not tracked yet.
   */
  logAtRisk: number;
  /** The files that no holder has. `atRisk` includes them. */
  lost?: { objects: number; bytes: number };
  paused: boolean;
  /**
   * Local-only data that lacks copies because its institution has only `nodes` nodes, or because they share a folder.
   * Not part of the other counts.
   */
  localOnly?: { blobs: number; bytes: number; accounts: number; nodes: number };
}

const ITEMS_PER_STEP = 500;
const BLOBS_PER_TURN = 50;
const BLOBS_PER_TRACK = 5000;
/** Delay before retrying to track blobs after a failure, which is usually a full disk. */
const RETRY_MS = 2000;

export interface ReplicationDurabilityTrackerDeps {
  log: AccountLog;
  ledger: ReplicationLedger;
  holders: ReplicaHolderList;
  blobs: { size(blob: BlobId): number | undefined };
  clock: Clock;
  logger: Logger;
  paused: () => boolean;
  placement: Pick<DataPlacementPolicy, 'hasLocalOnly' | 'isLocalOnly'>;
  /** Whether a node's files are in this node's shared folder. */
  sharesFolder: (peer: string) => boolean;
  /** Counts the at-risk entries that other nodes wrote for accounts whose home is this node. */
  foreignAtRisk: (copies: number, domainOf: FailureDomainLookup) => number;
  isForeignSafe: (account: string, copies: number, domainOf: FailureDomainLookup) => boolean;
  /**
   * Counts the data that only this node has and no entry refers to yet: accepted uploads, and undelivered job
   * results.
   */
  uploadsLeft: () => number;
  missingFiles: () => Pick<MissingFileTracker, 'isLost' | 'countLost'>;
  /** Counts the tracked files that are not stored here, and that no holder has confirmed. */
  countUnlocated: () => { objects: number; bytes: number };
  /** Counts local-only data apart. */
  separateLocalOnly: (status: ReplicationStatus) => ReplicationStatus;
}

export class ReplicationDurabilityTracker implements LifecycleService {
  private readonly background: BackgroundTasks;
  private readonly wakeup: WakeupSignal;
  /** The last position of each of this node's journals, by writer. Updated before the write's response is sent. */
  private readonly ownLast = new Map<string, number>();
  private last: { status: ReplicationStatus; atMs: number } | undefined;

  constructor(
    private readonly deps: ReplicationDurabilityTrackerDeps,
    private readonly options: { copies: number },
  ) {
    this.background = new BackgroundTasks({ log: this.deps.logger });
    this.wakeup = new WakeupSignal(this.deps.clock);
  }

  async start(): Promise<void> {
    // Never unsubscribe this listener, so that a write that finishes during shutdown still counts as at risk.
    this.deps.log.onApplied(({ own }) => {
      if (!own) return;
      const { writer, position } = this.deps.log.writtenBy(Number.POSITIVE_INFINITY);
      this.ownLast.set(writer, position);
      this.wakeup.wake();
    });
    await this.catchUp();
    this.background.repeat('track blobs', {
      clock: this.deps.clock,
      wakeup: this.wakeup,
      retryMs: () => RETRY_MS,
      failureMessage: 'failed to add new blobs to the replication ledger; will retry',
      pass: () => this.catchUp().then(() => 'idle' as const),
    });
  }

  async stop(): Promise<void> {
    await this.background.stop();
  }

  /**
   * Adds the blobs of an adopted or merged account to the ledger, and yields the newly tracked ones, whose holders are
   * not known yet. Works in batches, because an account in use may have half a million records.
   */
  async *adopt(
    needed: Iterable<BlobReferencedByLogEntry>,
    isHomeLost = false,
  ): AsyncGenerator<BlobId[], void, undefined> {
    let batch = new Map<BlobId, number>();
    let scanned = 0;
    const track = async () => {
      const blobs = await this.deps.log.needs.withoutIntermediates([...batch].map(([blob, size]) => ({ blob, size })));
      return isHomeLost ? this.deps.ledger.inherit(blobs) : this.deps.ledger.track(blobs);
    };
    for (const { blob, size } of needed) {
      // Do not overwrite a known size: the same blob may be referenced as a file, with its size, and as a job log,
      // without.
      if (size !== undefined || !batch.has(blob)) batch.set(blob, size ?? this.sizeOf(blob));
      scanned += 1;
      if (scanned % BLOBS_PER_TURN === 0) await yieldToEventLoop();
      if (batch.size < BLOBS_PER_TRACK) continue;
      yield await track();
      batch = new Map();
    }
    if (batch.size > 0) yield await track();
  }

  status(): ReplicationStatus {
    const { copies } = this.options;
    const count = this.countFor(copies);
    count.atRisk.blobs += this.deps.uploadsLeft();
    return { ...count, lost: this.countLost(), copies, paused: this.deps.paused() };
  }

  /** Returns the status as it is shown, with the local-only data that cannot get more copies counted apart. */
  shownStatus(): ReplicationStatus {
    const all = this.status();
    const status = this.deps.placement.hasLocalOnly ? this.deps.separateLocalOnly(all) : all;
    this.last = { status, atMs: this.deps.clock.monotonic() };
    return status;
  }

  /**
   * Returns the cached `shownStatus` if it is at most `ageMaxMs` old. Recomputing it visits every account adopted from
   * another home.
   */
  recentStatus(ageMaxMs: number): ReplicationStatus {
    const { last } = this;
    return last !== undefined && this.deps.clock.monotonic() - last.atMs <= ageMaxMs ? last.status : this.shownStatus();
  }

  get journalEnds(): ReadonlyMap<string, number> {
    return this.ownLast;
  }

  /** Returns the age of the oldest file that exists only on this node, or 0 if there is none. */
  lagMs(): number {
    return this.deps.ledger.count(1, this.blobDomains()).atRisk.oldestAgeMs;
  }

  /** Counts the changes and files that exist only on this node. Cheap enough to poll. */
  onlyHere(): { changes: number; objects: number; bytes: number } {
    const domainOf = createServingFailureDomainLookup(this.deps.holders);
    const { blobs, bytes } = this.deps.ledger.count(1, this.blobDomains()).atRisk;
    // Both count files that are not here, and mostly the same ones.
    const [lost, unlocated] = [this.countLost(), this.deps.countUnlocated()];
    const absent = unlocated.objects > lost.objects ? unlocated : lost;
    return {
      changes: this.logAtRisk(1, domainOf),
      objects: Math.max(0, blobs - absent.objects),
      bytes: Math.max(0, bytes - absent.bytes),
    };
  }

  private countLost(): { objects: number; bytes: number } {
    return this.deps.missingFiles().countLost();
  }

  /**
   * Returns the failure domain lookup for blobs. It includes nodes of this institution, which confirm only local-only
   * files (placement/local-files.ts).
   */
  blobDomains(): FailureDomainLookup {
    const { holders, placement } = this.deps;
    const [outside, inside] = [
      createServingFailureDomainLookup(holders),
      createInstitutionFailureDomainLookup(holders),
    ];
    return placement.hasLocalOnly ? (peer) => outside(peer) ?? inside(peer) : outside;
  }

  private countFor(copies: number): SafeAndAtRiskBlobTotals & { logAtRisk: number } {
    const { ledger, holders } = this.deps;
    const domainOf = createServingFailureDomainLookup(holders);
    return { ...ledger.count(copies, this.blobDomains()), logAtRisk: this.logAtRisk(copies, domainOf) };
  }

  private logAtRisk(copies: number, domainOf: FailureDomainLookup): number {
    const { ledger, foreignAtRisk } = this.deps;
    let logAtRisk = foreignAtRisk(copies, domainOf);
    for (const [writer, last] of this.ownLast) {
      // An entry stays at risk until the ledger's cursor has passed it, because only then are its blobs counted.
      const safe = Math.min(ledger.safeLogPosition(writer, copies, domainOf), ledger.cursor(writer));
      logAtRisk += Math.max(0, last - safe);
    }
    return logAtRisk;
  }

  /**
   * Returns a dataset's durability. It is safe when all its files and the log up to its last change are. A linked file
   * has no copies and is never safe.
   */
  async durability(view: AccountView, dataset: DatasetRecord): Promise<DatasetDurability> {
    const content = getDatasetContent(view, dataset);
    const copies = this.options.copies;
    if (content === undefined) return { state: 'accepted', holders: [], copies };
    if (isIntermediate(dataset)) return { state: 'recomputable', holders: [], copies };
    const missing = this.deps.missingFiles();
    if (!dataset.purged && content.files.some(({ blob }) => missing.isLost(blob)))
      return { state: 'lost', holders: [], copies };
    const domainOf = createServingFailureDomainLookup(this.deps.holders);
    const found = await this.deps.ledger.find(content.files.map(({ blob }) => blob));
    let common: Map<string, number> | undefined;
    let safe = content.linked === undefined;
    for (const { blob } of content.files) {
      const tracked = found.get(blob);
      const confirmed = new Map((tracked?.confirmations ?? []).map(({ peer, at }) => [peer, at]));
      safe &&= tracked !== undefined && this.isFileSafe(tracked);
      common = common === undefined ? confirmed : new Map([...common].filter(([peer]) => confirmed.has(peer)));
    }
    if (content.linked) common?.clear();
    const holders = [...(common ?? [])].map(([peer, confirmedAt]) => ({
      peer,
      name: findHolder(this.deps.holders, peer)?.domain ?? peer,
      confirmedAt,
    }));
    safe &&= this.isLogSafe(view.account, dataset.applied, domainOf);
    return { state: safe ? 'safe' : 'at-risk', holders, copies };
  }

  private isFileSafe(tracked: BlobTrackedForReplication): boolean {
    const domainOf = this.blobDomains();
    if (getConfirmedFailureDomains(tracked, domainOf).size < this.options.copies) return false;
    if (!this.deps.placement.hasLocalOnly) return true;
    // Copies in the shared folder are links to one file, and are lost with the machine that serves it.
    const inside = createInstitutionFailureDomainLookup(this.deps.holders);
    const isLink = (peer: string) => inside(peer) !== undefined && this.deps.sharesFolder(peer);
    return tracked.confirmations.some(({ peer }) => domainOf(peer) !== undefined && !isLink(peer));
  }

  /**
   * Whether enough holders have all of the account's entries up to the time `applied`. An item also needs the older
   * entries of its account and history.
   */
  private isLogSafe(account: string, applied: number, domainOf: FailureDomainLookup): boolean {
    const { log, ledger, isForeignSafe } = this.deps;
    const { copies } = this.options;
    if (!isForeignSafe(account, copies, domainOf)) return false;
    if (this.deps.placement.isLocalOnly(account)) return true;
    const current = log.writtenBy(applied);
    const needed = new Map(this.ownLast).set(current.writer, current.position);
    return [...needed].every(([writer, position]) => ledger.safeLogPosition(writer, copies, domainOf) >= position);
  }

  /** Returns the stored size of a blob whose entry gives none, or 0 if the blob is not on this node yet. */
  private sizeOf(blob: BlobId): number {
    return this.deps.blobs.size(blob) ?? 0;
  }

  /** Tracks the blobs of all journal entries after the ledger's cursor, so that none is missed even after a crash. */
  private async catchUp(): Promise<void> {
    for (const { writer, last } of await this.deps.log.writers()) {
      this.ownLast.set(writer, last);
      let position = this.deps.ledger.cursor(writer);
      while (position < last) {
        const items = await this.deps.log.journal(writer, position + 1, ITEMS_PER_STEP);
        if (items.length === 0) break;
        const named: { blob: BlobId; size: number }[] = [];
        for (const { key, seq } of items) {
          const entry = await this.deps.log.entry(key, seq);
          if (entry !== undefined)
            for (const ref of getReferencedBlobs(entry))
              named.push({ ...ref, size: ref.size ?? this.sizeOf(ref.blob) });
        }
        position = items[items.length - 1]?.position ?? last;
        await this.deps.ledger.track(await this.deps.log.needs.withoutIntermediates(named), { writer, position });
      }
    }
  }
}
