/** What can go wrong with histories and with lists of a user's things. */
import { defineErrors } from '../../../protocol/runtime/errors.js';

export const historyErrors = defineErrors('histories', {
  'not-found': {
    kind: 'not-found',
    say: 'There is no history with id {id} here.',
    mend: 'Check the id; a purged history cannot be opened again.',
  },
  'not-accessible': {
    kind: 'forbidden',
    say: 'History is not accessible by user.',
    mend: 'If you were sent a link to it, open that link first. Otherwise ask its owner to share it.',
  },
  'not-owner': { kind: 'not-owner', say: 'You do not own this history.', mend: 'Import a copy and change that.' },
  'too-many-shares': {
    kind: 'bad-request',
    say: 'A history is shared with at most {max} users by name.',
    mend: 'Share it by its link, or publish it.',
  },
  'too-many-datasets': {
    kind: 'bad-request',
    say: 'More than {max} datasets are not changed at once.',
    mend: 'Do it history by history.',
  },
  purged: {
    kind: 'conflict',
    say: 'The history "{name}" was purged.',
    mend: 'Purged histories cannot be changed or brought back.',
  },
  immutable: {
    kind: 'forbidden',
    say: 'The history "{name}" is {state} and cannot be changed.',
    mend: 'Restore an archived history first; a purged one stays as it is.',
  },
  'already-archived': { kind: 'conflict', say: 'The history "{name}" is archived already.', mend: '' },
  deleted: {
    kind: 'conflict',
    say: 'The history "{name}" is deleted.',
    mend: 'Undelete it first, or choose another history.',
  },
  'too-large': {
    kind: 'bad-request',
    say: 'The history "{name}" has more than {max} datasets and is not copied at once.',
    mend: 'Copy its datasets in parts.',
  },
  'bad-slug': {
    kind: 'bad-request',
    say: 'The address "{slug}" cannot be used.',
    mend: 'Use lower-case letters, digits and single hyphens.',
  },
  'slug-conflict': {
    kind: 'conflict',
    say: 'The address "{slug}" is used by another {kind} of yours.',
    mend: 'Choose another.',
  },
  'slug-taken': {
    kind: 'conflict',
    say: 'The address "{slug}" is used by another of your histories.',
    mend: 'Choose another.',
  },
  'bad-filter': {
    kind: 'bad-request',
    say: 'The filter {filter} cannot be used: {reason}.',
    mend: 'Filters are pairs of q=FIELD-OPERATION and qv=VALUE.',
  },
  'no-export': {
    kind: 'not-found',
    say: 'There is no file {id} to download.',
    mend: 'Export the history or the collection again.',
  },
  'not-writable': {
    kind: 'bad-request',
    say: 'Nothing can be written to {place}: the file sources of this node are only read.',
    mend: 'Download the archive instead.',
  },
  'bad-archive': {
    kind: 'bad-request',
    say: 'This is no archive of a history: {reason}.',
    mend: 'Take a file that "Export History" of a Galaxy server made.',
  },
  'bad-order': { kind: 'bad-request', say: 'Things cannot be ordered by {order}.', mend: 'Known orders: {known}.' },
});
