/**
 * Finds the items that an owner shares indirectly: the elements of a history's collections, which may be in other
 * histories, and the ids in a page or a saved visualization. Only the owner's records count, so referring to another
 * user's id grants nothing.
 */
import type {
  AccountView,
  CollectionRecord,
  PageRecord,
  PageRevisionRecord,
  ShareableItemKind,
  SharingFields,
} from '../../../protocol/account/records.js';
import { iterateNestedCollections } from '../collections/traversal.js';
import { iterateHistoryRecords } from '../histories/item-walk.js';

/** Matches an id used as a directive's argument, a JSON field, a link or an HTML embed, but not in running text. */
const REFERENCE = /(?:id["']?\s{0,9}[=:]\s{0,9}["']?|datasets\/|(?:Association|History|Workflow)-)([0-9a-f]{16})\b/g;

/**
 * Cache of the item ids that each record refers to. Never stale, because any change makes the account view replace the
 * record object (for a history item, also that of its history).
 */
const idsByRecord = new WeakMap<object, readonly string[]>();

export function extractEmbeddedGalaxyItemIds(text: string): string[] {
  return Array.from(text.matchAll(REFERENCE), ([, id]) => id as string);
}

/** Works out the `unsharedIds` of a page that an earlier release stored, from its first revision. */
export type UnsharedPageIdFinder = (
  view: AccountView,
  page: PageRecord,
  first: PageRevisionRecord,
) => readonly string[];

/** The ids that the readable histories, pages and visualizations of an owner refer to. */
export function getIndirectlySharedIds(
  view: AccountView,
  isReadable: (shareable: SharingFields) => boolean,
  findUnsharedIds?: UnsharedPageIdFinder,
): ReadonlySet<string> {
  const found = new Set<string>();
  for (const { ids } of iterateIndirectShares(view, isReadable, findUnsharedIds)) for (const id of ids) found.add(id);
  return found;
}

/** Yields the ids that each readable history, page and visualization refers to. */
export function* iterateIndirectShares(
  view: AccountView,
  isReadable: (shareable: SharingFields) => boolean,
  findUnsharedIds: UnsharedPageIdFinder | undefined,
): Iterable<{ kind: ShareableItemKind; record: SharingFields & { id: string }; ids: readonly string[] }> {
  const idsOf = (record: object, list: () => string[]) => {
    const ids = idsByRecord.get(record) ?? list();
    idsByRecord.set(record, ids);
    return ids;
  };
  function* withElements(kind: ShareableItemKind, record: SharingFields & { id: string }, ids: readonly string[]) {
    yield { kind, record, ids };
    for (const embedded of [...new Set(ids)].flatMap((id) => view.get('collection', id) ?? [])) {
      yield { kind, record, ids: idsOf(embedded, () => elementsOf(view, embedded)) };
    }
  }
  // Revisions are listed oldest first, so each map keeps the current one.
  const pages = [...view.list('page')].filter(isReadable);
  const revisions = pages.length > 0 ? [...view.list('pageRevision')] : [];
  const texts = new Map(revisions.map((one) => [one.page, one]));
  const firstTexts = new Map(revisions.reverse().map((one) => [one.page, one]));
  for (const page of pages) {
    const [first, revision] = [firstTexts.get(page.id), texts.get(page.id)];
    if (first === undefined || revision === undefined) continue;
    const unshared = new Set(page.unsharedIds ?? findUnsharedIds?.(view, page, first));
    const ids = idsOf(revision, () => extractEmbeddedGalaxyItemIds((revision.text ?? []).join('')));
    yield* withElements('page', page, unshared.size > 0 ? ids.filter((id) => !unshared.has(id)) : ids);
  }
  const saved = [...view.list('visualization')].filter(isReadable);
  const configs = new Map(
    saved.length > 0 ? Array.from(view.list('visualizationRevision'), (one) => [one.visualization, one]) : [],
  );
  for (const visualization of saved) {
    const revision = configs.get(visualization.id);
    const ids = revision && idsOf(revision, () => extractEmbeddedGalaxyItemIds(JSON.stringify(revision.config)));
    yield* withElements('visualization', visualization, ids ?? []);
  }
  for (const history of view.list('history')) {
    if (!isReadable(history)) continue;
    const ids = idsOf(history, () =>
      [...iterateHistoryRecords(view, history.id, 'collection')].flatMap((outer) => elementsOf(view, outer)),
    );
    yield { kind: 'history', record: history, ids };
  }
}

function elementsOf(view: AccountView, outer: CollectionRecord): string[] {
  return outer.deleted
    ? []
    : [...iterateNestedCollections(view, outer)].flatMap(({ elements }) => elements.map(({ id }) => id));
}
