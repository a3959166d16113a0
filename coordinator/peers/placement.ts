/**
 * The coordinator's side of `/galaxy/placement/1`: it stores the rules like any member, and tells nodes which accounts
 * own their blobs.
 */
import { dataPlacementCalls } from '../../protocol/calls/placement.js';
import type { BlobPlacementRules } from '../../protocol/placement/blob-rules.js';
import type { LocalOnlyDataEvictor } from '../../protocol/placement/eviction.js';
import { DataPlacementRuleExchange, type DataPlacementRuleExchangeDeps } from '../../protocol/placement/exchange.js';
import { defineRpcHandler } from '../../protocol/wire/rpc.js';

type PlacementDeps = Pick<DataPlacementRuleExchangeDeps, 'host' | 'clock' | 'log'> & {
  blobRules: BlobPlacementRules;
  eviction: LocalOnlyDataEvictor;
};

export function createDataPlacementRuleExchange({
  host,
  blobRules,
  eviction,
  clock,
  log,
}: PlacementDeps): DataPlacementRuleExchange {
  const owners = defineRpcHandler(dataPlacementCalls.owners, async ({ blobs }) => ({
    owners: await blobRules.answerOwners(blobs),
  }));
  return new DataPlacementRuleExchange({
    host,
    rules: blobRules.policy.rules,
    answers: [owners, ...eviction.answers()],
    clock,
    log,
  });
}
