/** The notifications about an export or import that failed or is incomplete. Its user has usually left the page. No I/O. */
import type { DraftLogEntry } from '../../../protocol/account/entry.js';
import type { ExportOutcome, ExportRecord } from '../../../protocol/account/kinds/export.js';
import { deriveEntityId } from '../../../protocol/wire/ids.js';
import { buildWorkNotice } from '../../data/notice.js';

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
function buildNotice({ kind, id, endedAt, ...notice }: TransferNotice): DraftLogEntry {
  return buildWorkNotice({
    ...notice,
    id: deriveEntityId(id, `${kind}-notice`),
    source: `galaxy_${kind}`,
    publishedAt: endedAt,
  });
}
