/** Decides where an account's data may be. All functions are pure, and return the reason for a refusal or undefined. */

/** Names of institutions. Null allows all. */
export type Institutions = readonly string[] | null;

export interface OwnerFacts {
  /** Undefined if this process cannot tell where the user signed up. */
  institution: string | undefined;
  maySendTo: Institutions;
  isLocalOnly: boolean;
}

export interface NodeFacts {
  institution: string | undefined;
  /** An older version would pass the data on to anybody. */
  knowsRules: boolean;
  /** The account was created at this node. */
  isOrigin: boolean;
  mayHoldFrom: Institutions;
  hosts: Institutions;
}

export function whyNotHeld(owner: OwnerFacts, node: NodeFacts | 'repository'): string | undefined {
  const isOwn = node !== 'repository' && isOwnNode(owner, node);
  const theirs = owner.institution ?? 'its institution';
  if (owner.isLocalOnly && !isOwn) return `the account is local-only, so its data stays at ${theirs}`;
  if (node === 'repository') return undefined;
  const here = node.institution ?? 'an unknown member';
  if (!isOwn && !allows(owner.maySendTo, node.institution)) {
    return `${theirs} does not allow its users' data at ${here} (replication.maySendTo)`;
  }
  if (!isOwn && owner.institution !== undefined && !allows(node.mayHoldFrom, owner.institution)) {
    return `${here} holds nothing of ${theirs} (replication.mayHoldFrom)`;
  }
  // While an institution upgrades node by node, a user's own node must still get her files back.
  const needsRules = owner.isLocalOnly || (owner.maySendTo !== null && !node.isOrigin);
  if (needsRules && !node.knowsRules) return `the node of ${here} runs a version that ignores placement rules`;
  return undefined;
}

/** A standby gets what the repository may have, as far as the owner allows the standby's institution. */
export function whyNotAtStandby(owner: OwnerFacts, institution: string | undefined): string | undefined {
  const reason = whyNotHeld(owner, 'repository');
  if (reason !== undefined || institution === undefined) return reason;
  return whyNotHeld(owner, { institution, knowsRules: true, isOrigin: false, mayHoldFrom: null, hosts: null });
}

export function whyNotHosted(owner: OwnerFacts, node: NodeFacts): string | undefined {
  const reason = whyNotHeld(owner, node);
  if (reason !== undefined || isOwnNode(owner, node) || allows(node.hosts, owner.institution)) return reason;
  return `${node.institution} does not host users of ${owner.institution ?? 'other institutions'} (hosting.institutions)`;
}

/** The institutions that every list allows. */
export function intersection(lists: readonly Institutions[]): Institutions {
  return lists.reduce((all, list) => (all === null ? list : all.filter((name) => allows(list, name))), null);
}

function isOwnNode(owner: OwnerFacts, node: NodeFacts): boolean {
  return node.isOrigin || (owner.institution !== undefined && owner.institution === node.institution);
}

function allows(list: Institutions, institution: string | undefined): boolean {
  return list === null || (institution !== undefined && list.includes(institution));
}
