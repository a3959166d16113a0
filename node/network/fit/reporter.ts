/**
 * This folder matches accounts with nodes that have the tools and reference data they need. This file reports to the
 * coordinator what this node has and what its accounts need. Both are sent on every change and after each registration,
 * so that the coordinator has them if this node crashes.
 */

import { AdvertisedToolsAndReferenceData, fingerprintToolOrReference } from '../../../protocol/account/catalog.js';
import {
  ACCOUNT_TOOL_AND_DATA_NEEDS_MAX,
  type AccountToolAndDataNeedsReport,
  TOOL_NEEDS_ACCOUNTS_PER_RPC_MAX,
  TOOLS_AND_REFERENCE_DATA_PER_NODE_MAX,
} from '../../../protocol/calls/catalog.js';
import type {
  AccountLog,
  AccountLogEntriesAppliedEvent,
  AccountLogWriteLeaseSource,
} from '../../../protocol/log/account-log.js';
import { PushAllowance } from '../../../protocol/log/push-allowance.js';
import { type Clock, sleep } from '../../../protocol/runtime/clock.js';
import { describeError, isDomainError, throwIfUnexpected } from '../../../protocol/runtime/errors.js';
import { EventLoopYielder } from '../../../protocol/runtime/event-loop-yielder.js';
import { BackgroundTasks, type LifecycleService } from '../../../protocol/runtime/lifecycle.js';
import type { Logger } from '../../../protocol/runtime/logging/logger.js';
import { Semaphore } from '../../../protocol/runtime/waiting/semaphore.js';
import { WakeupSignal } from '../../../protocol/runtime/waiting/wakeup.js';
import type { ToolAndDataRequirementChecker } from '../../toolbox/capabilities.js';
import { findNextJobRequirements, type ToolAndReferenceDataLookup } from './next-needs.js';
import { PendingToolAndDataNeedsTracker } from './open-needs.js';

export interface ToolCapabilityReporterDeps {
  log: Pick<AccountLog, 'view' | 'census' | 'onApplied'>;
  leases: AccountLogWriteLeaseSource;
  capabilities: Pick<ToolAndDataRequirementChecker, 'list' | 'onChange' | 'identifyTools'>;
  unrecorded: ToolAndReferenceDataLookup['unrecorded'];
  runsElsewhere: ToolAndReferenceDataLookup['runsElsewhere'];
  /** Called after an account's unfinished jobs and invocations have been re-read. */
  onRead(): void;
  onStepWaits(listener: (invocation: { account: string; id: string }) => void): () => void;
  coordinator: {
    isAvailable(): boolean;
    advertise(catalog: AdvertisedToolsAndReferenceData, signal: AbortSignal): Promise<void>;
    report(reports: AccountToolAndDataNeedsReport[], signal: AbortSignal): Promise<void>;
  };
  registration: { onChange(listener: () => void): () => void };
  /** Called after the tools and reference data that these accounts need have been reported to the coordinator. */
  onReported(accounts: string[]): void;
  clock: Clock;
  logger: Logger;
}

const WORK_ENTRY = /^(job\.(?!started)|invocation\.)/;
/**
 * The window in which changes to available or needed tools and reference data are batched into one report to the
 * coordinator. It grows to a second under a steady stream of jobs.
 */
const BATCH_MS = 250;
const RETRY_MS = 2000;
/** Maximum number of capabilities to advertise. Each tool uses two catalogue entries, and the node itself uses one. */
const ADVERTISED_MAX = TOOLS_AND_REFERENCE_DATA_PER_NODE_MAX / 2 - 1;

export class ToolCapabilityReporter implements LifecycleService {
  readonly needs = new Map<string, PendingToolAndDataNeedsTracker>();
  /** The ids of the jobs and invocations to re-read for each account, or `all` for all unfinished ones. */
  private readonly unread = new Map<string, Set<string> | 'all'>();
  private readonly unreported = new Set<string>();
  private readonly mutex = new Semaphore(1);
  private readonly background: BackgroundTasks;
  private readonly wakeup: WakeupSignal;
  private readonly releases: (() => void)[] = [];
  private current = AdvertisedToolsAndReferenceData.of([]);
  private isStale = true;
  private advertised: AdvertisedToolsAndReferenceData | undefined;
  private hasSurveyed = false;

