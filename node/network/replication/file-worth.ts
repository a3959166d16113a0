/** Finds out what each file is worth to its accounts, and reports the files whose worth changes. */
import type { AccountLogEntry } from '../../../protocol/account/entry.js';
import type { BlobId } from '../../../protocol/blobs/blob.js';
import type { AccountLog } from '../../../protocol/log/account-log.js';
import type { BlobUse, BlobUseReader } from '../../../protocol/log/blob-uses.js';
import { EventLoopYielder } from '../../../protocol/runtime/event-loop-yielder.js';
import { BackgroundTasks, type LifecycleService } from '../../../protocol/runtime/lifecycle.js';
import type { Logger } from '../../../protocol/runtime/logging/logger.js';
import { LruCache } from '../../../protocol/runtime/lru-cache.js';
import { Listeners } from '../../../protocol/runtime/waiting/listeners.js';
import { isUploadJob } from '../../data/datasets/job-state.js';
import type { FileWorth } from './copy-order.js';

export interface FileAppraisal {
  /** `purged` means that all its references have ended, and `unknown` that no log on this node ever had one. */
  worth: FileWorth | 'purged' | 'unknown';
  /** The accounts that need the file, or the first few of them. */
  accounts: readonly string[];
  hasMoreAccounts?: boolean;
}

export interface FileWorthTrackerDeps {
  uses: BlobUseReader;
  accountLog: Pick<AccountLog, 'onApplied' | 'needs' | 'view'>;
  isServed: (account: string) => boolean;
  /** Whether another node answers for the account's files. */
  hasMoved: (account: string) => boolean;
  logger: Logger;
}

const CACHED_MAX = 20_000;
const LOOKUPS_PER_TURN = 32;
const WORTH_ORDER: readonly FileWorth[] = ['upload', 'result', 'deleted'];

/** A file without a reference here may be another node's replica, or belong to a log that is still arriving. */
export function toFileWorth({ worth }: FileAppraisal): FileWorth {
  if (worth === 'purged') return 'deleted';
  return worth === 'unknown' ? 'result' : worth;
}

export class FileWorthTracker implements LifecycleService {
  private readonly background: BackgroundTasks;
  private readonly listeners = new Listeners<readonly BlobId[]>();
  private readonly releases: (() => void)[] = [];
  private readonly appraisals = new LruCache<BlobId, Promise<FileAppraisal>>(CACHED_MAX);
  /** By account and id. A dataset can have thousands of files, and a job thousands of datasets. */
  private readonly datasetWorths = new LruCache<string, FileWorth>(CACHED_MAX);
  private readonly uploadJobs = new LruCache<string, boolean>(CACHED_MAX);
  /** The datasets that were purged before their job ended, by job. Their files never get a reference. */
  private readonly purgedOutputs = new LruCache<string, string[]>(CACHED_MAX);
  private readonly purgedFiles = new LruCache<BlobId, true>(CACHED_MAX);
  /** The files of pending uploads and genome builds, by record. Such a record forgets its files when it ends. */
  private readonly otherFiles = new LruCache<string, Set<BlobId>>(CACHED_MAX);
  /** Appraised blobs with a new reference that is not saved yet. */
  private referenced: BlobId[] = [];

  constructor(private readonly deps: FileWorthTrackerDeps) {
    this.background = new BackgroundTasks({ log: deps.logger });
  }

  async start(): Promise<void> {
    const { accountLog } = this.deps;
    this.releases.push(
      accountLog.needs.onNeeded((blobs) => {
        for (const blob of blobs) if (this.appraisals.get(blob)) this.referenced.push(blob);
      }),
      accountLog.onApplied(({ account, entries }) => {
        this.forget(this.referenced.splice(0));
        for (const { payload } of entries) this.forget([...(this.otherFiles.get(String(payload.id)) ?? [])]);
        const relevant = entries.filter((entry) => this.changesWorth(entry));
        if (relevant.length === 0) return;
        this.background.run('review deleted files', (signal) => this.review(account, relevant, signal));
      }),
    );
  }

  async stop(): Promise<void> {
    for (const release of this.releases.splice(0)) release();
    await this.background.stop();
  }

  onChange(listener: (blobs: readonly BlobId[]) => void): () => void {
    return this.listeners.add(listener);
  }

  async of(blobs: readonly BlobId[]): Promise<FileAppraisal[]> {
    const found: FileAppraisal[] = [];
    for (let first = 0; first < blobs.length; first += LOOKUPS_PER_TURN) {
      const some = blobs.slice(first, first + LOOKUPS_PER_TURN);
      found.push(...(await Promise.all(some.map((blob) => this.lookUp(blob)))));
    }
    return found;
  }

