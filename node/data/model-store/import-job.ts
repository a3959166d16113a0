/** Records imports and exports as finished jobs. They complete within the request, but clients poll for a job. */
import { createDraftEntry, type JobOutcome, type LogEntryPayload } from '../../../protocol/account/entries.js';
import type { DraftLogEntry } from '../../../protocol/account/entry.js';

export const IMPORT_HISTORY_TOOL_ID = '__IMPORT_HISTORY__';
export const EXPORT_HISTORY_TOOL_ID = '__EXPORT_HISTORY__';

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
  const outcome: JobOutcome = {
    id,
    epoch: 0,
    attempt: 1,
    state: 'ok',
    executor,
    exitCode: 0,
    commandLine: '',
    stdout: '',
    stderr: '',
    startedAt: now,
    endedAt: now,
    outputs: {},
  };
  return [
    createDraftEntry('job.submitted', { ...job, toolVersion: '1', inputs: {}, outputs: {} }),
    createDraftEntry('job.outcome', outcome),
  ];
}
