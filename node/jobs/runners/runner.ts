/**
 * This folder starts the processes of a run: on this machine or in a cluster, directly or in a sandbox or container.
 *
 * This file defines the runner interface. A runner starts a run's supervisor and tracks it by an id that survives node
 * restarts. The tool's exit status is in the run's marker files, which the collector reads.
 */
import type { JobFailureReason } from '../destination.js';
import type { JobRunSpec } from '../run-spec.js';
import type { JobLaunchCommand } from './start.js';

export type JobProcessState =
  /** The run has not started. `why` is a clause for the job's owner. */
  | { is: 'queued'; why: string }
  | { is: 'running' }
  /**
   * The run no longer exists. `failure` is set if a retry would fail in the same way. `isUnsuccessful` overrides an exit
   * code of 0, and `isInterrupted` any exit code.
   */
  | { is: 'gone'; why: string; failure?: JobFailureReason; isUnsuccessful?: boolean; isInterrupted?: boolean };

export interface JobRunnerStartContext {
  signal: AbortSignal;
  /** Reports why the start of the job's run is delayed. */
  tell(why: string): void;
}

export interface JobRunner {
  /**
   * Starts a run and resolves with its id, which is also saved in the run's state. Rejects with a user-facing message.
   */
  start(spec: JobRunSpec, start: JobLaunchCommand, starting: JobRunnerStartContext): Promise<string>;
  /** Returns the id of a run that another process started, or undefined if it never started. */
  find(spec: JobRunSpec, starting: JobRunnerStartContext): Promise<string | undefined>;
  /** Returns the run's state. `isDone` says that its supervisor has finished, so that the final state is due. */
  state(spec: JobRunSpec, id: string, isDone?: boolean): Promise<JobProcessState>;
  /** Resolves when the run's state or marker files should be checked again. */
  changed(spec: JobRunSpec, id: string): Promise<void>;
  /** Speeds up or enforces a cancellation. The stop marker is already written, and stops the run within a second. */
  cancel(spec: JobRunSpec, id: string): void;
  /** Cleans up after a finished run, and kills any remaining processes. */
  release(spec: JobRunSpec, id: string): Promise<void>;
  /** Releases the runner's resources when this process exits. Runs keep going. */
  close(): void;
}
