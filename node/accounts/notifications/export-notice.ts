/** The notification about an export that failed or is incomplete. Its user has usually left the page. No I/O. */
import { createDraftEntry } from '../../../protocol/account/entries.js';
import type { DraftLogEntry } from '../../../protocol/account/entry.js';
import type { ExportOutcome, ExportRecord } from '../../../protocol/account/kinds/export.js';
import { deriveEntityId } from '../../../protocol/wire/ids.js';
import { NOTIFICATION_LIFETIME_MS } from './notifications.js';

/** The id is derived from the export, so that two home nodes cannot notify twice. */
export function buildExportNotification(
  { id, of, uri }: ExportRecord,
  { state, message, endedAt }: ExportOutcome,
): DraftLogEntry[] {
  if (message === undefined) return [];
  const subject = `The export of a ${of === 'invocation' ? 'workflow run' : of} ${state === 'ok' ? 'is incomplete' : 'failed'}`;
  // The client renders Markdown, and both texts contain names that users or a remote server chose.
  const text = `${uri}: ${message}`.replace(/[\\`*_[\]<>&~]/g, '\\$&');
  return [
    createDraftEntry('notification.received', {
      id: deriveEntityId(id, 'export-notice'),
      source: 'galaxy_export',
      variant: state === 'ok' ? 'warning' : 'urgent',
      category: 'message',
      content: { category: 'message', subject, message: text },
      createdAt: endedAt,
      publishedAt: endedAt,
      expiresAt: endedAt + NOTIFICATION_LIFETIME_MS,
    }),
  ];
}