  /** Whether an account that this node serves needs the file. The log of any other may lack a purge. */
  isServed({ accounts }: FileAppraisal): boolean {
    return accounts.some((account) => this.deps.isServed(account));
  }

  /** Whether all accounts that need the file have other homes. */
  hasMoved({ accounts, hasMoreAccounts }: FileAppraisal): boolean {
    return accounts.length > 0 && !hasMoreAccounts && accounts.every((account) => this.deps.hasMoved(account));
  }

  /** Whether any account needs the file, or any that has not moved. Unlike an appraisal, this is certain. */
  async isNeeded(blob: BlobId, where: 'anywhere' | 'here'): Promise<boolean> {
    const { neededBy } = await this.deps.accountLog.needs.of(blob);
    const isNeeded = [...neededBy].some((account) => where === 'anywhere' || !this.deps.hasMoved(account));
    if (isNeeded) this.forget([blob]);
    return isNeeded;
  }

  private async lookUp(blob: BlobId): Promise<FileAppraisal> {
    try {
      return await this.appraisals.getOrMake(blob, () => this.appraise(blob));
    } catch (error) {
      this.appraisals.delete(blob);
      throw error;
    }
  }

  private async appraise(blob: BlobId): Promise<FileAppraisal> {
    const { current, hasEnded, hasMore } = await this.deps.uses.of(blob);
    const worths = current.map((use) => this.appraiseUse(blob, use));
    if (hasMore) worths.push('result');
    const unused = hasEnded || this.purgedFiles.get(blob) ? 'purged' : 'unknown';
    return {
      worth: WORTH_ORDER.find((worth) => worths.includes(worth)) ?? unused,
      accounts: current.map(({ account }) => account),
      hasMoreAccounts: hasMore,
    };
  }

  private appraiseUse(blob: BlobId, { account, kind, id }: BlobUse): FileWorth {
    if (kind === 'job') return 'result';
    if (kind !== 'dataset') {
      this.otherFiles.getOrMake(id, () => new Set()).add(blob);
      return 'upload';
    }
    return this.datasetWorths.getOrMake(`${account}/${id}`, () => {
      const { uses } = this.deps;
      const { deleted, history, job } = uses.readRecord(account, 'dataset', id) ?? {};
      if (deleted || uses.readRecord(account, 'history', history)?.deleted) return 'deleted';
      const isUpload = this.uploadJobs.getOrMake(`${account}/${job}`, () => {
        const tool = uses.readRecord(account, 'job', job)?.tool;
        // Data without a job, such as an import, cannot be computed again either.
        return tool === undefined || isUploadJob({ tool });
      });
      return isUpload ? 'upload' : 'result';
    });
  }

  private changesWorth({ type, payload }: AccountLogEntry): boolean {
    if (type === 'dataset.updated' || type === 'history.updated') return payload.deleted !== undefined;
    if (type === 'job.outcome') return this.purgedOutputs.get(String(payload.id)) !== undefined;
    return type === 'dataset.purged' || type === 'dataset.kept';
  }

  private async review(account: string, entries: readonly AccountLogEntry[], signal: AbortSignal): Promise<void> {
    const { uses } = this.deps;
    const slices = new EventLoopYielder('reviewing deleted files');
    for (const entry of entries) {
      for (const id of await this.listDatasets(account, entry)) {
        if (signal.aborted) return;
        const blobs = uses.listFiles({ account, kind: 'dataset', id }).map(({ blob }) => blob);
        if (entry.type === 'job.outcome') for (const blob of blobs) this.purgedFiles.set(blob, true);
        if (entry.type === 'dataset.purged' && blobs.length === 0) {
          const job = uses.readRecord(account, 'dataset', id)?.job;
          if (job !== undefined) this.purgedOutputs.getOrMake(job, () => []).push(id);
        }
        this.datasetWorths.delete(`${account}/${id}`);
        this.forget(blobs);
        if (slices.isDue()) await slices.pause();
      }
    }
  }

  private async listDatasets(account: string, { type, payload }: AccountLogEntry): Promise<string[]> {
    const id = String(payload.id);
    if (type === 'job.outcome') return this.purgedOutputs.get(id) ?? [];
    if (type !== 'history.updated') return [id];
    if (!this.deps.isServed(account)) return [];
    const view = await this.deps.accountLog.view(account, { inPassing: true });
    return view.items(id).datasets.map((dataset) => dataset.id);
  }

  private forget(blobs: readonly BlobId[]): void {
    for (const blob of blobs) this.appraisals.delete(blob);
    if (blobs.length > 0) this.listeners.tell(blobs);
  }
}
