/**
 * Takes over the transfers of an account that has moved to this node. Only this node knows what it may read, so it
 * claims a transfer by an entry in the account log, and the former node continues until it sees that entry. A transfer
 * that this node cannot run waits for the former node, and is checked again from time to time.
 */

import { constants } from 'node:fs';
import { copyFile, mkdir, rm } from 'node:fs/promises';
import { join } from 'node:path';
import { createDraftEntry } from '../../../protocol/account/entries.js';
import type { AccountView, JobRecord } from '../../../protocol/account/records.js';
import type { BlobStore } from '../../../protocol/blobs/blob.js';
import { fetchBlobsConcurrently } from '../../../protocol/blobs/fetch-many.js';
import type { AccountLog } from '../../../protocol/log/account-log.js';
import { MOVED_UPLOADS } from '../../../protocol/ops/backup/layout.js';
import type { Clock } from '../../../protocol/runtime/clock.js';
import { fsyncPath } from '../../../protocol/runtime/folders.js';
import type { BackgroundTasks } from '../../../protocol/runtime/lifecycle.js';
import type { Logger } from '../../../protocol/runtime/logging/logger.js';
import { getExponentialDelayMs } from '../../../protocol/runtime/waiting/backoff.js';
import { Listeners } from '../../../protocol/runtime/waiting/listeners.js';
import { Semaphore } from '../../../protocol/runtime/waiting/semaphore.js';
import type { SpooledUploadItem } from '../job.js';
import { changeJobRecord, HERE, withJobChange } from '../queue/place.js';
import type { JobQueue } from '../queue/queue.js';
import { findTransferTraits, type JobPhase, type TrackedJob } from '../queue/tracked.js';
import { listDownloadUrls } from '../rules/transfers.js';
import type { JobRunResourceLimits } from '../run-spec.js';
import {
  listUploadSources,
  mapUploadSources,
  readTransferPlan,
  type TransferPlanDeps,
} from '../submit/transfer-plan.js';
import { findKeptFile, getKeptFilesFolder, keepFile } from '../upload/kept-files.js';
import { findUnreadableUrl } from '../upload/readable-urls.js';
import type { JobDispatcher } from './dispatcher.js';
import type { InputFetcherDeps } from './inputs/input-fetcher.js';
import type { JobTable } from './tracking/job-table.js';

export interface TransferClaimsDeps extends Pick<TransferPlanDeps, 'secrets'> {
  keeper: {
    readonly dispatcher: Pick<JobDispatcher, 'router' | 'holds' | 'endWithout'>;
    readonly table: Pick<JobTable, 'transfers'>;
    move(item: TrackedJob, phase: JobPhase, reason: string, isHindered?: boolean): void;
    wake(jobs: Iterable<string>): void;
  };
  log: Pick<AccountLog, 'append' | 'view'>;
  queue: Pick<JobQueue<TrackedJob>, 'record'>;
  blobs: Pick<BlobStore, 'has' | 'path' | 'verify'>;
  bringBlob: InputFetcherDeps['bringBlob'];
  clock: Clock;
  logger: Logger;
  background: BackgroundTasks;
}

export interface TransferClaimsOptions {
  /** This node's PeerId. */
  executor: string;
  jobsFolder: string;
  limits: Pick<JobRunResourceLimits, 'privateHosts'>;
  retryMs: number;
}

interface Claim {
  stop: AbortController;
  /** Why this node cannot run the transfer, as a clause. */
  obstacle?: string;
}

const RECHECK_MS_MAX = 600_000;
/** An account may arrive with thousands of transfers, and each lookup takes a thread that file access needs too. */
const CONCURRENT_CHECKS_MAX = 2;
const NO_PLAN = 'this node cannot read its list of files';
const NO_BYTES = 'it includes uploaded or pasted files that this node does not have';

export function formatUnclaimedTransferMessage(obstacle: string, cause: string): string {
  return `The download cannot continue at this node, because ${obstacle}. It cannot continue where it began either: ${cause}. Import the files again.`;
}

export class TransferClaims {
  private readonly claims = new Map<string, Claim>();
  private readonly rechecks = new Listeners();
  private readonly checks = new Semaphore(CONCURRENT_CHECKS_MAX);

  constructor(
    private readonly deps: TransferClaimsDeps,
    private readonly options: TransferClaimsOptions,
  ) {}

  /** Tries to claim a transfer that `peer` has, until `abort` is called. */
  begin(item: TrackedJob, peer: string): void {
    const { keeper, background, clock } = this.deps;
    if (this.claims.has(item.job)) return;
    const claim: Claim = { stop: new AbortController() };
    this.claims.set(item.job, claim);
    const isOwn = peer === this.options.executor;
    keeper.move(item, isOwn ? 'waiting' : 'elsewhere', 'moving the download to this node');
    let misses = 0;
    background.repeat('taking over a download', {
      clock,
      until: claim.stop.signal,
      wakeOn: [(wake) => this.rechecks.add(wake)],
      retryMs: this.options.retryMs,
      details: { job: item.job },
      pass: async (signal) => {
        const obstacle = await this.claim(item, signal);
        if (obstacle === undefined || signal.aborted || keeper.dispatcher.holds(item.job)) return 'done';
        claim.obstacle = obstacle;
        if (isOwn) {
          const message = formatUnclaimedTransferMessage(obstacle, 'this node no longer has the job');
          await keeper.dispatcher.endWithout(item, 'unable', message);
          return 'done';
        }
        const reason = `waiting for the node at which the download began. It cannot continue here, because ${obstacle}`;
        keeper.move(item, 'elsewhere', reason, true);
        return getExponentialDelayMs(misses++, { firstMs: this.options.retryMs, mostMs: RECHECK_MS_MAX });
      },
    });
  }

