/**
 * Runs the job that imports a history, at the account's home: obtains the archive, stores its files, and writes the
 * history together with the job's outcome. An attempt relies only on the account log, so any home can repeat it.
 */

import { rm } from 'node:fs/promises';
import { join } from 'node:path';
import { createDraftEntry } from '../../../protocol/account/entries.js';
import type { AccountView, JobRecord } from '../../../protocol/account/records.js';
import { removeUrlSecrets } from '../../../protocol/account/url-secrets.js';
import type { BlobRef, BlobStore } from '../../../protocol/blobs/blob.js';
import { explainFetchFailure } from '../../../protocol/blobs/fetch-failure.js';
import { hasIntactBlob } from '../../../protocol/blobs/integrity.js';
import type { AccountLog, AccountLogWriteLeaseSource } from '../../../protocol/log/account-log.js';
import type { Clock } from '../../../protocol/runtime/clock.js';
import { describeError, getErrorMessage, isDomainError } from '../../../protocol/runtime/errors.js';
import { ApiCallerFairShareScheduler } from '../../../protocol/runtime/input/shares.js';
import type { Logger } from '../../../protocol/runtime/logging/logger.js';
import { formatGalaxySize, pluralise } from '../../../protocol/runtime/text/amounts.js';
import { SharedSlots } from '../../../protocol/runtime/waiting/shared-slots.js';
import { buildImportFailureNotification } from '../../accounts/notifications/transfer-notice.js';
import type { BulkAccountLogWriter } from '../../data/bulk/changes.js';
import { clipText } from '../../data/datasets/outcome-size.js';
import type { FileSourceCatalog } from '../../data/file-sources/catalog.js';
import { isFileSourceUri } from '../../data/file-sources/file-sources.js';
import { isBareUri } from '../../data/file-sources/institution-uris.js';
import type { FileSourceDeps } from '../../data/file-sources/sources.js';
import { historyErrors } from '../../data/histories/errors.js';
import {
  buildArchiveReleaseDrafts,
  buildSuccessfulOutcome,
  describeImportSource,
  type HistoryArchiveSource,
  type HistoryImportRequest,
  type ImportRunIdentity,
  readImportRequest,
} from '../../data/model-store/import-job.js';
import { computeStoreDigest, generateJobImport } from '../../data/model-store/import-plan.js';
import { loadModelStoreArchive, type ModelStoreLoadDeps } from '../../data/model-store/load.js';
import type { ParsedModelStore } from '../../data/model-store/read.js';
import { UPLOAD_KEEP_DAYS } from '../../data/uploads/uploads.js';
import { DISK_FULL_MESSAGE, isOutOfSpaceError, writeWithSpaceCheck } from '../disk-space.js';
import { buildOutcomeWithoutRun } from '../outputs/outcome.js';
import { getEpochForRankingJobOutcomes } from '../rules/failover-jobs.js';
import { findUnreadableUrl } from './readable-urls.js';
import { RemoteFileDownloader } from './remote-files.js';

export interface HistoryImporterDeps extends ModelStoreLoadDeps {
  log: Pick<AccountLog, 'append' | 'view' | 'acceptsLongEntries'>;
  leases: AccountLogWriteLeaseSource;
  changes: Pick<BulkAccountLogWriter, 'write'>;
  blobs: ModelStoreLoadDeps['blobs'] & Pick<BlobStore, 'has' | 'path' | 'verify'>;
  bringBlob(blob: BlobRef, signal: AbortSignal): Promise<void>;
  fileSourceCatalog: Pick<FileSourceCatalog, 'places' | 'sourcesFor'>;
  sourceDeps(): FileSourceDeps;
  isInstitutionNode(peer: string): boolean;
  /** Whether accounts can return to the node: it is not leaving the network, and is not considered lost. */
  isStaying(peer: string): boolean;
  /** Moves the account back if the node has returned. A script that polls its job would never make the usual pause. */
  requestReturn(account: string, peer: string): void;
  requireRoom(account: string, bytes?: number): Promise<void>;
  ids: { next(): string };
  clock: Clock;
  logger: Logger;
}

export interface HistoryImporterOptions {
  /** This node's PeerId. */
  executor: string;
  /** Receives the downloaded archives. The node clears it when it starts. */
  folder: string;
  bytesMax: number;
}

