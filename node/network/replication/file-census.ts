/**
 * Finds the under-replicated files in the ledger that are not simply this node's own: those that it does not store,
 * and those whose accounts have moved. The ledger records neither, so after a move both homes would count a file, and
 * the new home would claim the only copy of a file that it lacks.
 * A file that has not been looked at counts as this node's own, which can only overstate what is at risk here.
 */
import type { BlobId, BlobStore } from '../../../protocol/blobs/blob.js';
import { type Clock, sleep } from '../../../protocol/runtime/clock.js';
import { BackgroundTasks, type LifecycleService } from '../../../protocol/runtime/lifecycle.js';
import type { Logger } from '../../../protocol/runtime/logging/logger.js';
import { getExponentialDelayMs } from '../../../protocol/runtime/waiting/backoff.js';
import type { NextPass } from '../../../protocol/runtime/waiting/supervised-loop.js';
import { WakeupSignal } from '../../../protocol/runtime/waiting/wakeup.js';
import type { BlobReplicator } from './blob-replicator.js';
import type { FileWorthTracker } from './file-worth.js';
import type { FailureDomainLookup } from './holder-sets.js';
import type { ReplicaHolderList } from './holders.js';
import { getConfirmedFailureDomains, type ReplicationLedger } from './ledger.js';

/** Maximum number of files in each of the census's collections. */
const TRACKED_MAX = 200_000;
const FILES_PER_PASS = 1000;
/** The pause after each pass, which batches changes and limits the cost of a large backlog. */
const PASS_PAUSE_MS = 100;
/** The time that the replicator gets to find the holders of a file, before all members are asked. */
const SEARCH_DELAY_MS = 1000;
const SURVEY_DELAY = { firstMs: 2000, mostMs: 60_000 };
/** Covers the moves of which the census is not told, such as the end of a temporary home. */
const RESCAN_MS = 10 * 60_000;

interface FileCount {
  objects: number;
  bytes: number;
}

/** The three counts do not overlap. */
export interface FileCensusTotals {
  /** Files that are not stored here, and that no holder has confirmed. */
  unlocated: FileCount;
  /** Files of moved accounts that only this node has. */
  movedOnlyHere: FileCount;
  /** Files of moved accounts that some holders have, but too few. */
  movedWithCopies: FileCount;
}

export function createEmptyCensusTotals(): FileCensusTotals {
  const none = () => ({ objects: 0, bytes: 0 });
  return { unlocated: none(), movedOnlyHere: none(), movedWithCopies: none() };
}

interface Group {
  key: string;
  peers: readonly string[];
  isStored: boolean;
  hasMoved: boolean;
  blobs: Set<BlobId>;
  bytes: number;
}

export interface FileCensusDeps {
  ledger: Pick<ReplicationLedger, 'onChange' | 'lacking' | 'slice' | 'find'>;
  blobs: Pick<BlobStore, 'onAdded'>;
  isStored: (blob: BlobId) => boolean;
  holders: Pick<ReplicaHolderList, 'onChange'>;
  /** Returns the lookup of the holders whose copies count now. */
  getDomains: () => FailureDomainLookup;
  fileWorth: Pick<FileWorthTracker, 'of' | 'hasMoved'>;
  blobReplicator: Pick<BlobReplicator, 'survey' | 'isSurveying'>;
  /** Called with a file that is not stored here, and of which no holder is known. */
  onUnlocated: (blob: BlobId) => void;
  clock: Clock;
  logger: Logger;
}

export class FileCensus implements LifecycleService {
  private readonly background: BackgroundTasks;
  private readonly wakeup: WakeupSignal;
  private readonly releases: (() => void)[] = [];
  private readonly files = new Map<BlobId, { group: Group; size: number }>();
  private readonly groups = new Map<string, Group>();
  private readonly changed = new Set<BlobId>();
  /** How far each under-replicated holder set has been scanned. It starts again if the set's copies change. */
  private scans = new Map<string, { domains: number; after?: string | undefined; isDone?: boolean }>();
  private rescanAt = 0;
  /** The unlocated files that have not been passed on yet, each with the time at which that is due. */
  private readonly unsearched = new Map<BlobId, number>();
  private survey: { count: number; at: number } | undefined;

