/**
 * Exports histories, workflow runs and single items as archives. An export is a record in the account log, which is
 * unfinished until it has an outcome. Whichever node is the account's home writes the unfinished ones, from the start.
 */

import { createDraftEntry } from '../../../protocol/account/entries.js';
import type { DraftLogEntry } from '../../../protocol/account/entry.js';
import type { ExportOutcome, ExportRecord, ExportRequest } from '../../../protocol/account/kinds/export.js';
import type { AccountView } from '../../../protocol/account/records.js';
import type { AccountLog, AccountLogWriteLeaseSource } from '../../../protocol/log/account-log.js';
import type { Clock } from '../../../protocol/runtime/clock.js';
import { describeError, isDomainError } from '../../../protocol/runtime/errors.js';
import { BackgroundTasks, type LifecycleService } from '../../../protocol/runtime/lifecycle.js';
import type { Logger } from '../../../protocol/runtime/logging/logger.js';
import { createDeferred } from '../../../protocol/runtime/waiting/deferred.js';
import type { NextPass } from '../../../protocol/runtime/waiting/supervised-loop.js';
import { WakeupSignal } from '../../../protocol/runtime/waiting/wakeup.js';
import type { JobStateSource } from '../datasets/job-state.js';
import { clipText } from '../datasets/outcome-size.js';
import { formatFileSourceUri } from '../file-sources/file-sources.js';
import { exportErrors, INTERNAL_EXPORT_ERROR } from './errors.js';
import { RecentDownloads } from './recent-downloads.js';
import type { ExportedFile, ExportStatus, ExportTransfers } from './transfers.js';

export interface PlannedArchive extends Pick<ExportOutcome, 'message' | 'digest' | 'isWhole'> {
  file: ExportedFile;
}

export interface ArchiveExportsDeps {
  log: Pick<AccountLog, 'append' | 'view' | 'census' | 'onApplied'>;
  leases: AccountLogWriteLeaseSource;
  transfers: ExportTransfers;
  jobs: Pick<JobStateSource, 'onChange'>;
  /**
   * Checks that the account may read the item, and plans its archive.
   * @throws `exports/unfinished`, with the id of what to wait for as `awaited`
   */
  plan(view: AccountView, record: ExportRecord): Promise<PlannedArchive>;
  /** Returns the entries that notify the user of an outcome, if it needs attention. */
  notify(record: ExportRecord, outcome: ExportOutcome): DraftLogEntry[];
  ids: { next(): string };
  clock: Clock;
  logger: Logger;
}

export type NewExport = Omit<ExportRequest, 'createdAt' | 'origin'>;

interface ActiveExport {
  account: string;
  stop: AbortController;
  wakeup: WakeupSignal;
  ended: Promise<void>;
  status?: ExportStatus;
  /** The id of the job or workflow run for which the export waits. */
  awaited?: unknown;
  /** Set until it is in the log, so that a failed write of the outcome does not repeat the transfer. */
  outcome?: ExportOutcome;
}

const UNFINISHED_MAX = 100;
/** A batch of workflow runs has one export for each run. */
const UNFINISHED_WITH_RUNS_MAX = 10_000;
/** How long an export waits for unfinished datasets. Galaxy's dialog accepts no other export meanwhile. */
const UNFINISHED_WAIT_MS = 10 * 60_000;
const RECHECK_MS = 60_000;
const SEALED_RETRY_MS = 1000;

export class ArchiveExports implements LifecycleService {
  readonly downloads = new RecentDownloads();
  private readonly active = new Map<string, ActiveExport>();
  private readonly background: BackgroundTasks;
  private readonly subscriptions: (() => void)[] = [];
  private isOpen = false;

  constructor(
    private readonly deps: ArchiveExportsDeps,
    /** `origin` is the short hash of this node. */
    private readonly options: { origin: string },
  ) {
    this.background = new BackgroundTasks({ log: deps.logger });
  }

