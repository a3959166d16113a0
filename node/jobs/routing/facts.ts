/** What routing is told about a job, and what it answers. Plain data. */
import type { JsonObject } from '../../../protocol/account/entry.js';
import type { Destination, Failure } from '../destination.js';

export interface JobFacts {
  job: string;
  /** `classes`: those of job_conf's `tools` that the id does not tell, such as `user_defined`. */
  tool: { id: string; version: string; classes?: readonly string[] | undefined };
  /** A visitor has an empty `email`. */
  user: { id: string; email: string; name: string; roles: readonly string[]; groups: readonly string[] };
  inputBytes: number;
  params: JsonObject;
  resubmitted?: Resubmitted | undefined;
}

export type Ended = { failure: Failure; secondsRunning: number; secondsSinceQueued: number };

/** Stored with the job. */
export type Resubmitted = {
  count: number;
  /** Where it goes instead of where its tool would send it. */
  environment?: string;
  /** The end about which a condition could not be evaluated: the job waits until the files are mended. */
  undecided?: Ended;
};

export type Route = (
  | { is: 'placed'; destination: Destination }
  | { is: 'waits'; reason: string }
  | { is: 'fails'; reason: string }
) & { steps: string[] };

export interface RoutingDefaults {
  cores: number;
  memoryMb: number | null;
  walltimeMs: number | null;
}
