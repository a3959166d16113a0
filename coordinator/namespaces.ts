/** All storage namespaces of the coordinator, listed in one place so that no two services use the same one. */
export const COORDINATOR_STORE_NAMESPACES = {
  /** Coordinator metadata and counters: term, last epoch, last node number, network key, member list version. */
  meta: 'meta',
  /** The signed member list; see protocol/trust/members.ts. */
  members: 'members',
  /** PeerId → the registry's persistent record of the node. */
  peers: 'peers',
  /** Invitation id → invitation. */
  invitations: 'invitations',
  /** Account id → account. */
  accounts: 'accounts',
  /** Lower-case e-mail → account id. */
  emails: 'emails',
  /** Lower-case public name → account id. */
  usernames: 'usernames',
  /** SHA-256 of an API key → account id, or a permanent revocation marker. */
  keys: 'keys',
  /** Index of accounts by home node, with keys `<home>/<account>`. */
  homes: 'homes',
  /** Account id → the tools and reference data that its current and recent work needs; see homes/demands.ts. */
  demands: 'demands',
  /** Ids of accounts whose home may lack entries that the repository has; see forwarding.ts. */
  forwarding: 'forwarding',
  /**
   * Ids of files that the repository has lost and not yet recovered, stored so that each loss is announced only once;
   * see losses.ts.
   */
  lost: 'lost',
  /** Ids of single-use tokens that have been used, retained until they expire. */
  spent: 'spent',
  /** Event number → event shown on the operator dashboard; see watch/event-log.ts. */
  events: 'events',
  /** Hash of an operator's session token → expiry time. */
  operators: 'operators',
  /** Drains in progress; see inventories.ts. */
  drains: 'drains',
  inventories: 'inventories',
  comparisons: 'comparisons',
  /** `<account>/<PeerId>` → that node's confirmation of the account's erasure. */
  erasures: 'erasure.confirmed',
  /** Receipt id → signed receipt. */
  receipts: 'receipts',
} as const;
