/** The rules for what a run with `--missed` does not add. */
export const MISSED_IMPORT_RULES = {
  'missed-place-deleted':
    'With --missed: the library or folder of an item is deleted here, or the account of the libraries is disabled or erased, so the item is not added. To get it, restore that place and run the command again.',
};
