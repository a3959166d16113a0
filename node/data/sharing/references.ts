/**
 * Finds the items that an owner shares indirectly: the elements of a history's collections, which may be in other histories,
 * and the ids in a page or a saved visualization. Only her own records count, so naming another user's id grants nothing.
 */
import type { AccountView, HistoryRecord, Shown } from '../../../protocol/account/records.js';
import { collectionsIn } from '../collections/places.js';
import { itemsIn } from '../histories/item-walk.js';

const ENTITY_ID = /\b[0-9a-f]{16}\b/g;

/** A view replaces a record when the record or, for a history, any item changes. So an entry here is never stale. */
const idsByRecord = new WeakMap<object, ReadonlySet<string>>();

export function isReferenced(view: AccountView, id: string, isReadable: (shown: Shown) => boolean): boolean {
  const has = (record: object, ids: () => Iterable<string> | null) => {
    const known = idsByRecord.get(record) ?? new Set(ids());
    idsByRecord.set(record, known);
    return known.has(id);
  };
  for (const history of view.list('history')) {
    if (isReadable(history) && has(history, () => elementsOf(view, history))) return true;
  }
  // Revisions are listed oldest first, so each map keeps the current one.
  const pages = [...view.list('page')].filter(isReadable);
  const texts = new Map(pages.length > 0 ? Array.from(view.list('pageRevision'), (one) => [one.page, one]) : []);
  for (const page of pages) {
    const revision = texts.get(page.id);
    if (revision && has(revision, () => (revision.text ?? []).join('').match(ENTITY_ID))) return true;
  }
  const saved = [...view.list('visualization')].filter(isReadable);
  if (saved.length === 0) return false;
  const configs = new Map(Array.from(view.list('visualizationRevision'), (one) => [one.visualization, one]));
  return saved.some((visualization) => {
    const revision = configs.get(visualization.id);
    return revision !== undefined && has(revision, () => JSON.stringify(revision.config).match(ENTITY_ID));
  });
}

function* elementsOf(view: AccountView, history: HistoryRecord): Iterable<string> {
  for (const outer of itemsIn(view, history.id, 'collection')) {
    if (outer.deleted) continue;
    for (const { elements } of collectionsIn(view, outer)) for (const { id } of elements) yield id;
  }
}
