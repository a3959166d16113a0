/**
 * The log entries of the jobs that import and export histories. No I/O.
 *
 * An import's job holds all that any home node needs to run it: the id of the history to create, and the archive's URL.
 * An uploaded archive is a blob, which an `upload` record retains and replicates until the job has ended. Release 0.6.0
 * does the same with that record, and lets the job wait as for a missing tool, so neither needs the release gate.
 */
import { z } from 'zod';
import { createDraftEntry, type JobOutcome, type LogEntryPayload } from '../../../protocol/account/entries.js';
import type { DraftLogEntry, JsonObject } from '../../../protocol/account/entry.js';
import type { AccountView, JobRecord } from '../../../protocol/account/records.js';
import { removeUrlSecrets, removeUrlSessions } from '../../../protocol/account/url-secrets.js';
import type { BlobRef } from '../../../protocol/blobs/blob.js';
import { deriveEntityId } from '../../../protocol/wire/ids.js';
import { GALAXY_VERSION } from '../../version.js';
import { historyErrors } from '../histories/errors.js';
import type { DiscardedDataPolicy } from './import.js';

export const IMPORT_HISTORY_TOOL_ID = '__IMPORT_HISTORY__';
export const EXPORT_HISTORY_TOOL_ID = '__EXPORT_HISTORY__';

const IMPORT_TOOL_VERSION = '0.1';
const UNFINISHED_IMPORTS_MAX = 1000;

/** `node` is the PeerId of the node that accepted the URL, and at which a bare URI of a file source holds. */
export type HistoryArchiveSource =
  { kind: 'url'; url: string; node?: string | undefined } | ({ kind: 'file'; name: string } & BlobRef);

export interface HistoryImportRequest {
  source: HistoryArchiveSource;
  /** Whether the history's name gets no prefix, as with Galaxy's `from_store` routes. */
  keepsName: boolean;
  discarded?: DiscardedDataPolicy | undefined;
}

/** The first two are Galaxy's. */
const paramsSchema = z.object({
  __ARCHIVE_SOURCE__: z.string(),
  __ARCHIVE_TYPE__: z.enum(['url', 'file']),
  __SOURCE_NODE__: z.string().optional(),
  __KEEPS_NAME__: z.boolean().optional(),
  __DISCARDED_DATA__: z.enum(['allow', 'forbid', 'force']).optional(),
});

export function isHistoryImportJob({ tool }: { tool: string }): boolean {
  return tool === IMPORT_HISTORY_TOOL_ID;
}

/** @throws `histories/too-many-imports` */
export function buildImportSubmissionDrafts(
  view: AccountView,
  { source, keepsName, discarded }: HistoryImportRequest,
  job: { id: string; history: string; createdAt: number },
): DraftLogEntry[] {
  if (view.openJobs().filter(isHistoryImportJob).length >= UNFINISHED_IMPORTS_MAX)
    throw historyErrors('too-many-imports', { max: UNFINISHED_IMPORTS_MAX });
  const params = {
    __ARCHIVE_SOURCE__: source.kind === 'url' ? source.url : source.name,
    __ARCHIVE_TYPE__: source.kind,
    ...(source.kind === 'url' && source.node !== undefined && { __SOURCE_NODE__: source.node }),
    ...(keepsName && { __KEEPS_NAME__: true }),
    ...(discarded && { __DISCARDED_DATA__: discarded }),
  };
  const submitted = createDraftEntry('job.submitted', {
    ...job,
    tool: IMPORT_HISTORY_TOOL_ID,
    toolVersion: IMPORT_TOOL_VERSION,
    galaxyVersion: GALAXY_VERSION.major,
    params,
    inputs: {},
    outputs: {},
  });
  if (source.kind === 'url') return [submitted];
  const file = { blob: source.blob, offset: source.size, size: source.size, metadata: {}, carriedAt: job.createdAt };
  return [createDraftEntry('upload.carried', { id: getArchiveRecordId(job.id), file }), submitted];
}