  constructor(private readonly deps: ToolCapabilityReporterDeps) {
    this.background = new BackgroundTasks({ log: deps.logger });
    this.wakeup = new WakeupSignal(deps.clock);
  }

  async start(): Promise<void> {
    const { log, capabilities, registration, onStepWaits } = this.deps;
    this.releases.push(
      log.onApplied((applied) => this.onApplied(applied)),
      onStepWaits(({ account, id }) => this.readAgain(account, id)),
      capabilities.onChange(() => {
        this.isStale = true;
        this.wakeup.wake();
      }),
      registration.onChange(() => {
        this.advertised = undefined;
        this.wakeup.wake();
      }),
    );
    const { clock } = this.deps;
    const allowance = new PushAllowance();
    this.background.repeat('report tools and needs', {
      clock,
      wakeup: this.wakeup,
      retryMs: RETRY_MS,
      pass: async (signal) => {
        const errors: unknown[] = [];
        const isDone = await this.flush(signal, (error) => errors.push(error));
        throwIfUnexpected(errors);
        allowance.spend(clock.monotonic());
        const batchMs = Math.max(BATCH_MS, Math.ceil(allowance.delayMs(clock.monotonic())));
        await sleep(clock, isDone ? batchMs : RETRY_MS, signal);
        return isDone ? 'idle' : 'again';
      },
    });
  }

  async stop(): Promise<void> {
    for (const release of this.releases.splice(0)) release();
    await this.background.stop();
  }

  get catalog(): AdvertisedToolsAndReferenceData {
    return this.current;
  }

  adopted(account: string): void {
    this.unread.set(account, 'all');
    this.wakeup.wake();
  }

  released(account: string): void {
    this.needs.delete(account);
  }

  /**
   * Resends an account's tool and reference data requirements to the coordinator. They can change without a new log
   * entry.
   */
  repeat(account: string): void {
    this.unreported.add(account);
    this.wakeup.wake();
  }

  /**
   * Reports the account's tool and reference data needs again for a different blocked job, after the coordinator found
   * no node that can run the previous one.
   */
  reportOtherWork(account: string): void {
    const needs = this.needs.get(account);
    if (needs) needs.turn += 1;
    this.repeat(account);
  }

  /**
   * Rebuilds this node's catalogue of tools and reference data and sends it to the coordinator. For callers that have
   * just installed something, before the change event fires.
   */
  flushCatalog(signal: AbortSignal): Promise<boolean> {
    this.isStale = true;
    return this.flush(signal);
  }

  /**
   * Sends pending changes to the coordinator. Returns false instead of throwing, so that a failure cannot block a
   * handover.
   */
  flush(signal: AbortSignal, onError?: (error: unknown) => void): Promise<boolean> {
    return this.mutex.run(async () => {
      try {
        while (this.isStale) await this.buildCatalog(signal);
        if (this.deps.coordinator.isAvailable()) await this.advertise(signal);
        await this.read(signal);
        if (this.deps.coordinator.isAvailable()) await this.report(signal);
        return true;
      } catch (error) {
        if (!signal.aborted)
          this.deps.logger.info(
            { reason: describeError(error) },
            'tools and account needs are not reported to the coordinator yet; will retry',
          );
        onError?.(error);
        return false;
      }
    });
  }

  private onApplied({ account, entries }: AccountLogEntriesAppliedEvent): void {
    if (!this.isHome(account)) return;
    for (const { type, payload } of entries) {
      if ((WORK_ENTRY.test(type) || payload.lender !== undefined) && typeof payload.id === 'string')
        this.readAgain(account, payload.id);
    }
  }

  private readAgain(account: string, id: string): void {
    const ids = this.unread.get(account) ?? new Set<string>();
    if (ids === 'all') return;
    this.unread.set(account, ids.add(id));
    this.wakeup.wake();
  }

  private async buildCatalog(signal: AbortSignal): Promise<void> {
    const { capabilities, logger } = this.deps;
    this.isStale = false;
    try {
      await capabilities.identifyTools(signal);
      const all = capabilities.list();
      if (all.length > ADVERTISED_MAX) {
        logger.warn(
          { entries: all.length, max: ADVERTISED_MAX },
          'too many tools and reference data entries; advertising only some of them',
        );
      }
      this.current = AdvertisedToolsAndReferenceData.of(all.slice(0, ADVERTISED_MAX));
    } catch (error) {
      this.isStale = true;
      throw error;
    }
  }

