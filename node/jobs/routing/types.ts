/** The input and result types of job routing. */
import type { JsonObject } from '../../../protocol/account/entry.js';
import type { DataTables } from '../../toolbox/data-tables/data-tables.js';
import type { JobDestination, JobFailureReason } from '../destination.js';

export interface JobRoutingInput {
  job: string;
  /**
   * The job's tool. `classes` lists job_conf tool classes that cannot be derived from the id or the type.
   * `type` is Galaxy's `tool_type`.
   */
  tool: { id: string; version: string; type?: string | undefined; classes?: readonly string[] | undefined };
  /** The job's owner. An anonymous user has an empty `email`. */
  user: {
    id: string;
    email: string;
    name: string;
    roles: readonly string[];
    groups: readonly string[];
    isAdmin?: boolean;
  };
  inputBytes: number;
  params: JsonObject;
  resubmitted?: ResubmissionState | undefined;
  /** The cores that a borrowed job needs. It gets them unless a rule sets its cores; TPV always does. */
  cores?: number | undefined;
  /** The threads that the tool gets on this machine, unless a rule sets its cores. */
  threads?: number | undefined;
  /** Lists the input datasets. Called only if a rule reads them. */
  datasets?: () => readonly JobRoutingDataset[];
  historyTags?: readonly string[] | undefined;
  tables?: Pick<DataTables, 'table'> | undefined;
}

export interface JobRoutingDataset {
  id: string;
  /** The path of the parameter that the dataset was given to, such as `reference|file`. */
  parameter: string;
  extension: string;
  bytes: number;
}

export type JobFailureReasonAndTiming = {
  failure: JobFailureReason;
  secondsRunning: number;
  secondsSinceQueued: number;
};

/** A job's resubmission state, stored with the job. */
export type ResubmissionState = {
  count: number;
  /** The environment to resubmit to, overriding the one that the tool is mapped to. */
  environment?: string;
  /**
   * The failure for which a resubmit condition could not be evaluated. The job waits until the routing files are fixed.
   */
  undecided?: JobFailureReasonAndTiming;
};

export type JobRoutingResult = (
  | { is: 'placed'; destination: JobDestination }
  | { is: 'waits'; reason: string }
  | { is: 'fails'; reason: string }
) & { steps: string[] };

export interface JobRoutingDefaults {
  cores: number;
  memoryMb: number | null;
  walltimeMs: number | null;
  /** Whether `jobs.offload` is off, so that no job can go to another institution. */
  isOffloadOff?: boolean;
}
