/** The entries that copy libraries into another log. Ids stay the same, so that links and scripts keep working. */
import { createDraftEntry } from '../../../protocol/account/entries.js';
import type { DraftLogEntry, JsonObject } from '../../../protocol/account/entry.js';
import { type AccountRecordKind, type AccountView, getHistoryItemNumber } from '../../../protocol/account/records.js';
import type { AccountLog } from '../../../protocol/log/account-log.js';
import { EventLoopYielder } from '../../../protocol/runtime/event-loop-yielder.js';
import { decodeJsonMessage, encodeJsonMessage } from '../../../protocol/wire/rpc.js';
import { splitLongFileLists } from '../datasets/content-files.js';
import { buildDatasetCopyDraft } from '../datasets/copies.js';
import { CopiedItemToJobLinker } from '../provenance/job-links.js';
import { dataLibraryErrors } from './errors.js';
import type { MultiLogDataLibraryView } from './library-view.js';

const PERMISSIONS = ['access', 'add', 'modify', 'manage'] as const;
type Permissions = { [P in (typeof PERMISSIONS)[number]]?: string[] | undefined };

const ENTRIES_PER_APPEND = 200;

export type LibraryTransferFilter = (kind: AccountRecordKind, id: string) => boolean;

interface TransferOptions {
  /** Id of the log that receives the entries. Defaults to that of the new library owner, `to`. */
  into?: string;
  library?: string;
  includes?: LibraryTransferFilter;
}

/**
 * Generates the entries that copy libraries to another log, one record at a time. The entries are idempotent.
 * @throws `libraries/not-ready`
 */
export function* generateLibraryCopyLogEntries(
  from: AccountView,
  to: string,
  options: TransferOptions = {},
): Iterable<DraftLogEntry[]> {
  const { into = to, library: only, includes = () => true } = options;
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
    if ((only ?? record.id) !== record.id || !includes('library', record.id)) continue;
    const { id, createdAt, root, name, description, synopsis, deleted } = record;
    const fields = { id, createdAt, root, name, description, synopsis, deleted };
    yield [createDraftEntry('library.created', { ...fields, ...permissionsOf(record) })];
  }
  for (const folder of from.list('libraryFolder')) {
    const { id, createdAt, library, parent, name, description, deleted } = folder;
    const fields = { id, createdAt, library, parent, name, description, deleted };
    if ((only ?? library) !== library) continue;
    if (includes('libraryFolder', id))
      yield [createDraftEntry('library_folder.created', { ...fields, ...permissionsOf(folder) })];
    // Jobs that contributors copied into the folder move with it. The former owner's own jobs are not transferred.
    const links = new CopiedItemToJobLinker(from, {
      account: into,
      history: id,
      mayRead: (kind, job) => kind === 'job' && from.get(kind, job)?.history === id,
    });
    for (const item of from.itemIds(id, 'dataset')) {
      // An empty step lets the caller pause in a long run of skipped records.
      yield [];
      const dataset = from.get('dataset', item);
      if (dataset === undefined || !includes('dataset', item)) continue;
      const place = {
        id: dataset.id,
        history: id,
        hid: getHistoryItemNumber(dataset),
        at: dataset.createdAt,
        sharesJob: false,
        derivation: { kind: 'library-transfer', user: to, defaults: undefined } as const,
      };
      const copy = dataset.purged ? undefined : buildDatasetCopyDraft(from, dataset, place);
      if (copy === undefined && (dataset.purged || dataset.deleted)) continue;
      if (copy === undefined) throw dataLibraryErrors('not-ready', { name: dataset.name });
      const { copiedFrom: _itself, isFromLibrary: _moved, ...copied } = copy.payload;
      // The copy's `access` includes restrictions that the dataset inherits from its original.
      const permissions = permissionsOf({ ...dataset, access: copied.access as string[] | undefined });
      const payload: JsonObject = { ...copied, uuid: dataset.uuid, ...permissions };
      // Preserve `copiedFrom`, so that restricting the original dataset still affects this copy.
      if (dataset.copiedFrom !== undefined) payload.copiedFrom = dataset.copiedFrom;
      if (dataset.message !== undefined) payload.message = dataset.message;
      yield [...splitLongFileLists([links.dataset(dataset, { type: copy.type, payload })])];
    }
    const jobs = [...links.jobDrafts()];
    if (jobs.length > 0) yield jobs;
  }
  for (const { id, createdAt, users } of from.list('role')) {
    // Use a generic name, because the role's name may contain the former owner's e-mail address.
    const role = { id, createdAt, name: 'Sharing role', users: replaceOwner(users) };
    if (usedRoles.has(id)) yield [createDraftEntry('role.created', role)];
  }
}

/** The ids of a library, its folders and its datasets. */
export function* iterateLibraryRecordIds(view: MultiLogDataLibraryView): Iterable<string> {
  yield view.library;
  for (const { id, library } of view.list('libraryFolder')) {
    if (library === view.library) yield* [id, ...view.itemIds(id, 'dataset')];
  }
}

/**
 * Generates the current library edits that a log lacks. They keep their revisions, so a copy never overrides a later
 * edit.
 */
export function* generateMissingLibraryEdits(
  view: MultiLogDataLibraryView,
  to: AccountView,
): Iterable<DraftLogEntry[]> {
  for (const id of iterateLibraryRecordIds(view)) {
    const known = to.get('libraryEdit', id);
    yield [...view.editsOf(id)]
      .filter(([field, { revision }]) => revision > (known?.[field]?.revision ?? -1))
      .map(([field, { revision, value }]) => ({ type: 'library.edited', payload: { id, revision, [field]: value } }));
  }
}

export function wrapAsLibraryCopy({ type, payload }: DraftLogEntry): DraftLogEntry {
  // Encoding removes the fields that are undefined, which a JSON object must not have.
  return createDraftEntry('library.copied', {
    type,
    payload: decodeJsonMessage('log', encodeJsonMessage(payload)) as JsonObject,
  });
}

/** Appends entries in batches, never splitting the entries of one record. */
export async function appendInBatches(
  log: Pick<AccountLog, 'append'>,
  account: string,
  records: Iterable<DraftLogEntry[]>,
  signal?: AbortSignal,
): Promise<void> {
  const slices = new EventLoopYielder('copying a library');
  let batch: DraftLogEntry[] = [];
  const flush = async () => {
    if (batch.length > 0) await log.append(account, () => batch);
    batch = [];
  };
  for (const drafts of records) {
    signal?.throwIfAborted();
    for (const draft of drafts) batch.push(draft);
    if (batch.length >= ENTRIES_PER_APPEND) await flush();
    else if (slices.isDue()) await slices.pause();
  }
  await flush();
}
