/** The notifications about an export or import that failed or is incomplete. Its user has usually left the page. No I/O. */
import { createDraftEntry } from '../../../protocol/account/entries.js';
import type { DraftLogEntry } from '../../../protocol/account/entry.js';
import type { ExportOutcome, ExportRecord } from '../../../protocol/account/kinds/export.js';
import { deriveEntityId } from '../../../protocol/wire/ids.js';
import { NOTIFICATION_LIFETIME_MS } from './notifications.js';

interface TransferNotice {
  kind: 'export' | 'import';
  /** The id of the export or of the import's job. */
  id: string;
  variant: 'warning' | 'urgent';
  subject: string;
  text: string;
  endedAt: number;
}

export function buildExportNotification(
  { id, of, uri }: ExportRecord,
  { state, message, endedAt }: ExportOutcome,
): DraftLogEntry[] {
  if (message === undefined) return [];
  const subject = `The export of a ${of === 'invocation' ? 'workflow run' : of} ${state === 'ok' ? 'is incomplete' : 'failed'}`;
  const variant = state === 'ok' ? 'warning' : 'urgent';
  return [buildNotice({ kind: 'export', id, variant, subject, text: `${uri}: ${message}`, endedAt })];
}

export function buildImportFailureNotification(id: string, text: string, endedAt: number): DraftLogEntry {
  const subject = 'The import of a history failed';
  return buildNotice({ kind: 'import', id, variant: 'urgent', subject, text, endedAt });
}

/** The notification's id is derived, so that two home nodes cannot notify twice. */
function buildNotice({ kind, id, variant, subject, text, endedAt }: TransferNotice): DraftLogEntry {
  // The client renders Markdown, and the text contains names that users or a remote server chose.
  const message = text.replace(/[\\`*_[\]<>&~]/g, '\\$&');
  return createDraftEntry('notification.received', {
    id: deriveEntityId(id, `${kind}-notice`),
    source: `galaxy_${kind}`,
    variant,
    category: 'message',
    content: { category: 'message', subject, message },
    createdAt: endedAt,
    publishedAt: endedAt,
    expiresAt: endedAt + NOTIFICATION_LIFETIME_MS,
  });
}
