/**
 * Finds the items that an owner shares indirectly: the elements of a history's collections, which may be in other
 * histories, and the ids in a page or a saved visualization. Only the owner's records count, so referring to another
 * user's id grants nothing.
 */
import type { AccountView, CollectionRecord, SharingFields } from '../../../protocol/account/records.js';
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

/** The ids that the readable histories, pages and visualizations of an owner refer to. */
export function getIndirectlySharedIds(
  view: AccountView,
  isReadable: (shareable: SharingFields) => boolean,
): ReadonlySet<string> {
  const found = new Set<string>();
  const add = (record: object, list: () => string[]) => {
    const ids = idsByRecord.get(record) ?? list();
    idsByRecord.set(record, ids);
    for (const id of ids) found.add(id);
  };
  // Revisions are listed oldest first, so each map keeps the current one.
  const pages = [...view.list('page')].filter(isReadable);
  const texts = new Map(pages.length > 0 ? Array.from(view.list('pageRevision'), (one) => [one.page, one]) : []);
  for (const revision of pages.flatMap(({ id }) => texts.get(id) ?? [])) {
    add(revision, () => extractEmbeddedGalaxyItemIds((revision.text ?? []).join('')));
  }
  const saved = [...view.list('visualization')].filter(isReadable);
  const configs = new Map(
    saved.length > 0 ? Array.from(view.list('visualizationRevision'), (one) => [one.visualization, one]) : [],
  );
  for (const revision of saved.flatMap(({ id }) => configs.get(id) ?? [])) {
    add(revision, () => extractEmbeddedGalaxyItemIds(JSON.stringify(revision.config)));
  }
  for (const embedded of [...found].flatMap((id) => view.get('collection', id) ?? [])) {
    add(embedded, () => elementsOf(view, embedded));
  }
  for (const history of view.list('history')) {
    if (!isReadable(history)) continue;
    add(history, () =>
      [...iterateHistoryRecords(view, history.id, 'collection')].flatMap((outer) => elementsOf(view, outer)),
    );
  }
  return found;
}

function elementsOf(view: AccountView, outer: CollectionRecord): string[] {
  return outer.deleted
    ? []
    : [...iterateNestedCollections(view, outer)].flatMap(({ elements }) => elements.map(({ id }) => id));
}