/** The scheduler's side of one attempt. */
export interface HistoryImportControl {
  signal: AbortSignal;
  /** From `ending` on, the job can no longer be cancelled. */
  onStatus(phase: 'waiting' | 'running' | 'ending', text: string): void;
  /** Called with each file that is stored, before the account log refers to it. */
  onStored(blob: string): void;
  /** Runs the download within the node's allowance for transfers. */
  runTransfer(work: () => Promise<void>): Promise<void>;
  /** Runs the part that holds the archive's metadata in memory. */
  runUnpacking(work: () => Promise<void>): Promise<void>;
}

type UrlSource = HistoryArchiveSource & { kind: 'url' };

interface Attempt extends HistoryImportControl {
  view: AccountView;
  job: JobRecord;
  startedAt: number;
}

/** The metadata of each archive that is being unpacked is in memory. */
const UNPACKING_LIMITS = { totalMax: 2, perOwnerMax: 1 };
/** A downloaded archive counts for no quota, and stays on the disk until its turn to be unpacked has come. */
export const DOWNLOADED_ARCHIVES_PER_ACCOUNT_MAX = 8;
const PROGRESS_INTERVAL_MS = 1000;
const MOVING_RETRY_MS = 1000;
const FETCH_RETRY = { leastMs: 1000, mostMs: 60_000 };
const FETCH_WAIT_MS = UPLOAD_KEEP_DAYS * 24 * 3_600_000;
const INTERNAL_ERROR =
  'The import failed because of an internal error. Ask an administrator, who finds the cause in the log of this node.';

export class HistoryImporter {
  private readonly unpacking = new SharedSlots(UNPACKING_LIMITS);
  private readonly downloaded = new SharedSlots({
    totalMax: Number.POSITIVE_INFINITY,
    perOwnerMax: DOWNLOADED_ARCHIVES_PER_ACCOUNT_MAX,
  });
  private readonly shares: ApiCallerFairShareScheduler;

  constructor(
    private readonly deps: HistoryImporterDeps,
    private readonly options: HistoryImporterOptions,
  ) {
    this.shares = new ApiCallerFairShareScheduler({ clock: deps.clock });
  }

  /**
   * Makes one attempt. Returns `done` once the job has an outcome, or else the delay before the next attempt. Rejects if
   * the signal aborts, or if not even a failure can be recorded.
   */
  async run(account: string, id: string, control: HistoryImportControl): Promise<'done' | number> {
    const view = await this.deps.log.view(account);
    const attempt = { ...control, view, job: view.get('job', id) as JobRecord, startedAt: this.deps.clock.now() };
    try {
      return await this.importArchive(attempt).catch((error: unknown) => this.fail(attempt, error));
    } catch (error) {
      // A handover may be cancelled. If it is not, the job is released, which aborts the signal.
      if (isMoving(error)) return MOVING_RETRY_MS;
      throw error;
    }
  }

  private async importArchive(attempt: Attempt): Promise<'done' | number> {
    const { view, job, signal } = attempt;
    const request = readImportRequest(view, job);
    await this.requireRoom(attempt);
    if (request.source.kind === 'file')
      return (await this.fetchUploaded(attempt, request.source)) ?? this.importFromSource(attempt, request);
    const delayMs = await this.awaitSourceNode(attempt, request.source);
    if (delayMs !== undefined) return delayMs;
    attempt.onStatus('waiting', 'waiting for your earlier imports');
    return this.downloaded.run(view.account, signal, () => this.importFromSource(attempt, request));
  }

  private async importFromSource(attempt: Attempt, request: HistoryImportRequest): Promise<'done'> {
    const { view, signal } = attempt;
    const { source } = request;
    const downloaded = join(this.options.folder, `archive-${this.deps.ids.next()}`);
    try {
      if (source.kind === 'url') await attempt.runTransfer(() => this.download(attempt, source, downloaded));
      attempt.onStatus('waiting', 'waiting for other archives to be unpacked');
      await this.unpacking.run(view.account, signal, () =>
        attempt.runUnpacking(async () => {
          const path = source.kind === 'file' ? this.deps.blobs.path(source.blob) : downloaded;
          await this.write(attempt, request, await this.unpack(attempt, path));
        }),
      );
      return 'done';
    } finally {
      await rm(downloaded, { force: true });
    }
  }

  /** An attempt that has begun to write has passed the quota, which now counts a part of its files. */
  private async requireRoom({ view, job }: Attempt, bytes?: number): Promise<void> {
    if (view.get('history', job.history) === undefined) await this.deps.requireRoom(view.account, bytes);
  }

