/**
 * Pure placement decisions. Each function returns the reason why a placement is forbidden, or undefined if it is
 * allowed.
 */

/** Names of institutions. Null allows all. */
export type InstitutionAllowList = readonly string[] | null;

export interface DataOwnerPlacementRules {
  /** The institution at which the user registered, or undefined if unknown. */
  institution: string | undefined;
  maySendTo: InstitutionAllowList;
  isLocalOnly: boolean;
}

export interface DataPlacementNodeTraits {
  institution: string | undefined;
  /** Whether the node is known to have registered. Until then, nothing shows that its version enforces the rules. */
  hasRegistered: boolean;
  /** Whether the account was created on this node. */
  isOrigin: boolean;
  mayHoldFrom: InstitutionAllowList;
  hosts: InstitutionAllowList;
}

/** Ends the only reason that passes by itself. The others last until a rule changes. */
export const NOT_YET_REGISTERED = 'is not yet known to have registered with the coordinator';

export function findStorageRuleViolation(
  owner: DataOwnerPlacementRules,
  node: DataPlacementNodeTraits | 'repository',
): string | undefined {
  const isOwn = node !== 'repository' && isOwnNode(owner, node);
  const ownerName = owner.institution ?? 'its institution';
  if (owner.isLocalOnly && !isOwn) return `the account is local-only, so its data stays at ${ownerName}`;
  if (node === 'repository') return undefined;
  const nodeName = node.institution ?? 'an unknown member';
  if (!isOwn && !allows(owner.maySendTo, node.institution)) {
    return `${ownerName} does not allow its users' data at ${nodeName} (replication.maySendTo)`;
  }
  if (!isOwn && owner.institution !== undefined && !allows(node.mayHoldFrom, owner.institution)) {
    return `${nodeName} does not store data from ${ownerName} (replication.mayHoldFrom)`;
  }
  // The node that created the account is exempt, so that it can always fetch its users' files.
  const isRestricted = owner.isLocalOnly || (owner.maySendTo !== null && !node.isOrigin);
  if (isRestricted && !node.hasRegistered) return `the node of ${nodeName} ${NOT_YET_REGISTERED}`;
  return undefined;
}

/**
 * Returns why the standby must not hold an account's data. Both the repository and the standby's institution must be
 * allowed.
 */
export function findStandbyRuleViolation(
  owner: DataOwnerPlacementRules,
  institution: string | undefined,
): string | undefined {
  const reason = findStorageRuleViolation(owner, 'repository');
  if (reason !== undefined || institution === undefined) return reason;
  return findStorageRuleViolation(owner, {
    institution,
    hasRegistered: true,
    isOrigin: false,
    mayHoldFrom: null,
    hosts: null,
  });
}

export function findHostingRuleViolation(
  owner: DataOwnerPlacementRules,
  node: DataPlacementNodeTraits,
): string | undefined {
  const reason = findStorageRuleViolation(owner, node);
  if (reason !== undefined || isOwnNode(owner, node) || allows(node.hosts, owner.institution)) return reason;
  return `${node.institution} does not host users of ${owner.institution ?? 'other institutions'} (hosting.institutions)`;
}

/** The institutions that every list allows. */
export function intersectAllowLists(lists: readonly InstitutionAllowList[]): InstitutionAllowList {
  return lists.reduce((all, list) => (all === null ? list : all.filter((name) => allows(list, name))), null);
}

function isOwnNode(owner: DataOwnerPlacementRules, node: DataPlacementNodeTraits): boolean {
  return node.isOrigin || (owner.institution !== undefined && owner.institution === node.institution);
}

function allows(list: InstitutionAllowList, institution: string | undefined): boolean {
  return list === null || (institution !== undefined && list.includes(institution));
}
