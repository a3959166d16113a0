/** An import is done when it is answered; clients that wait for it as for a job find one that has ended. */
import { draftOf, type JobOutcome } from '../../../protocol/account/entries.js';
import type { Draft } from '../../../protocol/account/entry.js';

export const IMPORT_TOOL = '__IMPORT_HISTORY__';

export function importJob(id: string, history: string, now: number, executor: string): Draft[] {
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
  const submitted = { id, tool: IMPORT_TOOL, toolVersion: '1', history, params: {}, inputs: {}, outputs: {} };
  return [draftOf('job.submitted', { ...submitted, createdAt: now }), draftOf('job.outcome', outcome)];
}
