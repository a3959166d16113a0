/**
 * Compares the storage folders with the records while the store serves, after each start and each change of a disk.
 * See docs/design/decisions/123-file-index-on-disk.md.
 * 1. The records are counted, with a digest of the ids that each subfolder should have.
 * 2. Each subfolder is listed. Only if its digest differs are its names looked up.
 * 3. Where files still seem to be missing, that subfolder's records are checked one by one.
 */
import { join } from 'node:path';
import { z } from 'zod';
import { type Clock, sleep } from '../runtime/clock.js';
import { describeError, isDomainError } from '../runtime/errors.js';
import { BackgroundTasks } from '../runtime/lifecycle.js';
import type { Logger } from '../runtime/logging/logger.js';
import { getExponentialDelayMs } from '../runtime/waiting/backoff.js';
import { Semaphore } from '../runtime/waiting/semaphore.js';
import { WakeupSignal } from '../runtime/waiting/wakeup.js';
import type { BlobId } from './blob.js';
import { BlobCommitter } from './blob-committer.js';
import type { BlobIndex, BlobIndexLimits } from './blob-index.js';
import { listNames } from './disk.js';
import { type BlobFileReconciler, measureBlobFile } from './file-reconciler.js';
import type { StorageFolderSet } from './folder-set.js';
import { isBlobId } from './manifest.js';
import { BLOB_SUMMARY_DB_NAMESPACE, type BlobRecordStore, getRecordPlace, readSummaryRow } from './record-table.js';
import { digestListing, getIdFingerprint } from './record-tally.js';
import { FOREIGN_SHARE_ID, type StorageFolder } from './storage-folder.js';

const RETRY_DELAYS = { firstMs: 3000, mostMs: 3_600_000 };
const FAILURE_MESSAGE = 'failed to compare the storage folders with the records; will retry';

const startSchema = z.object({ storeId: z.string(), boot: z.number(), foreignShares: z.string() });
type Start = z.output<typeof startSchema>;
/** Identifies one start of a node's data folder. Every version counts its starts. */
export type DataFolderStart = Pick<Start, 'storeId' | 'boot'>;

export interface FolderComparisonDeps {
  store: BlobRecordStore;
  index: BlobIndex;
  folders: StorageFolderSet;
  reconciler: BlobFileReconciler;
  clock: Clock;
  log: Logger;
}

export interface FolderComparisonOptions extends BlobIndexLimits {
  /** With a bucket, the folder is only a cache, so the records are counted and nothing is compared. */
  hasBucket: boolean;
}

/** Whether many records may name the wrong folder: after a restore, or if an earlier version may have moved files. */
function mayBeMisplaced(last: Start | undefined, now: Start, hasAddedFolders: boolean): boolean {
  if (last?.storeId !== now.storeId || last.foreignShares !== now.foreignShares) return true;
  return hasAddedFolders && last.boot + 1 !== now.boot;
}

export class FolderComparison {
  /** When blobs last became unavailable, in Unix milliseconds. */
  lostAt: number | undefined;
  /** The number of files that were found missing since startup. */
  missing = 0;
  /** Why the last comparison was incomplete. It is repeated, but nothing waits for that, since an error may last. */
  private problem: string | undefined;
  /** The number of reasons to compare that have arisen, of which the start is the first. */
  private requests = 1;
  private completed = 0;
  private unreported: { blobs: number; example: BlobId } | undefined;
  private unsavedStart: Start | undefined;
  /** The first error of the running comparison in each folder, or under `undefined` if no folder is to blame. */
  private readonly failures = new Map<StorageFolder | undefined, unknown>();
  private failedRuns = 0;
  private isPaced = false;
  private readonly running = new Semaphore(1);
  private readonly background: BackgroundTasks;
  private readonly wakeup: WakeupSignal;

  constructor(
    private readonly deps: FolderComparisonDeps,
    private readonly options: FolderComparisonOptions,
  ) {
    this.background = new BackgroundTasks({ log: deps.log });
    this.wakeup = new WakeupSignal(deps.clock);
    deps.reconciler.lost.add((example) => {
      // One announcement is enough, because the audits that it causes check the files themselves.
      if (this.unreported === undefined) this.noteLoss();
      this.unreported = { blobs: (this.unreported?.blobs ?? 0) + 1, example };
      this.missing += 1;
    });
  }

  /** Whether a record may still disagree with the files. */
  get needsChecks(): boolean {
    return this.isUnderWay || (this.problem !== undefined && !this.options.hasBucket);
  }

