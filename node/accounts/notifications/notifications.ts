/**
 * This folder implements Galaxy's notifications and broadcasts.
 *
 * User notifications. They are stored in the recipient's account log, so they follow the user between nodes.
 * Notification settings are an account preference, which urgent notifications ignore.
 */

import type { AccountViewChangeFeed } from '../../../protocol/account/changes.js';
import { createDraftEntry } from '../../../protocol/account/entries.js';
import type { JsonObject } from '../../../protocol/account/entry.js';
import type { NotificationRecord } from '../../../protocol/account/kinds/notification.js';
import type { AccountView } from '../../../protocol/account/records.js';
import type { AccountLog } from '../../../protocol/log/account-log.js';
import type { Clock } from '../../../protocol/runtime/clock.js';
import { isDomainError } from '../../../protocol/runtime/errors.js';
import { NOTIFICATION_LIFETIME_MS } from '../../data/notice.js';
import type { Accounts } from '../accounts.js';
import type { OutgoingMailQueue } from '../mail/mail.js';
import {
  EXPIRED_NOTICE_SOURCE,
  EXPIRY_NOTICE_SOURCE,
  isNotificationActive,
  NOTIFICATION_CATEGORIES,
  type NotificationPreferences,
  notificationPreferencesSchema,
  RESTORED_NOTICE_SOURCE,
} from './schemas.js';

interface NotificationBase {
  /** A fixed id, so that two home nodes cannot notify twice. */
  id?: string;
  source: string;
  variant: 'info' | 'warning' | 'urgent';
  publishedAt?: number | undefined;
  expiresAt?: number | null | undefined;
}

type Message = { subject: string; message: string };
/** `letter` is the e-mail, in plain text. */
export type NewNotification = NotificationBase &
  (
    | { category: 'message'; content: Message; letter?: Message }
    | { category: 'new_shared_item'; content: JsonObject; letter: Message }
  );

/** A clock that was fast when such a notification was written must not hide it. */
const UNDATED_SOURCES = [EXPIRY_NOTICE_SOURCE, EXPIRED_NOTICE_SOURCE, RESTORED_NOTICE_SOURCE];
const PREFERENCE = 'notifications';
const MAIL_LIFETIME_MS = 3 * 24 * 3_600_000;

export class Notifications {
  /** For each account, the ids of the notifications that were not deleted or expired at `at`, or have changed since. */
  private readonly candidates = new WeakMap<AccountViewChangeFeed, { ids: Set<string>; at: number }>();

  constructor(
    private readonly deps: {
      accounts: Pick<Accounts, 'viewOf' | 'isHome' | 'setPreferences'>;
      accountLog: Pick<AccountLog, 'append'>;
      mail: Pick<OutgoingMailQueue, 'isOn' | 'send'>;
      url: () => string;
      ids: { next(): string };
      clock: Clock;
    },
  ) {}

  /** Sends a notification. Returns false if the user is deleted, has disabled the category or has another home node. */
  async send(account: string, request: NewNotification): Promise<boolean> {
    const { accounts, accountLog, mail, ids, clock, url } = this.deps;
    if (!accounts.isHome(account)) return false;
    const view = await accounts.viewOf(account);
    const owner = view.get('account', account);
    const chosen = getNotificationPreferences(view)[request.category];
    if (owner === undefined || owner.deleted || (chosen?.enabled === false && request.variant !== 'urgent'))
      return false;
    const now = clock.now();
    const { source, variant, category, content, publishedAt = now, expiresAt } = request;
    const received = {
      id: request.id ?? ids.next(),
      source,
      variant,
      category,
      content,
      createdAt: now,
      publishedAt,
      expiresAt: expiresAt ?? now + NOTIFICATION_LIFETIME_MS,
    };
    await accountLog.append(account, () => [createDraftEntry('notification.received', received)]);
    if (mail.isOn && (chosen?.channels.email || variant === 'urgent') && publishedAt <= now) {
      const { subject, message } =
        request.category === 'message' ? (request.letter ?? request.content) : request.letter;
      const letter = { to: owner.email, subject: `Galaxy: ${subject.slice(0, 400)}`, text: `${message}\n\n${url()}` };
      // Ignore a full mail queue: the notification is stored, and the remaining recipients must still be notified.
      await mail.send({ id: received.id, until: now + MAIL_LIFETIME_MS, ...letter }).catch((error: unknown) => {
        if (!isDomainError(error, 'mail/full')) throw error;
      });
    }
    return true;
  }

  /** Returns the user's published, unexpired and undeleted notifications, newest first. */
  shown(view: AccountView): NotificationRecord[] {
    return this.listCandidates(view)
      .filter((one) => this.isShown(one))
      .sort((a, b) => b.createdAt - a.createdAt || (a.id < b.id ? 1 : -1));
  }

  isShown(one: NotificationRecord): boolean {
    return !one.deleted && (UNDATED_SOURCES.includes(one.source) || isNotificationActive(one, this.deps.clock.now()));
  }

  /** Open pages ask after each change of the account, so a notification that is gone is read only once. */
  private listCandidates(view: AccountView): NotificationRecord[] {
    const { changes } = view;
    const listAll = () => [...view.list('notification')];
    if (changes?.followRecords === undefined) return listAll();
    const now = this.deps.clock.now();
    const known = this.candidates.get(changes) ?? { ids: changes.followRecords('notification'), at: now };
    this.candidates.set(changes, known);
    // A clock that was fast may have let notifications expire.
    if (now < known.at) for (const { id } of listAll()) known.ids.add(id);
    known.at = now;
    const found: NotificationRecord[] = [];
    for (const id of known.ids) {
      const one = view.get('notification', id);
      if (one && (this.isShown(one) || (!one.deleted && one.publishedAt > now))) found.push(one);
      else known.ids.delete(id);
    }
    return found;
  }

  /** Marks notifications as seen or deleted, and returns how many of the ids belong to the account. */
  async change(
    account: string,
    ids: readonly string[],
    { seen, deleted }: { seen?: boolean | null | undefined; deleted?: boolean | null | undefined },
  ): Promise<number> {
    const now = this.deps.clock.now();
    let changed = 0;
    await this.deps.accountLog.append(account, (view) => {
      const known = [...new Set(ids)].filter((id) => view.get('notification', id) !== undefined);
      changed = known.length;
      return known.map((id) => ({
        type: 'notification.updated',
        payload: {
          id,
          ...(seen == null ? {} : { seenAt: seen ? (view.get('notification', id)?.seenAt ?? now) : null }),
          ...(deleted == null ? {} : { deleted }),
        },
      }));
    });
    return changed;
  }

  async choose(account: string, request: NotificationPreferences): Promise<NotificationPreferences> {
    const before = getNotificationPreferences(await this.deps.accounts.viewOf(account));
    const after = { ...before, ...request };
    await this.deps.accounts.setPreferences(account, { [PREFERENCE]: after });
    return after;
  }
}

/** Returns the user's notification preferences, with defaults filled in. */
export function getNotificationPreferences(view: AccountView): NotificationPreferences {
  const stored = notificationPreferencesSchema.safeParse(view.get('account', view.account)?.preferences[PREFERENCE]);
  const defaults = NOTIFICATION_CATEGORIES.map((category) => [
    category,
    { enabled: true, channels: { push: true, email: false } },
  ]);
  return { ...Object.fromEntries(defaults), ...(stored.success ? stored.data : {}) };
}