  constructor(
    private readonly deps: FileCensusDeps,
    private readonly options: { copies: number },
  ) {
    this.background = new BackgroundTasks({ log: deps.logger });
    this.wakeup = new WakeupSignal(deps.clock);
  }

  async start(): Promise<void> {
    const { ledger, blobs, holders, clock } = this.deps;
    this.releases.push(
      ledger.onChange((change) => (change.holder === undefined ? this.noteChanged(change.blobs) : this.rescan())),
      blobs.onAdded(({ blob }) => this.files.has(blob) && this.noteChanged([blob])),
    );
    this.background.repeat('count files at risk', {
      clock,
      wakeup: this.wakeup,
      wakeOn: [(wake) => holders.onChange(wake)],
      pass: (signal, { failures }) => {
        if (failures > 0) this.rescanAt = 0;
        return this.review(signal);
      },
    });
  }

  async stop(): Promise<void> {
    for (const release of this.releases.splice(0)) release();
    await this.background.stop();
  }

  /** Looks at all under-replicated files again, for example because an account has moved. */
  rescan(): void {
    this.rescanAt = 0;
    this.survey = undefined;
    this.wakeup.wake();
  }

  /** Whether files may soon turn out to be missing. */
  get isLocating(): boolean {
    return this.unsearched.size > 0;
  }

  /** The cost depends on the holders, not on the number of files. */
  count(): FileCensusTotals {
    const totals = createEmptyCensusTotals();
    for (const [kind, group] of this.classifyGroups()) {
      totals[kind].objects += group.blobs.size;
      totals[kind].bytes += group.bytes;
    }
    return totals;
  }

  private *classifyGroups(): Iterable<[keyof FileCensusTotals, Group]> {
    const domainOf = this.deps.getDomains();
    for (const group of this.groups.values()) {
      const domains = new Set(group.peers.flatMap((peer) => domainOf(peer) ?? [])).size;
      if (domains === 0) yield [group.isStored ? 'movedOnlyHere' : 'unlocated', group];
      else if (group.hasMoved && domains < this.options.copies) yield ['movedWithCopies', group];
    }
  }

  private noteChanged(blobs: readonly BlobId[]): void {
    for (const blob of blobs) {
      this.forget(blob);
      if (this.changed.size < TRACKED_MAX) this.changed.add(blob);
      else this.rescanAt = 0;
    }
    if (blobs.length > 0) this.wakeup.wake();
  }

  private async review(signal: AbortSignal): Promise<NextPass> {
    const { clock } = this.deps;
    const changed = Iterator.from(this.changed).take(FILES_PER_PASS).toArray();
    for (const blob of changed) this.changed.delete(blob);
    await this.lookAt(changed);
    const scanned = await this.scanNext();
    await this.lookAt(scanned);
    const dueAt = Math.min(this.searchDue(), this.surveyDue(), this.rescanAt);
    if (changed.length + scanned.length === 0) return Math.max(PASS_PAUSE_MS, dueAt - clock.monotonic());
    await sleep(clock, PASS_PAUSE_MS, signal);
    return 'again';
  }

