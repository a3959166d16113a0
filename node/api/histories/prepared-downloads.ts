/** Prepares download ids, and checks that what an id was prepared for can still be sent. */
import type { AccountView } from '../../../protocol/account/records.js';
import { isDomainError } from '../../../protocol/runtime/errors.js';
import { EventLoopYielder } from '../../../protocol/runtime/event-loop-yielder.js';
import { iterateCollectionDatasets } from '../../data/collections/traversal.js';
import type { ComputedDatasetState, ComputedHistoryItemState } from '../../data/datasets/item-info.js';
import { preloadCollectionElements } from '../../data/datasets/long-lists.js';
import { exportErrors } from '../../data/exports/errors.js';
import { labelHistoryItem, requireNotLost, requireUnpurged } from '../../data/exports/omissions.js';
import type { PreparedDownload } from '../../data/exports/recent-downloads.js';
import type { FilteredHistoryExportOptions } from '../../data/model-store/export.js';
import { listRequestedItems } from '../../data/model-store/export-selection.js';
import {
  type ArchiveExportRequest,
  decodeExportId,
  encodeExportId,
  getContentsDigest,
  withContentsDigest,
} from '../../data/model-store/exports.js';
import {
  computeContentsDigest,
  findPreparedContents,
  hasExportableFile,
  type PreparedContents,
  type RequestedContents,
} from '../../data/model-store/prepared-contents.js';
import type { ReadPermissionCheck } from '../../data/provenance/lineage.js';
import { isCopyOpen } from '../../data/sharing/copy-control.js';
import { getOwnerView } from '../../data/sharing/owner-view.js';
import { isIncludedInExport, listInvocationItems } from '../../workflows/invocations/archive.js';
import type { ResolvedWorkflowInvocation } from '../../workflows/invocations/progress.js';
import { serializeDownloadRecord } from '../exports/export-records.js';
import type { ApiDeps } from '../http/context.js';

export type PreparedDownloadDeps = Pick<ApiDeps, 'datasets' | 'collections' | 'invocations'>;

/** The account to export from. `mayRead` is given if the download is for a user other than the owner. */
export interface DownloadSource {
  view: AccountView;
  mayRead: ReadPermissionCheck | undefined;
}

/** `candidates` also has the items that the request's options leave out. */
type DownloadContents = RequestedContents & { candidates: readonly ComputedHistoryItemState[] };

const TASK = 'checking a download';

/**
 * Returns the id of a download of the present contents.
 * @throws `exports/no-data`
 */
export async function prepareDownload(
  deps: PreparedDownloadDeps,
  source: DownloadSource,
  wanted: ArchiveExportRequest,
): Promise<string> {
  if (!hasItems(wanted)) return encodeExportId(wanted);
  const contents = await loadContents(deps, source, wanted);
  if (hasFiles(wanted)) requireNotLost(contents.items);
  const digest = await new EventLoopYielder(TASK).run(computeContentsDigest(contents));
  return withContentsDigest(encodeExportId(wanted), digest);
}

/**
 * Returns what a download was prepared for, or nothing if its id does not record that.
 * @throws `exports/changed`, `exports/no-data`
 */
export async function checkDownload(
  deps: PreparedDownloadDeps,
  source: DownloadSource,
  name: string,
  { isShortTerm }: { isShortTerm: boolean },
): Promise<PreparedContents | undefined> {
  const wanted = decodeExportId(name);
  if (!hasItems(wanted)) return undefined;
  const contents = await loadContents(deps, source, wanted);
  const digest = getContentsDigest(name);
  if (digest === undefined) {
    if (hasFiles(wanted)) requirePlausible(contents, isShortTerm);
    return undefined;
  }
  const yielder = new EventLoopYielder(TASK);
  let prepared = await yielder.run(findPreparedContents(contents, digest));
  if (prepared === undefined && source.mayRead) {
    // The owner may have passed the link on. The archive then has the part that this reader may read.
    const owners = await loadContents(deps, { view: getOwnerView(source.view), mayRead: undefined }, wanted);
    const whole = await yielder.run(findPreparedContents(owners, digest));
    prepared = whole && { ...whole, withFiles: new Set() };
  }
  if (prepared === undefined) throw exportErrors('changed');
  const { later } = prepared;
  if (hasFiles(wanted)) requireNotLost(contents.items.filter(({ id }) => !later.has(id)));
  return prepared;
}

