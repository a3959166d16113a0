/**
 * The coordinator's side of `/galaxy/placement/1`: it stores the rules like any member, and tells nodes which accounts
 * own their blobs.
 */
import { placementCalls } from '../../protocol/calls/placement.js';
import type { BlobRules } from '../../protocol/placement/blob-rules.js';
import type { Eviction } from '../../protocol/placement/eviction.js';
import { RuleExchange, type RuleExchangeDeps } from '../../protocol/placement/exchange.js';
import { answer } from '../../protocol/wire/rpc.js';

type PlacementDeps = Pick<RuleExchangeDeps, 'host' | 'clock' | 'log'> & { blobRules: BlobRules; eviction: Eviction };

export function createRuleExchange({ host, blobRules, eviction, clock, log }: PlacementDeps): RuleExchange {
  const owners = answer(placementCalls.owners, async ({ blobs }) => ({ owners: await blobRules.answerOwners(blobs) }));
  return new RuleExchange({
    host,
    rules: blobRules.policy.rules,
    answers: [owners, ...eviction.answers()],
    clock,
    log,
  });
}
