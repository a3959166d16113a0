/** Errors of upgrading a data folder, and of restoring its copy. */
import { defineErrors } from '../../errors.js';

export const dataFolderUpgradeErrors = defineErrors('upgrade', {
  'too-old': {
    kind: 'bad-request',
    say: '{folder} has format {found}, but this version can only upgrade folders of format {oldest} or later.',
    mend: 'Upgrade the folder with the intermediate versions first. Nothing was changed.',
  },
  'no-copy-made': {
    kind: 'unavailable',
    say: 'Could not create a rollback copy of the store in {folder} before changing its format: {reason}.',
    mend: 'The format was not changed. Free up space on that disk, check the permissions of the folder, and try again.',
  },
  failed: {
    kind: 'unavailable',
    say: 'Converting {folder} to format {format} failed while {doing}: {reason}',
    mend: 'Fix the cause and run the command again to resume the conversion.',
  },
  'no-way-back': {
    kind: 'bad-request',
    say: '{folder} has format {found}, and this version supports no earlier format.',
    mend: 'There is nothing to undo.',
  },
  'in-the-way': {
    kind: 'conflict',
    say: '{folder} cannot go back to format {format}: {obstacles}.',
    mend: 'Its data was not changed.',
  },
  'only-from-copy': {
    kind: 'bad-request',
    say: 'This version cannot convert {folder} from format {found} to an earlier one. Version 0.6.0 opens format 3 as it is.',
    mend: 'Add --from-copy to restore the store from before the last change of format. That discards what was stored since.',
  },
  'no-copy': {
    kind: 'not-found',
    say: '{folder} has no rollback copy of its store in format {format}.',
    mend: 'Restore a backup of that format with the older version.',
  },
  'would-forget': {
    kind: 'conflict',
    say: 'Restoring the old store would make this coordinator lose state that it has sent to its nodes since the upgrade.',
    mend: 'Stay on this version, or restore a backup from before the upgrade on every machine of the network.',
  },
  unfinished: {
    kind: 'conflict',
    say: 'An upgrade of {folder}, or the restoring of its copy, is unfinished and may still need the rollback copies.',
    mend: 'Run that command again first. Nothing was deleted.',
  },
  flags: {
    kind: 'bad-request',
    say: '{reason}.',
    mend: 'See --help.',
  },
});
