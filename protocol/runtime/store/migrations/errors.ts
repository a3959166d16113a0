/** What can stand in the way of changing the format of a data folder. */
import { defineErrors } from '../../errors.js';

export const upgradeErrors = defineErrors('upgrade', {
  'too-old': {
    kind: 'bad-request',
    say: '{folder} has format {found}; this program upgrades folders from format {oldest} on.',
    mend: 'Upgrade it with the versions in between first. Nothing was changed.',
  },
  'no-copy-made': {
    kind: 'unavailable',
    say: 'The store of {folder} could not be copied before its format changes: {reason}.',
    mend: 'The format is as it was. Make room on that disk, check the permissions of the folder, and try again.',
  },
  failed: {
    kind: 'unavailable',
    say: 'Bringing {folder} to format {format} stopped while {doing}: {reason}',
    mend: 'Mend the cause and repeat the command: it goes on where it stopped.',
  },
  'no-way-back': {
    kind: 'bad-request',
    say: '{folder} has format {found}, and this program knows no format before that.',
    mend: 'There is nothing to undo.',
  },
  'in-the-way': {
    kind: 'conflict',
    say: '{folder} cannot go back to format {format}: {obstacles}.',
    mend: 'Its data was not changed.',
  },
  'no-copy': {
    kind: 'not-found',
    say: '{folder} has no copy of its store in format {format}.',
    mend: 'Go back without --from-copy, or restore a backup.',
  },
  'would-forget': {
    kind: 'conflict',
    say: 'With its old store this coordinator would forget what it has told its nodes since the upgrade.',
    mend: 'Go back without --from-copy: that keeps everything.',
  },
  unfinished: {
    kind: 'conflict',
    say: 'The upgrade of {folder}, or its undoing, has not ended, and may still need the copies.',
    mend: 'Let it end first. Nothing was deleted.',
  },
  flags: {
    kind: 'bad-request',
    say: '{reason}.',
    mend: 'See --help.',
  },
});
