/** Records imports and exports as finished jobs. They complete within the request, but clients poll for a job. */
import { draftOf, type EntryPayload, type JobOutcome } from '../../../protocol/account/entries.js';
import type { Draft } from '../../../protocol/account/entry.js';

export const IMPORT_TOOL = '__IMPORT_HISTORY__';
export const EXPORT_TOOL = '__EXPORT_HISTORY__';

export function importJob(id: string, history: string, now: number, executor: string): Draft[] {
  return finishedJob({ id, tool: IMPORT_TOOL, history, params: {}, createdAt: now }, executor);
}

export function finishedJob(
  job: Pick<EntryPayload<'job.submitted'>, 'id' | 'tool' | 'history' | 'params' | 'createdAt'>,
  executor: string,
): Draft[] {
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
    draftOf('job.submitted', { ...job, toolVersion: '1', inputs: {}, outputs: {} }),
    draftOf('job.outcome', outcome),
  ];
}
