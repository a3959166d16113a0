/** Serialises exports to file sources as Galaxy's export records, tasks and jobs. */

import type { components } from '@galaxyproject/galaxy-api-client';
import type { ExportRecord } from '../../../protocol/account/kinds/export.js';
import { listRecordGroup, type RecordGrouping } from '../../../protocol/account/record-groups.js';
import type { AccountView, HistoryRecord, JobRecord } from '../../../protocol/account/records.js';
import { computeHistoryDigest } from '../../data/exports/history-digest.js';
import type { PreparedDownload } from '../../data/exports/recent-downloads.js';
import { decodeExportId } from '../../data/model-store/exports.js';
import { EXPORT_HISTORY_TOOL_ID } from '../../data/model-store/import-job.js';
import type { ApiDeps } from '../http/context.js';
import type { JobWithAccountAndLiveState } from '../serializers/job.js';
import { formatGalaxyTime } from '../serializers/time.js';

type Schemas = components['schemas'];

const BY_ITEM: RecordGrouping<'export'> = { kind: 'export', keyOf: ({ item }) => item };

/** Returns the exports of an item, oldest first. */
export function listItemExports(view: AccountView, item: string): ExportRecord[] {
  return listRecordGroup(view, BY_ITEM, item);
}

/** Clients send the URI back to import the archive. */
function withShownUri(
  { fileSourceCatalog }: Pick<ApiDeps, 'fileSourceCatalog'>,
  { account }: AccountView,
  record: ExportRecord,
): ExportRecord {
  return { ...record, uri: fileSourceCatalog.places?.toExportUri(account, record) ?? record.uri };
}

function serializePayload(record: ExportRecord): Schemas['WriteStoreToPayload'] {
  return {
    target_uri: record.uri,
    model_store_format: record.format,
    include_files: record.includeFiles,
    include_deleted: record.includeDeleted,
    include_hidden: record.includeHidden,
  };
}

/** Serialises exports of histories and invocations. Galaxy has no records for those of single items. */
export async function serializeExportRecords(
  deps: Pick<ApiDeps, 'datasets' | 'fileSourceCatalog'>,
  view: AccountView,
  records: readonly ExportRecord[],
): Promise<Schemas['ObjectExportTaskResponse'][]> {
  const digests = new Map<string, string>();
  for (const { item, outcome } of records) {
    const history = outcome?.digest && !digests.has(item) ? view.get('history', item) : undefined;
    if (history) digests.set(item, await computeHistoryDigest(deps.datasets, view, history, { usesCache: true }));
  }
  return records.map((stored) => {
    const record = withShownUri(deps, view, stored);
    const { id, item, outcome } = record;
    const success = outcome?.state === 'ok';
    const object = { object_id: item, object_type: record.of === 'history' ? 'history' : 'invocation' } as const;
    return {
      id,
      task_uuid: id,
      create_time: formatGalaxyTime(record.createdAt),
      ready: success,
      preparing: outcome === undefined,
      up_to_date: success && outcome.digest !== undefined && outcome.digest === digests.get(item),
      export_metadata: {
        request_data: { ...object, user_id: view.account, payload: serializePayload(record) },
        result_data: outcome
          ? { success, error: success ? null : (outcome.message ?? ''), uri: success ? record.uri : null }
          : null,
      },
    };
  });
}

/** How long the client offers a download. Without a duration, it would take it for a copy that allows purging. */
const DOWNLOAD_SHOWN_SECONDS = 24 * 3600;

/** Serialises a download as the record from which Galaxy's wizard takes its button. */
export function serializeDownloadRecord(
  { id, item, createdAt }: PreparedDownload,
  { problem, isCurrent }: { problem: string | undefined; isCurrent: boolean },
): Schemas['ObjectExportTaskResponse'][] {
  const wanted = decodeExportId(id);
  if (wanted.of !== 'history' && wanted.of !== 'invocation') return [];
  const payload = {
    short_term_storage_request_id: id,
    duration: DOWNLOAD_SHOWN_SECONDS,
    model_store_format: wanted.format === 'zip' ? 'rocrate.zip' : wanted.format,
    include_files: wanted.includeFiles,
    include_deleted: wanted.includeDeleted,
    include_hidden: wanted.includeHidden,
  } as const;
  const request = { object_id: item, object_type: wanted.of, payload } as const;
  const ready = problem === undefined;
  const state = { ready, preparing: false, up_to_date: ready && isCurrent, create_time: formatGalaxyTime(createdAt) };
  const result = ready ? { success: true } : { success: false, error: problem };
  return [{ id, task_uuid: id, ...state, export_metadata: { request_data: request, result_data: result } }];
}

/** Returns `export_record_data` for an archived history that has an export. */
export function serializeArchiveExport(
  deps: Pick<ApiDeps, 'fileSourceCatalog'>,
  view: AccountView,
  { archiveExport }: HistoryRecord,
) {
  const record = archiveExport ? view.get('export', archiveExport) : undefined;
  return record && { export_record_data: serializePayload(withShownUri(deps, view, record)) };
}

/** Returns the `on_complete` actions of an invocation that export it. */
export function serializeCompletionExports(view: AccountView, invocation: string) {
  return (view.unfiltered ? [] : listItemExports(view, invocation)).flatMap((record) => {
    const { model_store_format: format, ...rest } = serializePayload(record);
    return record.isOnCompletion ? [{ export_to_file_source: { ...rest, format } }] : [];
  });
}

/** Returns an export's task state, with its progress, its warning or the cause of its failure. */
export function describeExportTask({ archiveExports }: Pick<ApiDeps, 'archiveExports'>, { id, outcome }: ExportRecord) {
  if (outcome) return { state: outcome.state === 'ok' ? 'SUCCESS' : 'FAILURE', result: outcome.message ?? '' } as const;
  const status = archiveExports.statusOf(id);
  return { state: status?.isWriting ? 'STARTED' : 'PENDING', result: status?.text ?? '' } as const;
}

/** Presents a history's export as the job that clients of `PUT /api/histories/{id}/exports` poll. */
export function findExportJob(
  { archiveExports }: Pick<ApiDeps, 'archiveExports'>,
  view: AccountView | undefined,
  id: string,
): JobWithAccountAndLiveState | undefined {
  const found = view?.get('export', id);
  if (view === undefined || found?.of !== 'history') return undefined;
  const { item: history, createdAt, applied, writtenAt, outcome } = found;
  const record: JobRecord = {
    ...{ id, history, createdAt, applied, writtenAt, tool: EXPORT_HISTORY_TOOL_ID, toolVersion: '1' },
    ...{ params: {}, inputs: {}, outputs: {}, attempts: {}, cancelled: false },
  };
  if (outcome === undefined) {
    const status = archiveExports.statusOf(id);
    return { view, record, local: { state: status?.isWriting ? 'running' : 'queued', reason: status?.text ?? '' } };
  }
  const { state, endedAt, message = '' } = outcome;
  record.outcome = {
    ...{ epoch: 0, attempt: 1, executor: '', commandLine: '', outputs: {}, startedAt: createdAt },
    ...{ state, endedAt, message, exitCode: state === 'ok' ? 0 : 1, stdout: '', stderr: message },
  };
  return { view, record, local: undefined };
}
