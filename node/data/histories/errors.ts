/** Error definitions for histories and for list queries. */
import { defineErrors } from '../../../protocol/runtime/errors.js';

export const historyErrors = defineErrors('histories', {
  'not-found': {
    kind: 'not-found',
    say: 'There is no history with id {id} on this node.',
    mend: 'Check the id; a purged history cannot be opened again.',
  },
  'not-accessible': {
    kind: 'forbidden',
    say: 'History is not accessible by user.',
    mend: 'If you were sent a link to the history, open that link first. Otherwise ask its owner to share it.',
  },
  'not-owner': {
    kind: 'not-owner',
    say: 'You do not own this history.',
    mend: 'Import a copy of the history and change the copy.',
  },
  'too-many-shares': {
    kind: 'bad-request',
    say: 'A history can be shared with at most {max} individual users.',
    mend: 'Make the history accessible by link, or publish it.',
  },
  'too-many-datasets': {
    kind: 'bad-request',
    say: 'Cannot change more than {max} datasets in one request.',
    mend: 'Change one history at a time.',
  },
  purged: {
    kind: 'conflict',
    say: 'The history "{name}" was purged.',
    mend: 'Purged histories cannot be changed or restored.',
  },
  immutable: {
    kind: 'forbidden',
    say: 'The history "{name}" is {state} and cannot be changed.',
    mend: 'If the history is archived, unarchive it first. A purged history cannot be restored.',
  },
  'already-archived': { kind: 'conflict', say: 'The history "{name}" is already archived.', mend: '' },
  deleted: {
    kind: 'conflict',
    say: 'The history "{name}" is deleted.',
    mend: 'Undelete the history first, or choose another one.',
  },
  'too-large': {
    kind: 'bad-request',
    say: 'The history "{name}" is too large to copy: it has more than {max} datasets.',
    mend: 'Copy the datasets in smaller batches.',
  },
  'copy-withdrawn': {
    kind: 'conflict',
    say: 'The history "{name}" was not copied, because its owner deleted it or changed its sharing meanwhile.',
    mend: 'Copy it again if you can still open it.',
  },
  'partly-purged': {
    kind: 'conflict',
    say: 'The history "{name}" was not copied, because it is being purged and some of its datasets are gone.',
    mend: 'If the purge was interrupted, its owner can undelete the history, and what is left can then be copied.',
  },
  'bad-slug': {
    kind: 'bad-request',
    say: 'The URL name "{slug}" is invalid.',
    mend: 'Use lower-case letters, digits and single hyphens.',
  },
  'slug-conflict': {
    kind: 'conflict',
    say: 'You already use the URL name "{slug}" for another {kind}.',
    mend: 'Choose a different name.',
  },
  'slug-taken': {
    kind: 'conflict',
    say: 'You already use the URL name "{slug}" for another history.',
    mend: 'Choose a different name.',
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
    say: 'Cannot write to {place}: the file sources of this node are read-only.',
    mend: 'Download the archive instead.',
  },
  'bad-archive': {
    kind: 'bad-request',
    say: 'The file cannot be read as a history archive: {reason}.',
    mend: 'Use a complete archive created with "Export History" on a Galaxy server.',
  },
  'import-file-gone': {
    kind: 'conflict',
    say: 'The archive was not imported, because one of its files was deleted from the server during the import.',
    mend: 'Import the archive again.',
  },
  'import-download': { kind: 'bad-request', say: 'The archive could not be downloaded. {reason}', mend: '' },
  'import-archive-lost': {
    kind: 'conflict',
    say: 'The uploaded archive is no longer available: {reason}.',
    mend: 'Upload it again.',
  },
  'import-changed': {
    kind: 'conflict',
    say: 'The import was interrupted, and the archive at its address has changed since.',
    mend: 'Import the archive again.',
  },
  'import-interrupted': {
    kind: 'conflict',
    say: 'The node stopped unexpectedly {count} times while it read this archive.',
    mend: 'Ask the administrator to check the memory and the log of the node.',
  },
  'import-ended': { kind: 'conflict', say: 'The import has been cancelled, or has failed at another node.', mend: '' },
  'too-many-imports': {
    kind: 'bad-request',
    say: 'You have {max} unfinished imports of histories.',
    mend: 'Wait until some have finished, or cancel them.',
  },
  'bad-order': { kind: 'bad-request', say: 'The list cannot be sorted by {order}.', mend: 'Sort by one of: {known}.' },
});
