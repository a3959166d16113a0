/**
 * A way of running jobs. A runner starts a run's supervisor somewhere and knows it by an id that outlasts every process of the
 * node. How the tool ended is not its business: that is in the run's marks, for the collector.
 */
import type { Failure } from '../destination.js';
import type { RunSpec } from '../run-spec.js';
import type { Start } from './start.js';

export type RunState =
  /** `why`: a clause for the job's owner. */
  | { is: 'queued'; why: string }
  | { is: 'running' }
  /** With `failure` another attempt would end the same way. */
  | { is: 'gone'; why: string; failure?: Failure };

export interface Starting {
  signal: AbortSignal;
  /** Why it takes long. */
  tell(why: string): void;
}

export interface Runner {
  /** Resolves with the run's id, which is in its state by then. Rejects with a plain sentence when it is refused. */
  start(spec: RunSpec, start: Start, starting: Starting): Promise<string>;
  /** The id of a run that another process has started; undefined when it never began. */
  find(spec: RunSpec, starting: Starting): Promise<string | undefined>;
  state(spec: RunSpec, id: string): Promise<RunState>;
  /** Resolves when the state or the marks are worth another look. */
  changed(spec: RunSpec, id: string): Promise<void>;
  /** The run is marked as stopped already, which ends it within a second; this makes it sooner, or sure. */
  cancel(spec: RunSpec, id: string): void;
  /** The run has ended: nothing of it goes on after this. */
  release(spec: RunSpec, id: string): Promise<void>;
  /** This process ends. Its runs do not. */
  close(): void;
}