  abort(job: string): void {
    this.claims.get(job)?.stop.abort();
    this.claims.delete(job);
  }

  /** Returns the state of a job's claim. Without an obstacle, the first attempt is still in progress. */
  find(job: string): Pick<Claim, 'obstacle'> | undefined {
    return this.claims.get(job);
  }

  /** Checks the waiting transfers again now, because the options have changed. */
  recheck(): void {
    this.rechecks.tell();
  }

  /** Returns the obstacle, or undefined if the job needs no further attempt. */
  private async claim(item: TrackedJob, signal: AbortSignal): Promise<string | undefined> {
    const { log, queue, keeper } = this.deps;
    const view = await log.view(item.account);
    const job = view.get('job', item.job) as JobRecord;
    const fetch = item.note.fetch ?? (await this.prepare(view, job, signal));
    if (typeof fetch === 'string') return fetch;
    const change = { fetch, place: HERE };
    const { entries } = await log.append(item.account, () => {
      if (signal.aborted || keeper.dispatcher.holds(item.job)) return [];
      const drafts = [createDraftEntry('job.transfer_claimed', { id: job.id, node: this.options.executor })];
      return { drafts, also: [queue.record(withJobChange(item.note, change))] };
    });
    if (entries.length === 0 || signal.aborted) return undefined;
    item.areBytesCarried ||= item.note.fetch === undefined;
    item.transfer = findTransferTraits(changeJobRecord(item, change));
    keeper.table.transfers.add(item);
    keeper.move(item, 'waiting', 'the download has moved to this node');
    this.abort(item.job);
    keeper.wake([item.job]);
    return undefined;
  }

  /** Returns the items to run, once their carried files are on this node, or else the obstacle. */
  private async prepare(view: AccountView, job: JobRecord, signal: AbortSignal): Promise<SpooledUploadItem[] | string> {
    const plan = readTransferPlan(this.deps, view, job);
    if (plan === undefined) return NO_PLAN;
    const obstacle = await this.checks.run(() => this.findUnreadableSource(view, job, plan, signal));
    if (obstacle !== undefined) return obstacle;
    const folder = getKeptFilesFolder(this.options.jobsFolder, job.id);
    const sources = listUploadSources(plan);
    const keysOf = (kind: string) => sources.flatMap(({ key, source }) => (source.kind === kind ? [key] : []));
    const uploaded = keysOf('file');
    if (uploaded.some((key) => job.transferFiles?.[key] === undefined)) return NO_BYTES;
    if (!(await this.fetchCarried(view.account, job, uploaded, MOVED_UPLOADS.suffix, signal))) return NO_BYTES;
    // A finished download that no holder delivers is fetched from its source again.
    await this.fetchCarried(view.account, job, keysOf('url'), '', signal);
    return mapUploadSources(plan, (one, key) =>
      one.kind === 'file' ? { kind: 'file', path: join(folder, key + MOVED_UPLOADS.suffix) } : one,
    );
  }

  private async findUnreadableSource(
    view: AccountView,
    job: JobRecord,
    plan: readonly SpooledUploadItem[],
    signal: AbortSignal,
  ): Promise<string | undefined> {
    const { keeper, clock } = this.deps;
    const { privateHosts = [] } = this.options.limits;
    signal.throwIfAborted();
    const sources = await keeper.dispatcher.router.fileSourcesOf(view, job, plan);
    return findUnreadableUrl(clock, listDownloadUrls(plan), { sources, privateHosts, signal });
  }

  /** Copies those of the files that the former node has carried into the job's folder. Returns whether all arrived. */
  private async fetchCarried(
    account: string,
    job: JobRecord,
    keys: string[],
    suffix: string,
    signal: AbortSignal,
  ): Promise<boolean> {
    const { blobs, bringBlob, logger } = this.deps;
    const folder = getKeptFilesFolder(this.options.jobsFolder, job.id);
    const missing = [];
    for (const key of keys) {
      const file = job.transferFiles?.[key];
      const path = join(folder, key + suffix);
      if (file && (await findKeptFile(path)) === undefined) missing.push({ path, ...file });
    }
    if (missing.length === 0) return true;
    const onFailure = (err: unknown) => {
      signal.throwIfAborted();
      logger.info({ job: job.id, err }, 'failed to fetch a carried file of a download');
      return false;
    };
    await fetchBlobsConcurrently(missing, signal, async ({ blob, size }, stop) => {
      if (!blobs.has(blob)) await bringBlob(account, blob, stop, job.transferNode, size);
    }).catch(onFailure);
    await mkdir(folder, { recursive: true, mode: 0o700 });
    let isComplete = true;
    for (const file of missing) {
      signal.throwIfAborted();
      if (!(await this.copyBlob(file, file.path, signal).catch(onFailure))) isComplete = false;
    }
    await fsyncPath(folder);
    return isComplete;
  }

  private async copyBlob({ blob, name }: { blob: string; name?: string }, path: string, signal: AbortSignal) {
    const { blobs } = this.deps;
    if (!blobs.has(blob) || (await blobs.verify?.(blob, 'job', signal)) === false) return false;
    const copy = `${path}.part`;
    try {
      await rm(copy, { force: true });
      await copyFile(blobs.path(blob), copy, constants.COPYFILE_FICLONE);
      await keepFile(copy, path, { name });
      return true;
    } finally {
      await rm(copy, { force: true });
    }
  }
}
