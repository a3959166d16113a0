/** Pure functions that compare the tools and reference data of nodes with an account's requirements. */
import { AdvertisedToolsAndReferenceData } from '../../protocol/account/catalog.js';
import type { ToolAndReferenceCatalogsByNode } from '../members/catalogs.js';
import type { MissingToolAndReferenceDataCounts } from '../members/routing.js';
import type { AccountToolAndReferenceNeeds } from './demands.js';

export type NodeToolCatalogLookup = Pick<ToolAndReferenceCatalogsByNode, 'of'>;

/** Returns a function that counts the requirements that a node lacks. A node without a catalog lacks all of them. */
export function createUnmetRequirementCounter(
  demand: Pick<AccountToolAndReferenceNeeds, 'open' | 'recent'>,
  catalogs: NodeToolCatalogLookup,
): (peer: string) => MissingToolAndReferenceDataCounts {
  const open = AdvertisedToolsAndReferenceData.lacking(demand.open);
  const recent = AdvertisedToolsAndReferenceData.lacking(demand.recent);
  return (peer) => {
    const catalog = catalogs.of(peer);
    return { open: open(catalog).length, recent: recent(catalog).length };
  };
}

export type FailbackTiming = 'at once' | 'when idle' | 'after open work';

/** When an account should return from `home` to the node that its user prefers. */
export function decideFailbackTiming(
  { open, next, recent, isPinned }: AccountToolAndReferenceNeeds,
  { home, preferred }: { home: string; preferred: string },
  catalogs: NodeToolCatalogLookup,
): FailbackTiming {
  const homeCatalog = catalogs.of(home);
  const preferredCatalog = catalogs.of(preferred);
  if (homeCatalog === undefined) return 'when idle';
  if (preferredCatalog === undefined && isPinned) return 'after open work';
  const isGained = (need: string) => !homeCatalog.has(need) && preferredCatalog?.has(need) === true;
  const wouldStrandWork = open.some((need) => homeCatalog.has(need) && !preferredCatalog?.has(need));
  // Unfinished work needs a tool or reference data that the current home has and the preferred node lacks. Move after
  // that work, unless the next work needs something that only the preferred node has.
  if (wouldStrandWork) return next.some(isGained) ? 'at once' : 'after open work';
  return [...open, ...recent].some(isGained) ? 'at once' : 'when idle';
}
