/** Explains where the gateway would route an anonymous user now. It has no side effects. */
import { parseIpAddress } from '../../protocol/runtime/addresses.js';
import type { HomeNodeAssigner } from '../homes/homes.js';
import { type GeolocationResult, parseLocation } from '../members/location.js';
import { dashboardErrors } from './errors.js';
import type { UserRoutingExplanation } from './views.js';

const RANKED_MAX = 10;
const REASONS_MAX = 30;

/**
 * Ranks the nodes for a user at `text`, an IP address or LAT,LON.
 * @throws `dashboard/bad-address`, `coordinator/bad-location`
 */
export function explainUserRouting(
  deps: { homes: Pick<HomeNodeAssigner, 'nearestForNewcomer'>; locate: (address: string) => GeolocationResult },
  text: string,
): UserRoutingExplanation {
  const isPlace = text.includes(',');
  if (!isPlace && parseIpAddress(text) === undefined) throw dashboardErrors('bad-address', { text });
  const { location, reason } = isPlace ? { location: parseLocation(text), reason: 'as entered' } : deps.locate(text);
  const { node, ranked, reasons } = deps.homes.nearestForNewcomer(location);
  return {
    location: location ?? null,
    locationReason: reason,
    node: node ?? null,
    ranked: ranked.slice(0, RANKED_MAX),
    // If a node was chosen, omit the first line of the routing explanation, which only repeats the first entry of
    // `ranked`.
    reasons: reasons.slice(node === undefined ? 0 : 1, REASONS_MAX),
    others: Math.max(0, ranked.length - RANKED_MAX),
  };
}
