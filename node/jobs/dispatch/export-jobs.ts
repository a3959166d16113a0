/**
 * Runs the jobs of the tool `export_remote` on the account's home node. They need no slot or handler, and no process
 * sees the secrets of the file source. After a restart or a move, the job begins again and skips what has arrived.
 */

import { createReadStream } from 'node:fs';
import { createDraftEntry, type DatasetContent, type JobOutcome } from '../../../protocol/account/entries.js';
import { getRequirementOriginNodeHash } from '../../../protocol/account/needs.js';
import type { AccountView, JobRecord } from '../../../protocol/account/records.js';
import type { BlobStore } from '../../../protocol/blobs/blob.js';
import type { AccountLog, AccountLogWriteLeaseSource } from '../../../protocol/log/account-log.js';
import type { Clock } from '../../../protocol/runtime/clock.js';
import { describeError, isDomainError } from '../../../protocol/runtime/errors.js';
import type { BackgroundTasks } from '../../../protocol/runtime/lifecycle.js';
import type { Logger } from '../../../protocol/runtime/logging/logger.js';
import { clipText } from '../../data/datasets/outcome-size.js';
import { storeText } from '../../data/datasets/value-content.js';
import { exportErrors, INTERNAL_EXPORT_ERROR } from '../../data/exports/errors.js';
import type { ExportedFile, ExportTransfers, WrittenFile } from '../../data/exports/transfers.js';
import type { LinkedDatasetFileReader } from '../../data/file-sources/linked-files.js';
import { buildOutcomeWithoutRun } from '../outputs/outcome.js';
import type { JobQueue } from '../queue/queue.js';
import type { JobPhase, TrackedJob } from '../queue/tracked.js';
import { getEpochForRankingJobOutcomes } from '../rules/failover-jobs.js';
import { listJobInputDatasets } from '../rules/job-inputs.js';
import { applyFinishedConversions, type DatatypeConversionDeps, getDeferredDownloads } from '../submit/conversions.js';
import { createToolParameterDataLookup } from '../submit/tool-context.js';
import { listJobExportFiles } from './export-files.js';

export type ExportJobsDeps = DatatypeConversionDeps & {
  /** Without it, export jobs fail. */
  exportTransfers?: Pick<ExportTransfers, 'run'> | undefined;
  keeper: {
    move(item: TrackedJob, phase: JobPhase, reason: string, isHindered?: boolean): void;
    wake(jobs: Iterable<string>): void;
    verifyInputs(item: TrackedJob): Promise<boolean>;
  };
  log: Pick<AccountLog, 'append' | 'view'>;
  leases: AccountLogWriteLeaseSource;
  blobs: Pick<BlobStore, 'put' | 'path'>;
  links: Pick<LinkedDatasetFileReader, 'path'>;
  queue: Pick<JobQueue<TrackedJob>, 'forget'>;
  clock: Clock;
  logger: Logger;
  background: BackgroundTasks;
};

interface ExportRun {
  startedAt: number;
  written: WrittenFile[];
  failure?: string | undefined;
}

const PEEK_LINES = 5;
const RETRY_MS = 1000;
const READ_OPTIONS = { highWaterMark: 2 ** 20 };

export class ExportJobs {
  private readonly running = new Map<string, AbortController>();

  constructor(
    private readonly deps: ExportJobsDeps,
    /** `executor` is this node's PeerId. */
    private readonly options: { executor: string },
  ) {}

  /** Starts the export of a job whose inputs are on this node, unless it is running. */
  begin(item: TrackedJob, mayStart: boolean): void {
    const { keeper, background, clock } = this.deps;
    if (this.running.has(item.job)) return;
    keeper.move(item, 'waiting', mayStart ? 'preparing the export' : 'this node is not starting jobs at the moment');
    if (!mayStart) return;
    const stop = new AbortController();
    this.running.set(item.job, stop);
    let run: ExportRun | undefined;
    background.repeat('exporting to a file source', {
      clock,
      until: stop.signal,
      details: { job: item.job },
      pass: async (signal) => {
        run ??= await this.transferIfIntact(item, signal);
        if (run === undefined) {
          this.abort(item.job);
          keeper.wake([item.job]);
          return 'done';
        }
        try {
          await this.finish(item, run, signal);
        } catch (error) {
          // The account is moving. If it does, the job is released, which ends this loop.
          if (isDomainError(error, 'log/sealed') || isDomainError(error, 'log/not-home')) return RETRY_MS;
          throw error;
        }
        return 'done';
      },
    });
  }

  /** Stops a job's export, if it has one. The files that have arrived stay. */
  abort(job: string): void {
    this.running.get(job)?.abort();
    this.running.delete(job);
  }

