/** Withdraws imported records whose rows have vanished. They are marked as deleted, so their owners can restore them. Pure. */
import type { DraftLogEntry, JsonObject } from '../../protocol/account/entry.js';
import type { AccountView } from '../../protocol/account/records.js';

/** The kinds that others can read, each with the first word of its entry types. */
const ENTRY_PREFIXES = {
  history: 'history',
  workflow: 'workflow',
  page: 'page',
  visualization: 'visualization',
  dataset: 'dataset',
  collection: 'collection',
  library: 'library',
  libraryFolder: 'library_folder',
} as const;
type RemovableKind = keyof typeof ENTRY_PREFIXES;

const KINDS_BY_ENTRY = new Map(Object.entries(ENTRY_PREFIXES).map(([kind, prefix]) => [`${prefix}.created`, kind]));
const RECIPIENTS_PER_ENTRY = 1000;

/** Returns the `kind/id` of each such record that the drafts create. */
export function listRemovableRecords(drafts: readonly DraftLogEntry[]): string[] {
  return drafts.flatMap(({ type, payload }) =>
    KINDS_BY_ENTRY.has(type) ? `${KINDS_BY_ENTRY.get(type)}/${payload.id}` : [],
  );
}

export function hasRecord(view: AccountView, name: string): boolean {
  const [kind, id] = name.split('/') as [RemovableKind, string];
  return view.get(kind, id) !== undefined;
}

export interface RemovalOptions {
  /** Closes the records to other users, but does not mark them as deleted. */
  keepsItems?: boolean;
}

/** Returns no entries if the record is already withdrawn. */
export function buildRemovalDrafts(
  view: AccountView,
  name: string,
  { keepsItems }: RemovalOptions = {},
): DraftLogEntry[] {
  const [kind, id] = name.split('/') as [RemovableKind, string];
  const record = view.get(kind, id);
  if (record === undefined) return [];
  const fields: JsonObject = record.deleted || keepsItems ? {} : { deleted: true };
  if ('published' in record && record.published) fields.published = false;
  if ('importable' in record && record.importable) fields.importable = false;
  // The readers of a history or library may still open a dataset that was deleted.
  if ((kind === 'dataset' || kind === 'library') && String(view.get(kind, id)?.access) !== view.account)
    Object.assign(fields, { access: [view.account] }, kind === 'dataset' && { grants: false });
  // A manager could lift that restriction again.
  if ('manage' in record && record.manage?.some((role) => role !== view.account)) fields.manage = [];
  const drafts =
    Object.keys(fields).length > 0
      ? [{ type: `${ENTRY_PREFIXES[kind]}.updated`, payload: { ...fields, id } as JsonObject }]
      : [];
  const recipients = 'sharedWith' in record ? Object.keys(record.sharedWith) : [];
  while (recipients.length > 0) {
    const withdrawn = Object.fromEntries(recipients.splice(0, RECIPIENTS_PER_ENTRY).map((account) => [account, null]));
    drafts.push({ type: `${kind}.shared`, payload: { id, with: withdrawn } });
  }
  return drafts;
}
