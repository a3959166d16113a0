/** The notifications and e-mails about histories that will expire, have expired or were restored. No I/O. */

import { createDraftEntry } from '../../../protocol/account/entries.js';
import type { DraftLogEntry } from '../../../protocol/account/entry.js';
import type { AccountView } from '../../../protocol/account/records.js';
import { withoutControlCharacters } from '../../../protocol/runtime/text/text.js';
import { escapeMarkdown } from '../../formats/markup/inert-text.js';
import { EXPIRED_NOTICE_SOURCE, EXPIRY_NOTICE_SOURCE, RESTORED_NOTICE_SOURCE } from '../notifications/schemas.js';
import { type CleanupRules, formatCleanupPeriod } from './rules.js';

/** Followed by the id of a history or a notice. */
export const KEEP_PATH = '/cleanup/keep';
const NAME_CHARS_MAX = 80;

export interface CleanupNotice {
  id: string;
  histories: string[];
  hasExpired: boolean;
  rules: CleanupRules;
}

/** An expired history that a use has restored. `id` is that of the notification. */
export interface RestoredNotice {
  id: string;
  history: string;
}

const RESTORED_SUBJECT = 'An expired history was restored';

/** The notification is urgent, so the user's preferences do not hide it. It has no end, which a wrong clock could reach. */
export function buildNoticeDrafts(view: AccountView, notice: CleanupNotice, now: number): DraftLogEntry[] {
  const { id, histories, hasExpired } = notice;
  const { subject, text } = describeNotice(notice);
  const verb = hasExpired ? 'Restore' : 'Keep';
  const lines = histories.map(
    (history) => `- ${escapeMarkdown(getName(view, history))}: [${verb}](${KEEP_PATH}/${history})`,
  );
  const all = histories.length > 1 ? [`[${verb} all of them](${KEEP_PATH}/${id})`] : [];
  return [
    createDraftEntry('cleanup.noticed', { id, histories }),
    createDraftEntry('notification.received', {
      id,
      source: hasExpired ? EXPIRED_NOTICE_SOURCE : EXPIRY_NOTICE_SOURCE,
      variant: 'urgent',
      category: 'message',
      content: { category: 'message', subject, message: [text, lines.join('\n'), ...all].join('\n\n') },
      createdAt: now,
      publishedAt: now,
      expiresAt: null,
    }),
  ];
}

export function buildNoticeMail(
  view: AccountView,
  notice: CleanupNotice,
  { siteUrl, showsNames }: { siteUrl: string; showsNames: boolean },
): { subject: string; text: string } {
  const { subject, text } = describeNotice(notice);
  const link = (id: string) => `${siteUrl.replace(/\/+$/, '')}${KEEP_PATH}/${id}`;
  const lines = notice.histories.map((id) => `Keep ${showsNames ? `"${getName(view, id)}"` : id}:\n${link(id)}`);
  const all = lines.length > 1 ? [`Keep all of them:\n${link(notice.id)}`] : [];
  return { subject: `Galaxy: ${subject}`, text: [text, ...lines, ...all].join('\n\n') };
}

export function buildRestoredDraft(view: AccountView, { id, history }: RestoredNotice, now: number): DraftLogEntry {
  const message = describeRestoration(`[${escapeMarkdown(getName(view, history))}](/histories/view?id=${history})`);
  return createDraftEntry('notification.received', {
    id,
    source: RESTORED_NOTICE_SOURCE,
    variant: 'urgent',
    category: 'message',
    content: { category: 'message', subject: RESTORED_SUBJECT, message },
    createdAt: now,
    publishedAt: now,
    expiresAt: null,
  });
}

export function buildRestoredMail(
  view: AccountView,
  { history }: RestoredNotice,
  { siteUrl, showsNames }: { siteUrl: string; showsNames: boolean },
): { subject: string; text: string } {
  const text = describeRestoration(showsNames ? `"${getName(view, history)}"` : history);
  const link = `${siteUrl.replace(/\/+$/, '')}/histories/view?id=${history}`;
  return { subject: `Galaxy: ${RESTORED_SUBJECT}`, text: `${text}\n\n${link}` };
}

function describeRestoration(name: string): string {
  return `Your history ${name} had been deleted as unused. It was restored, because you or a program with your API key used it again. If you no longer need it, delete it yourself; it then stays deleted.`;
}

function describeNotice({ histories, hasExpired, rules }: CleanupNotice): { subject: string; text: string } {
  const { periodMs = 0, noticeMs = 0 } = rules['expire-unused'] ?? {};
  const purgeMs = rules['purge-deleted']?.periodMs;
  const isOne = histories.length === 1;
  const what = isOne ? 'An unused history' : `${histories.length} unused histories`;
  const sentences = [
    `Your institution deletes histories that have not been used for ${formatCleanupPeriod(periodMs)}.`,
    !hasExpired &&
      `You have ${formatCleanupPeriod(noticeMs)} from this notice to keep or use ${isOne ? 'this one' : 'these'}.`,
    purgeMs && `A deleted history can be restored for ${formatCleanupPeriod(purgeMs)}, and is then removed for good.`,
  ];
  const past = isOne ? 'was' : 'were';
  return { subject: `${what} ${hasExpired ? past : 'will be'} deleted`, text: sentences.filter(Boolean).join(' ') };
}

function getName(view: AccountView, history: string): string {
  const name = [...withoutControlCharacters(view.get('history', history)?.name ?? '').trim()];
  return name.length > NAME_CHARS_MAX ? `${name.slice(0, NAME_CHARS_MAX).join('')}…` : name.join('');
}