  /** Returns the next under-replicated files that have not been looked at, those with the fewest copies first. */
  private async scanNext(): Promise<BlobId[]> {
    const { ledger, getDomains, clock } = this.deps;
    if (clock.monotonic() >= this.rescanAt) {
      this.scans.clear();
      this.rescanAt = clock.monotonic() + RESCAN_MS;
    }
    this.scans = new Map(
      ledger.lacking(this.options.copies, getDomains()).map(({ name, domains }) => {
        const known = this.scans.get(name);
        return [name, known?.domains === domains ? known : { domains }];
      }),
    );
    const found: BlobId[] = [];
    for (const [name, scan] of this.scans) {
      if (scan.isDone) continue;
      const limit = FILES_PER_PASS - found.length;
      const page = await ledger.slice(name, limit, scan.after);
      found.push(...page.map(({ blob }) => blob));
      scan.after = page.at(-1)?.key;
      scan.isDone = page.length < limit;
      if (!scan.isDone) break;
    }
    return found;
  }

  private async lookAt(blobs: readonly BlobId[]): Promise<void> {
    if (blobs.length === 0) return;
    const { ledger, fileWorth, isStored, getDomains, clock } = this.deps;
    const domainOf = getDomains();
    const lacking = [...(await ledger.find(blobs))]
      .map(([blob, tracked]) => ({ blob, tracked, domains: getConfirmedFailureDomains(tracked, domainOf).size }))
      .filter(({ domains }) => domains < this.options.copies);
    const appraisals = await fileWorth.of(lacking.map(({ blob }) => blob));
    for (const [index, { blob, tracked, domains }] of lacking.entries()) {
      // What was read of this file is outdated, and the next pass reads it again.
      if (this.changed.has(blob)) continue;
      this.forget(blob);
      const appraisal = appraisals[index];
      const traits = { isStored: isStored(blob), hasMoved: appraisal !== undefined && fileWorth.hasMoved(appraisal) };
      const isUnlocated = !traits.isStored && domains === 0;
      if (!(isUnlocated || traits.hasMoved) || this.files.size >= TRACKED_MAX) continue;
      const peers = tracked.confirmations.map(({ peer }) => peer).sort();
      const key = JSON.stringify([traits, peers]);
      const group = this.groups.get(key) ?? { key, peers, ...traits, blobs: new Set(), bytes: 0 };
      this.groups.set(key, group);
      group.blobs.add(blob);
      group.bytes += tracked.size;
      this.files.set(blob, { group, size: tracked.size });
      if (isUnlocated && !traits.hasMoved) this.unsearched.set(blob, clock.monotonic() + SEARCH_DELAY_MS);
    }
  }

  private forget(blob: BlobId): void {
    const { group, size = 0 } = this.files.get(blob) ?? {};
    if (group === undefined) return;
    this.files.delete(blob);
    this.unsearched.delete(blob);
    group.blobs.delete(blob);
    group.bytes -= size;
    if (group.blobs.size === 0) this.groups.delete(group.key);
  }

  /** Passes on the files that have stayed unlocated, and returns when the next one is due. */
  private searchDue(): number {
    const { blobReplicator, onUnlocated, clock } = this.deps;
    const now = clock.monotonic();
    for (const [blob, at] of this.unsearched) {
      if (at > now) return at;
      if (blobReplicator.isSurveying(blob)) return now + SEARCH_DELAY_MS;
      this.unsearched.delete(blob);
      onUnlocated(blob);
    }
    return Number.POSITIVE_INFINITY;
  }

  /**
   * Asks the holders for the files that only this node seems to have, because their new home may have fetched them.
   * Returns when that is due again.
   */
  private surveyDue(): number {
    const now = this.deps.clock.monotonic();
    const groups = [...this.classifyGroups()].filter(([kind]) => kind === 'movedOnlyHere');
    if (groups.length === 0) {
      if (this.changed.size === 0) this.survey = undefined;
      return Number.POSITIVE_INFINITY;
    }
    this.survey ??= { count: 0, at: now + SURVEY_DELAY.firstMs };
    if (now >= this.survey.at) {
      for (const [, { blobs }] of groups) this.deps.blobReplicator.survey(blobs);
      const count = this.survey.count + 1;
      this.survey = { count, at: now + getExponentialDelayMs(count, SURVEY_DELAY) };
    }
    return this.survey.at;
  }
}