  get isUnderWay(): boolean {
    if (this.options.hasBucket) return false;
    return this.completed < this.requests || this.deps.folders.added.some((one) => one.awaitsComparison);
  }

  get status(): { isUnderWay: boolean; missing: number; hasFailed: boolean } {
    return { isUnderWay: this.isUnderWay, missing: this.missing, hasFailed: this.problem !== undefined };
  }

  /** Begins the first comparison, and waits for it if the store is small or its records cannot be relied on. */
  async start(start: DataFolderStart | undefined): Promise<void> {
    const { index, reconciler, clock, log } = this.deps;
    const isDoubtful = (start !== undefined && (await this.noteStart(start))) || !index.records.hasTotals;
    const isSmall = await this.isSmall();
    if (isDoubtful && !isSmall) log.info({}, 'comparing all files with their records; startup continues afterwards');
    reconciler.arePlacesDoubtful = isDoubtful;
    await (isDoubtful || isSmall ? this.run() : this.checkSample()).catch((error: unknown) => {
      if (isDomainError(error, 'blobs/bad-record')) throw error;
      log.error({ reason: describeError(error) }, FAILURE_MESSAGE);
    });
    reconciler.arePlacesDoubtful = false;
    this.isPaced = !isSmall;
    this.background.repeat('compare files with their records', {
      clock,
      wakeup: this.wakeup,
      failureMessage: FAILURE_MESSAGE,
      pass: async () => {
        if (!this.isDue) return 'idle';
        this.isPaced = !(await this.isSmall().catch(() => false));
        await this.run().catch((error: unknown) => {
          if (!isDomainError(error, 'blobs/bad-record')) throw error;
        });
        if (this.problem === undefined || this.completed < this.requests) return 'again';
        return getExponentialDelayMs(this.failedRuns - 1, RETRY_DELAYS);
      },
    });
  }

  async stop(): Promise<void> {
    await this.background.stop();
    await this.running.run(async () => {});
  }

  request(): void {
    this.requests += 1;
    this.wakeup.wake();
  }

  /** Lets a command report the result of the requested comparison, if that takes only a moment. */
  async completeIfSmall(): Promise<void> {
    if (await this.isSmall()) await this.run();
  }

  noteLoss(): void {
    this.lostAt = this.deps.clock.now();
  }

  /** Files may have been lost or abandoned while the node was stopped, and their homes would still count them. */
  noteKnownDamage(): void {
    if (this.deps.index.countDamaged().files > 0) this.noteLoss();
  }

  /** Compares some blobs at once. Returns those that count as present, but whose file cannot be right. */
  async check(ids: readonly BlobId[]): Promise<BlobId[]> {
    const { index, folders, reconciler } = this.deps;
    const { signal } = this.background;
    const wrong: BlobId[] = [];
    const isRight = async (id: BlobId) => {
      await index.records.read(id);
      const size = index.size(id);
      return size !== undefined && size === (await measureBlobFile(folders.of(id), id));
    };
    const checkOne = async (id: BlobId) => {
      if (!isBlobId(id) || (await isRight(id))) return;
      await reconciler.reconcile(id, signal);
      if (index.has(id) && !(await isRight(id))) wrong.push(id);
    };
    for (let at = 0; at < ids.length; at += this.options.pageSize) {
      const results = await Promise.allSettled(ids.slice(at, at + this.options.pageSize).map(checkOne));
      for (const result of results) if (result.status === 'rejected') throw result.reason;
    }
    return wrong;
  }

  /** Whether a blob's copy is intact and has taken the place of one on a lost disk, to which a complaint may refer. */
  async isIntactSubstitute(id: BlobId): Promise<boolean> {
    const { folders, reconciler } = this.deps;
    return folders.hasLostCopy(id) && reconciler.isIntact(folders.of(id), id, this.background.signal);
  }

  private get isDue(): boolean {
    return this.completed < this.requests || this.problem !== undefined;
  }

  /** Returns whether the records are in doubt. The start is then saved only once they have been compared. */
  private async noteStart({ storeId, boot }: DataFolderStart): Promise<boolean> {
    const { store, folders, index } = this.deps;
    const foreignShares = folders.added.flatMap(({ id, place }) => (id === FOREIGN_SHARE_ID ? [place] : [])).join();
    const last = await readSummaryRow(store, 'start', startSchema);
    this.unsavedStart = { storeId, boot, foreignShares };
    if (mayBeMisplaced(last, this.unsavedStart, folders.hasSeveral || index.hasStranded)) return true;
    await this.saveStart();
    return false;
  }

