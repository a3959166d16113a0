/** Builds the notifications about work whose user may have left the page. No I/O. */
import { createDraftEntry } from '../../protocol/account/entries.js';
import type { DraftLogEntry } from '../../protocol/account/entry.js';
import type { NotificationRecord } from '../../protocol/account/kinds/notification.js';

/** Default lifetime of a notification, as in Galaxy. */
export const NOTIFICATION_LIFETIME_MS = 180 * 24 * 3_600_000;

export interface WorkNotice extends Pick<NotificationRecord, 'id' | 'source' | 'variant' | 'publishedAt'> {
  subject: string;
  text: string;
}

/** The client renders a notification as Markdown, and its text contains names that users or a remote server chose. */
export function escapeNoticeText(text: string): string {
  return text.replace(/[\\`*_[\]<>&~]/g, '\\$&');
}

export function buildWorkNotice({ subject, text, ...fields }: WorkNotice): DraftLogEntry {
  const message = escapeNoticeText(text);
  return createDraftEntry('notification.received', {
    ...fields,
    category: 'message',
    content: { category: 'message', subject, message },
    createdAt: fields.publishedAt,
    expiresAt: fields.publishedAt + NOTIFICATION_LIFETIME_MS,
  });
}
