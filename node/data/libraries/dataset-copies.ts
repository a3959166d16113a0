/**
 * Copies datasets into a library's folder, or out of a library into a history. The caller has checked the permissions.
 */
import type { JsonObject } from '../../../protocol/account/entry.js';
import type { AccountView, DatasetRecord, LibraryFolderRecord } from '../../../protocol/account/records.js';
import type { Clock } from '../../../protocol/runtime/clock.js';
import { EventLoopYielder } from '../../../protocol/runtime/event-loop-yielder.js';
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
/** Number of copies that are written in one append, which blocks other requests for a few tenths of a second. */
const COPIES_PER_APPEND = 1000;

/** Returns the note of a new library dataset and the permissions that it inherits, once, from its folder. */
export function getNewLibraryDatasetFields({ modify, manage }: LibraryFolderRecord, message?: string | null) {
  return {
    ...(modify?.length ? { modify } : {}),
    ...(manage?.length ? { manage } : {}),
    ...(message ? { message } : {}),
  };
}

/**
 * Copies datasets into a history or library folder. A large copy is checked as a whole, and then written in several
 * appends. Each has its own jobs and numbers, so the copies that a crash leaves behind are complete.
 * @throws `libraries/not-ready`, `libraries/partly-copied`, `libraries/too-many`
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
  const copies: DatasetRecord[] = [];
  const buildDrafts = (now: AccountView, from: number) => {
    const first = now.nextHid(history);
    const derivation = { kind, user, defaults: now.get('history', history)?.newAccess };
    const linksByOwner = new Map<string, CopiedItemToJobLinker>();
    const drafts = sources.slice(from, from + COPIES_PER_APPEND).map(({ view: shown, record, mayRead }, index) => {
      const source = getViewAsDatasetOwner(shown, record.id);
      const links =
        linksByOwner.get(source.account) ?? new CopiedItemToJobLinker(source, { account, history, mayRead });
      linksByOwner.set(source.account, links);
      const to = { id: ids[from + index] as string, history, hid: first + index, at: deps.clock.now(), derivation };
      const draft =
        record.purged || shown.get('dataset', record.id)?.purged
          ? undefined
          : buildDatasetCopyDraft(source, record, { ...to, sharesJob: sharesJobs && source.account === account });
      if (draft === undefined && copies.length > 0)
        throw dataLibraryErrors('partly-copied', { name: record.name, copied: copies.length, total: sources.length });
      if (draft === undefined) throw dataLibraryErrors('not-ready', { name: record.name });
      // The copy of a hidden or deleted dataset is visible.
      const { deleted: _deleted, visible: _visible, ...payload } = draft.payload;
      return links.dataset(record, { type: draft.type, payload: { ...payload, ...fields } });
    });
    return [...drafts, ...[...linksByOwner.values()].flatMap((links) => [...links.jobDrafts(now)])];
  };
  const slices = new EventLoopYielder('copying library datasets');
  for (let from = COPIES_PER_APPEND; from < sources.length; from += COPIES_PER_APPEND) {
    buildDrafts(await log.view(account), from);
    await slices.pause();
  }
  for (let from = 0; from === 0 || from < sources.length; from += COPIES_PER_APPEND) {
    const { view } = await log.append(account, (now) => buildDrafts(now, from));
    copies.push(...ids.slice(from, from + COPIES_PER_APPEND).flatMap((id) => view.get('dataset', id) ?? []));
  }
  return copies;
}
