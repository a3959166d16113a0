/** Errors in reading a Galaxy server's configuration and database. None contains a password or a row's text. */
import { defineErrors } from '../../../protocol/runtime/errors.js';

export const galaxySourceErrors = defineErrors('galaxy-source', {
  'bad-configuration': {
    kind: 'bad-request',
    say: "Galaxy's configuration {file} cannot be used: {reason}.",
    mend: 'Name the galaxy.yml that the server runs with, and run the command as a user who can read it.',
  },
  'no-packages': {
    kind: 'bad-request',
    say: "{folder} is not a Python environment with Galaxy's packages.",
    mend: "Give --virtualenv the folder that has lib/python3…/site-packages/galaxy, and let the node's user read it. For a source tree, give --root instead.",
  },
  'bad-database-url': {
    kind: 'bad-request',
    say: "The address of Galaxy's database cannot be used: {reason}.",
    mend: 'Write it as postgresql://USER@HOST/NAME or sqlite:////PATH. Put a password into PGPASSWORD or ~/.pgpass.',
  },
  unreachable: {
    kind: 'unavailable',
    say: "Galaxy's database {database} cannot be opened: {reason}.",
    mend: 'Check its address, and that this user may read it. Put a password into PGPASSWORD or ~/.pgpass.',
  },
  'always-changing': {
    kind: 'unavailable',
    say: "Galaxy's database {database} changed during each of {attempts} attempts to copy it.",
    mend: 'Run the command again when Galaxy is less busy, or stop Galaxy.',
  },
  'query-failed': {
    kind: 'unavailable',
    say: "Galaxy's database {database} failed to answer a query: {reason}.",
    mend: 'Check the database, and run the command again. It continues where it stopped.',
  },
  unreadable: {
    kind: 'corrupt',
    say: "Galaxy's database {database} cannot return some rows: {reason}.",
    mend: 'Repair or remove those rows, and run the command again.',
  },
  'unknown-schema': {
    isList: true,
    kind: 'not-implemented',
    say: "The schema of Galaxy's database is unknown to this version: {schema}.",
    mend: '{remedy}',
  },
});
