/** Asks the coordinator where a user could be served better, for the home page. */
import type { ToolOrReferenceFingerprint } from '../../../protocol/account/catalog.js';
import { describeToolOrDataRequirement, type ToolOrDataRequirement } from '../../../protocol/account/needs.js';
import type { Clock } from '../../../protocol/runtime/clock.js';
import type { Logger } from '../../../protocol/runtime/logging/logger.js';
import { runWithTimeout } from '../../../protocol/runtime/waiting/deadline.js';
import { createRequirementNamer } from '../drain/unserved.js';

export interface HomeNodeOffer {
  /** The name of the preferred node, if the account is going to move there. */
  movesTo: string | undefined;
  /** `missing` describes the tools and reference data of the user's recent work that the node lacks. */
  nearer: { node: string; name: string; km: number; homeKm: number; missing: string[] } | undefined;
}

export interface HomeNodeOfferDeps {
  coordinator: {
    isAvailable(): boolean;
    nearer(
      account: string,
      address: string,
      signal: AbortSignal,
    ): Promise<{
      preferred?: string | undefined;
      nearer?: { node: string; km: number; homeKm: number; needs: ToolOrReferenceFingerprint[] } | undefined;
    }>;
  };
  /** Returns the name of a member that serves, or is expected to serve again. */
  findMemberName(peer: string): string | undefined;
  capabilities: { list(): readonly ToolOrDataRequirement[] };
  clock: Clock;
  logger: Logger;
}

/** The home page waits this long. */
const OFFER_WAIT_MS = 1500;

/** Returns undefined if the coordinator is down or slow, because the page is useful without. */
export async function findHomeNodeOffer(
  { coordinator, findMemberName, capabilities, clock, logger }: HomeNodeOfferDeps,
  account: string,
  address: string,
): Promise<HomeNodeOffer | undefined> {
  if (!coordinator.isAvailable()) return undefined;
  const ask = (limit: AbortSignal) => coordinator.nearer(account, address, limit);
  const response = await runWithTimeout(clock, OFFER_WAIT_MS, undefined, ask).catch((err: unknown) => {
    logger.debug({ account, err }, 'failed to ask the coordinator for a nearer node');
  });
  if (!response) return undefined;
  const movesTo = response.preferred && findMemberName(response.preferred);
  const name = response.nearer && findMemberName(response.nearer.node);
  if (!response.nearer || name === undefined || response.nearer.node === response.preferred)
    return { movesTo, nearer: undefined };
  const { needs, ...nearer } = response.nearer;
  const missing = needs.length === 0 ? [] : createRequirementNamer(capabilities.list())(needs);
  return { movesTo, nearer: { ...nearer, name, missing: missing.map(describeToolOrDataRequirement) } };
}
