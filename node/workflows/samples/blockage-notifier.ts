/**
 * Notifies the owner of a run that cannot go on without them. It stores nothing of its own: after a restart or a move,
 * the run's jobs are paused again and its reviews are awaited again, and the notification's id prevents a repetition.
 */
import type { AccountView } from '../../../protocol/account/records.js';
import type { AccountLog, AccountLogWriteLeaseSource } from '../../../protocol/log/account-log.js';
import { type Clock, sleep } from '../../../protocol/runtime/clock.js';
import { EventLoopYielder } from '../../../protocol/runtime/event-loop-yielder.js';
import { BackgroundTasks, type LifecycleService } from '../../../protocol/runtime/lifecycle.js';
import type { Logger } from '../../../protocol/runtime/logging/logger.js';
import type { NextPass } from '../../../protocol/runtime/waiting/supervised-loop.js';
import type { Notifications } from '../../accounts/notifications/notifications.js';
import { TERMINAL_JOB_STATES } from '../../data/datasets/job-state.js';
import { escapeNoticeText } from '../../data/notice.js';
import type { JobManager } from '../../jobs/manager.js';
import type { InvocationScheduler } from '../invocations/scheduler.js';
import { type Blockage, findBlockage } from './blockage.js';
import { loadIndexedRun } from './job-index.js';
import { findOutermostRunId, findRun } from './job-samples.js';
import { buildSampleTable, isActiveJobState } from './table.js';

export interface BlockageNotifierDeps {
  log: Pick<AccountLog, 'view'>;
  leases: AccountLogWriteLeaseSource;
  jobs: Pick<JobManager, 'local' | 'onChange' | 'listPaused'>;
  scheduler: Pick<InvocationScheduler, 'stops'>;
  notifications: Pick<Notifications, 'send'>;
  siteUrl: () => string;
  clock: Clock;
  logger: Logger;
}

/** A run also looks blocked between a job's end and the start of the next, so it must do so at two checks. */
const BLOCKAGE_CHECK_MS = 2000;

/** What has happened in an account since its last check. */
interface WatchedAccount {
  jobs: Set<string>;
  invocations: Set<string>;
  /** For each run: an active job, before whose end the run needs no check. */
  activeJobs: Map<string, string>;
  /** For each run: the blockage that the last check found. */
  suspected: Map<string, string>;
}

export class BlockageNotifier implements LifecycleService {
  private readonly accounts = new Map<string, WatchedAccount>();
  private readonly background: BackgroundTasks;
  private releases: (() => void)[] = [];

  constructor(private readonly deps: BlockageNotifierDeps) {
    this.background = new BackgroundTasks({ log: deps.logger });
  }

  /** Whether no run waits to be checked. */
  get isIdle(): boolean {
    return this.accounts.size === 0;
  }

  async start(): Promise<void> {
    this.releases = [
      this.deps.jobs.onChange(({ account, job, state }) => {
        if (state === 'paused' || TERMINAL_JOB_STATES.has(state)) this.watch(account).jobs.add(job);
      }),
      this.deps.scheduler.stops.add(({ account, id }) => this.watch(account).invocations.add(id)),
    ];
    for (const { account, job } of this.deps.jobs.listPaused()) this.watch(account).jobs.add(job);
  }

  async stop(): Promise<void> {
    for (const release of this.releases.splice(0)) release();
    await this.background.stop();
  }

  private watch(account: string): WatchedAccount {
    const known = this.accounts.get(account);
    if (known) return known;
    const watched: WatchedAccount = {
      jobs: new Set(),
      invocations: new Set(),
      activeJobs: new Map(),
      suspected: new Map(),
    };
    this.accounts.set(account, watched);
    this.background.repeat('notifying of blocked runs', {
      clock: this.deps.clock,
      details: { account },
      pass: (signal) => this.checkAccount(account, watched, signal),
    });
    return watched;
  }

  private async checkAccount(account: string, watched: WatchedAccount, signal: AbortSignal): Promise<NextPass> {
    const { clock, leases, log } = this.deps;
    const { jobs, invocations } = watched;
    await sleep(clock, BLOCKAGE_CHECK_MS, signal);
    const lease = leases.current(account);
    // A temporary home does not know the jobs of the real one.
    const isHome = lease !== undefined && lease.standIn === undefined;
    if (isHome && jobs.size + invocations.size > 0) {
      const view = await log.view(account);
      await new EventLoopYielder('finding the runs of jobs').each([...jobs], (job) => {
        const invocation = view.get('job', job)?.invocation;
        if (invocation !== undefined) invocations.add(invocation);
        jobs.delete(job);
      });
      for (const [run, parts] of Map.groupBy(invocations, (id) => findOutermostRunId(view, id))) {
        signal.throwIfAborted();
        for (const id of parts) invocations.delete(id);
        await this.checkRun(view, run, watched).catch((error: unknown) => {
          invocations.add(run);
          throw error;
        });
      }
      // One more pass keeps `activeJobs` for as long as jobs keep ending.
      return 'again';
    }
    this.accounts.delete(account);
    return 'done';
  }

  private async checkRun(view: AccountView, id: string, watched: WatchedAccount): Promise<void> {
    const { jobs } = this.deps;
    const active = jobs.local(watched.activeJobs.get(id) ?? '');
    if (active !== undefined && active.state !== 'paused') return;
    watched.activeJobs.delete(id);
    const run = findRun(view, id);
    if (run === undefined || view.get('history', run.record.history)?.deleted) return;
    const table = buildSampleTable(await loadIndexedRun(run), (job) => jobs.local(job));
    const last = table.steps.flatMap((step) => step.jobs).findLast((job) => isActiveJobState(table.stateOf(job)));
    if (last) watched.activeJobs.set(id, last.id);
    const blockage = findBlockage(table);
    const earlier = watched.suspected.get(id);
    watched.suspected.delete(id);
    if (blockage === undefined || view.get('notification', blockage.id)) return;
    watched.suspected.set(id, blockage.id);
    if (earlier === blockage.id) await this.notify(view.account, blockage);
    else watched.invocations.add(id);
  }

  private async notify(account: string, { id, subject, text, link }: Blockage): Promise<void> {
    await this.deps.notifications.send(account, {
      id,
      source: 'galaxy_workflow_execution',
      variant: 'warning',
      category: 'message',
      content: { subject, message: `${escapeNoticeText(text)}\n\n[${link.label}](${link.path})` },
      letter: { subject, message: `${text}\n\n${link.label}: ${new URL(link.path, this.deps.siteUrl())}` },
    });
  }
}