/** @throws `histories/import-archive-lost` */
export function readImportRequest(view: AccountView, job: JobRecord): HistoryImportRequest {
  const params = paramsSchema.parse(job.params);
  const options = { keepsName: params.__KEEPS_NAME__ === true, discarded: params.__DISCARDED_DATA__ };
  if (params.__ARCHIVE_TYPE__ === 'url')
    return { ...options, source: { kind: 'url', url: params.__ARCHIVE_SOURCE__, node: params.__SOURCE_NODE__ } };
  const archive = findUploadedArchive(view, job);
  if (archive === undefined) throw historyErrors('import-archive-lost', { reason: 'the import has released it' });
  return { ...options, source: { kind: 'file', name: params.__ARCHIVE_SOURCE__, ...archive } };
}

export function isImportByUrl({ params }: Pick<JobRecord, 'params'>): boolean {
  return params.__ARCHIVE_TYPE__ === 'url';
}

/** Returns the name or address of an import's archive, without secrets. */
export function describeImportSource({ params }: Pick<JobRecord, 'params'>): string {
  return removeUrlSessions(removeUrlSecrets(String(params.__ARCHIVE_SOURCE__ ?? '')));
}

/** Returns a job's parameters for a response, which administrators get too. */
export function withoutImportSecrets(job: Pick<JobRecord, 'tool' | 'params'>): JsonObject {
  const hasSource = isHistoryImportJob(job) && '__ARCHIVE_SOURCE__' in job.params;
  if (!hasSource) return job.params;
  const { __SOURCE_NODE__: _, ...params } = job.params;
  return { ...params, __ARCHIVE_SOURCE__: describeImportSource(job) };
}

/** Returns the total size of the uploaded archives that an account's unfinished imports retain. */
export function sumWaitingArchiveBytes(view: AccountView): number {
  return view.openJobs().reduce((sum, job) => sum + (findUploadedArchive(view, job)?.size ?? 0), 0);
}

/** Returns the entries to write after any outcome of a job. They are empty unless it retains an uploaded archive. */
export function buildArchiveReleaseDrafts(view: AccountView, job: JobRecord): DraftLogEntry[] {
  if (findUploadedArchive(view, job) === undefined) return [];
  return [createDraftEntry('upload.carried', { id: getArchiveRecordId(job.id), file: null })];
}

function findUploadedArchive(view: AccountView, job: JobRecord): BlobRef | undefined {
  const file = isHistoryImportJob(job) ? view.get('upload', getArchiveRecordId(job.id))?.file : undefined;
  return file?.blob === undefined ? undefined : { blob: file.blob, size: file.offset };
}

function getArchiveRecordId(job: string): string {
  return job + deriveEntityId(job, 'archive');
}

/** Records an import that was completed within its request. */
export function buildHistoryImportJobDrafts(
  id: string,
  history: string,
  now: number,
  executor: string,
): DraftLogEntry[] {
  return buildFinishedJobDrafts({ id, tool: IMPORT_HISTORY_TOOL_ID, history, params: {}, createdAt: now }, executor);
}

export function buildFinishedJobDrafts(
  job: Pick<LogEntryPayload<'job.submitted'>, 'id' | 'tool' | 'history' | 'params' | 'createdAt'>,
  executor: string,
): DraftLogEntry[] {
  const { id, createdAt: now } = job;
  return [
    createDraftEntry('job.submitted', { ...job, toolVersion: '1', inputs: {}, outputs: {} }),
    createDraftEntry(
      'job.outcome',
      buildSuccessfulOutcome({ id, epoch: 0, attempt: 1, executor, startedAt: now, endedAt: now }),
    ),
  ];
}

export type ImportRunIdentity = Pick<JobOutcome, 'id' | 'epoch' | 'attempt' | 'executor' | 'startedAt' | 'endedAt'>;

export function buildSuccessfulOutcome(run: ImportRunIdentity): JobOutcome {
  return { ...run, state: 'ok', exitCode: 0, commandLine: '', stdout: '', stderr: '', outputs: {} };
}
