/** How well nodes fit what an account needs. All functions are pure. */
import { Catalog } from '../../protocol/account/catalog.js';
import type { Catalogs } from '../members/catalogs.js';
import type { Gap } from '../members/routing.js';
import type { Demand } from './demands.js';

export type KnownCatalogs = Pick<Catalogs, 'of' | 'isOld'>;

/** Returns a function that counts what a node lacks. A node without a catalog lacks everything. */
export function gapsFor(demand: Pick<Demand, 'open' | 'recent'>, catalogs: KnownCatalogs): (peer: string) => Gap {
  const open = Catalog.lacking(demand.open);
  const recent = Catalog.lacking(demand.recent);
  return (peer) => {
    const catalog = catalogs.of(peer);
    return { isOld: catalogs.isOld(peer), open: open(catalog).length, recent: recent(catalog).length };
  };
}

/**
 * Whether a node before 0.3.0 could give the account's open work another genome without anybody noticing. Work that an earlier
 * release accepted may return to the preferred node, which is where it most likely comes from.
 */
export function needsChecks({ readsReferences, isPinned }: Demand, isPreferred: boolean): boolean {
  return readsReferences && (isPinned || !isPreferred);
}

export type ReturnTime = 'at once' | 'when idle' | 'after open work';

/** When an account should return from `home` to the node that its user prefers. */
export function whenToReturn(
  { open, next, recent, isPinned }: Omit<Demand, 'readsReferences'>,
  { home, preferred }: { home: string; preferred: string },
  catalogs: KnownCatalogs,
): ReturnTime {
  const here = catalogs.of(home);
  const there = catalogs.of(preferred);
  if (here === undefined) return 'when idle';
  if (there === undefined && isPinned) return 'after open work';
  // An older node advertises nothing, but it is where her work most likely comes from.
  const isGained = (need: string) => !here.has(need) && (there?.has(need) ?? catalogs.isOld(preferred));
  const wouldStrandWork = open.some((need) => here.has(need) && !there?.has(need));
  // If each node lacks a part, she stays until the work that is next needs the preferred node.
  if (wouldStrandWork) return next.some(isGained) ? 'at once' : 'after open work';
  return [...open, ...recent].some(isGained) ? 'at once' : 'when idle';
}
