/** The findings that users would notice on the first day. */
export const FIRST_DAY_IMPORT_RULES = {
  'user-blocked': 'A user who could work on the old server could not sign in here.',
  'workflow-blocked': 'The current version of a workflow would not run as it is stored.',
  'link-broken':
    'The link to a published or accessible item, or to an exported history, would not open for its readers.',
  'links-private':
    "Anybody with the address could open some of a user's datasets or invocations. Here, the user must share them first.",
  'table-not-read': 'A table has rows that the import does not read. Keep a dump of the database if you need them.',
};

/** The headings of the forecast, each with its rules. Some of these are reported by the import itself. */
export const FIRST_DAY_SUBJECTS: Readonly<Record<string, readonly string[]>> = {
  'Users who would be blocked': ['user-blocked', 'quota-exceeded', 'user-conflict', 'key-unusable', 'jobs-wait'],
  'Workflows that would not run': ['workflow-blocked'],
  'Links that would stop working': ['link-broken', 'links-private', 'page-not-shared', 'page-hidden-item'],
  'Tables that are not read': ['table-not-read'],
};

export const FORECAST_RULES: ReadonlySet<string> = new Set(Object.values(FIRST_DAY_SUBJECTS).flat());
