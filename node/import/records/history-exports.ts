/** Imports the records of histories' exports to file sources. For a purged history, only they say where its data is. */
import { z } from 'zod';
import { createDraftEntry } from '../../../protocol/account/entries.js';
import type { DraftLogEntry } from '../../../protocol/account/entry.js';
import { EXPORT_URI_CHARS_MAX } from '../../../protocol/account/kinds/export.js';
import { getShortNodeHash } from '../../../protocol/account/needs.js';
import { removeUrlSecrets } from '../../../protocol/account/url-secrets.js';
import { deriveEntityId } from '../../../protocol/wire/ids.js';
import { isFileSourceUri } from '../../data/file-sources/file-sources.js';
import type { GalaxyImportContext, ImportFinding } from '../context.js';
import type { GalaxyRow } from '../source/database.js';
import { getTime, groupRows, tryReadJsonColumn } from './row-values.js';

export const EXPORT_IMPORT_RULES = {
  'history-in-archive':
    "A history was archived to other storage and purged. It is listed with the archive's address, but the archive is not read. Keep it, and its file source. A user must add an own source again, and import the archive from there.",
  'history-archive-unknown':
    'A history was archived with an export whose record is missing or cannot be read, so the address of its archive is not known.',
};

const metadataSchema = z.object({
  request_data: z.object({
    payload: z.object({
      target_uri: z.string().min(1).max(EXPORT_URI_CHARS_MAX),
      // A record cannot name the BagIt formats. Reading an archive does not rely on this field.
      model_store_format: z.enum(['tgz', 'tar.gz', 'tar', 'rocrate.zip']).catch('tar.gz'),
      include_files: z.boolean().catch(true),
      include_deleted: z.boolean().catch(false),
      include_hidden: z.boolean().catch(false),
    }),
  }),
  /** `uri` is where the file went, if its source chose another address. */
  result_data: z.object({ success: z.literal(true), uri: z.string().max(EXPORT_URI_CHARS_MAX).nullish() }),
});

/** Returns a function that gives the export rows of any of these histories. */
export async function readHistoryExports(database: GalaxyImportContext['database'], histories: readonly number[]) {
  const rows = await database.select('store_export_association', { object_id: histories });
  return groupRows(
    rows.filter(({ object_type: type }) => type === 'history'),
    'object_id',
  );
}

/**
 * Returns the entries of the exports that succeeded, and the id of the one with which the history was archived. None
 * has a digest, so none counts as current, or allows purging a history here.
 */
export function buildHistoryExports(
  { idOf, node }: Pick<GalaxyImportContext, 'idOf' | 'node'>,
  history: GalaxyRow,
  exports: readonly GalaxyRow[],
  report: (finding: ImportFinding) => void,
): { drafts: DraftLogEntry[]; archiveExport: string | null } {
  const item = idOf('history', history.id);
  const about = { table: 'history', row: history.id };
  const drafts: DraftLogEntry[] = [];
  let archiveExport: string | null = null;
  for (const row of exports) {
    // Galaxy writes JSON text into this JSON column, and so encodes it twice.
    const column = tryReadJsonColumn(row.export_metadata);
    const { data } = metadataSchema.safeParse(typeof column === 'string' ? tryReadJsonColumn(column) : column);
    if (data === undefined) continue;
    const { payload } = data.request_data;
    const target = data.result_data.uri || payload.target_uri;
    const uri = isFileSourceUri(target) ? target : removeUrlSecrets(target);
    const [id, createdAt] = [deriveEntityId(item, 'export', row.id), getTime(row.create_time)];
    drafts.push(
      createDraftEntry('export.requested', {
        ...{ id, createdAt, of: 'history', item, uri, origin: getShortNodeHash(node) },
        format: payload.model_store_format,
        includeFiles: payload.include_files,
        includeDeleted: payload.include_deleted,
        includeHidden: payload.include_hidden,
      }),
      createDraftEntry('export.ended', { id, state: 'ok', endedAt: createdAt }),
    );
    if (row.id !== history.archive_export_id) continue;
    archiveExport = id;
    if (history.purged) report({ rule: 'history-in-archive', ...about, detail: uri });
  }
  if (history.archive_export_id != null && archiveExport === null)
    report({ rule: 'history-archive-unknown', ...about });
  return { drafts, archiveExport };
}
