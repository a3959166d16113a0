/** What happens to everything that cannot arrive as it was. Reports and the manual list these rules. */
import { ACCOUNT_IMPORT_RULES } from './accounts/rules.js';
import { COMPARISON_IMPORT_RULES } from './compare.js';
import { FILE_IMPORT_RULES } from './files/errors.js';
import { FIRST_DAY_IMPORT_RULES } from './first-day/rules.js';
import { DOCUMENT_IMPORT_RULES } from './records/document-rules.js';
import { HISTORY_IMPORT_RULES } from './records/histories.js';
import { SHARING_IMPORT_RULES } from './records/item-sharing.js';
import { SETUP_IMPORT_RULES } from './setup/setup-rules.js';
import { UNIT_IMPORT_RULES } from './units.js';

export const IMPORT_RULES: Readonly<Record<string, string>> = {
  ...ACCOUNT_IMPORT_RULES,
  ...HISTORY_IMPORT_RULES,
  ...FILE_IMPORT_RULES,
  ...DOCUMENT_IMPORT_RULES,
  ...SHARING_IMPORT_RULES,
  ...SETUP_IMPORT_RULES,
  ...UNIT_IMPORT_RULES,
  ...COMPARISON_IMPORT_RULES,
  ...FIRST_DAY_IMPORT_RULES,
};
