/**
 * Checks the tag filters of a bulk operation. The filter `tag=group` also matches `group:x`, but a caller may
 * mean only the tag `group`, and a purge cannot be undone.
 */
import type { HistoryItemRef } from '../../data/datasets/bulk.js';
import type { HistoryContentsQuery } from '../../data/datasets/contents.js';

export const AMBIGUOUS_TAGS_WARNING =
  'The tag filter also matched tags with a value (name:value). Send q=tag-exact for only the tag itself.';

/** Returns the values of a query's tag filters if their other meaning selects other items than `items`, or none. */
export async function findAmbiguousTags(
  query: HistoryContentsQuery,
  items: readonly HistoryItemRef[],
  select: (query: HistoryContentsQuery) => Promise<HistoryItemRef[]>,
): Promise<string[]> {
  const { q = [], qv = [] } = query;
  const hasTwoMeanings = (index: number) => /^tag(-eq)?$/.test(q[index] ?? '') && !qv[index]?.includes(':');
  const tags = qv.filter((_, index) => hasTwoMeanings(index));
  if (tags.length === 0) return [];
  const exact = await select({ ...query, q: q.map((name, index) => (hasTwoMeanings(index) ? 'tag-exact' : name)) });
  // With `limit` or `offset`, the two meanings can select equally many items, but different ones.
  return exact.length === items.length && exact.every(({ id }, index) => id === items[index]?.id) ? [] : tags;
}
