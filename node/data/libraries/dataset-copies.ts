/**
 * Copies datasets into a library's folder, or out of a library into a history. The caller has checked the permissions.
 */
import type { JsonObject } from '../../../protocol/account/entry.js';
import type { AccountView, DatasetRecord, LibraryFolderRecord } from '../../../protocol/account/records.js';
import type { Clock } from '../../../protocol/runtime/clock.js';
import { buildDatasetCopyDraft } from '../datasets/copies.js';
import { CopiedItemToJobLinker } from '../provenance/job-links.js';
import type { ReadPermissionCheck } from '../provenance/lineage.js';
import type { DatasetDerivation } from '../sharing/derivation.js';
import { dataLibraryErrors } from './errors.js';
import { getViewAsDatasetOwner } from './library-view.js';
import type { DataLibraryAccountLog } from './library-writer.js';

/** A dataset to copy, with its owner's view. */
export interface DatasetCopySource {
  view: AccountView;
  record: DatasetRecord;
  /** Checks which records of `view` the copying user may read. */
  mayRead?: ReadPermissionCheck | undefined;
}

interface DatasetCopyTarget extends Partial<Pick<DatasetDerivation, 'kind' | 'user'>> {
  log: DataLibraryAccountLog;
  account: string;
  sharesJobs: boolean;
}

export const LIBRARY_DATASETS_PER_COPY_MAX = 10_000;

/** Returns the note of a new library dataset and the permissions that it inherits, once, from its folder. */
export function getNewLibraryDatasetFields({ modify, manage }: LibraryFolderRecord, message?: string | null) {
  return {
    ...(modify?.length ? { modify } : {}),
    ...(manage?.length ? { manage } : {}),
    ...(message ? { message } : {}),
  };
}

/**
 * Atomically copies datasets into a history or library folder.
 * @throws `libraries/not-ready`, `libraries/too-many`
 */
export async function appendDatasetCopies(
  deps: { ids: { next(): string }; clock: Pick<Clock, 'now'> },
  { log, account, sharesJobs, kind = 'library-import', user = account }: DatasetCopyTarget,
  history: string,
  sources: readonly DatasetCopySource[],
  fields: JsonObject,
): Promise<DatasetRecord[]> {
  if (sources.length > LIBRARY_DATASETS_PER_COPY_MAX)
    throw dataLibraryErrors('too-many', { what: 'datasets per request', max: LIBRARY_DATASETS_PER_COPY_MAX });
  const ids = sources.map(() => deps.ids.next());
  const { view } = await log.append(account, (now) => {
    const first = now.nextHid(history);
    const derivation = { kind, user, defaults: now.get('history', history)?.newAccess };
    const linksByOwner = new Map<string, CopiedItemToJobLinker>();
    const drafts = sources.map(({ view: shown, record, mayRead }, index) => {
      const source = getViewAsDatasetOwner(shown, record.id);
      const links =
        linksByOwner.get(source.account) ?? new CopiedItemToJobLinker(source, { account, history, mayRead });
      linksByOwner.set(source.account, links);
      const to = { id: ids[index] as string, history, hid: first + index, at: deps.clock.now(), derivation };
      const draft = record.purged
        ? undefined
        : buildDatasetCopyDraft(source, record, { ...to, sharesJob: sharesJobs && source.account === account });
      if (draft === undefined) throw dataLibraryErrors('not-ready', { name: record.name });
      // The copy of a hidden or deleted dataset is visible.
      const { deleted: _deleted, visible: _visible, ...payload } = draft.payload;
      return links.dataset(record, { type: draft.type, payload: { ...payload, ...fields } });
    });
    return [...drafts, ...[...linksByOwner.values()].flatMap((links) => [...links.jobDrafts(now)])];
  });
  return ids.flatMap((id) => view.get('dataset', id) ?? []);
}
