/**
 * "Email notification" of the tool form: one e-mail when all jobs of a request have ended. The wish is in the account's
 * log, so it goes where the account goes; whichever node is its home when the last outcome arrives sends the letter. Beside
 * it is a note on this node's disk, so that after a crash between outcome and letter nobody searches every account.
 */

import type { Draft } from '../../protocol/account/entry.js';
import { NOTICE_JOBS_MAX } from '../../protocol/account/kinds/job-notice.js';
import type { AccountView, JobRecord } from '../../protocol/account/records.js';
import type { AccountLog, LeaseSource } from '../../protocol/log/account-log.js';
import type { Clock } from '../../protocol/runtime/clock.js';
import { Background, type Part } from '../../protocol/runtime/lifecycle.js';
import type { Logger } from '../../protocol/runtime/logging/logger.js';
import type { Store } from '../../protocol/runtime/store/store.js';
import { counted } from '../../protocol/runtime/text/amounts.js';
import type { Mail } from '../accounts/mail/mail.js';
import { NODE_NAMESPACE } from '../namespaces.js';

export interface JobNoticesDeps {
  log: Pick<AccountLog, 'append' | 'view' | 'onApplied'>;
  leases: LeaseSource;
  store: Pick<Store, 'commit' | 'iterate'>;
  ids: { next(): string };
  mail: Pick<Mail, 'isOn' | 'send'>;
  url: () => string;
  clock: Clock;
  logger: Logger;
}

/** Word of a job that ended longer ago is no news. */
const NEWS_MS = 3 * 24 * 3_600_000;
/** Named one by one in a letter. */
const NAMED_MAX = 50;

export class JobNotices implements Part {
  private readonly background: Background;
  private unsubscribe: (() => void) | undefined;
  /** Accounts that are being looked at, and whether to look again. */
  private readonly looking = new Map<string, boolean>();

  /** The ids of those that are not sent yet, by account: few of many. Known since the account was looked at first. */
  private readonly open = new Map<string, Set<string>>();

  constructor(private readonly deps: JobNoticesDeps) {
    this.background = new Background({ log: deps.logger });
  }

  async start(): Promise<void> {
    if (!this.deps.mail.isOn) return;
    this.unsubscribe = this.deps.log.onApplied(({ account, entries }) => {
      const asked = entries.filter(({ type }) => type === 'notice.asked');
      for (const { payload } of asked) this.open.get(account)?.add(String(payload.id));
      // The jobs may have ended before this was asked.
      if (asked.length > 0 || entries.some(({ type }) => type === 'job.outcome')) this.look(account);
    });
    const accounts = new Set<string>();
    for await (const [, account] of this.deps.store.iterate(NODE_NAMESPACE.jobNotices)) {
      accounts.add(Buffer.from(account).toString());
    }
    for (const account of accounts) this.look(account);
  }

  async stop(): Promise<void> {
    this.unsubscribe?.();
    this.unsubscribe = undefined;
    await this.background.stop();
  }

  /** Resolves when the wish is on disk. */
  async ask(account: string, jobs: readonly string[]): Promise<void> {
    const drafts = await this.drafts(account, jobs);
    if (drafts.length === 0) return;
    await this.deps.log.append(account, () => drafts);
  }

  /** The wish, for who writes it with the jobs themselves. Empty: this node sends no e-mail. */
  async drafts(account: string, jobs: readonly string[]): Promise<Draft[]> {
    const { store, ids, clock, mail } = this.deps;
    const drafts: Draft[] = [];
    if (!mail.isOn) return drafts;
    const createdAt = clock.now();
    for (let from = 0; from < jobs.length; from += NOTICE_JOBS_MAX) {
      const id = ids.next();
      const payload = { id, jobs: jobs.slice(from, from + NOTICE_JOBS_MAX), createdAt };
      await store.commit([{ ns: NODE_NAMESPACE.jobNotices, key: id, value: account }]);
      drafts.push({ type: 'notice.asked', payload });
    }
    return drafts;
  }

  private look(account: string): void {
    if (this.deps.leases.current(account) === undefined) {
      this.open.delete(account);
      return;
    }
    const isBusy = this.looking.has(account);
    this.looking.set(account, isBusy);
    if (isBusy) return;
    this.background.run('telling of finished jobs by e-mail', async (signal) => {
      try {
        do {
          this.looking.set(account, false);
          await this.tell(account);
        } while (this.looking.get(account) && !signal.aborted);
      } finally {
        this.looking.delete(account);
      }
    });
  }

  private async tell(account: string): Promise<void> {
    const { log, mail, store, url } = this.deps;
    const view = await log.view(account);
    const owner = view.get('account', account);
    const open = this.open.get(account) ?? new Set(unsent(view));
    this.open.set(account, open);
    for (const id of open) {
      const notice = view.get('jobNotice', id);
      if (notice === undefined || owner === undefined) continue;
      if (notice.sent) {
        open.delete(id);
        continue;
      }
      const jobs = notice.jobs.flatMap((id) => view.get('job', id) ?? []);
      const endedAt = jobs.map(({ outcome, cancelled }) => outcome?.endedAt ?? (cancelled ? 0 : undefined));
      if (endedAt.includes(undefined)) continue;
      const until = Math.max(notice.createdAt, ...endedAt.map((time) => time ?? 0)) + NEWS_MS;
      if (!owner.deleted) await mail.send({ id: notice.id, to: owner.email, until, ...letterOn(view, jobs, url()) });
      await log.append(account, () => [{ type: 'notice.sent', payload: { id: notice.id } }]);
      await store.commit([{ ns: NODE_NAMESPACE.jobNotices, key: notice.id, delete: true }]);
      open.delete(id);
    }
  }
}

function* unsent(view: AccountView): Iterable<string> {
  for (const { id, sent } of view.list('jobNotice')) if (!sent) yield id;
}

function letterOn(view: AccountView, jobs: readonly JobRecord[], url: string): { subject: string; text: string } {
  const history = view.get('history', jobs[0]?.history ?? '')?.name ?? '';
  const failed = jobs.filter(({ outcome }) => outcome?.state !== 'ok' && outcome?.state !== 'skipped').length;
  const lines = jobs.slice(0, NAMED_MAX).map((job) => {
    const made = Object.values(job.outputs).flatMap((id) => view.get('dataset', id) ?? []);
    const names = made.map(({ hid, name }) => `${hid}: ${name}`).slice(0, 10);
    return `- ${job.tool}: ${job.outcome?.state ?? 'cancelled'}${names.length > 0 ? ` (${names.join('; ')})` : ''}`;
  });
  const more = jobs.length - lines.length;
  const result = failed === 0 ? 'without an error' : `${failed} of them not as it should`;
  return {
    subject: `Galaxy: ${counted(jobs.length, 'job')} in "${history.slice(0, 200)}" ended`,
    text: [
      `${counted(jobs.length, 'job')} in your history "${history}" ended, ${result}:`,
      [...lines, ...(more > 0 ? [`and ${more} more`] : [])].join('\n'),
      url,
    ].join('\n\n'),
  };
}
