/** What can go wrong with data libraries. */
import { defineErrors } from '../../../protocol/runtime/errors.js';

export const libraryErrors = defineErrors('libraries', {
  'not-found': {
    kind: 'not-found',
    say: 'There is no {what} with id {id} here.',
    mend: 'Check the id; what is restricted is shown only to those who may read it.',
  },
  'not-allowed': {
    kind: 'forbidden',
    say: 'You are not allowed to {what} here.',
    mend: 'Ask an administrator for a role that may.',
  },
  'other-institution': {
    kind: 'forbidden',
    say: 'This library belongs to another institution, and this change cannot be made from here.',
    mend: "Ask the library's creator or an administrator of that institution.",
  },
  'local-only': {
    kind: 'forbidden',
    say: 'The data of a local-only account cannot go into a library that is replicated outside the institution.',
    mend: 'Use a library that a local-only account has created.',
  },
  'older-members': {
    kind: 'conflict',
    say: 'Members that run a version before 0.3.0 would not see this change to the library; nothing was changed.',
    mend: "Upgrade all members, or make the change at the home node of the library's creator.",
  },
  'no-name': { kind: 'bad-request', say: 'A {what} needs a name.', mend: 'Send a name that is not empty.' },
  deleted: { kind: 'bad-request', say: 'The {what} "{name}" is deleted.', mend: 'Undelete it first.' },
  'is-root': {
    kind: 'bad-request',
    say: 'The root folder of a library cannot be deleted by itself.',
    mend: 'Delete the library.',
  },
  'too-deep': { kind: 'bad-request', say: 'Folders are nested at most {max} deep.', mend: 'Use a folder further up.' },
  'too-many': {
    kind: 'bad-request',
    say: 'At most {max} {what} are possible.',
    mend: 'Use fewer, or another library.',
  },
  'not-ready': {
    kind: 'conflict',
    say: '"{name}" has no data yet, or none any more.',
    mend: 'Put it into the library when it is ready.',
  },
});