  /** Fetches an archive that was uploaded to a former home. Returns a delay if that node may only be absent. */
  private async fetchUploaded({ job, signal, onStatus }: Attempt, archive: BlobRef): Promise<number | undefined> {
    const { blobs, bringBlob, clock } = this.deps;
    if (await hasIntactBlob(blobs, archive.blob)) return undefined;
    onStatus('running', 'fetching the uploaded archive from another node');
    try {
      await bringBlob(archive, signal);
      return undefined;
    } catch (cause) {
      signal.throwIfAborted();
      const failure = explainFetchFailure(cause);
      const reason = failure?.reason ?? 'no node provides it at the moment';
      const ageMs = clock.now() - job.createdAt;
      if (failure?.is === 'lost' || ageMs > FETCH_WAIT_MS)
        throw historyErrors('import-archive-lost', { reason }, { cause });
      onStatus('waiting', `waiting for the uploaded archive: ${reason}`);
      return getRetryDelayMs(ageMs);
    }
  }

  /** Returns a delay if this node may not read the archive, and the account can return to the node that accepted it. */
  private async awaitSourceNode({ view, job, signal, onStatus }: Attempt, source: UrlSource) {
    const { clock, isStaying } = this.deps;
    const { url, node = this.options.executor } = source;
    const ageMs = clock.now() - job.createdAt;
    if (node === this.options.executor || !isStaying(node) || ageMs > FETCH_WAIT_MS) return undefined;
    const { privateHosts = [] } = this.deps.sourceDeps();
    const sources = await this.listFileSources(view, source);
    const obstacle = await findUnreadableUrl(clock, [url], { sources, privateHosts, signal });
    if (obstacle === undefined) return undefined;
    const reason = `It cannot continue here, because ${removeUrlSecrets(obstacle)}`;
    onStatus('waiting', `waiting for your account to return to the node at which the import began. ${reason}`);
    this.deps.requestReturn(view.account, node);
    return getRetryDelayMs(ageMs);
  }

  private async listFileSources({ account }: AccountView, { url, node }: UrlSource) {
    const { fileSourceCatalog, isInstitutionNode } = this.deps;
    const place = node === undefined || !isBareUri(url) ? undefined : isInstitutionNode(node) ? 'here' : 'elsewhere';
    return isFileSourceUri(url) ? fileSourceCatalog.sourcesFor(account, [url], place) : [];
  }

  private async download({ view, signal, onStatus }: Attempt, source: UrlSource, target: string): Promise<void> {
    const { clock } = this.deps;
    const { stateFolder, privateHosts = [], minFreeBytes = 0 } = this.deps.sourceDeps();
    const fileSources = await this.listFileSources(view, source);
    const { bytesMax, folder } = this.options;
    const downloader = new RemoteFileDownloader(
      { clock, tell: (text) => onStatus('running', text) },
      { bytesMax, minFreeBytes, folder, privateHosts, fileSources, stateFolder, signal },
    );
    onStatus('running', 'downloading the archive');
    const save = (bytes: AsyncIterable<Uint8Array>) => writeWithSpaceCheck(bytes, target, { minFreeBytes, signal });
    await downloader.download({ url: source.url }, 'the archive', save).catch((cause: unknown) => {
      if (isDomainError(cause) || isOutOfSpaceError(cause)) throw cause;
      throw historyErrors('import-download', { reason: getErrorMessage(cause) }, { cause });
    });
  }

  private async unpack(attempt: Attempt, path: string): Promise<ParsedModelStore> {
    const { view, signal, onStatus, onStored } = attempt;
    const { blobs, clock } = this.deps;
    let [unpacked, files, reportedAt] = [0, 0, clock.monotonic()];
    const onBytes = (bytes: number) => {
      unpacked += bytes;
      if (clock.monotonic() - reportedAt < PROGRESS_INTERVAL_MS) return;
      reportedAt = clock.monotonic();
      onStatus('running', `unpacking the archive (${formatGalaxySize(unpacked)}, ${pluralise(files, 'file')})`);
    };
    const reporting: ModelStoreLoadDeps['blobs'] = {
      keep: (ids) => blobs.keep(ids),
      put: async (...file) => {
        const stored = await blobs.put(...file);
        onStored(stored.blob);
        files += 1;
        return stored;
      },
    };
    onStatus('running', 'unpacking the archive');
    const share = this.shares.open(view.account);
    try {
      await share.reserve('archive');
      return await loadModelStoreArchive({ ...this.deps, blobs: reporting }, view.account, path, {
        ...{ bytesMax: this.options.bytesMax, isLibrary: false, share, signal, onBytes },
        requireRoom: (bytes) => this.requireRoom(attempt, bytes),
      });
    } finally {
      share.close();
    }
  }

