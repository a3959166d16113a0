/**
 * Names of the store namespaces that are not declared next to their owning service. Others are declared in
 * protocol/log/namespaces.ts, jobs/namespaces.ts, local-directory.ts, held-leases.ts, ledger.ts and network-record.ts.
 */
export const NODE_DATABASE_NAMESPACES = {
  ids: 'ids',
  members: 'members',
  /** PeerId → the announcement with which a drained node has resumed. */
  resumptions: 'resumptions',
  /**
   * Store namespace of the signed coordinator list and its election term. The `deposits` namespace holds coordinator
   * changes that this node stores while the standby is unreachable.
   */
  roster: 'roster',
  deposits: 'deposits',
  drain: 'drain',
  /** Store namespace that tracks log entries from other nodes that are stored but not yet merged. */
  unmerged: 'unmerged',
  /** The queue of outgoing e-mail. */
  mail: 'mail',
  /** Small facts about institutions, such as whether the network has imports, and when a log was last confirmed. */
  institution: 'institution',
  /**
   * Store namespace of other institutions' users whom this node has disabled, each with the time up to which the user's
   * sessions were then revoked.
   */
  disabledGuests: 'disabled-guests',
  audit: 'audit',
  /** Published and installed bundles, the chunk hashes of their files, and subscriptions to bundles. */
  bundles: 'bundles',
  bundleHashes: 'bundle-hashes',
  subscriptions: 'bundle-subscriptions',
  /** The unpublished bundles that a sponsor has created for its volunteers, and the chunk hashes of their files. */
  volunteerBundles: 'volunteer-bundles',
  volunteerBundleHashes: 'volunteer-bundle-hashes',
  /** On a volunteer: when its bundles and conda environments were last used, and their sizes. */
  volunteerSupplies: 'volunteer-supplies',
  broadcasts: 'broadcasts',
  landings: 'landings',
  /** Tools that administrators added by the API. */
  dynamicTools: 'dynamic-tools',
  /** The hashes of reference files, by path. */
  referenceHashes: 'reference-hashes',
  /** The blobs of the files that an unfinished import of a Galaxy server has stored. */
  importedFiles: 'imported-files',
  /** Jobs whose completion is to be announced by e-mail. */
  jobNotices: 'job-notices',
  /** Batches of bulk changes that have not been written to the account log yet. */
  changes: 'changes',
  /** Accounts whose datasets have been given the roles that older versions did not pass on, each with the number of earlier homes' entries that this covered. */
  repairedRoles: 'repaired-roles',
  /** The names under which accounts use the file sources that are named after users. */
  sourceNames: 'source-names',
  /** The accounts that keep their access although they have disappeared from the LDAP directory. */
  ldap: 'ldap',
  /** Whether a request has ever come through a proxy. */
  reachability: 'reachability',
  /** The invitations with which a user has registered, until they expire. */
  usedInvitations: 'used-invitations',
} as const;