  private async saveStart(): Promise<void> {
    if (this.unsavedStart === undefined) return;
    const value = JSON.stringify(this.unsavedStart);
    this.unsavedStart = undefined;
    // Without this row, the next start only takes longer.
    await this.deps.store
      .commit([{ ns: BLOB_SUMMARY_DB_NAMESPACE, key: 'start', value, isDerived: true }])
      .catch(() => {});
  }

  /** Counts rows, because the totals may be those from before an earlier version ran. */
  private async isSmall(): Promise<boolean> {
    if (this.options.smallStoreRecords === Number.POSITIVE_INFINITY) return true;
    let count = 0;
    for await (const page of this.deps.index.records.pages()) {
      count += page.length;
      if (count > this.options.smallStoreRecords) return false;
    }
    return true;
  }

  /** Notices a large loss before any peer connects. Ids are hashes, so the first page is a random sample. */
  private async checkSample(): Promise<void> {
    if (this.options.hasBucket) return;
    const { value: page } = await this.deps.index.records.pages().next();
    await this.check((page ?? []).map(([id]) => id));
  }

  /** @throws `blobs/bad-record`, after reporting it like any other failure */
  private run(): Promise<void> {
    return this.running.run(async () => {
      const { folders, index, log } = this.deps;
      const { requests } = this;
      if (!this.isDue) return;
      const due = this.options.hasBucket ? [] : folders.all.filter((one) => one.isReadable && one.isScanned);
      this.failures.clear();
      await this.compare(due).catch((error: unknown) => {
        for (const folder of [undefined, ...due]) this.failures.set(folder, error);
      });
      this.background.signal.throwIfAborted();
      if (this.unreported) log.error(this.unreported, 'files of recorded blobs are missing and cannot be served');
      this.unreported = undefined;
      // One folder's error may last, and must not make every later start wait.
      if (!this.failures.has(undefined)) await this.saveStart();
      const failure = this.failures.get(undefined) ?? [...this.failures.values()][0];
      this.problem = failure === undefined ? undefined : describeError(failure);
      this.failedRuns = failure === undefined ? 0 : this.failedRuns + 1;
      this.completed = requests;
      if (this.requests === requests) for (const folder of due) this.noteResult(folder);
      if (failure !== undefined) log.error({ reason: this.problem }, FAILURE_MESSAGE);
      else if (this.isPaced && !this.isDue) log.info({ files: index.blobs }, 'compared all files with their records');
      if (isDomainError(failure, 'blobs/bad-record')) throw failure;
    });
  }

  private async compare(due: readonly StorageFolder[]): Promise<void> {
    await this.countRecords();
    const lacking = new Set<string>();
    for (const fan of BlobCommitter.fans())
      for (const { place } of await this.compareFan(due, fan)) lacking.add(`${place}/${fan}`);
    if (lacking.size > 0) await this.findMissing(due, lacking);
  }

  private noteResult(folder: StorageFolder): void {
    if (!folder.isScanned) return;
    folder.isCompared = !this.failures.has(folder);
    folder.isSurplusKnown ||= folder.isCompared;
    if (folder.obstacle === folder.comparisonProblem) folder.obstacle = undefined;
    folder.comparisonProblem = folder.isCompared
      ? undefined
      : `some of its files cannot be compared with the database (${describeError(this.failures.get(folder))}); check the disk and its permissions`;
  }

  /** Also announces the blobs of a folder that has returned, and looks again for those that were missing. */
  private async countRecords(): Promise<void> {
    const { index, folders, reconciler } = this.deps;
    const returned = folders.added.filter((one) => one.isScanned && one.hasReturned);
    for (const folder of returned) folder.hasReturned = false;
    for await (const page of index.records.recount()) {
      const doubtful: BlobId[] = [];
      for (const [blob, record] of page) {
        const isDamaged = index.observe(blob, record);
        if (isDamaged && index.isNoted(blob) && !this.options.hasBucket) doubtful.push(blob);
        if (!isDamaged && returned.some(({ place }) => place === record.folder) && index.has(blob))
          reconciler.announce({ blob, size: record.size });
      }
      await this.tolerate(this.check(doubtful));
      await this.pause();
    }
  }