  private async write(attempt: Attempt, request: HistoryImportRequest, store: ParsedModelStore): Promise<void> {
    const { view, job, signal, onStatus } = attempt;
    const { changes, clock } = this.deps;
    if (store.history && !request.keepsName)
      store.history.name = `imported from archive: ${store.history.name || 'Unnamed history'}`;
    const digest = await computeStoreDigest(store);
    let reportedAt = clock.monotonic();
    const checkSlice = (now: AccountView, fraction = 0) => {
      if (clock.monotonic() - reportedAt >= PROGRESS_INTERVAL_MS && !signal.aborted) {
        reportedAt = clock.monotonic();
        onStatus('ending', `creating the history (${Math.floor(100 * fraction)}%)`);
      }
      const { outcome, cancelled } = now.get('job', job.id) ?? job;
      // A former home has finished too. This attempt may have marked the history as incomplete, so it must go on.
      if (outcome?.state === 'ok') return;
      signal.throwIfAborted();
      if (outcome || cancelled) throw historyErrors('import-ended');
    };
    const { acceptsLongEntries } = this.deps.log;
    const options = { node: this.options.executor, now: clock.now(), discarded: request.discarded, acceptsLongEntries };
    const identify = () => this.identify(attempt);
    onStatus('ending', 'creating the history');
    await changes.write(view.account, {
      name: 'importing a history',
      subject: { action: 'Importing', histories: [job.history], name: clipText(store.history?.name ?? '', 255) },
      checkSlice,
      signal,
      *steps(now) {
        checkSlice(now);
        yield* generateJobImport(now, job, { store, digest }, options);
        yield createDraftEntry('job.outcome', buildSuccessfulOutcome(identify()));
        yield* buildArchiveReleaseDrafts(now, job);
      },
    });
  }

  private async fail(attempt: Attempt, error: unknown): Promise<'done'> {
    const { view, job, signal, startedAt } = attempt;
    signal.throwIfAborted();
    if (isMoving(error)) throw error;
    const isExplained = isDomainError(error) || isOutOfSpaceError(error);
    if (!isExplained) this.deps.logger.error({ job: job.id, err: error }, 'failed to import a history');
    const cause = isDomainError(error) ? describeError(error) : isExplained ? DISK_FULL_MESSAGE : INTERNAL_ERROR;
    const build = (now: AccountView) => {
      const { outcome, cancelled } = now.get('job', job.id) ?? job;
      if (outcome || cancelled) return [];
      const part = now.get('history', job.history);
      const leftover =
        part?.deleted && !part.purged ? ` Purge "${part.name}", which is among your deleted histories.` : '';
      const message = clipText(removeUrlSecrets(cause) + leftover, 4096);
      // With epoch 0, the success of another home replaces this failure.
      const run = { ...this.identify(attempt), epoch: 0 };
      const failure = { ...buildOutcomeWithoutRun(now, job, run, 'error', message), startedAt, exitCode: 1 };
      const notice = `${clipText(describeImportSource(job), 1024)}: ${message}`;
      return [
        buildImportFailureNotification(job.id, notice, run.endedAt),
        createDraftEntry('job.outcome', failure),
        ...buildArchiveReleaseDrafts(now, job),
      ];
    };
    await this.deps.log.append(view.account, build);
    return 'done';
  }

  private identify({ view, job, startedAt }: Attempt): ImportRunIdentity {
    const { leases, clock } = this.deps;
    const epoch = getEpochForRankingJobOutcomes(leases.current(view.account)) ?? 0;
    return { id: job.id, epoch, attempt: 1, executor: this.options.executor, startedAt, endedAt: clock.now() };
  }
}

function getRetryDelayMs(ageMs: number): number {
  return Math.min(FETCH_RETRY.mostMs, Math.max(FETCH_RETRY.leastMs, ageMs / 10));
}

function isMoving(error: unknown): boolean {
  return isDomainError(error, 'log/sealed') || isDomainError(error, 'log/not-home');
}