  private async advertise(signal: AbortSignal): Promise<void> {
    const { catalog } = this;
    if (this.advertised?.bytes.equals(catalog.bytes)) return;
    await this.deps.coordinator.advertise(catalog, signal);
    this.advertised = catalog;
    // Report all accounts again: the coordinator may have been restored, or this node may have lost a tool that they
    // need.
    for (const account of this.needs.keys()) this.unreported.add(account);
  }

  private async read(signal: AbortSignal): Promise<void> {
    if (!this.hasSurveyed) {
      const busy = this.deps.log.census.where((has) => has.openJobs > 0 || has.openInvocations > 0);
      for await (const account of busy) this.unread.set(account, 'all');
      this.hasSurveyed = true;
    }
    for (const account of [...this.unread.keys()]) {
      signal.throwIfAborted();
      await this.readAccount(account).catch((error: unknown) => {
        if (!isDomainError(error, 'log/corrupt')) {
          this.unread.set(account, 'all');
          throw error;
        }
        // Skip an account with a corrupt log, so that the tool and reference data needs of other accounts are still
        // reported.
        this.unread.delete(account);
      });
    }
  }

  private async readAccount(account: string): Promise<void> {
    const view = this.isHome(account) ? await this.deps.log.view(account, { inPassing: true }) : undefined;
    const unread = this.unread.get(account);
    this.unread.delete(account);
    if (view === undefined) return;
    const needs = this.needs.get(account) ?? new PendingToolAndDataNeedsTracker();
    this.needs.set(account, needs);
    const slices = new EventLoopYielder('reading the needs of unfinished work');
    const ids = new Set(unread === 'all' ? [...needs.ids(), ...(view.changes?.openJobIds() ?? [])] : unread);
    if (unread === 'all') await slices.each(view.list('invocation'), ({ id, ended }) => ended ?? ids.add(id));
    await slices.each(ids, (id) => needs.update(view, id, this.deps.unrecorded(view, id)));
    this.deps.onRead();
    this.unreported.add(account);
  }

  private async report(signal: AbortSignal): Promise<void> {
    for (const account of this.unreported) if (!this.isHome(account)) this.unreported.delete(account);
    // Skip newly arrived accounts until their unfinished work has been read.
    const waiting = [...this.unreported].filter((account) => this.unread.get(account) !== 'all');
    while (waiting.length > 0) {
      const accounts = waiting.splice(0, TOOL_NEEDS_ACCOUNTS_PER_RPC_MAX);
      const reports = await Promise.all(accounts.map((account) => this.buildReport(account)));
      await this.deps.coordinator.report(reports, signal);
      for (const account of accounts) {
        this.unreported.delete(account);
        this.needs.get(account)?.markReported();
        if (this.needs.get(account)?.isEmpty) this.needs.delete(account);
      }
      this.deps.onReported(accounts);
    }
  }

  private async buildReport(account: string): Promise<AccountToolAndDataNeedsReport> {
    const { log, unrecorded, runsElsewhere } = this.deps;
    const needs = this.needs.get(account) ?? new PendingToolAndDataNeedsTracker();
    const report = needs.report(account);
    // The account is not blocked if this node meets all its listed requirements. A list at the size limit does not
    // prove that, since it may be truncated.
    if (report.open.length < ACCOUNT_TOOL_AND_DATA_NEEDS_MAX && report.open.every((need) => this.catalog.has(need))) {
      needs.isBlocked = false;
      return { ...report, next: [] };
    }
    const local: ToolAndReferenceDataLookup = {
      has: (need) => this.catalog.has(fingerprintToolOrReference(need)),
      unrecorded,
      runsElsewhere,
    };
    const view = await log.view(account, { inPassing: true });
    const next = await new EventLoopYielder('finding the next job').run(
      findNextJobRequirements(view, needs.ids(), local, needs.turn),
    );
    needs.isBlocked = !next.every(local.has);
    return { ...report, next: next.slice(0, ACCOUNT_TOOL_AND_DATA_NEEDS_MAX).map(fingerprintToolOrReference) };
  }

  private isHome(account: string): boolean {
    return this.deps.leases.current(account) !== undefined;
  }
}
