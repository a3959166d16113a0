/** Errors of `galaxy-node export`. */
import { defineErrors } from '../../../protocol/runtime/errors.js';

export const userExportErrors = defineErrors('user-export', {
  busy: {
    kind: 'conflict',
    say: 'Another export is running on this node.',
    mend: 'Wait until it has ended.',
  },
  'bad-folder': {
    kind: 'bad-request',
    say: 'The export cannot use {folder}, because {reason}.',
    mend: 'Name a new folder, outside the data folder, the storage folders and the file sources.',
  },
  'other-export': {
    kind: 'conflict',
    say: '{folder} contains an export from another node or with other flags.',
    mend: 'Repeat the flags that its export.json records, or name a new folder.',
  },
  'cannot-write': {
    kind: 'unavailable',
    say: 'The node cannot write to {folder} ({code}).',
    mend: "Check the free space, the permissions of the node's user and, under systemd, ReadWritePaths=. Then run the command again.",
  },
  'not-own-user': {
    kind: 'not-found',
    say: 'No user {login} of this institution was found.',
    mend: "Check the name with `galaxy-node user list`. Only a user's own institution can export the account.",
  },
  'future-date': {
    kind: 'bad-request',
    say: '--since is {time}, which is in the future.',
    mend: 'Give the day on which users began to work here.',
  },
});
