/** Errors of adding, emptying and removing storage folders. */
import { defineErrors } from '../runtime/errors.js';

export const storageErrors = defineErrors('storage', {
  'not-a-folder': {
    kind: 'bad-request',
    say: '{folder} does not exist or is not a folder.',
    mend: "Mount the disk, create an empty folder on it, and give that to the node's system user.",
  },
  'not-dedicated': {
    kind: 'conflict',
    say: '{folder} contains other files ({example}).',
    mend: 'Create an empty folder in it, and add that one.',
  },
  overlaps: {
    kind: 'conflict',
    say: '{folder} overlaps {other}, which this node already uses.',
    mend: 'Choose a folder that neither contains that one nor is inside it.',
  },
  unwritable: {
    kind: 'unavailable',
    say: 'Cannot store files in {folder}: {reason}.',
    mend: "Check that the disk responds and that the node's system user may write there. Under systemd, add the folder to ReadWritePaths= with `systemctl edit galaxy-node`, and restart the node; its jobs keep running.",
  },
  'too-many': {
    kind: 'too-many',
    say: 'A node can have at most {max} added storage folders.',
    mend: 'Empty and remove one, or combine disks into one file system.',
  },
  unknown: {
    kind: 'not-found',
    say: '{folder} is not a storage folder of this node.',
    mend: '`galaxy-node storage list` shows them.',
  },
  unavailable: {
    kind: 'unavailable',
    say: 'The storage folder {folder} cannot be used: {reason}.',
    mend: 'Mount or repair its disk. If the disk is permanently lost, use `galaxy-node storage remove --abandon`.',
  },
  'no-room': {
    kind: 'no-space',
    say: 'The files in {folder} need {needed}, but the other storage folders have only {free} free for them.',
    mend: 'Add a folder with `galaxy-node storage add` (with --now if it is waiting for jobs), or free some space.',
  },
  stuck: {
    kind: 'unavailable',
    say: 'Some files could not be moved out of {folder}: {reason}',
    mend: 'They stay where they are, and a running node keeps trying. `galaxy-node storage add` with this folder cancels the emptying.',
  },
  cancelled: {
    kind: 'conflict',
    say: 'The emptying of {folder} was cancelled by another command.',
    mend: '`galaxy-node storage list` shows the current state.',
  },
  'not-emptied': {
    kind: 'conflict',
    say: '{folder} has not been emptied, so removing it could lose files.',
    mend: 'Run `galaxy-node storage empty` first. If the disk is permanently lost, use --abandon.',
  },
  'owner-running': {
    kind: 'conflict',
    say: '{folder} is in use by {owner}, which is running.',
    mend: 'If this data folder replaces that one, stop that one first. A rehearsal needs no takeover.',
  },
  shared: {
    kind: 'bad-request',
    say: '{folder} is part of a shared folder, which this command does not change.',
    mend: 'Remove or change storage.sharedFolder and restart. The node then copies its files.',
  },
  first: {
    kind: 'bad-request',
    say: "{folder} is the node's first storage folder, which cannot be removed.",
    mend: '`galaxy-node storage empty` moves its files to the other folders.',
  },
});
