/** The entries that give one account's libraries to another. Ids stay the same, so that links and scripts keep working. */
import { draftOf } from '../../../protocol/account/entries.js';
import type { Draft, JsonObject } from '../../../protocol/account/entry.js';
import { type AccountView, hidOf } from '../../../protocol/account/records.js';
import { withFileDrafts } from '../datasets/content-files.js';
import { copyDraft } from '../datasets/copies.js';
import { JobLinks } from '../provenance/job-links.js';
import { libraryErrors } from './errors.js';

const PERMISSIONS = ['access', 'add', 'modify', 'manage'] as const;
type Permissions = { [P in (typeof PERMISSIONS)[number]]?: string[] | undefined };

/** Yields the entries of one record at a time. Writing them twice changes nothing. Errors: `libraries/not-ready`. */
export function* libraryTransfer(from: AccountView, to: string): Iterable<Draft[]> {
  const usedRoles = new Set<string>();
  const replaceOwner = (ids: readonly string[]) => [...new Set(ids.map((id) => (id === from.account ? to : id)))];
  const permissionsOf = (record: Permissions) => {
    const permissions: Record<string, string[]> = {};
    for (const name of PERMISSIONS) {
      const roles = record[name];
      if (roles !== undefined) permissions[name] = replaceOwner(roles);
      for (const role of roles ?? []) usedRoles.add(role);
    }
    return permissions;
  };

  for (const record of from.list('library')) {
    const { id, createdAt, root, name, description, synopsis, deleted } = record;
    const fields = { id, createdAt, root, name, description, synopsis, deleted };
    yield [draftOf('library.created', { ...fields, ...permissionsOf(record) })];
  }
  for (const folder of from.list('libraryFolder')) {
    const { id, createdAt, library, parent, name, description, deleted } = folder;
    const fields = { id, createdAt, library, parent, name, description, deleted };
    yield [draftOf('library_folder.created', { ...fields, ...permissionsOf(folder) })];
    // Jobs that contributors brought into the folder move with it. The former owner's own jobs stay hers.
    const links = new JobLinks(from, {
      account: to,
      history: id,
      mayRead: (kind, job) => kind === 'job' && from.get(kind, job)?.history === id,
    });
    for (const dataset of from.items(id).datasets) {
      const place = { id: dataset.id, history: id, hid: hidOf(dataset), at: dataset.createdAt, sharesJob: false };
      const copy = dataset.purged ? undefined : copyDraft(from, dataset, place);
      if (copy === undefined && (dataset.purged || dataset.deleted)) continue;
      if (copy === undefined) throw libraryErrors('not-ready', { name: dataset.name });
      const { copiedFrom: _itself, ...copied } = copy.payload;
      // The copy's `access` includes restrictions that the dataset inherits from its original.
      const permissions = permissionsOf({ ...dataset, access: copied.access as string[] | undefined });
      const payload: JsonObject = { ...copied, uuid: dataset.uuid, ...permissions };
      // A colleague who restricts her original must still reach this copy.
      if (dataset.copiedFrom !== undefined) payload.copiedFrom = dataset.copiedFrom;
      if (dataset.message !== undefined) payload.message = dataset.message;
      yield [...withFileDrafts([links.dataset(dataset, { type: copy.type, payload })])];
    }
    const jobs = [...links.jobDrafts()];
    if (jobs.length > 0) yield jobs;
  }
  for (const { id, createdAt, users } of from.list('role')) {
    // The role's own name may hold the former owner's address.
    const role = { id, createdAt, name: 'Sharing role', users: replaceOwner(users) };
    if (usedRoles.has(id)) yield [draftOf('role.created', role)];
  }
}
