/** Mails notices, and records that the mail server has accepted them. A message that is only queued starts no notice. */
import { createDraftEntry } from '../../../protocol/account/entries.js';
import type { AccountView } from '../../../protocol/account/records.js';
import { DAY_MS } from '../../../protocol/deletion/decision.js';
import type { AccountLog } from '../../../protocol/log/account-log.js';
import type { Clock } from '../../../protocol/runtime/clock.js';
import { describeError, isDomainError } from '../../../protocol/runtime/errors.js';
import { BackgroundTasks, type LifecycleService } from '../../../protocol/runtime/lifecycle.js';
import type { Logger } from '../../../protocol/runtime/logging/logger.js';
import { LruCache } from '../../../protocol/runtime/lru-cache.js';
import { isEmailUnverified } from '../admission/admission.js';
import { type OutgoingMailQueue, QUEUED_EMAILS_MAX } from '../mail/mail.js';
import { buildNoticeMail, buildRestoredMail, type CleanupNotice, type RestoredNotice } from './notices.js';

export interface NoticeMailerDeps {
  log: Pick<AccountLog, 'append'>;
  mail: Pick<OutgoingMailQueue, 'isOn' | 'send' | 'length' | 'accepted'>;
  isLocalOnly(account: string): boolean;
  siteUrl(): string;
  clock: Clock;
  logger: Logger;
}

const PREFIX = 'cleanup';
/** For how long the queue tries a message. A notice that has not started by then is queued again. */
const ATTEMPT_MS = 7 * DAY_MS;
const ATTEMPTS_MAX = 100_000;

export class NoticeMailer implements LifecycleService {
  /** The monotonic time at which each notice was last queued or skipped. */
  private readonly queuedAt = new LruCache<string, number>(ATTEMPTS_MAX);
  private readonly background: BackgroundTasks;
  private unsubscribe: (() => void) | undefined;

  constructor(private readonly deps: NoticeMailerDeps) {
    this.background = new BackgroundTasks({ log: deps.logger });
  }

  async start(): Promise<void> {
    this.unsubscribe ??= this.deps.mail.accepted.add((message) => {
      const [prefix, account = '', id = ''] = message.split('-');
      if (prefix !== PREFIX) return;
      this.background.run('record a mailed notice', async () => {
        await this.deps.log.append(account, () => [createDraftEntry('cleanup.noticed', { id, isMailed: true })]);
      });
    });
  }

  async stop(): Promise<void> {
    this.unsubscribe?.();
    await this.background.stop();
  }

  /** Whether `send` would queue the notice. Half of the queue is left to other mail, such as password links. */
  isDue(notice: string): boolean {
    const { mail, clock } = this.deps;
    const sinceMs = clock.monotonic() - (this.queuedAt.get(notice) ?? Number.NEGATIVE_INFINITY);
    return mail.isOn && mail.length < QUEUED_EMAILS_MAX / 2 && sinceMs >= ATTEMPT_MS;
  }

  async send(view: AccountView, notice: CleanupNotice): Promise<void> {
    const { mail, clock } = this.deps;
    const { account } = view;
    const to = getConfirmedAddress(view);
    if (!this.isDue(notice.id)) return;
    if (to === undefined) {
      this.queuedAt.set(notice.id, clock.monotonic());
      return;
    }
    const options = this.getMailOptions(account);
    const message = { id: `${PREFIX}-${account}-${notice.id}`, to, until: clock.now() + ATTEMPT_MS };
    // The account's log already says what has to be mailed, also after a restart or a move.
    await mail.send({ ...message, ...buildNoticeMail(view, notice, options) }, { persist: false });
    this.queuedAt.set(notice.id, clock.monotonic());
  }

  /** Mails that a history was restored, since a script's user may never open Galaxy. A failure is only logged. */
  async sendRestored(view: AccountView, notice: RestoredNotice): Promise<void> {
    const { mail, clock, logger } = this.deps;
    const to = getConfirmedAddress(view);
    if (to === undefined || !mail.isOn || mail.length >= QUEUED_EMAILS_MAX / 2) return;
    const letter = buildRestoredMail(view, notice, this.getMailOptions(view.account));
    await mail.send({ id: notice.id, to, until: clock.now() + ATTEMPT_MS, ...letter }).catch((error: unknown) => {
      if (!isDomainError(error)) throw error;
      logger.warn(
        { account: view.account, reason: describeError(error) },
        'failed to mail that a history was restored',
      );
    });
  }

  /** A mailbox may be outside the institution, so a local-only user's mail has no names. */
  private getMailOptions(account: string) {
    return { siteUrl: this.deps.siteUrl(), showsNames: !this.deps.isLocalOnly(account) };
  }
}

/** An address that awaits confirmation may be someone else's. */
function getConfirmedAddress(view: AccountView): string | undefined {
  const owner = view.get('account', view.account);
  return owner?.email && !isEmailUnverified(owner) ? owner.email : undefined;
}
