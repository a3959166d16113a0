/**
 * Finds input collections whose elements are needed to plan a run, but are not known. Such a collection looks empty, so
 * mapping over it or passing its datasets would succeed without processing anything.
 */
import type { AccountView, CollectionRecord } from '../../../protocol/account/records.js';
import { getPopulatedState, iterateNestedCollections } from '../../data/collections/traversal.js';
import type { Tool, ToolParameterDataLookup } from '../../toolbox/tool.js';
import type { JobSubmission } from '../job.js';

/** Wraps a lookup to record in `unpopulated` each collection that is not populated when planning first reads it. */
export function recordUnpopulatedReads(
  view: AccountView,
  context: ToolParameterDataLookup,
  unpopulated: CollectionRecord[],
): ToolParameterDataLookup {
  const seen = new Set<string>();
  return {
    ...context,
    collection(id) {
      const record = seen.has(id) ? undefined : view.get('collection', id);
      seen.add(id);
      if (record && getPopulatedState(view, record).is !== 'ok') unpopulated.push(record);
      return context.collection(id);
    },
  };
}

/** Returns the first of the collections that has an unpopulated part for which no job would wait. */
export function findUnpopulatedInput(
  view: AccountView,
  tool: Tool,
  unpopulated: readonly CollectionRecord[],
  submissions: readonly JobSubmission[],
): CollectionRecord | undefined {
  if (unpopulated.length === 0) return undefined;
  // A job waits for a collection that it takes whole, but outputs with that collection's structure are planned now.
  const copiesStructure = tool.action !== 'operation' && tool.outputs?.some(({ structuredLike }) => structuredLike);
  const awaited = new Set(
    copiesStructure ? [] : submissions.flatMap(({ inputs }) => Object.values(inputs).flat()).map(({ id }) => id),
  );
  const isUnpopulated = (record: CollectionRecord) => getPopulatedState(view, record).is !== 'ok';
  const isAwaited = (record: CollectionRecord) =>
    [...iterateNestedCollections(view, record)].some((part) => awaited.has(part.id) && isUnpopulated(part));
  return unpopulated.find((one) => !isAwaited(one));
}
