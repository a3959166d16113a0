/** Errors of prepared downloads and of exports to file sources. */
import { defineErrors } from '../../../protocol/runtime/errors.js';

export const INTERNAL_EXPORT_ERROR = "An internal error occurred. Ask the administrator to check the node's log.";

export const exportErrors = defineErrors('exports', {
  'local-only': {
    kind: 'forbidden',
    say: 'Your account is local-only, so it cannot export to "{label}", which you added yourself.',
    mend: "Choose one of your institution's file sources.",
  },
  'other-place': {
    kind: 'conflict',
    say: 'Your account has moved to another institution, which cannot write to {uri}.',
    mend: 'Export again, to a file source that is offered now.',
  },
  'no-file-name': {
    kind: 'bad-request',
    say: '{uri} names a folder.',
    mend: 'Add the name of the file to write.',
  },
  'bad-name': {
    kind: 'bad-request',
    say: 'A file cannot be exported under the name "{name}": {reason}.',
    mend: 'Rename the dataset, or export it under a name that you enter.',
  },
  'too-many': {
    kind: 'too-many',
    say: 'You already have {max} unfinished exports.',
    mend: 'Wait until some of them have finished.',
  },
  moving: { kind: 'unavailable', say: 'The account is moving to another node.', mend: '' },
  'account-closed': { kind: 'forbidden', say: 'The account has been disabled.', mend: '' },
  unfinished: {
    kind: 'conflict',
    say: '{what} has not finished.',
    mend: 'Export again when it has.',
  },
  'run-stopped': {
    kind: 'conflict',
    say: 'The workflow run {state}.',
    mend: "To export its partial results, use the run's page.",
  },
  'no-data': {
    kind: 'conflict',
    say: '{what} cannot be exported: {reason}.',
    mend: '',
  },
  changed: {
    kind: 'conflict',
    say: 'This download is no longer available, because some of its data has been deleted, hidden, changed or closed to you since it was prepared.',
    mend: 'Export again to get what is there now.',
  },
  'maybe-changed': {
    kind: 'conflict',
    say: 'This download is no longer available, because data that it may have been prepared for has been deleted.',
    mend: 'Export again to get what is there now.',
  },
  'gave-up': {
    kind: 'conflict',
    say: 'The export failed {attempts} times: {reason}',
    mend: '',
    isList: true,
  },
  'cannot-archive': {
    kind: 'bad-request',
    say: 'The history cannot be archived with this export: {reason}.',
    mend: '{remedy}',
  },
});
