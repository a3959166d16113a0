import { defineErrors } from '../../runtime/errors.js';

export const backupErrors = defineErrors('backup', {
  'no-parent': {
    kind: 'bad-request',
    say: 'There is no folder {parent} to make {target} in.',
    mend: 'Mount its file system, or make that folder.',
  },
  'not-a-target': {
    kind: 'bad-request',
    say: '{target} holds other files ({files}) and no backups; nothing was written there.',
    mend: 'Name a new or an empty folder.',
  },
  'no-backups': {
    kind: 'not-found',
    say: 'There is no finished backup in {target}.',
    mend: 'Name the folder that `backup` wrote to, and look whether its file system is mounted.',
  },
  'no-snapshot': {
    kind: 'not-found',
    say: '{target} has no snapshot {id}.',
    mend: '`backup list {target}` shows those that it has.',
  },
  'in-data-folder': {
    kind: 'bad-request',
    say: '{inner} lies in {outer}: backups and data would be lost together.',
    mend: 'Keep backups in a folder of their own, best on another disk.',
  },
  'other-kind': {
    kind: 'bad-request',
    say: '{target} holds backups of a {found}, not of a {kind}.',
    mend: 'Use galaxy-{found} for it, or name another folder.',
  },
  'other-peer': {
    kind: 'conflict',
    say: '{target} holds the backups of another {kind} ({found}).',
    mend: 'Give each {kind} a folder of its own.',
  },
  'other-user': {
    kind: 'bad-request',
    say: '{target} belongs to another user (uid {uid}), who could not read what this command would write there.',
    mend: 'Run the command as that user, or give the folder to this one.',
  },
  newer: {
    kind: 'bad-request',
    say: '{what} was written by a newer version (format {found}; this program reads up to {format}).',
    mend: 'Use the newer version. Nothing was changed.',
  },
  locked: {
    kind: 'conflict',
    say: '{folder} is in use by another backup or restore: process {pid}{where}.',
    mend: 'Wait until it has ended. A killed one counts no longer: at once on its own machine, after ten minutes elsewhere.',
  },
  'lock-lost': {
    kind: 'conflict',
    say: 'This command stood still for so long that another one has taken {folder} over.',
    mend: 'Run it again.',
  },
  'under-way': {
    kind: 'conflict',
    say: 'Another backup of {folder} is under way.',
    mend: 'Wait until it has ended.',
  },
  starting: {
    kind: 'unavailable',
    say: 'Process {pid} uses {folder} and takes no commands yet.',
    mend: 'Run the backup again when it has started, or ended.',
  },
  'half-a-store': {
    kind: 'conflict',
    say: 'The store of {folder} is only half there, because going back to its copy was interrupted.',
    mend: 'Run `upgrade --undo --from-copy` again, and then the backup.',
  },
  'older-process': {
    kind: 'conflict',
    say: 'The process on {folder} runs an older version, which cannot be backed up while it runs.',
    mend: 'Stop it with the command `stop`, not with a signal, and run the backup again.',
  },
  'broken-off': {
    kind: 'unavailable',
    say: 'The backup of {folder} was broken off: {reason}.',
    mend: 'Earlier backups are whole. Run it again; what was copied is not copied twice.',
  },
  unreadable: {
    kind: 'unavailable',
    say: '{file} cannot be read: {reason}.',
    mend: 'Run the command as the owner of the data folder or as root, and check the disk.',
  },
  'too-many-files': {
    kind: 'too-large',
    say: '{folder} holds more than {max} files besides those of its users.',
    mend: 'Move what does not belong to it elsewhere.',
  },
  full: {
    kind: 'no-space',
    say: 'The disk that holds {target} is full; earlier backups are whole.',
    mend: 'Free some space, for example with `backup prune {target} --keep 2`, and run the command again.',
  },
  unusable: {
    kind: 'unavailable',
    say: '{target} cannot be used: {reason}.',
    mend: 'Check its disk, its owner and its permissions.',
  },
  damaged: {
    kind: 'corrupt',
    say: 'The backup in {target} is damaged: {what}: {reason}.',
    mend: '`backup verify {target}` names all damage and the snapshots that are whole.',
  },
  'damaged-file': {
    kind: 'corrupt',
    say: 'The backup in {target} is damaged: {what}: {reason}.',
    mend: 'Nothing was restored. Choose another snapshot with --snapshot, or go on without such files with --skip-damaged.',
  },
  'not-pruned': {
    kind: 'corrupt',
    say: 'Nothing was removed from {target}, because snapshot {id} is to stay and cannot be read: {reason}.',
    mend: 'Delete {file}, and prune again.',
  },
  occupied: {
    kind: 'conflict',
    say: '{folder} is not empty ({files}); nothing was written there.',
    mend: 'Move it aside, or name a new folder with --data.',
  },
  'no-room': {
    kind: 'no-space',
    say: 'The disk that holds {folder} has no room for the backup ({needed}); nothing was restored.',
    mend: 'Free some space, or name a folder on another disk.',
  },
  'no-bucket': {
    kind: 'bad-request',
    say: '--skip-bucket would leave out the only copy of the files: this coordinator keeps none in a bucket.',
    mend: 'Leave that flag out.',
  },
});