  get transfers(): ExportTransfers {
    return this.deps.transfers;
  }

  async start(): Promise<void> {
    this.subscriptions.push(
      this.deps.log.onApplied(({ account, entries, own }) => {
        for (const { type, payload } of entries) {
          if (type === 'export.requested' && (own || !this.isTemporaryHome(account)))
            this.begin(account, `${payload.id}`);
          else if (type === 'export.ended' && !own) this.active.get(`${payload.id}`)?.stop.abort();
          else if (type === 'job.outcome' || type.startsWith('invocation.')) this.wake(payload.id);
        }
      }),
      this.deps.jobs.onChange(({ job, state }) => state === 'paused' && this.wake(job)),
    );
  }

  /** Resumes unfinished exports. Call this once the node knows for which accounts it is the home node. */
  open(): void {
    this.isOpen = true;
    this.resume(async (signal) => {
      for await (const account of this.deps.log.census.where((has) => (has.openExports ?? 0) > 0)) {
        signal.throwIfAborted();
        this.adopt(account);
      }
    });
  }

  async stop(): Promise<void> {
    for (const unsubscribe of this.subscriptions.splice(0)) unsubscribe();
    await this.background.stop();
  }

  /** Resumes an account's unfinished exports, after this node became its home. */
  adopt(account: string): void {
    if (!this.isOpen || !this.isHome(account)) return;
    this.resume(async () => {
      if (!this.isHome(account)) return;
      for (const { id, outcome, origin } of (await this.deps.log.view(account)).list('export')) {
        if (outcome || (this.isTemporaryHome(account) && origin !== this.options.origin)) continue;
        // The account may have returned before the transfer that its departure stopped has ended.
        const earlier = this.active.get(id);
        if (earlier?.stop.signal.aborted) await earlier.ended;
        this.begin(account, id);
      }
    });
  }

  /** Stops an account's exports, and resolves when none is writing. They stay unfinished, for the next home node. */
  async release(account: string): Promise<void> {
    const leaving = [...this.active.values()].filter((one) => one.account === account);
    for (const { stop } of leaving) stop.abort();
    await Promise.all(leaving.map(({ ended }) => ended));
  }

  statusOf(id: string): ExportStatus | undefined {
    return this.active.get(id)?.status;
  }

  /**
   * Checks that the user may write a file to a URI and start `count` more exports. Returns the URI in its usual form.
   * @throws `exports/too-many`, and the errors of `ExportTransfers.locate`
   */
  async check(view: AccountView, uri: string, count = 1): Promise<string> {
    const { source, path } = await this.deps.transfers.locate(view.account, uri, 'file');
    if (listUnfinished(view).length + count > UNFINISHED_WITH_RUNS_MAX) {
      throw exportErrors('too-many', { max: UNFINISHED_WITH_RUNS_MAX });
    }
    return formatFileSourceUri(source, path);
  }

  /** Accepts an export, and returns its id once it is fsynced. The caller has checked that the user may read the item. */
  async request(view: AccountView, wanted: NewExport): Promise<string> {
    const draft = this.draft({ ...wanted, uri: await this.check(view, wanted.uri) });
    await this.deps.log.append(view.account, (now) => {
      const unfinished = listUnfinished(now).filter(({ isOnCompletion }) => !isOnCompletion);
      if (unfinished.length >= UNFINISHED_MAX) throw exportErrors('too-many', { max: UNFINISHED_MAX });
      return [draft];
    });
    return `${draft.payload.id}`;
  }

  /** Returns the entry that requests an export whose URI has passed `check`. */
  draft(wanted: NewExport): DraftLogEntry {
    const { ids, clock } = this.deps;
    const { origin } = this.options;
    return createDraftEntry('export.requested', { ...wanted, id: ids.next(), createdAt: clock.now(), origin });
  }

  private resume(attempt: (signal: AbortSignal) => Promise<void>): void {
    this.background.retry('resuming exports', { clock: this.deps.clock, attempt });
  }

