/**
 * Implements the tool form's "Email notification": one e-mail when all jobs of a request have finished. The
 * notification request is in the account log, so whichever node is the home when the last outcome arrives sends the
 * e-mail. A local index of pending notifications avoids scanning every account after a crash.
 */

import type { DraftLogEntry } from '../../protocol/account/entry.js';
import { JOBS_PER_EMAIL_REQUEST_MAX } from '../../protocol/account/kinds/job-notice.js';
import type { AccountView, JobRecord } from '../../protocol/account/records.js';
import type { AccountLog, AccountLogWriteLeaseSource } from '../../protocol/log/account-log.js';
import type { Clock } from '../../protocol/runtime/clock.js';
import { BackgroundTasks, type LifecycleService } from '../../protocol/runtime/lifecycle.js';
import type { Logger } from '../../protocol/runtime/logging/logger.js';
import type { KeyValueStore } from '../../protocol/runtime/store/store.js';
import { pluralise } from '../../protocol/runtime/text/amounts.js';
import { withoutControlCharacters } from '../../protocol/runtime/text/text.js';
import type { OutgoingMailQueue } from '../accounts/mail/mail.js';
import { NODE_DATABASE_NAMESPACES } from '../namespaces.js';

export interface JobEmailNotifierDeps {
  log: Pick<AccountLog, 'append' | 'view' | 'onApplied'>;
  leases: AccountLogWriteLeaseSource;
  store: Pick<KeyValueStore, 'commit' | 'iterate'>;
  ids: { next(): string };
  mail: Pick<OutgoingMailQueue, 'isOn' | 'send'>;
  url: () => string;
  clock: Clock;
  logger: Logger;
}

/** How long after the jobs finish a notification is still worth delivering. */
const NOTIFICATION_TTL_MS = 3 * 24 * 3_600_000;
/** Maximum number of jobs listed individually in one e-mail. */
const LISTED_JOBS_MAX = 50;

export class JobEmailNotifier implements LifecycleService {
  private readonly background: BackgroundTasks;
  private unsubscribe: (() => void) | undefined;
  /** Accounts whose notifications are being checked → whether another check is needed afterwards. */
  private readonly checking = new Map<string, boolean>();

  /** Ids of unsent notifications by account, cached when the account is first checked. */
  private readonly open = new Map<string, Set<string>>();
  /** Notifications that are in the mail queue, but not yet recorded as sent. A retry must not send them again. */
  private readonly queued = new Set<string>();

  constructor(private readonly deps: JobEmailNotifierDeps) {
    this.background = new BackgroundTasks({ log: deps.logger });
  }

  async start(): Promise<void> {
    if (!this.deps.mail.isOn) return;
    this.unsubscribe = this.deps.log.onApplied(({ account, entries }) => {
      const requested = entries.filter(({ type }) => type === 'notice.asked');
      for (const { payload } of requested) this.open.get(account)?.add(String(payload.id));
      // Also check on a new notification request, because its jobs may already have finished.
      if (requested.length > 0 || entries.some(({ type }) => type === 'job.outcome')) this.scheduleCheck(account);
    });
    const accounts = new Set<string>();
    for await (const [, account] of this.deps.store.iterate(NODE_DATABASE_NAMESPACES.jobNotices)) {
      accounts.add(Buffer.from(account).toString());
    }
    for (const account of accounts) this.scheduleCheck(account);
  }

  async stop(): Promise<void> {
    this.unsubscribe?.();
    this.unsubscribe = undefined;
    await this.background.stop();
  }

  /** Requests an e-mail for when the jobs have finished. Resolves once the request is on disk. */
  async ask(account: string, jobs: readonly string[]): Promise<void> {
    const drafts = await this.drafts(account, jobs);
    if (drafts.length === 0) return;
    await this.deps.log.append(account, () => drafts);
  }

