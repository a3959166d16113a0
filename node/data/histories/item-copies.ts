/**
 * Builds the log entries that copy a history's items. A copy shares the blobs of a finished dataset, or, within one
 * account, the job of an unfinished one. No side effects except allocating ids.
 */

import { type DatasetRecord, hidOf } from '../../../protocol/account/records.js';
import type { Step } from '../bulk/plan.js';
import { creationDrafts, levelOf, levelSteps } from '../collections/collection-drafts.js';
import { datasetsIn, missingRows } from '../collections/places.js';
import { withFileDrafts } from '../datasets/content-files.js';
import { copyDraft } from '../datasets/copies.js';
import { JobLinks } from '../provenance/job-links.js';
import type { MayRead } from '../provenance/lineage.js';
import { type Community, hasAccess } from '../sharing/access.js';
import type { OwnedHistory } from '../sharing/owners.js';
import { historyErrors } from './errors.js';
import { itemsIn } from './item-walk.js';

/** Maximum number of datasets in one history copy. */
const ITEMS_MAX = 10_000;

export interface CopiedTo {
  account: string;
  history: string;
  includeDeleted: boolean;
  community: Community;
  /** Checks which source records the copying user may read; see `CopyTarget`. */
  mayRead?: MayRead | undefined;
  at: number;
  nextId(): string;
}

/**
 * Generates the steps that copy a history's datasets, collections and jobs.
 * @throws `histories/too-large`
 */
export function* itemCopies(
  source: OwnedHistory,
  { account, history, includeDeleted, community, mayRead, at, nextId }: CopiedTo,
): Iterable<Step | undefined> {
  const sharesJob = source.account === account;
  const links = new JobLinks(source.view, { account, history, mayRead });
  const isInOtherHistory = (dataset: DatasetRecord) => dataset.history !== source.record.id;
  const wanted: DatasetRecord[] = [];
  for (const dataset of datasetsToCopy(source, includeDeleted)) {
    yield;
    if (dataset === undefined || dataset.purged) continue;
    if (!sharesJob && isInOtherHistory(dataset) && !mayRead?.('dataset', dataset.id)) continue;
    // Skip restricted datasets, because a copy would give permanent access to their content.
    if (sharesJob || hasAccess(account, source.view, dataset, community)) wanted.push(dataset);
    if (wanted.length > ITEMS_MAX) throw historyErrors('too-large', { name: source.record.name, max: ITEMS_MAX });
  }
  wanted.sort((a, b) => hidOf(a) - hidOf(b));
  const copies = new Map<string, string>();
  let nextHid = source.view.nextHid(source.record.id);
  for (const dataset of wanted) {
    const copy = copyDraft(source.view, dataset, {
      id: nextId(),
      history,
      hid: isInOtherHistory(dataset) ? nextHid++ : hidOf(dataset),
      at,
      sharesJob,
    });
    if (copy === undefined) continue;
    copies.set(dataset.id, String(copy.payload.id));
    if (isInOtherHistory(dataset)) copy.payload.visible = false;
    yield* withFileDrafts([links.dataset(dataset, copy)]);
  }
  for (const collection of itemsIn(source.view, source.record.id, 'collection')) {
    yield;
    if (collection.deleted && !includeDeleted) continue;
    const level = levelOf(source.view, collection, (dataset) => copies.get(dataset));
    if (level === undefined || missingRows(collection) > 0) continue;
    const { name, collectionType } = collection;
    const copy = nextId();
    const base = { history, hid: hidOf(collection), createdAt: at, collectionType };
    const linked = links.collection(collection, copy, level);
    yield* creationDrafts({
      ...base,
      ...linked.fields,
      id: copy,
      name,
      elements: [],
      ...(collection.tags ? { tags: collection.tags } : {}),
      ...(collection.sheet ? { sheet: collection.sheet } : {}),
      ...(collection.visible === undefined ? {} : { visible: collection.visible }),
    });
    yield* levelSteps(copy, linked.level, base);
  }
  yield* links.jobDrafts();
}

/**
 * Yields a history's datasets, plus collection elements that are deleted or in other histories. Yields undefined for a
 * skipped dataset.
 */
function* datasetsToCopy({ view, record }: OwnedHistory, includeDeleted: boolean): Iterable<DatasetRecord | undefined> {
  const seen = new Set<string>();
  const once = (dataset: DatasetRecord) => {
    if (seen.has(dataset.id)) return undefined;
    seen.add(dataset.id);
    return dataset;
  };
  for (const dataset of itemsIn(view, record.id, 'dataset')) {
    yield dataset.deleted && !includeDeleted ? undefined : once(dataset);
  }
  for (const collection of itemsIn(view, record.id, 'collection')) {
    if (collection.deleted && !includeDeleted) continue;
    for (const dataset of datasetsIn(view, collection)) yield once(dataset);
  }
}
