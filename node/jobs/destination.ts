/** Where a job goes and what it gets there, as the administrator's rules decide it (routing/). Plain data. */

export interface Destination {
  /** The administrator's name for it: an environment of job_conf, a destination of TPV. */
  environment: string;
  runner: 'local' | 'slurm';
  cores: number;
  /** null: nobody has said it, so the job is held to no figure of its own. */
  memoryMb: number | null;
  gpus: number;
  /** null: none. */
  walltimeMs: number | null;
  /** What each output may grow to; null: no bound. */
  outputBytesMax: number | null;
  /** Variables of the tool. */
  env: Record<string, string>;
  /** Shell text that is read before the tool: `file` and `execute` of an `env` list. */
  setUp?: string;
  /** Further arguments of the batch system's command, word by word. */
  submitArguments: string[];
  claim: Claim;
}

/** How a job stands in the queue against the others. */
export interface Claim {
  /** Among the jobs of one account the higher goes first. */
  priority: number;
  /** The account's share against the others of its group; without a group, against groups and other such accounts. */
  weight: number;
  group?: { name: string; weight: number } | undefined;
  /** It starts only while each of them has room. */
  limits: readonly JobLimit[];
}

/** At most `max` jobs with this `key` run at a time. */
export interface JobLimit {
  key: string;
  max: number;
  /** For the job's owner, as a clause: "each user may run 4 jobs at a time". */
  say: string;
}

/** Why a run ended badly, in the words of Galaxy's `resubmit` conditions. */
export type Failure = 'memory_limit_reached' | 'walltime_reached' | 'tool_detected_failure' | 'unknown_error';
