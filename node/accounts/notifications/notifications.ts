/**
 * What users are told. A notification is in its receiver's account log, so it goes where she goes; what she has chosen about
 * notifications is a preference of hers. An urgent one reaches her whatever she has chosen.
 */
import { draftOf } from '../../../protocol/account/entries.js';
import type { NotificationRecord } from '../../../protocol/account/kinds/notification.js';
import type { AccountView } from '../../../protocol/account/records.js';
import type { AccountLog } from '../../../protocol/log/account-log.js';
import type { Clock } from '../../../protocol/runtime/clock.js';
import { isDomainError } from '../../../protocol/runtime/errors.js';
import type { Accounts } from '../accounts.js';
import type { Mail } from '../mail/mail.js';
import { CATEGORIES, isOn, type Preferences, preferences } from './shapes.js';

export interface NewNotification {
  source: string;
  variant: 'info' | 'warning' | 'urgent';
  category: (typeof CATEGORIES)[number];
  content: { subject: string; message: string };
  publishedAt?: number | undefined;
  expiresAt?: number | null | undefined;
}

/** As long as Galaxy keeps them. */
export const LIFE_MS = 180 * 24 * 3_600_000;
const PREFERENCE = 'notifications';
const MAIL_LIFE_MS = 3 * 24 * 3_600_000;

export class Notifications {
  constructor(
    private readonly deps: {
      accounts: Pick<Accounts, 'viewOf' | 'isHome' | 'setPreferences'>;
      accountLog: Pick<AccountLog, 'append'>;
      mail: Pick<Mail, 'isOn' | 'send'>;
      url: () => string;
      ids: { next(): string };
      clock: Clock;
    },
  ) {}

  /** Whether it was sent: not to who has switched such off, nor to who is at home on another node. */
  async send(account: string, wish: NewNotification): Promise<boolean> {
    const { accounts, accountLog, mail, ids, clock, url } = this.deps;
    if (!accounts.isHome(account)) return false;
    const view = await accounts.viewOf(account);
    const owner = view.get('account', account);
    const chosen = preferencesOf(view)[wish.category];
    if (owner === undefined || owner.deleted || (chosen?.enabled === false && wish.variant !== 'urgent')) return false;
    const now = clock.now();
    const { source, variant, category, content, publishedAt = now, expiresAt } = wish;
    const received = {
      ...{ id: ids.next(), source, variant, category, content },
      ...{ createdAt: now, publishedAt, expiresAt: expiresAt ?? now + LIFE_MS },
    };
    await accountLog.append(account, () => [draftOf('notification.received', received)]);
    if (mail.isOn && (chosen?.channels.email || variant === 'urgent') && publishedAt <= now) {
      const text = `${content.message}\n\n${url()}`;
      const letter = { to: owner.email, subject: `Galaxy: ${content.subject.slice(0, 400)}`, text };
      // She has it here, and those who are told after her must have it too.
      await mail.send({ id: received.id, until: now + MAIL_LIFE_MS, ...letter }).catch((error: unknown) => {
        if (!isDomainError(error, 'mail/full')) throw error;
      });
    }
    return true;
  }

  /** Newest first: published, not over, not deleted. */
  shown(view: AccountView): NotificationRecord[] {
    const now = this.deps.clock.now();
    return [...view.list('notification')]
      .filter((one) => !one.deleted && isOn(one, now))
      .sort((a, b) => b.createdAt - a.createdAt || (a.id < b.id ? 1 : -1));
  }

  /** How many of them were hers. */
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

  async choose(account: string, wish: Preferences): Promise<Preferences> {
    const before = preferencesOf(await this.deps.accounts.viewOf(account));
    const after = { ...before, ...wish };
    await this.deps.accounts.setPreferences(account, { [PREFERENCE]: after });
    return after;
  }
}

/** What she has chosen, and for the rest what holds without a choice. */
export function preferencesOf(view: AccountView): Preferences {
  const stored = preferences.safeParse(view.get('account', view.account)?.preferences[PREFERENCE]);
  const usual = CATEGORIES.map((category) => [category, { enabled: true, channels: { push: true, email: false } }]);
  return { ...Object.fromEntries(usual), ...(stored.success ? stored.data : {}) };
}
