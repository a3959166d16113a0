/** Error definitions for data libraries. */
import { defineErrors } from '../../../protocol/runtime/errors.js';

export const dataLibraryErrors = defineErrors('libraries', {
  'not-found': {
    kind: 'not-found',
    say: 'No {what} with id {id} was found.',
    mend: 'Check the id. Restricted items are only visible to users who have access to them.',
  },
  'not-allowed': {
    kind: 'forbidden',
    say: 'You do not have permission to {what}.',
    mend: 'Ask an administrator for a role with this library permission.',
  },
  'admin-only': {
    kind: 'forbidden',
    say: 'No role permits deleting or restoring a whole library.',
    mend: "Ask the library's creator or an administrator of its institution.",
  },
  'other-institution': {
    kind: 'forbidden',
    say: 'This library belongs to another institution, and this change cannot be made on this node.',
    mend: "Ask the library's creator or an administrator of that institution.",
  },
  'local-only': {
    kind: 'forbidden',
    say: 'The data of a local-only account cannot go into a library that is replicated outside the institution.',
    mend: 'Use a library that a local-only account has created.',
  },
  'local-only-elsewhere': {
    kind: 'conflict',
    say: 'This library belongs to a local-only account, and this change cannot be made on this node.',
    mend: "Make the change on the home node of the library's creator.",
  },
  'no-name': { kind: 'bad-request', say: 'A {what} needs a name.', mend: 'Enter a name.' },
  deleted: { kind: 'bad-request', say: 'The {what} "{name}" is deleted.', mend: 'Undelete it first.' },
  'deleted-folder': {
    kind: 'forbidden',
    say: 'The folder "{name}" is deleted, so it cannot be changed.',
    mend: 'Undelete it first.',
  },
  'is-root': {
    kind: 'bad-request',
    say: 'The root folder of a library cannot be deleted by itself.',
    mend: 'Delete the whole library instead.',
  },
  'too-deep': {
    kind: 'bad-request',
    say: 'Library folders cannot be nested more than {max} levels deep.',
    mend: 'Choose a folder closer to the top of the library.',
  },
  'too-many': {
    kind: 'bad-request',
    say: 'Data libraries are limited to {max} {what}.',
    mend: 'Reduce the number, or use another library.',
  },
  'partly-copied': {
    kind: 'conflict',
    say: 'Only the first {copied} of {total} datasets were copied, because "{name}" was purged meanwhile.',
    mend: 'Copy the remaining datasets separately.',
  },
  'not-ready': {
    kind: 'conflict',
    say: 'The dataset "{name}" is unfinished or was purged, so it cannot be copied.',
    mend: 'If the dataset is unfinished, try again when it is ready.',
  },
});
