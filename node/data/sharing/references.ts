/**
 * Finds the items that an owner shares indirectly: the elements of a history's collections, which may be in other
 * histories, and the ids in a page or a saved visualization. Only the owner's records count, so referring to another
 * user's id grants nothing.
 */
import { listRecordGroup, type RecordGrouping } from '../../../protocol/account/record-groups.js';
import type {
  AccountView,
  CollectionRecord,
  PageRecord,
  PageRevisionRecord,
  SharingFields,
  VisualizationRecord,
} from '../../../protocol/account/records.js';
import { listDirectContainers } from '../collections/lookup.js';
import { COLLECTION_NESTING_MAX, iterateNestedCollections } from '../collections/traversal.js';

/** Matches an id used as a directive's argument, a JSON field, a link or an HTML embed, but not in running text. */
const REFERENCE = /(?:id["']?\s{0,9}[=:]\s{0,9}["']?|datasets\/|(?:Association|History|Workflow)-)([0-9a-f]{16})\b/g;

/** The ids that each revision embeds. Never stale, because any change makes the account view replace the record. */
const idsByRevision = new WeakMap<object, readonly string[]>();

const toSharedKey = ({ published, importable, sharedWith }: SharingFields) =>
  published || importable || Object.keys(sharedWith).length > 0 ? '' : undefined;
const SHARED_PAGES: RecordGrouping<'page'> = { kind: 'page', keyOf: toSharedKey };
const SHARED_VISUALIZATIONS: RecordGrouping<'visualization'> = { kind: 'visualization', keyOf: toSharedKey };
const BY_PAGE: RecordGrouping<'pageRevision'> = { kind: 'pageRevision', keyOf: ({ page }) => page };
export const REVISIONS_BY_VISUALIZATION: RecordGrouping<'visualizationRevision'> = {
  kind: 'visualizationRevision',
  keyOf: ({ visualization }) => visualization,
};

export function extractEmbeddedGalaxyItemIds(text: string): string[] {
  return Array.from(text.matchAll(REFERENCE), ([, id]) => id as string);
}

/** Works out the `unsharedIds` of a page that an earlier release stored, from its first revision. */
export type UnsharedPageIdFinder = (
  view: AccountView,
  page: PageRecord,
  first: PageRevisionRecord,
) => readonly string[];

/**
 * Returns a test of whether a readable history, page or visualization of an owner refers to an id. It searches from the
 * item outwards, so that its cost does not depend on the owner's other histories. Use it for one request only.
 */
export function createIndirectShareCheck(
  view: AccountView,
  isReadable: (shareable: SharingFields) => boolean,
  findUnsharedIds: UnsharedPageIdFinder,
): (id: string) => boolean {
  const embedded = new Set([
    ...listRecordGroup(view, SHARED_PAGES, '')
      .filter(isReadable)
      .flatMap((page) => listEmbeddedIds(view, page, findUnsharedIds)),
    ...listRecordGroup(view, SHARED_VISUALIZATIONS, '')
      .filter(isReadable)
      .flatMap((visualization) => listShownIds(view, visualization)),
  ]);
  const sharesElements = ({ id, deleted, parent, history }: CollectionRecord) => {
    const container = parent === undefined ? view.get('history', history) : undefined;
    return !deleted && (embedded.has(id) || (container !== undefined && isReadable(container)));
  };
  const isElement = (id: string) => {
    let items = [id];
    for (let depth = 0; depth <= COLLECTION_NESTING_MAX && items.length > 0; depth++) {
      const containers = items.flatMap((item) => listDirectContainers(view, item));
      if (containers.some(sharesElements)) return true;
      items = [...new Set(containers.map((container) => container.id))];
    }
    return false;
  };
  const decided = new Map<string, boolean>();
  return (id) => embedded.has(id) || decided.getOrInsertComputed(id, isElement);
}

/** Returns the ids that a page shares: those that it embeds, followed by the elements of its collections. */
export function listIdsSharedByPage(
  view: AccountView,
  page: PageRecord,
  findUnsharedIds: UnsharedPageIdFinder,
): Set<string> {
  const ids = [...new Set(listEmbeddedIds(view, page, findUnsharedIds))];
  const collections = ids.flatMap((id) => view.get('collection', id) ?? []);
  return new Set([...ids, ...collections.flatMap((collection) => elementsOf(view, collection))]);
}

function listEmbeddedIds(view: AccountView, page: PageRecord, findUnsharedIds: UnsharedPageIdFinder): string[] {
  const revisions = listRecordGroup(view, BY_PAGE, page.id);
  const [first, current] = [revisions[0], revisions.at(-1)];
  if (first === undefined || current === undefined) return [];
  const unshared = new Set(page.unsharedIds ?? findUnsharedIds(view, page, first));
  return idsByRevision
    .getOrInsertComputed(current, () => extractEmbeddedGalaxyItemIds((current.text ?? []).join('')))
    .filter((id) => !unshared.has(id));
}

function listShownIds(view: AccountView, { id }: VisualizationRecord): readonly string[] {
  const current = listRecordGroup(view, REVISIONS_BY_VISUALIZATION, id).at(-1);
  if (current === undefined) return [];
  return idsByRevision.getOrInsertComputed(current, () => extractEmbeddedGalaxyItemIds(JSON.stringify(current.config)));
}

function elementsOf(view: AccountView, outer: CollectionRecord): string[] {
  return outer.deleted
    ? []
    : [...iterateNestedCollections(view, outer)].flatMap(({ elements }) => elements.map(({ id }) => id));
}
