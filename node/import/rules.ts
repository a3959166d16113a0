/** What happens to everything that cannot arrive as it was. Reports and the manual list these rules. */
import { ACCOUNT_IMPORT_RULES } from './accounts/rules.js';
import { CENSUS_IMPORT_RULES } from './census.js';
import { COMPARISON_IMPORT_RULES } from './compare.js';
import { FILE_IMPORT_RULES } from './files/errors.js';
import { FIRST_DAY_IMPORT_RULES } from './first-day/rules.js';
import { MISSED_IMPORT_RULES } from './missed/rules.js';
import { DOCUMENT_IMPORT_RULES } from './records/document-rules.js';
import { HISTORY_IMPORT_RULES } from './records/histories.js';
import { SHARING_IMPORT_RULES } from './records/item-sharing.js';
import { SETUP_IMPORT_RULES } from './setup/setup-rules.js';
import { UNIT_IMPORT_RULES } from './units.js';

const RULES = {
  ...ACCOUNT_IMPORT_RULES,
  ...CENSUS_IMPORT_RULES,
  ...HISTORY_IMPORT_RULES,
  ...FILE_IMPORT_RULES,
  ...DOCUMENT_IMPORT_RULES,
  ...SHARING_IMPORT_RULES,
  ...SETUP_IMPORT_RULES,
  ...UNIT_IMPORT_RULES,
  ...COMPARISON_IMPORT_RULES,
  ...MISSED_IMPORT_RULES,
  ...FIRST_DAY_IMPORT_RULES,
};
export const IMPORT_RULES: Readonly<Record<string, string>> = RULES;

/**
 * The rules under which nothing is lost that somebody could read in Galaxy. Every other rule needs consent, so a new one
 * does until it is listed here.
 */
const HARMLESS_RULES: ReadonlySet<string> = new Set<keyof typeof RULES>([
  // Somebody has already decided so.
  ...(['user-skipped', 'user-purged', 'user-erased', 'user-removed', 'user-renamed', 'row-vanished'] as const),
  ...(['repository-inactive', 'setup-kept', 'setup-not-rehearsed', 'missed-place-deleted'] as const),
  // Names, ways to sign in, rights and quotas.
  ...(['user-conflict', 'user-merged', 'user-merged-administrator', 'user-name-kept', 'user-inactive'] as const),
  ...(['user-administrator', 'password-external', 'password-unreadable', 'key-unusable', 'key-taken'] as const),
  ...(['identity-unproven', 'identity-taken', 'identity-unlinked', 'identity-provider'] as const),
  ...(['rights-renamed', 'rights-deleted', 'rights-converted', 'rights-replicated', 'quota-exceeded'] as const),
  ...(['quota-raised', 'quota-disabled', 'quota-default', 'quota-node-default'] as const),
  ...(['copy-controlled', 'permissions-narrowed', 'page-hidden-item', 'page-not-shared', 'slug-replaced'] as const),
  ...(['share-recipient-missing', 'published-without-access'] as const),
  // The content arrives in another form, or stays where it is.
  ...(['library-version', 'item-renumbered', 'element-copied', 'history-in-archive', 'linked-file-kept'] as const),
  ...(['file-size-differs', 'file-hash-differs', 'file-found-elsewhere', 'extra-file-renamed'] as const),
  ...(['document-current-revision', 'workflow-unreadable', 'workflow-repaired', 'workflow-fixed-data'] as const),
  // Galaxy has no content either. The last two report a loss as temporary, which needs consent anyway.
  ...(['dataset-unfinished', 'collection-incomplete', 'job-unfinished', 'invocation-unfinished'] as const),
  ...(['dataset-damaged', 'job-input-unavailable', 'job-internal', 'history-archive-unknown'] as const),
  ...(['document-without-content', 'dataset-unreadable', 'extra-file-omitted'] as const),
  // Settings, and Galaxy's own code.
  ...(['tool-version', 'tool-needs-galaxy', 'tool-package-missing', 'datatype-setting', 'panel-item'] as const),
  ...(['data-in-place', 'jobs-wait', 'job-setting-ignored', 'sign-in-setting', 'source-ignored'] as const),
  ...(['source-withheld', 'proxy-sign-in', 'welcome-changed'] as const),
  // The forecast of a dry run.
  ...(['user-blocked', 'workflow-blocked', 'link-broken', 'links-private', 'table-not-read'] as const),
]);

/** Whether the findings of a rule leave out something readable, unless one says otherwise. */
export function needsConsent(rule: string): boolean {
  return !HARMLESS_RULES.has(rule);
}
