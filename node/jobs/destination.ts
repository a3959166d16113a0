/** Where a job runs and which resources it gets, as decided by the administrator's rules (see routing/). */
import type { BatchSystemId } from './batch-systems.js';

export interface JobDestination {
  /** The administrator's name for the destination: a job_conf environment or a TPV destination. */
  environment: string;
  runner: 'local' | BatchSystemId;
  /** The institution at which the job must run, with at least these resources. `runner` then has no meaning. */
  institution?: string;
  cores: number;
  /**
   * Set if `cores` is only the default number of threads, which can share fewer cores. The job then takes at most this
   * many slots.
   */
  sharedCores?: number | undefined;
  /** Memory for the job, or null if no rule sets it. The job then has no memory limit of its own. */
  memoryMb: number | null;
  /** The memory that the tool is told of, if that is not its limit. */
  announcedMemoryMb?: number | undefined;
  gpus: number;
  /** Maximum run time, or null for no limit. */
  walltimeMs: number | null;
  /** Maximum size of each output, or null for no limit. */
  outputBytesMax: number | null;
  /** Environment variables for the tool. */
  env: Record<string, string>;
  /** Shell code to run before the tool, from the `file` and `execute` items of an `env` list. */
  setUp?: string;
  /** Extra arguments for the batch system's submit command. */
  submitArguments: string[];
  /** Whether the batch system's jobs run without isolation, as those that call `srun` must. */
  isUnisolated?: boolean;
  /** Extra arguments as written: `docker` for Docker and Podman, `singularity` for Singularity and Apptainer. */
  engineArguments?: { docker: string; singularity: string };
  claim: JobQueuePriorityAndLimits;
}

/** Formats the error of a job that is routed to another institution but can never go there. `why` is a clause. */
export function formatUnlendableJobMessage(institution: string, why: string): string {
  return `The routing rules send this job to ${institution}, but it cannot be sent: ${why.replace(/\.$/, '')}. Ask the administrator to route it to another destination.`;
}

/** A job's priority, fair-share weight and concurrency limits in the queue. */
export interface JobQueuePriorityAndLimits {
  /** Orders the jobs of one account. A higher value starts first. */
  priority: number;
  /** The account's fair-share weight within its group or, without a group, against groups and ungrouped accounts. */
  weight: number;
  group?: { name: string; weight: number } | undefined;
  /** Concurrency limits. The job starts only if none of them has been reached. */
  limits: readonly JobConcurrencyLimit[];
}

/** At most `max` jobs with this `key` run at a time. */
export interface JobConcurrencyLimit {
  key: string;
  max: number;
  /** Describes the limit to the job's owner, as a clause: "each user may run 4 jobs at a time". */
  say: string;
}

/** Why a run failed, named as in Galaxy's `resubmit` conditions. */
export type JobFailureReason = 'memory_limit_reached' | 'walltime_reached' | 'tool_detected_failure' | 'unknown_error';