  /** Returns undefined if an input must be fetched first. It can also go missing with its disk during the transfer. */
  private async transferIfIntact(item: TrackedJob, signal: AbortSignal): Promise<ExportRun | undefined> {
    const { keeper, log } = this.deps;
    if (!(await keeper.verifyInputs(item))) return undefined;
    const run = await this.transfer(item, await log.view(item.account), signal);
    return run.failure === undefined || (await keeper.verifyInputs(item)) ? run : undefined;
  }

  private async transfer(item: TrackedJob, view: AccountView, signal: AbortSignal): Promise<ExportRun> {
    const { exportTransfers, keeper, clock, logger } = this.deps;
    const job = view.get('job', item.job) as JobRecord;
    const run: ExportRun = { startedAt: clock.now(), written: [] };
    try {
      if (exportTransfers === undefined)
        throw exportErrors('no-data', { what: 'Data', reason: 'no file source is set up' });
      await exportTransfers.run(
        {
          id: job.id,
          account: item.account,
          uri: String(job.params.d_uri ?? ''),
          origin: getRequirementOriginNodeHash({ digest: job.toolCode }),
          listFiles: async () => this.listFiles(view, job),
          onWritten: (file) => run.written.push(file),
          onStatus: ({ isWriting, text }) => {
            if (!signal.aborted) keeper.move(item, isWriting ? 'running' : 'waiting', text, true);
          },
        },
        signal,
      );
    } catch (error) {
      signal.throwIfAborted();
      if (!isDomainError(error)) logger.error({ job: job.id, err: error }, 'failed to export datasets');
      run.failure = isDomainError(error) ? describeError(error) : INTERNAL_EXPORT_ERROR;
    }
    return run;
  }

  private listFiles(view: AccountView, record: JobRecord): ExportedFile[] {
    const { blobs, links } = this.deps;
    const purged = listJobInputDatasets(view, record).find(({ dataset }) => dataset?.purged)?.dataset;
    if (purged) throw exportErrors('no-data', { what: `"${purged.name}"`, reason: 'it was purged' });
    const { job, context } = applyFinishedConversions(
      view,
      { state: record.params, inputs: record.inputs },
      createToolParameterDataLookup(view, record.history, this.deps),
      getDeferredDownloads(this.deps, view, record),
    );
    return listJobExportFiles(job, context).map(({ path, name, file: { id, size, linked } }) => ({
      path,
      size,
      isFixed: true,
      async *open() {
        if (size > 0) yield* createReadStream(linked ? await links.path(linked, name) : blobs.path(id), READ_OPTIONS);
      },
    }));
  }

  private async finish(item: TrackedJob, run: ExportRun, signal: AbortSignal): Promise<void> {
    const { log, leases, blobs, queue, keeper, clock } = this.deps;
    const { written, failure, startedAt } = run;
    const count = `${written.length} ${written.length === 1 ? 'file' : 'files'}`;
    const summary = failure === undefined ? `Exported ${count}.` : `${failure} Exported before that: ${count}.`;
    const lines = [summary, ...written.map(({ uri, size }) => `${uri}\t${size}`)];
    const text = `${lines.join('\n')}\n`;
    const size = Buffer.byteLength(text);
    const content: DatasetContent = {
      state: failure === undefined ? 'ok' : 'error',
      extension: 'txt',
      files: [{ role: 'primary', path: '', blob: await storeText(blobs, text), size }],
      size,
      peek: clipText(lines.slice(0, PEEK_LINES).join('\n'), 4096),
      blurb: `${lines.length} ${lines.length === 1 ? 'line' : 'lines'}`,
      info: clipText(summary, 4096),
      metadata: { data_lines: lines.length },
    };
    signal.throwIfAborted();
    await log.append(item.account, (now) => {
      const job = now.get('job', item.job);
      const also = [queue.forget(item.job)];
      if (job === undefined || job.outcome || job.cancelled) return [];
      const epoch = getEpochForRankingJobOutcomes(leases.current(item.account)) ?? 0;
      const by = {
        id: job.id,
        epoch,
        attempt: item.attempt + 1,
        executor: this.options.executor,
        endedAt: clock.now(),
      };
      const { message, ...base } = buildOutcomeWithoutRun(now, job, by, 'error', summary);
      const outcome: JobOutcome = {
        ...base,
        ...(failure === undefined ? { state: 'ok', exitCode: 0 } : { message, exitCode: 1 }),
        startedAt,
        outputs: Object.fromEntries(Object.keys(job.outputs).map((name) => [name, content])),
      };
      return { drafts: [createDraftEntry('job.outcome', outcome)], also };
    });
    keeper.wake([item.job]);
  }
}
