import { defineErrors } from '../../runtime/errors.js';

export const usageStatisticsErrors = defineErrors('usage', {
  'bad-sql': {
    kind: 'bad-request',
    say: 'The query failed: {reason}.',
    mend: '`query --schema` lists the tables and their columns.',
  },
  'not-select': {
    kind: 'bad-request',
    say: 'A query must be one SELECT statement.',
    mend: 'The usage tables can only be read. Send one statement at a time.',
  },
  forbidden: {
    kind: 'forbidden',
    say: 'A query may not use {reason}.',
    mend: 'Queries can read only the usage tables, which `query --schema` lists.',
  },
  'too-slow': {
    kind: 'timeout',
    say: 'The query was stopped after {seconds} s.',
    mend: 'Query fewer days, or allow more time with --timeout.',
  },
  'too-big': {
    kind: 'too-large',
    say: 'The query needs more than {memoryMb} MB of memory.',
    mend: 'Query fewer days or columns, or allow more memory with --memory-mb.',
  },
  'no-such-report': {
    kind: 'not-found',
    say: 'There is no report "{name}".',
    mend: 'Choose one of these: {names}.',
  },
  'bad-days': {
    kind: 'bad-request',
    say: 'A report cannot cover {days} days.',
    mend: 'Give the number of days as a positive integer.',
  },
  busy: {
    kind: 'too-many',
    say: 'Too many reports are being generated.',
    mend: 'Try again in a moment.',
  },
  unreadable: {
    kind: 'corrupt',
    say: 'The usage records in {folder} cannot be read: {reason}.',
    mend: 'Check the permissions of that folder. If it is damaged, delete it; the running program rebuilds it.',
  },
  engine: {
    kind: 'unavailable',
    say: 'DuckDB exited without a result: {reason}.',
    mend: 'Check that the machine has free memory, and that the package @duckdb/node-api is installed for this platform.',
  },
});
