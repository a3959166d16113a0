/** Guards that allow everything, for tests that are about something else. */

export const isNeverErased = (): boolean => false;

/** The parts of `AccountLogExchangePermissions` that concern placement and a segment's origin. */
export const OPEN_LOG_GUARDS = {
  requirePlace: async () => {},
  mayStore: async () => undefined,
  isUnlisted: undefined,
};

export const OPEN_BLOB_ACCESS = {
  mayServe: () => ({ allowed: true }) as const,
  mayHold: () => ({ allowed: true }) as const,
  whyNotGiven: async () => undefined,
};

export const OPEN_DIRECTORY_GUARDS = { isErased: isNeverErased, withNewLease: () => [] };
