/**
 * Neutral values for the dependencies that programs written against earlier releases omit. Each constructor applies them
 * once, with `withDefaults`. A node's own wiring never uses them.
 */

const ignoreListener = () => () => {};

export const SEPARATE_LOGS_DEFAULTS = { gate: { frozen: false, onChange: ignoreListener } };

export const BLOB_STORE_DEFAULTS = { onAdded: ignoreListener };

export const PRUNER_DEFAULTS = {
  blobs: { ...BLOB_STORE_DEFAULTS, has: () => false },
  leases: { current: () => undefined, onChange: ignoreListener },
  isPaused: () => false,
  tally: { set: () => {}, listFiles: () => [] },
};

/** Without an index of needs, every file counts as needed. */
export const ACCOUNT_LOG_DEFAULTS = { needs: { of: async () => ({ neededBy: { has: () => true } }) } };
