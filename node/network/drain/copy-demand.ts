/** How many copies of a file a drain needs, and whose copies count. The drain and its dry run share this rule. */
import type { BlobPlacementRule } from '../../../protocol/placement/blob-rules.js';
import type { FailureDomainLookup } from '../replication/holder-sets.js';
import {
  createInstitutionFailureDomainLookup,
  createServingFailureDomainLookup,
  type ReplicaHolderList,
} from '../replication/holders.js';

export interface CopyDemand {
  required: number;
  domainOf: FailureDomainLookup;
}

/** A local-only file needs one copy within its institution. Any other needs `copies` in other failure domains. */
export function createCopyDemandLookup(holders: ReplicaHolderList, copies: number) {
  const ordinary: CopyDemand = { required: copies, domainOf: createServingFailureDomainLookup(holders) };
  return (rule: BlobPlacementRule | undefined): CopyDemand =>
    rule?.localTo === undefined
      ? ordinary
      : { required: 1, domainOf: createInstitutionFailureDomainLookup(holders, rule.localTo) };
}
