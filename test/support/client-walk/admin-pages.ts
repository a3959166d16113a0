/** What the administrator grace sees, by subject. walk-node.ts creates the items. */
import type { PageTable } from './walker.js';

const SERVER_PAGES: PageTable = {
  '/admin': ['Administration', 'See all datatypes available'],
  '/admin/data_tables': ['all_fasta', 'bowtie2_indexes'],
  '/admin/data_types': ['galaxy.datatypes.interval.Bed'],
  '/admin/data_manager': ['You do not currently have any Data Managers installed.'],
  '/admin/display_applications': ['display at UCSC ucsc_bam'],
  '/admin/error_stack': ['No errors available.'],
  '/admin/invocations': ['There are no scheduling workflow invocations'],
  '/admin/jobs': {
    // The page lists only the jobs of the last five minutes, and the walk can take longer.
    async act(page) {
      await page.fill('input#cutoff', '600');
      await page.press('input#cutoff', 'Enter');
    },
    shows: ['Job dispatching is currently unlocked', 'ada@example.org', 'Filter1', 'previous 600 minutes'],
  },
  '/admin/toolbox_dependencies': ['Requirement Resolution', 'samtools'],
  '/admin/toolshed': ['Toolshed registry is empty'],
  '/admin/notifications': ['Broadcasts list', 'news of grace'],
  '/admin/notifications/create_new_broadcast': ['New Broadcast', 'Publication Time'],
  '/admin/notifications/edit_broadcast/{broadcast}': ['Edit Broadcast', 'news of grace', 'Nothing has happened.'],
  '/admin/notifications/create_new_notification': ['New Notification', 'User recipients'],
};

const PEOPLE_PAGES: PageTable = {
  '/admin/users': ['ada@example.org ada', /grace@example\.org grace .* group of grace/],
  '/admin/users/create': ['Create a Galaxy account', 'Public name'],
  '/admin/form/reset_user_password?id={user}': ['New password', '/login/start?token='],
  '/admin/form/manage_roles_and_groups_for_user?id={user}': ['Roles and groups of ada@example.org'],
  '/admin/roles': ['role of grace a role'],
  '/admin/form/create_role': ['Create a new Role', 'Role Type'],
  '/admin/form/rename_role?id={role}': ['role of grace a role'],
  '/admin/form/manage_users_and_groups_for_role?id={role}': ['grace@example.org', 'group of grace'],
  '/admin/groups': ['group of grace role of grace'],
  '/admin/form/create_group': ['Create a new Group', 'Create a new role with the same name'],
  '/admin/form/rename_group?id={group}': ['Group group of grace'],
  '/admin/form/manage_users_and_roles_for_group?id={group}': ['grace@example.org', 'role of grace'],
  '/admin/quotas': ['quota of grace a quota = 9.0 GB'],
  '/admin/form/create_quota': ['Create Quota', 'Amount'],
  '/admin/form/rename_quota?id={quota}': ['quota of grace a quota'],
  '/admin/form/edit_quota?id={quota}': ['Size of the quota quota of grace', '9.0 GB'],
  '/admin/form/set_quota_default?id={quota}': ['Set the quota quota of grace as a default'],
  '/admin/form/manage_users_and_groups_for_quota?id={quota}': ["Quota 'quota of grace'", 'Groups', 'Users'],
};

const AS_ADMINISTRATOR = 'You are logged in as an administrator';
const LIBRARY_PAGES: PageTable = {
  '/libraries/{library}/permissions': [AS_ADMINISTRATOR, 'library of grace', 'Roles that can access the library'],
  '/libraries/folders/{folder}/permissions': [AS_ADMINISTRATOR, 'Roles that can add items to this folder'],
  '/libraries/folders/{folder}/dataset/{libraryDataset}/permissions': [
    AS_ADMINISTRATOR,
    'table of grace',
    'Changes made below will affect every library item',
  ],
};

const NO_FORMS = ['This node has no forms'];
const NO_DATA_MANAGER_PAGES = ['This node has no pages for the jobs and tables of a data manager'];
const ABSENT_PAGES: PageTable = {
  '/admin/forms': NO_FORMS,
  '/admin/form/create_form': NO_FORMS,
  '/admin/form/edit_form?id={role}': NO_FORMS,
  '/admin/data_manager/jobs/fetch_genome': NO_DATA_MANAGER_PAGES,
  '/admin/data_manager/job/{job}': NO_DATA_MANAGER_PAGES,
  '/admin/data_manager/table/all_fasta': NO_DATA_MANAGER_PAGES,
  '/admin/reset_metadata': ['This node stores no metadata of Tool Shed repositories'],
  '/admin/sanitize_allow': ['This node has no list of tools whose HTML is trusted'],
};

export const ADMIN_PAGES: Record<string, PageTable> = {
  server: SERVER_PAGES,
  'users, roles and quotas': PEOPLE_PAGES,
  libraries: LIBRARY_PAGES,
  'features that the node lacks': ABSENT_PAGES,
};