  /** Returns the log entries that request a notification, to be appended with the jobs. Empty if e-mail is disabled. */
  async drafts(account: string, jobs: readonly string[]): Promise<DraftLogEntry[]> {
    const { store, ids, clock, mail } = this.deps;
    const drafts: DraftLogEntry[] = [];
    if (!mail.isOn) return drafts;
    const createdAt = clock.now();
    for (let from = 0; from < jobs.length; from += JOBS_PER_EMAIL_REQUEST_MAX) {
      const id = ids.next();
      const payload = { id, jobs: jobs.slice(from, from + JOBS_PER_EMAIL_REQUEST_MAX), createdAt };
      await store.commit([{ ns: NODE_DATABASE_NAMESPACES.jobNotices, key: id, value: account }]);
      drafts.push({ type: 'notice.asked', payload });
    }
    return drafts;
  }

  private scheduleCheck(account: string): void {
    if (this.deps.leases.current(account) === undefined) {
      this.open.delete(account);
      return;
    }
    const isBusy = this.checking.has(account);
    this.checking.set(account, isBusy);
    if (isBusy) return;
    const { clock, leases, mail } = this.deps;
    this.background.repeat('sending job notification e-mails', {
      clock,
      details: { account },
      pass: async () => {
        this.checking.set(account, false);
        if (mail.isOn && leases.current(account) !== undefined) await this.sendDue(account);
        if (this.checking.get(account)) return 'again';
        this.checking.delete(account);
        return 'done';
      },
    });
  }

  private async sendDue(account: string): Promise<void> {
    const { log, mail, store, url } = this.deps;
    const view = await log.view(account);
    const owner = view.get('account', account);
    const open = this.open.get(account) ?? new Set(unsent(view));
    this.open.set(account, open);
    const forget = async (id: string) => {
      await store.commit([{ ns: NODE_DATABASE_NAMESPACES.jobNotices, key: id, delete: true }]);
      open.delete(id);
    };
    for (const id of open) {
      const notice = view.get('jobNotice', id);
      if (notice === undefined || owner === undefined) continue;
      if (notice.sent) {
        await forget(id);
        continue;
      }
      // This runs after each job of the account, and jobs mostly end in their order, so the search starts at the last.
      if (notice.jobs.findLast((job) => isUnfinished(view.get('job', job))) !== undefined) continue;
      const jobs = notice.jobs.flatMap((job) => view.get('job', job) ?? []);
      const until =
        Math.max(notice.createdAt, ...jobs.map(({ outcome }) => outcome?.endedAt ?? 0)) + NOTIFICATION_TTL_MS;
      if (!owner.deleted && !this.queued.has(id))
        await mail.send({ id: notice.id, to: owner.email, until, ...composeEmail(view, jobs, url()) });
      this.queued.add(id);
      await log.append(account, () => [{ type: 'notice.sent', payload: { id: notice.id } }]);
      this.queued.delete(id);
      await forget(id);
    }
  }
}

function isUnfinished(job: JobRecord | undefined): boolean {
  return job !== undefined && job.outcome === undefined && !job.cancelled;
}

function* unsent(view: AccountView): Iterable<string> {
  for (const { id, sent } of view.list('jobNotice')) if (!sent) yield id;
}

function composeEmail(view: AccountView, jobs: readonly JobRecord[], url: string): { subject: string; text: string } {
  const history = withoutControlCharacters(view.get('history', jobs[0]?.history ?? '')?.name ?? '');
  const failed = jobs.filter(({ outcome }) => outcome?.state !== 'ok' && outcome?.state !== 'skipped').length;
  const lines = jobs.slice(0, LISTED_JOBS_MAX).map((job) => {
    const datasets = Object.values(job.outputs).flatMap((id) => view.get('dataset', id) ?? []);
    const names = datasets.map(({ hid, name }) => `${hid}: ${name}`).slice(0, 10);
    return `- ${job.tool}: ${job.outcome?.state ?? 'cancelled'}${names.length > 0 ? ` (${names.join('; ')})` : ''}`;
  });
  const more = jobs.length - lines.length;
  const result = failed === 0 ? 'with no errors' : `${failed} unsuccessfully`;
  return {
    subject: `Galaxy: ${pluralise(jobs.length, 'job')} in "${history.slice(0, 200)}" finished`,
    text: [
      `${pluralise(jobs.length, 'job')} in your history "${history}" finished, ${result}:`,
      [...lines.map(withoutControlCharacters), ...(more > 0 ? [`and ${more} more`] : [])].join('\n'),
      url,
    ].join('\n\n'),
  };
}
