/** Guards that allow everything, for tests that are about something else. Frozen, because test files share them. */
import { ReleaseGate } from '../../protocol/releases/gate.js';

export const isNeverErased = (): boolean => false;

/** The parts of `AccountLogExchangePermissions` that concern placement and a segment's origin. */
export const OPEN_LOG_GUARDS = Object.freeze({
  requirePlace: async () => {},
  mayStore: async () => undefined,
  isUnlisted: undefined,
});

export const OPEN_BLOB_ACCESS = Object.freeze({
  mayServe: () => ({ allowed: true }) as const,
  mayHold: () => ({ allowed: true }) as const,
  whyNotGiven: async () => undefined,
});

export const OPEN_DIRECTORY_GUARDS = Object.freeze({ isErased: isNeverErased, withNewLease: () => [] });

/** The doubts of a coordinator that has lost no data. */
export const NO_DOUBTS = Object.freeze({
  isUnheard: (): boolean => false,
  isFromBefore: (): boolean => false,
  awaitsLogsOf: (): boolean => false,
});

/** Creates a member's gate that is shut, and is stored nowhere. */
export function createUnstoredGate(): ReleaseGate {
  return new ReleaseGate({ stored: undefined, persist: async () => {}, isStandalone: () => false });
}
