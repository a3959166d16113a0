/**
 * The tables of usage records. docs/operate/usage.md, `query --schema`, the files on the disk and the types of the rows
 * all follow from this one definition. It imports nothing, because the process of DuckDB loads it at each start.
 */

/**
 * Version of the usage files. Increase it when the tables or the row derivation change, to force a rebuild from the
 * logs.
 */
export const USAGE_FILE_FORMAT_VERSION = 2;

/** The JavaScript type of each column type. A TIMESTAMP is in Unix milliseconds. */
interface Values {
  VARCHAR: string;
  DATE: string;
  TIMESTAMP: number;
  BIGINT: number;
  DOUBLE: number;
  BOOLEAN: boolean;
}
export type UsageColumnType = keyof Values;

interface TableSpec {
  about: string;
  /** Column name → type and description. A name used in several tables must have the same type in each. */
  columns: Record<string, readonly [type: UsageColumnType, about: string]>;
}

const USER = ['VARCHAR', 'The pseudonym of the user. It is NULL once the account is purged.'] as const;
const ID = ['VARCHAR', 'The pseudonym of this row.'] as const;

export const USAGE_STATISTICS_TABLES = {
  jobs: {
    about: 'One row for each submitted job.',
    columns: {
      id: ['VARCHAR', 'The pseudonym of the job.'],
      day: ['DATE', 'The day of the submission.'],
      user_id: USER,
      tool: ['VARCHAR', 'The id of the tool. All user-defined tools appear as `(user tool)`.'],
      tool_version: ['VARCHAR', 'The version of the tool. It is NULL for a user-defined tool.'],
      node: ['VARCHAR', 'The name of the node that ran or ended the job. It is NULL while the job is queued.'],
      state: ['VARCHAR', '`queued`, `running`, `ok`, `error`, `cancelled`, `stopped` or `skipped`.'],
      failure: [
        'VARCHAR',
        'The kind of an error: `tool`, `memory`, `time`, `output`, `disk`, `signal`, `unable`, `not_started` or `other`.',
      ],
      attempts: ['BIGINT', 'The number of times that the job was started.'],
      submitted_at: ['TIMESTAMP', 'When the job was accepted.'],
      started_at: ['TIMESTAMP', "When the job's first attempt started."],
      ended_at: ['TIMESTAMP', 'When the job finished.'],
      wait_seconds: ['DOUBLE', 'The time from the submission to the first start. It includes waiting for inputs.'],
      run_seconds: ['DOUBLE', "The run time of the job's final attempt."],
      cores: ['BIGINT', 'The cores that the job was given.'],
      memory_mb: ['BIGINT', 'The memory that the job was given, in MB.'],
      bytes_in: ['BIGINT', "The total size of the job's input datasets. It is set when the job finishes."],
      bytes_out: ['BIGINT', "The total size of the job's output datasets, including discovered ones."],
      is_cached: ['BOOLEAN', 'Whether the job reused the result of an earlier job instead of running.'],
      in_workflow: ['BOOLEAN', 'Whether the job is a step of a workflow.'],
      workflow_run_id: ['VARCHAR', "The `id` of the job's workflow run in `workflow_runs`."],
      institution: ['VARCHAR', "The institution of the job's owner, whose node created the account."],
      by_volunteer: ['BOOLEAN', 'Whether a volunteer of `node` ran the job, and its result did not fail a check.'],
    },
  },
  storage: {
    about: 'One row when a dataset is created, and one when it is purged. Outputs of failed jobs are included.',
    columns: {
      id: ID,
      day: ['DATE', 'The day of the event.'],
      user_id: USER,
      event: ['VARCHAR', '`made` or `purged`.'],
      happened_at: ['TIMESTAMP', 'When the dataset appeared in its history, or was purged.'],
      datatype: ['VARCHAR', "The dataset's original datatype, or `(other)` if that is not a valid datatype name."],
      bytes: ['BIGINT', 'The size of the dataset. It is 0 for a link to a file on the node.'],
      is_copy: ['BOOLEAN', 'Whether the dataset shares its content with another one and uses no extra storage.'],
    },
  },
  accounts: {
    about: 'One row when an account is created, and one when it is purged.',
    columns: {
      id: ID,
      day: ['DATE', 'The day of the event.'],
      user_id: USER,
      event: ['VARCHAR', '`made` or `purged`.'],
      happened_at: ['TIMESTAMP', 'When the account was created or purged.'],
      is_visitor: ['BOOLEAN', 'Whether the account belongs to an anonymous user.'],
    },
  },
  workflow_runs: {
    about: 'One row for each workflow run. A subworkflow counts as part of its parent run.',
    columns: {
      id: ['VARCHAR', 'The pseudonym of the run.'],
      day: ['DATE', 'The day of the submission.'],
      user_id: USER,
      workflow_id: ['VARCHAR', 'The pseudonym of the workflow.'],
      steps: ['BIGINT', 'The number of steps in the workflow, including input steps.'],
      state: ['VARCHAR', '`scheduling`, `scheduled` (every step has its jobs), `cancelled` or `failed`.'],
      submitted_at: ['TIMESTAMP', 'When the run was accepted.'],
      ended_at: ['TIMESTAMP', 'When scheduling of the run finished. Its jobs may finish later.'],
    },
  },
} as const satisfies Record<string, TableSpec>;

export type UsageTableName = keyof typeof USAGE_STATISTICS_TABLES;
export const USAGE_TABLE_NAMES = Object.keys(USAGE_STATISTICS_TABLES) as UsageTableName[];

type Columns<T extends UsageTableName> = (typeof USAGE_STATISTICS_TABLES)[T]['columns'];
export type UsageRow<T extends UsageTableName> = { id: string; day: string } & {
  [C in keyof Columns<T>]: Columns<T>[C] extends readonly [infer Type extends UsageColumnType, string]
    ? Values[Type] | null
    : never;
};

/** The new version of a usage row. It replaces the row with the same id, so writing it is idempotent. */
export type UsageStatisticsRowUpsert = {
  id: string;
  day: string;
  table: UsageTableName;
  /** Whether an earlier version of this usage row may be stored under a different `day`. */
  moved?: boolean;
  /** Whether the usage row is deleted. */
  gone?: boolean;
};

export function getUsageColumns(table: UsageTableName): { name: string; type: UsageColumnType; about: string }[] {
  const { columns }: TableSpec = USAGE_STATISTICS_TABLES[table];
  return Object.entries(columns).map(([name, [type, about]]) => ({ name, type, about }));
}

const DAY_MS = 86_400_000;

/** Formats a time as YYYY-MM-DD in UTC. */
export function toUtcDateString(ms: number): string {
  return new Date(ms).toISOString().slice(0, 10);
}

/**
 * Returns the first date of the last `days` days, including today. For null, returns '', which sorts before every date.
 */
export function firstDayOfRecentPeriod(nowMs: number, days: number | null): string {
  return days === null ? '' : toUtcDateString(Math.max(0, nowMs - (days - 1) * DAY_MS));
}
