/** The state of a job, from which the states of its datasets derive. node/jobs/job.ts shows the transitions. */
import type { RecordGrouping } from '../../../protocol/account/record-groups.js';
import type { JobRecord } from '../../../protocol/account/records.js';

export type JobState =
  'new' | 'waiting' | 'queued' | 'running' | 'ok' | 'error' | 'paused' | 'deleted' | 'failed' | 'stopped' | 'skipped';

export const TERMINAL_JOB_STATES: ReadonlySet<JobState> = new Set([
  'ok',
  'error',
  'deleted',
  'failed',
  'stopped',
  'skipped',
]);

/** In-memory state of a job that this node is processing. Discarded when the job finishes or the node restarts. */
export interface InMemoryActiveJobState {
  state: 'new' | 'waiting' | 'queued' | 'running' | 'paused';
  /** Human-readable reason for the state, such as "waiting for dataset 3". */
  reason: string;
  /** Explains why the job is blocked; shown beside the job's datasets. */
  notice?: string;
}

export function getJobState(job: JobRecord, local: InMemoryActiveJobState | undefined): JobState {
  if (job.outcome) return job.outcome.state;
  if (job.cancelled) return 'deleted';
  return local?.state ?? (Object.keys(job.attempts).length > 0 ? 'queued' : 'new');
}

/** Returns a grouping of the unfinished jobs that are not cancelled. It never reads a finished job. */
export function groupOpenJobsBy(keyOf: (job: JobRecord) => string | undefined): RecordGrouping<'job'> {
  return {
    kind: 'job',
    keyOf: (job) => (job.outcome || job.cancelled ? undefined : keyOf(job)),
    keyOfEntry: ({ open }) => (open ? null : undefined),
  };
}

/** Whether the job uploads a user's files. */
export function isUploadJob({ tool }: { tool: string }): boolean {
  return tool === 'upload1' || tool === '__DATA_FETCH__';
}

/** Reports the states of the jobs that this node works on. */
export interface JobStateSource {
  local(job: string): InMemoryActiveJobState | undefined;
  onChange(listener: (change: { account: string; job: string; state: JobState }) => void): () => void;
  /** Calls the listener when this node stops tracking a job, with or without an outcome. */
  onForgotten?(listener: (gone: { account: string; job: string }) => void): () => void;
}
