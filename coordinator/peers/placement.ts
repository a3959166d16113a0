/**
 * The coordinator's side of `/galaxy/placement/1`: it stores the rules like any member, and tells nodes which accounts
 * own their blobs.
 */
import { placementCalls } from '../../protocol/calls/placement.js';
import type { BlobPlacementRules } from '../../protocol/placement/blob-rules.js';
import type { LocalOnlyDataEvictor } from '../../protocol/placement/eviction.js';
import { PlacementRuleExchange, type PlacementRuleExchangeDeps } from '../../protocol/placement/exchange.js';
import { defineRpcHandler } from '../../protocol/wire/rpc.js';

type PlacementDeps = Pick<PlacementRuleExchangeDeps, 'host' | 'clock' | 'log'> & {
  blobRules: BlobPlacementRules;
  eviction: LocalOnlyDataEvictor;
};

export function createPlacementRuleExchange({
  host,
  blobRules,
  eviction,
  clock,
  log,
}: PlacementDeps): PlacementRuleExchange {
  const owners = defineRpcHandler(placementCalls.owners, async ({ blobs }) => ({
    owners: await blobRules.answerOwners(blobs),
  }));
  return new PlacementRuleExchange({
    host,
    rules: blobRules.policy.rules,
    answers: [owners, ...eviction.answers()],
    clock,
    log,
  });
}