  /** Compares the subfolders of one name. Returns the folders that seem to lack some of their files. */
  private async compareFan(due: readonly StorageFolder[], fan: string): Promise<StorageFolder[]> {
    const { records } = this.deps.index;
    // A busy store changes every large subfolder while it is listed, which alone must not make it suspect.
    const changed = new Map(due.map(({ place }) => [place, new Map<number, boolean>()]));
    const release = records.changes.add(({ id, before, after }) => {
      const [from, to] = [before && getRecordPlace(before), after && getRecordPlace(after)];
      if (from === to || !id.endsWith(fan)) return;
      if (from !== undefined) changed.get(from)?.set(getIdFingerprint(id), false);
      if (to !== undefined) changed.get(to)?.set(getIdFingerprint(id), true);
    });
    const differs = ({ place }: StorageFolder, listing: number[] | undefined) =>
      listing === undefined || digestListing(listing, changed.get(place)) !== records.tally.digestOf(place, fan);
    const examined = new Map<StorageFolder, number[] | undefined>();
    try {
      for (const folder of due) {
        this.background.signal.throwIfAborted();
        changed.get(folder.place)?.clear();
        if (!folder.isReadable || !differs(folder, await this.listFan(folder, fan))) continue;
        examined.set(folder, await this.listFan(folder, fan, (ids) => this.examine(folder, ids)));
      }
    } finally {
      release();
    }
    // Decide only now, because a later folder may have had the files that an earlier one lacked.
    return [...examined].filter(([folder, listing]) => differs(folder, listing)).map(([folder]) => folder);
  }

  /** Returns the fingerprints of a subfolder's ids, or of those that `select` returns. Undefined if the listing fails. */
  private listFan(folder: StorageFolder, fan: string, select?: (ids: BlobId[]) => Promise<BlobId[]>) {
    const listAll = async () => {
      const listing: number[] = [];
      const pages = listNames(join(folder.root, fan), { pageSize: this.options.pageSize, isStreamed: this.isPaced });
      try {
        for (let page = await folder.guard(pages.next()); !page.done; page = await folder.guard(pages.next())) {
          const ids: BlobId[] = [];
          for (const name of page.value) {
            if (isBlobId(name) && name.endsWith(fan)) ids.push(name);
            else if (!select)
              this.deps.log.warn({ file: join(fan, name) }, 'ignoring an unexpected file in the blob folder');
          }
          for (const id of select ? await select(ids) : ids) listing.push(getIdFingerprint(id));
          await this.pause();
        }
        return listing;
      } catch (error) {
        await folder.check();
        if (folder.isReadable) throw error;
        return undefined;
      } finally {
        // Not awaited, because the disk may hang.
        pages.return().catch(() => {});
      }
    };
    return this.tolerate(listAll(), folder);
  }

  /** Reconciles the files that are not recorded in their folder. Returns the ids that are recorded there now. */
  private async examine(folder: StorageFolder, ids: readonly BlobId[]): Promise<BlobId[]> {
    const { place } = folder;
    const { index, reconciler } = this.deps;
    const isRecorded = async (id: BlobId) => {
      const seen = await index.records.peek(id);
      if (seen !== undefined && getRecordPlace(seen) === place) return true;
      await reconciler.reconcile(id, this.background.signal);
      const record = await index.records.read(id);
      return record !== undefined && getRecordPlace(record) === place;
    };
    const results = await Promise.all(ids.map((id) => this.tolerate(isRecorded(id), folder)));
    return ids.filter((_, at) => results[at]);
  }

  private async findMissing(due: readonly StorageFolder[], lacking: ReadonlySet<string>): Promise<void> {
    for await (const page of this.deps.index.records.pages()) {
      const suspects = page.filter(([id, record]) => lacking.has(`${getRecordPlace(record)}/${id.slice(-2)}`));
      for (const folder of due) {
        const ids = suspects.flatMap(([id, record]) => (getRecordPlace(record) === folder.place ? [id] : []));
        await this.tolerate(this.check(ids), folder);
      }
      await this.pause();
    }
  }

  /** One unreadable file must not hide the state of the others, so failures are reported only at the end. */
  private tolerate<T>(work: Promise<T>, folder?: StorageFolder): Promise<T | undefined> {
    return work.catch((error: unknown) => {
      if (!this.failures.has(folder)) this.failures.set(folder, error);
      return undefined;
    });
  }

  private async pause(): Promise<void> {
    const { signal } = this.background;
    signal.throwIfAborted();
    if (this.isPaced) await sleep(this.deps.clock, this.options.pauseMs, signal);
  }
}
