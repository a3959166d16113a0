/** Errors of upgrading and downgrading a data folder. */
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
    say: '{folder} cannot be downgraded to format {format}: {obstacles}.',
    mend: 'Its data was not changed.',
  },
  'no-copy': {
    kind: 'not-found',
    say: '{folder} has no rollback copy of its store in format {format}.',
    mend: 'Run `upgrade --undo` without --from-copy, or restore a backup.',
  },
  'would-forget': {
    kind: 'conflict',
    say: 'Restoring the old store would make this coordinator lose state that it has sent to its nodes since the upgrade.',
    mend: 'Run `upgrade --undo` without --from-copy, which preserves all data.',
  },
  unfinished: {
    kind: 'conflict',
    say: 'An upgrade or downgrade of {folder} is unfinished and may still need the rollback copies.',
    mend: 'Finish the upgrade or downgrade first. Nothing was deleted.',
  },
  flags: {
    kind: 'bad-request',
    say: '{reason}.',
    mend: 'See --help.',
  },
});
