/**
 * This folder derives pseudonymous usage tables from the account logs and queries them with DuckDB.
 * This file is the service that schedules collection and merging, and runs the named reports. Logs are read a few
 * seconds after a change, before each query and at shutdown. DuckDB starts only for a query or a merge, which is due
 * every few minutes. An embedded program (a test, the simulator) does no work until the first query.
 */

import { join } from 'node:path';
import type { AccountLog } from '../../log/account-log.js';
import { type Cancel, sleep } from '../../runtime/clock.js';
import { DataFolder } from '../../runtime/data-folder.js';
import { describeError } from '../../runtime/errors.js';
import { BackgroundTasks, type LifecycleService } from '../../runtime/lifecycle.js';
import type { KeyValueStore } from '../../runtime/store/store.js';
import { getExponentialDelayMs } from '../../runtime/waiting/backoff.js';
import { runWithTimeout } from '../../runtime/waiting/deadline.js';
import { Semaphore } from '../../runtime/waiting/semaphore.js';
import type { NextPass } from '../../runtime/waiting/supervised-loop.js';
import { WakeupSignal } from '../../runtime/waiting/wakeup.js';
import { UsageStatisticsCollector, type UsageStatisticsCollectorDeps } from './collector.js';
import {
  createDuckDbProcessRunner,
  type DuckDbRunner,
  USAGE_STATISTICS_QUERY_LIMITS,
  UsageStatisticsQueryEngine,
} from './engine.js';
import { usageStatisticsErrors } from './errors.js';
import { USAGE_STATS_MERGE_LIMITS, UsageStatsFolderWriter } from './files.js';
import {
  getUsageRetentionWindow,
  USAGE_STATS_FOLDER,
  type UsageBatchFile,
  type UsageRetentionWindow,
} from './layout.js';
import { buildUsageReportQuery, listUsageReports } from './named-reports.js';
import { queryUsageStatsTables, USAGE_QUERY_BATCH_LOAD_LIMITS } from './query.js';
import type { UsageQueryResultTable, UsageReportDescription, UsageReportRunner } from './report.js';
import { StoredAccountLogReader } from './stored-log.js';

export const USAGE_STATS_COLLECT_DELAY_MS = 5000;
/** Further changes postpone a collection up to this time, because each account costs several reads in each one. */
export const USAGE_STATS_COLLECT_DELAY_MS_MAX = 20_000;
export const USAGE_STATS_FILE_MERGE_DELAY_MS = 600_000;
/** How long a query waits for new log entries to be read. */
const FRESH_WITHIN_MS = 5000;
const STOP_WITHIN_MS = 2000;
const EXPIRE_EVERY_MS = 3_600_000;
const RETRY = { firstMs: 10_000, mostMs: 3_600_000 };
/**
 * Maximum number of unmerged usage batch files. If merges keep failing, usage collection pauses at this limit and
 * resumes from the account logs later.
 */
const BATCHES_MAX = 2000;
const REPORTS_WAITING_MAX = 32;

export interface UsageStatisticsDeps extends Omit<UsageStatisticsCollectorDeps, 'files' | 'log' | 'store'> {
  folder: DataFolder;
  /** Executes DuckDB requests. Defaults to child processes. */
  runner?: DuckDbRunner;
  /** Returns the account log. Not called before startup. */
  log(): Pick<AccountLog, 'vector' | 'view' | 'ownerOf' | 'onApplied'>;
  store: Pick<KeyValueStore, 'get' | 'getSync' | 'iterate' | 'commit'>;
}

export interface UsageStatisticsOptions {
  keepDays: number | null;
  /** Whether to collect usage records from the account logs from startup, instead of from the first query. */
  isEager: boolean;
}

/**
 * Returns the time until the usage batch files should be merged into the Parquet files, or undefined if there are none.
 */