/** Returns the result of `prepareDownload` or `checkDownload`, or why there is no download, for lists that must not fail. */
export function catchDownloadProblem<T>(work: Promise<T>): Promise<{ result?: T; problem?: string }> {
  return work.then(
    (result) => ({ result }),
    (error: unknown) => {
      if (!isDomainError(error) || !/^(exports|copies)\//.test(error.code)) throw error;
      return { problem: error.message };
    },
  );
}

/** Returns the export records of the owner's downloads, which say whether each can still be sent. */
export async function serializeOwnDownloads(
  deps: PreparedDownloadDeps,
  view: AccountView,
  downloads: readonly PreparedDownload[],
) {
  const records: ReturnType<typeof serializeDownloadRecord> = [];
  for (const download of downloads) {
    const check = checkDownload(deps, { view, mayRead: undefined }, download.id, { isShortTerm: true });
    const { result, problem } = await catchDownloadProblem(check);
    records.push(...serializeDownloadRecord(download, { problem, isCurrent: !result?.later.size }));
  }
  return records;
}

/** Returns the readable items of a run, and which of them the options select. */
export function selectInvocationItems(
  { datasets, collections }: Pick<ApiDeps, 'datasets' | 'collections'>,
  invocation: ResolvedWorkflowInvocation,
  wanted: FilteredHistoryExportOptions,
) {
  const { view } = invocation;
  const selected = new Set<string>();
  const items = listInvocationItems(invocation).flatMap((ref) => {
    if (view.get(ref.kind, ref.id) === undefined || wanted.mayRead?.(ref.kind, ref.id) === false) {
      wanted.omissions?.addWithheld();
      return [];
    }
    const item = ref.kind === 'dataset' ? datasets.get(view, ref.id) : collections.get(view, ref.id);
    if (isIncludedInExport(item, ref, wanted)) selected.add(item.id);
    return [item];
  });
  return { items: items.sort((a, b) => a.hid - b.hid), isWanted: ({ id }: { id: string }) => selected.has(id) };
}

function hasItems(wanted: ArchiveExportRequest): boolean {
  return wanted.of !== 'invocation' || wanted.format !== 'bco.json';
}

function hasFiles(wanted: ArchiveExportRequest): boolean {
  return wanted.of === 'collection' || wanted.includeFiles;
}

async function loadContents(
  deps: PreparedDownloadDeps,
  { view, mayRead }: DownloadSource,
  wanted: ArchiveExportRequest,
): Promise<DownloadContents> {
  const { datasets, collections, invocations } = deps;
  const yielder = new EventLoopYielder(TASK);
  const common = { view, isForOwner: mayRead === undefined };
  const select = async (given: readonly ComputedHistoryItemState[], options: FilteredHistoryExportOptions) => {
    const facts = (id: string) => datasets.get(view, id);
    const items = await yielder.run(listRequestedItems(view, given, facts, { ...options, mayRead }));
    return { ...common, items, candidates: [...given, ...items] };
  };
  if (wanted.of === 'history') {
    if (wanted.includeFiles) requireUnpurged(view, wanted.history);
    return select(await datasets.allItems(view, wanted.history), wanted);
  }
  if (wanted.of === 'invocation') {
    const invocation = invocations.get(view, wanted.invocation);
    if (wanted.includeFiles) requireUnpurged(view, invocation.record.history);
    const { items, isWanted } = selectInvocationItems(deps, invocation, { ...wanted, mayRead });
    return select(items, { ...wanted, isWanted });
  }
  if (wanted.of === 'item') {
    const item = wanted.kind === 'dataset' ? datasets.get(view, wanted.id) : collections.get(view, wanted.id);
    if (wanted.includeFiles && item.kind === 'dataset' && item.purged)
      throw exportErrors('no-data', { what: labelHistoryItem(item), reason: 'it was purged' });
    return select([item], { ...wanted, includeDeleted: true, includeHidden: true });
  }
  // Unlike an archive, a zip file has the readable part of a collection.
  const record = collections.record(view, wanted.collection);
  await preloadCollectionElements(view, record, yielder);
  const readable = new Map<string, ComputedDatasetState>();
  await yielder.each(iterateCollectionDatasets(view, record), (element) => {
    if (isCopyOpen(view, element) && (mayRead?.('dataset', element.id) ?? true))
      readable.set(element.id, datasets.get(view, element.id));
  });
  const items = [collections.get(view, record.id), ...readable.values()];
  return { ...common, items, candidates: items };
}

/**
 * Judges an id from 0.5.0 or earlier, which does not say what it was prepared for. A short-term download is easy to prepare
 * again, so any purge ends it. A history's permanent link may have been published, so it lasts while it has a file.
 */
function requirePlausible({ items, candidates }: DownloadContents, isShortTerm: boolean): void {
  const gone = candidates.filter((item) => item.kind === 'dataset' && item.deleted);
  const isEmptied = gone.length > 0 && !items.some((item) => item.kind === 'dataset' && hasExportableFile(item));
  if (isEmptied || (isShortTerm && gone.some((item) => item.kind === 'dataset' && item.purged)))
    throw exportErrors('maybe-changed');
}
