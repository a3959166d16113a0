/** The state of a job, from which the states of its datasets derive. node/jobs/job.ts shows the transitions. */
import type { JobRecord } from '../../../protocol/account/records.js';

export type JobState =
  | 'new'
  | 'waiting'
  | 'queued'
  | 'running'
  | 'ok'
  | 'error'
  | 'paused'
  | 'deleted'
  | 'failed'
  | 'stopped'
  | 'skipped';

export const TERMINAL: ReadonlySet<JobState> = new Set(['ok', 'error', 'deleted', 'failed', 'stopped', 'skipped']);

/** What this node knows of a job that it works on; gone after the outcome and after a restart. */
export interface LocalJobState {
  state: 'new' | 'waiting' | 'queued' | 'running' | 'paused';
  /** For people: "waiting for dataset 3", "second in the queue". */
  reason: string;
  /** Explains why the job is blocked; shown beside the job's datasets. */
  notice?: string;
}

export function jobState(job: JobRecord, local: LocalJobState | undefined): JobState {
  if (job.outcome) return job.outcome.state;
  if (job.cancelled) return 'deleted';
  return local?.state ?? (Object.keys(job.attempts).length > 0 ? 'queued' : 'new');
}

/** Whether the job uploads a user's files. */
export function isUpload({ tool }: { tool: string }): boolean {
  return tool === 'upload1' || tool === '__DATA_FETCH__';
}

/** Reports the states of the jobs that this node works on. */
export interface JobStateSource {
  local(job: string): LocalJobState | undefined;
  onChange(listener: (change: { account: string; job: string; state: JobState }) => void): () => void;
  /** Calls the listener when `local` stops knowing a job, with or without an outcome. */
  onForgotten?(listener: (gone: { account: string; job: string }) => void): () => void;
}