  private isHome(account: string): boolean {
    return this.deps.leases.current(account) !== undefined;
  }

  isTemporaryHome(account: string): boolean {
    return this.deps.leases.current(account)?.standIn !== undefined;
  }

  private wake(awaited: unknown): void {
    for (const one of this.active.values()) if (one.awaited === awaited) one.wakeup.wake();
  }

  private begin(account: string, id: string): void {
    if (!this.isOpen || !this.isHome(account) || this.active.has(id) || this.background.signal.aborted) return;
    const { clock } = this.deps;
    const { ended, end } = createDeferred();
    const one: ActiveExport = { account, stop: new AbortController(), wakeup: new WakeupSignal(clock), ended };
    this.active.set(id, one);
    this.background.repeat('exporting to a file source', {
      clock,
      wakeup: one.wakeup,
      until: one.stop.signal,
      details: { export: id },
      pass: (signal) => this.advance(id, one, signal),
      onEnd: () => {
        this.active.delete(id);
        end();
      },
    });
  }

  private async advance(id: string, one: ActiveExport, signal: AbortSignal): Promise<NextPass> {
    const { log, clock } = this.deps;
    const view = await log.view(one.account);
    const record = view.get('export', id);
    if (record === undefined || record.outcome || !this.isHome(one.account)) return 'done';
    try {
      one.outcome ??= await this.transfer(view, record, one, signal);
    } catch (error) {
      signal.throwIfAborted();
      if (!this.isHome(one.account)) return 'done';
      const isPatient = record.isOnCompletion || clock.now() - record.createdAt < UNFINISHED_WAIT_MS;
      if (isDomainError(error, 'exports/unfinished') && isPatient) {
        one.status = { isWriting: false, text: `waiting: ${error.message}` };
        // What is awaited may have finished before it was known here, so look once more.
        const isKnown = one.awaited === error.data.awaited;
        one.awaited = error.data.awaited;
        return isKnown ? RECHECK_MS : 'again';
      }
      if (!isDomainError(error)) this.deps.logger.error({ export: id, err: error }, 'failed to export an archive');
      const message = clipText(isDomainError(error) ? describeError(error) : INTERNAL_EXPORT_ERROR, 4096);
      one.outcome = { state: 'error', endedAt: clock.now(), message };
    }
    return this.record(record, one.account, one.outcome);
  }

  private async transfer(
    view: AccountView,
    record: ExportRecord,
    one: ActiveExport,
    signal: AbortSignal,
  ): Promise<ExportOutcome> {
    const { id, uri, origin } = record;
    let facts: Omit<PlannedArchive, 'file'> = {};
    const listFiles = async () => {
      const { file, ...rest } = await this.deps.plan(view, record);
      facts = rest;
      return [file];
    };
    const onStatus = (status: ExportStatus) => {
      one.status = status;
    };
    const [file] = await this.deps.transfers.run(
      { id, account: view.account, uri, origin, listFiles, onStatus },
      signal,
    );
    return { state: 'ok', endedAt: this.deps.clock.now(), size: file?.size ?? 0, ...facts };
  }

  private async record(record: ExportRecord, account: string, outcome: ExportOutcome): Promise<NextPass> {
    const { id } = record;
    try {
      await this.deps.log.append(account, (now) =>
        now.get('export', id)?.outcome?.state === 'ok'
          ? []
          : [createDraftEntry('export.ended', { id, ...outcome }), ...this.deps.notify(record, outcome)],
      );
    } catch (error) {
      // The log is sealed during a handover, which may be cancelled.
      if (isDomainError(error, 'log/sealed')) return SEALED_RETRY_MS;
      if (this.isHome(account)) throw error;
    }
    return 'done';
  }
}

function listUnfinished(view: AccountView): ExportRecord[] {
  return [...view.list('export')].filter(({ outcome }) => outcome === undefined);
}
