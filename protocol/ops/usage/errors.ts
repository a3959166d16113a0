import { defineErrors } from '../../runtime/errors.js';

export const usageErrors = defineErrors('usage', {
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
    mend: 'It can read the usage tables only; `query --schema` lists them.',
  },
  'too-slow': {
    kind: 'timeout',
    say: 'The query was stopped after {seconds} s.',
    mend: 'Ask for fewer days, or allow more time with --timeout.',
  },
  'too-big': {
    kind: 'too-large',
    say: 'The query needs more than {memoryMb} MB of memory.',
    mend: 'Ask for fewer days or columns, or allow more with --memory-mb.',
  },
  'no-such-report': {
    kind: 'not-found',
    say: 'There is no report "{name}".',
    mend: 'Choose one of these: {names}.',
  },
  'bad-days': {
    kind: 'bad-request',
    say: 'A report cannot cover {days} days.',
    mend: 'Name a whole number above 0.',
  },
  busy: {
    kind: 'too-many',
    say: 'Too many reports are being made.',
    mend: 'Ask again in a moment.',
  },
  unreadable: {
    kind: 'corrupt',
    say: 'The usage records in {folder} cannot be read: {reason}.',
    mend: 'Check the permissions of that folder. If it is damaged, remove it: the running program makes it anew.',
  },
  engine: {
    kind: 'unavailable',
    say: 'DuckDB ended without an answer: {reason}.',
    mend: 'Check that the machine has free memory, and that the package @duckdb/node-api is installed for it.',
  },
});
