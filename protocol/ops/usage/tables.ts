/**
 * The tables of usage records. docs/USAGE.md, `query --schema`, the files on the disk and the types of the rows all follow from
 * this one definition. It imports nothing, because the process of DuckDB loads it at each start.
 */

/** Raised when the tables change, or the same log gives other rows: the files are then made anew from the log. */
export const USAGE_FORMAT = 1;

/** A TIMESTAMP is in milliseconds until DuckDB reads it. */
interface Values {
  VARCHAR: string;
  DATE: string;
  TIMESTAMP: number;
  BIGINT: number;
  DOUBLE: number;
  BOOLEAN: boolean;
}
export type ColumnType = keyof Values;

interface TableSpec {
  about: string;
  /** A name that stands in several tables has the same type in all of them. */
  columns: Record<string, readonly [type: ColumnType, about: string]>;
}

const USER = ['VARCHAR', 'The pseudonym of the user. It is NULL once the account is purged.'] as const;
const ID = ['VARCHAR', 'The pseudonym of this row.'] as const;

export const TABLES = {
  jobs: {
    about: 'One row for each job, from its submission on.',
    columns: {
      id: ['VARCHAR', 'The pseudonym of the job.'],
      day: ['DATE', 'The day of the submission.'],
      user_id: USER,
      tool: ['VARCHAR', 'The id of the tool. Every tool that a user wrote is called `(user tool)`.'],
      tool_version: ['VARCHAR', 'The version of the tool. It is NULL for a tool that a user wrote.'],
      node: ['VARCHAR', 'The name of the node that ran or ended the job. It is NULL while the job is queued.'],
      state: ['VARCHAR', '`queued`, `running`, `ok`, `error`, `cancelled`, `stopped` or `skipped`.'],
      failure: [
        'VARCHAR',
        'The kind of an error: `tool`, `memory`, `time`, `output`, `disk`, `signal`, `unable`, `not_started` or `other`.',
      ],
      attempts: ['BIGINT', 'How often the job was started.'],
      submitted_at: ['TIMESTAMP', 'When the job was accepted.'],
      started_at: ['TIMESTAMP', 'When its first attempt started.'],
      ended_at: ['TIMESTAMP', 'When it ended.'],
      wait_seconds: ['DOUBLE', 'The time from the submission to the first start. It includes waiting for inputs.'],
      run_seconds: ['DOUBLE', 'The run time of the attempt that ended the job.'],
      cores: ['BIGINT', 'The cores that the job was given.'],
      memory_mb: ['BIGINT', 'The memory that the job was given, in MB.'],
      bytes_in: ['BIGINT', 'The size of its input datasets. It is known when the job has ended.'],
      bytes_out: ['BIGINT', 'The size of its output datasets, with those that were discovered after the run.'],
      is_cached: ['BOOLEAN', 'The job took the result of an earlier one and did not run.'],
      in_workflow: ['BOOLEAN', 'The job is a step of a workflow.'],
      workflow_run_id: ['VARCHAR', 'The `id` of its row in `workflow_runs`.'],
    },
  },
  storage: {
    about: 'One row when a dataset is made, and one when it is purged. The failed output of a job counts too.',
    columns: {
      id: ID,
      day: ['DATE', 'The day of the event.'],
      user_id: USER,
      event: ['VARCHAR', '`made` or `purged`.'],
      happened_at: ['TIMESTAMP', 'When the dataset appeared in its history, or was purged.'],
      datatype: ['VARCHAR', 'The datatype that it was made with, or `(other)` if that does not look like one.'],
      bytes: ['BIGINT', 'Its size. A link to a file of the node has 0.'],
      is_copy: ['BOOLEAN', 'It shares its bytes with another dataset and takes no room of its own.'],
    },
  },
  accounts: {
    about: 'One row when an account is made, and one when it is purged.',
    columns: {
      id: ID,
      day: ['DATE', 'The day of the event.'],
      user_id: USER,
      event: ['VARCHAR', '`made` or `purged`.'],
      happened_at: ['TIMESTAMP', 'When the account was made or purged.'],
      is_visitor: ['BOOLEAN', 'Its user has not signed up.'],
    },
  },
  workflow_runs: {
    about: 'One row for each run of a workflow. A subworkflow is part of the run around it.',
    columns: {
      id: ['VARCHAR', 'The pseudonym of the run.'],
      day: ['DATE', 'The day of the submission.'],
      user_id: USER,
      workflow_id: ['VARCHAR', 'The pseudonym of the workflow.'],
      steps: ['BIGINT', 'The steps of the workflow, with its inputs.'],
      state: ['VARCHAR', '`scheduling`, `scheduled` (every step has its jobs), `cancelled` or `failed`.'],
      submitted_at: ['TIMESTAMP', 'When the run was accepted.'],
      ended_at: ['TIMESTAMP', 'When its scheduling ended. Its jobs may end later.'],
    },
  },
} as const satisfies Record<string, TableSpec>;

export type TableName = keyof typeof TABLES;
export const TABLE_NAMES = Object.keys(TABLES) as TableName[];

type Columns<T extends TableName> = (typeof TABLES)[T]['columns'];
export type RowOf<T extends TableName> = { id: string; day: string } & {
  [C in keyof Columns<T>]: Columns<T>[C] extends readonly [infer Type extends ColumnType, string]
    ? Values[Type] | null
    : never;
};

/** A row as it is from here on. It takes the place of the row with the same id, so to write it twice changes nothing. */
export type Change = {
  id: string;
  day: string;
  table: TableName;
  /** An earlier form of the row may lie under another day. */
  moved?: boolean;
  /** There is no such row any more. */
  gone?: boolean;
};

export function columnsOf(table: TableName): { name: string; type: ColumnType; about: string }[] {
  const { columns }: TableSpec = TABLES[table];
  return Object.entries(columns).map(([name, [type, about]]) => ({ name, type, about }));
}

const DAY_MS = 86_400_000;

/** YYYY-MM-DD, in UTC. */
export function dayOf(ms: number): string {
  return new Date(ms).toISOString().slice(0, 10);
}

/** The first of the last `days` days, of which today is one. For all days it is a text that sorts before every day. */
export function firstDay(nowMs: number, days: number | null): string {
  return days === null ? '' : dayOf(Math.max(0, nowMs - (days - 1) * DAY_MS));
}
