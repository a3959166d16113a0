/** Errors of the backup and restore commands. */
import { defineErrors } from '../../runtime/errors.js';

export const backupErrors = defineErrors('backup', {
  'no-parent': {
    kind: 'bad-request',
    say: 'Cannot create {target}, because the folder {parent} does not exist.',
    mend: 'Mount its file system, or create that folder.',
  },
  'not-a-target': {
    kind: 'bad-request',
    say: '{target} holds other files ({files}) and no backups; nothing was written there.',
    mend: 'Choose a new or empty folder for backups.',
  },
  vanished: {
    kind: 'conflict',
    say: 'The backups that this data folder wrote to {target} are not there; nothing was written.',
    mend: 'Mount their disk. To back up to that place as it is now, run the command once with --accept-target.',
  },
  incomplete: {
    kind: 'conflict',
    say: 'The backups in {target} are incomplete: {reason}. Nothing was written or removed.',
    mend: 'If the folder is a copy, finish copying it. To go on without the missing part, run the command once with --accept-target.',
  },
  'nothing-to-keep': {
    kind: 'conflict',
    say: 'Nothing was removed from {target}, because no snapshot would remain.',
    mend: 'If the folder is a copy, finish copying it. Otherwise create a backup there first, or delete the whole folder.',
  },
  'needs-keep': {
    kind: 'bad-request',
    say: '--also-remove is a part of pruning, which needs --keep.',
    mend: 'Add --keep with the number of snapshots to keep.',
  },
  'no-backups': {
    kind: 'not-found',
    say: 'There is no finished backup in {target}.',
    mend: 'Pass the folder that `backup` wrote to, and check that its file system is mounted.',
  },
  'no-snapshot': {
    kind: 'not-found',
    say: '{target} has no snapshot {id}.',
    mend: '`backup list {target}` shows the available snapshots.',
  },
  'in-data-folder': {
    kind: 'bad-request',
    say: '{inner} is inside {outer}, so the backups and the data could be lost together.',
    mend: 'Store backups in a separate folder, preferably on another disk.',
  },
  'other-kind': {
    kind: 'bad-request',
    say: '{target} holds backups of a {found}, not of a {kind}.',
    mend: 'Use galaxy-{found} for these backups, or choose another folder.',
  },
  'other-peer': {
    kind: 'conflict',
    say: '{target} holds the backups of another {kind} ({found}).',
    mend: 'Use a separate backup folder for each {kind}.',
  },
  'other-user': {
    kind: 'bad-request',
    say: '{target} belongs to another user (uid {uid}), who would be unable to read the files that this command writes.',
    mend: "Run the command as that user, or change the folder's owner to the current user.",
  },
  newer: {
    kind: 'bad-request',
    say: '{what} was written by a newer version (format {found}; this program reads up to {format}).',
    mend: 'Use the newer version. Nothing was changed.',
  },
  locked: {
    kind: 'conflict',
    say: '{folder} is in use by another backup or restore: process {pid}{where}.',
    mend: 'Wait for that command to finish. If it was killed, its lock expires immediately on the same machine, and after ten minutes on others.',
  },
  'lock-lost': {
    kind: 'conflict',
    say: 'This command stalled for so long that another command took over its lock on {folder}.',
    mend: 'Run the command again.',
  },
  'under-way': {
    kind: 'conflict',
    say: 'Another backup of {folder} is in progress.',
    mend: 'Wait for that backup to finish.',
  },
  starting: {
    kind: 'unavailable',
    say: 'Process {pid} is using {folder} but does not accept commands yet.',
    mend: 'Run the backup again once that process has finished starting, or has exited.',
  },
  'half-a-store': {
    kind: 'conflict',
    say: 'The store in {folder} is incomplete, because restoring its pre-upgrade copy was interrupted.',
    mend: 'Run `upgrade --undo --from-copy` again, and then the backup.',
  },
  'older-process': {
    kind: 'conflict',
    say: 'The process on {folder} runs an older version, which cannot be backed up while it runs.',
    mend: 'Stop the process with the `stop` command, not with a signal, and run the backup again.',
  },
  'broken-off': {
    kind: 'unavailable',
    say: 'The backup of {folder} was aborted: {reason}.',
    mend: 'Earlier backups are intact. Run the backup again; data that was already copied is reused.',
  },
  unreadable: {
    kind: 'unavailable',
    say: '{file} cannot be read: {reason}.',
    mend: 'Run the command as the owner of the data folder or as root, and check the disk.',
  },
  'too-many-files': {
    kind: 'too-large',
    say: '{folder} contains more than {max} files, not counting user data.',
    mend: 'Move unrelated files out of the data folder.',
  },
  full: {
    kind: 'no-space',
    say: 'The disk that holds {target} is full; earlier backups are intact.',
    mend: 'Free some space, for example with `backup prune {target} --keep 2`, and run the command again.',
  },
  unusable: {
    kind: 'unavailable',
    say: '{target} cannot be used: {reason}.',
    mend: "Check the backup folder's disk, owner and permissions.",
  },
  damaged: {
    kind: 'corrupt',
    say: 'The backup in {target} is damaged: {what}: {reason}.',
    mend: '`backup verify {target}` lists all damage and the snapshots that are intact.',
  },
  'damaged-file': {
    kind: 'corrupt',
    say: 'The backup in {target} is damaged: {what}: {reason}.',
    mend: 'Nothing was restored. Choose another snapshot with --snapshot, or skip damaged files with --skip-damaged.',
  },
  'keeps-only-damage': {
    kind: 'corrupt',
    say: 'Nothing was removed from {target}, because every snapshot that would remain has failed a verification.',
    mend: 'Create a new backup first, or keep more snapshots.',
  },
  'lacks-files': {
    kind: 'corrupt',
    say: 'Nothing was removed from {target}, because files of {snapshots}, which would remain, are missing or cut short.',
    mend: 'If the folder is a copy, finish copying it. Otherwise `backup verify {target}` lists the files. To prune all the same, which may remove the last snapshot that can be restored, run the command once with --accept-target.',
  },
  'not-pruned': {
    kind: 'corrupt',
    say: 'Nothing was removed from {target}, because snapshot {id} cannot be read: {reason}.',
    mend: 'If the folder is a copy, finish copying it. Otherwise check {file} with `backup verify`. To give that snapshot up, prune with --also-remove {id}.',
  },
  occupied: {
    kind: 'conflict',
    say: '{folder} is not empty ({files}); nothing was written there.',
    mend: 'Move that folder aside, or choose a new one with --data.',
  },
  'no-room': {
    kind: 'no-space',
    say: 'The disk that holds {folder} has too little free space for the restore ({needed} needed); nothing was restored.',
    mend: 'Free some space, or choose a folder on another disk.',
  },
  'bad-recipient': {
    kind: 'bad-request',
    say: 'The value of --recipient is not a public age key of the X25519 type.',
    mend: 'Pass the 62 characters, starting with age1, that `age-keygen -y KEYFILE` prints. AGE-SECRET-KEY-… is the private key: if you passed that, use a new key, but keep the old one for existing backups.',
  },
  'bad-identity': {
    kind: 'bad-request',
    say: 'The file given with --identity cannot be used: {reason}.',
    mend: 'Pass a file that `age-keygen` wrote. If it has a passphrase, pipe `age -d KEYFILE` into `--identity -`.',
  },
  'wrong-proof': {
    kind: 'bad-request',
    say: 'This is not the code from the encrypted message, so nothing was changed.',
    mend: 'Run `backup encrypt --recipient KEY`, and decrypt its message with the private key.',
  },
  'bad-setting': {
    kind: 'corrupt',
    say: '{file} is damaged, so the key for backups is unknown.',
    mend: 'Take that file from a restored backup. Or delete it, run `backup encrypt`, and back up to a new folder.',
  },
  'needs-identity': {
    kind: 'bad-request',
    say: 'The backups in {target} are encrypted to {recipient}.',
    mend: 'Pass the file with the private key as --identity.',
  },
  'wrong-identity': {
    kind: 'bad-request',
    say: 'The given private key does not belong to {recipient}, to which the backups in {target} are encrypted.',
    mend: 'Pass the right file. `age-keygen -y KEYFILE` prints the public key of a file.',
  },
  'not-encrypted': {
    kind: 'bad-request',
    say: 'The backups in {target} are not encrypted.',
    mend: 'Leave out --identity. To encrypt future backups, run `backup encrypt`.',
  },
  'unencrypted-target': {
    kind: 'conflict',
    say: 'Backups are set to be encrypted, but {target} holds unencrypted ones; nothing was written there.',
    mend: 'Back up to a new folder, or pass --unencrypted.',
  },
  'other-key': {
    kind: 'conflict',
    say: '{target} is encrypted to {recipient}, and this backup would not be; nothing was written there.',
    mend: 'Back up to a new folder, or return to that key with `backup encrypt` and leave out --unencrypted.',
  },
  'other-secret': {
    kind: 'conflict',
    say: '{target} is encrypted to {recipient}, but with a backup-encryption.json that the data folder no longer has.',
    mend: 'Back up to a new folder. The private key still restores the backups in this one.',
  },
  'no-scratch': {
    kind: 'unavailable',
    say: "The stopped server's database cannot be opened through a temporary copy in {folder}: {reason}.",
    mend: 'Free some space there, or set TMPDIR to another folder.',
  },
  'no-bucket': {
    kind: 'bad-request',
    say: '--skip-bucket would omit the only copy of the user files, because this coordinator does not use a bucket.',
    mend: 'Run the command without --skip-bucket.',
  },
});