export function getUsageMergeDelayMs(
  batches: readonly UsageBatchFile[],
  now: { ms: number; isFilling: boolean },
): number | undefined {
  const [oldest] = batches;
  if (oldest === undefined) return undefined;
  const bytes = batches.reduce((sum, batch) => sum + batch.bytes, 0);
  // While old log entries are being collected, each merge rewrites the usage files of all days, so wait until the
  // batches reach the merge limit.
  if (now.isFilling)
    return bytes >= USAGE_STATS_MERGE_LIMITS.bytes || batches.length >= USAGE_STATS_MERGE_LIMITS.count
      ? 0
      : USAGE_STATS_FILE_MERGE_DELAY_MS;
  if (bytes >= USAGE_QUERY_BATCH_LOAD_LIMITS.bytes / 8 || batches.length >= USAGE_QUERY_BATCH_LOAD_LIMITS.count / 4)
    return 0;
  const ageMs = now.ms - oldest.writtenAt;
  // Use the absolute age, because batches appear to be in the future after the clock is set back.
  return Math.abs(ageMs) >= USAGE_STATS_FILE_MERGE_DELAY_MS ? 0 : USAGE_STATS_FILE_MERGE_DELAY_MS - ageMs;
}

export class UsageStatisticsService implements LifecycleService, UsageReportRunner {
  private readonly engine: UsageStatisticsQueryEngine;
  private readonly files: UsageStatsFolderWriter;
  private readonly collector: UsageStatisticsCollector;
  private readonly background: BackgroundTasks;
  private readonly changes: WakeupSignal;
  private readonly merges: WakeupSignal;
  private readonly steps = new Semaphore(1);
  private readonly reports = new Semaphore(1, { max: REPORTS_WAITING_MAX, full: () => usageStatisticsErrors('busy') });
  private unsubscribe: Cancel | undefined;
  private isFilling = false;
  /** When the first and the last of the changes that wait for the next collection were noticed. */
  private changedSince: number | undefined;
  private changedAt = Number.NEGATIVE_INFINITY;
  private stopping: Promise<void> | undefined;

  constructor(
    private readonly deps: UsageStatisticsDeps,
    private readonly options: UsageStatisticsOptions,
  ) {
    const { folder, clock, logger } = deps;
    this.engine = new UsageStatisticsQueryEngine(deps.runner ?? createDuckDbProcessRunner(clock));
    this.files = new UsageStatsFolderWriter({ engine: this.engine }, join(folder.path, USAGE_STATS_FOLDER));
    const log = new StoredAccountLogReader(deps, { folder: folder.file('store') });
    this.collector = new UsageStatisticsCollector({ ...deps, log, files: this.files }, options);
    this.background = new BackgroundTasks({ log: logger });
    this.changes = new WakeupSignal(clock);
    this.merges = new WakeupSignal(clock);
  }

  async start(): Promise<void> {
    if (this.options.isEager) this.begin();
  }

  stop(): Promise<void> {
    this.stopping ??= this.end();
    return this.stopping;
  }

  list(): UsageReportDescription[] {
    return listUsageReports();
  }

  /**
   * Runs a named report over the last `days` days.
   * @throws `usage/no-such-report`, `usage/bad-days`, `usage/busy`, and the errors of
   * `UsageStatisticsQueryEngine.query`
   */
  async run(name: string, days: number | null): Promise<UsageQueryResultTable> {
    const { sql, from } = buildUsageReportQuery(name, {
      days,
      keepDays: this.options.keepDays,
      nowMs: this.deps.clock.now(),
    });
    return this.reports.run(async () => {
      await this.refresh();
      const request = { folder: this.files.folder, sql, from, limits: USAGE_STATISTICS_QUERY_LIMITS };
      return (await this.tracked((signal) => queryUsageStatsTables(this.engine, request, signal))).table;
    });
  }

  /** Brings the usage files up to date. `lacking` explains why they are incomplete, or is null. */
  async refresh(): Promise<{ lacking: string | null }> {
    this.begin();
    try {
      const isDone = await this.tracked((signal) =>
        runWithTimeout(this.deps.clock, FRESH_WITHIN_MS, signal, (limit) => this.collect(limit)),
      );
      if (!isDone) return { lacking: 'The logs are still being read.' };
      return {
        lacking: this.collector.hasGaps ? 'An account log is damaged; the program’s log shows which one.' : null,
      };
    } catch (error) {
      return { lacking: describeError(error) };
    } finally {
      if (!this.collector.isIdle) this.changes.wake();
    }
  }

