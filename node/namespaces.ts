/**
 * Every namespace of a node's store that is not declared beside the part that owns it. The others: protocol/log/
 * namespaces.ts, jobs/namespaces.ts, accounts/local-directory.ts, accounts/held-leases.ts, replication/ledger.ts,
 * network-record.ts.
 */
export const NODE_NAMESPACE = {
  ids: 'ids',
  members: 'members',
  /** The coordinator's signed addresses and term, and the changes that this node keeps for its standby. */
  roster: 'roster',
  deposits: 'deposits',
  drain: 'drain',
  /** Entries of other nodes that are stored and not merged yet. */
  unmerged: 'unmerged',
  /** E-mail that waits to be sent. */
  mail: 'mail',
  /** How far the standalone log has been copied into the institution's. */
  institution: 'institution',
  /** The guests whom this node has disabled, each with the session cutoff that this wrote. */
  disabledGuests: 'disabled-guests',
  audit: 'audit',
  /** Published and installed bundles, the chunk hashes of their files, and subscriptions to bundles. */
  bundles: 'bundles',
  bundleHashes: 'bundle-hashes',
  subscriptions: 'bundle-subscriptions',
  broadcasts: 'broadcasts',
  landings: 'landings',
  /** Tools that administrators added by the API. */
  dynamicTools: 'dynamic-tools',
  /** The hashes of reference files, by path. */
  referenceHashes: 'reference-hashes',
  /** Jobs whose end somebody is to be told of by e-mail. */
  jobNotices: 'job-notices',
  /** Slices of large changes that are not written yet. */
  changes: 'changes',
} as const;