  /** Merges all pending batches of usage records into the Parquet files immediately. */
  merge(): Promise<void> {
    return this.tracked(async (signal) => {
      while (this.files.batches.length > 0) await this.files.merge(this.horizon, signal);
    });
  }

  private get horizon(): UsageRetentionWindow {
    return getUsageRetentionWindow(this.deps.clock.now(), this.options.keepDays);
  }

  private begin(): void {
    if (this.unsubscribe !== undefined || this.stopping !== undefined) return;
    this.unsubscribe = this.deps.log().onApplied((applied) => {
      // The coordinator counts all accounts, and would have to decode the entries.
      this.collector.touch(applied.account, this.deps.self === undefined ? undefined : applied.entries[0]?.writer);
      this.changedAt = this.deps.clock.monotonic();
      this.changes.wake();
    });
    const loop = { clock: this.deps.clock, retryMs: (failures: number) => getExponentialDelayMs(failures - 1, RETRY) };
    this.background.repeat('update the usage tables', {
      ...loop,
      wakeup: this.changes,
      failureMessage: 'failed to update the usage tables',
      pass: (signal) => this.collectWhenChanged(signal),
    });
    this.background.repeat('merge usage records', {
      ...loop,
      wakeup: this.merges,
      failureMessage: 'failed to merge usage records',
      pass: (signal) => this.mergeWhenDue(signal),
    });
  }

  private async collectWhenChanged(signal: AbortSignal): Promise<NextPass> {
    if (this.collector.isIdle) return 'idle';
    const { clock } = this.deps;
    this.changedSince ??= clock.monotonic();
    const quietAt = Math.max(this.changedSince, this.changedAt) + USAGE_STATS_COLLECT_DELAY_MS;
    const waitMs = Math.min(quietAt, this.changedSince + USAGE_STATS_COLLECT_DELAY_MS_MAX) - clock.monotonic();
    if (waitMs > 0) await sleep(clock, Math.ceil(waitMs), signal);
    else await this.collect(signal);
    return 'again';
  }

  private async mergeWhenDue(signal: AbortSignal): Promise<NextPass> {
    const { files, isFilling } = this;
    const inMs = getUsageMergeDelayMs(files.batches, { ms: this.deps.clock.now(), isFilling });
    if (inMs === 0) {
      await files.merge(this.horizon, signal);
      return 'again';
    }
    if (this.options.keepDays === null) return inMs ?? 'idle';
    await files.expire(this.horizon.from);
    return inMs ?? EXPIRE_EVERY_MS;
  }

  /**
   * Collects usage records from the account logs until up to date. Returns false if aborted, or if too many batch files
   * are waiting to be merged.
   */
  private async collect(signal: AbortSignal): Promise<boolean> {
    this.changedSince = undefined;
    while (this.files.batches.length < BATCHES_MAX) {
      try {
        await this.steps.enter(signal);
      } catch {
        return false;
      }
      try {
        this.isFilling = !(await this.collector.step(signal));
        if (!this.isFilling) return true;
      } finally {
        this.steps.leave();
        this.merges.wake();
      }
    }
    return false;
  }

  /** Runs work as a background task, so that `stop` aborts and awaits it. */
  private tracked<T>(work: (signal: AbortSignal) => Promise<T>): Promise<T> {
    return new Promise((resolve, reject) => {
      this.background.signal.throwIfAborted();
      this.background.run('usage', (signal) => work(signal).then(resolve, reject));
    });
  }

  /**
   * Collects usage records for a limited time at shutdown, so that offline queries see recent data. The remaining log
   * entries are read after the next start.
   */
  private async end(): Promise<void> {
    await this.background.stop();
    if (this.unsubscribe === undefined) return;
    this.unsubscribe();
    const { clock, folder, logger } = this.deps;
    try {
      if (!(await runWithTimeout(clock, STOP_WITHIN_MS, undefined, (limit) => this.collect(limit)))) return;
      const { boot } = DataFolder.open(folder.path, folder.info.kind).info;
      if (!this.collector.hasGaps) await this.files.save({ wholeAtBoot: boot });
    } catch (error) {
      logger.debug({ err: error }, 'failed to collect usage records at shutdown; deferred to the next start');
    }
  }
}
