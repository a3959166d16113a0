/**
 * Neutral values for the dependencies that programs written against earlier releases omit. Each released export applies
 * them once, with `withDefaults`. A node's own wiring never uses them.
 */

import type { AccountLog } from '../../../protocol/log/account-log.js';
import { systemClock } from '../../../protocol/runtime/clock.js';
import { withDefaults } from '../../../protocol/runtime/with-defaults.js';
import type { ReplicaHolderList } from './holders.js';

const ignoreListener = () => () => {};

/** A program written against 0.1.0 names its institution in the option `domain`, and not in its list of holders. */
export function withOwnDomain<Deps extends { holders: ReplicaHolderList }>(deps: Deps, options: object): Deps {
  if (!('domain' in options) || typeof options.domain !== 'string' || deps.holders.domain !== undefined) return deps;
  return { ...deps, holders: withDefaults(deps.holders, { domain: options.domain }) };
}

export const BLOB_REPLICATOR_DEFAULTS = {
  blobRules: {
    of: async () => new Map<string, never>(),
    policy: { isUnused: true, hasLocalOnly: false, rules: { onChange: ignoreListener } },
  },
  isAsked: () => false,
  fileWorth: {
    of: async (blobs: readonly string[]) => blobs.map(() => ({ worth: 'unknown' as const, accounts: [] })),
    isServed: () => false,
    hasMoved: () => false,
    isNeeded: async () => true,
    onChange: ignoreListener,
  },
  speedTo: () => undefined,
};

export const PUSH_SCHEDULER_DEFAULTS = { isDeparting: () => false, onStalled: () => {} };

/** Without placement rules, no account is replicated separately, and every partner gets the whole journal. */
export function createLogReplicatorDefaults(accountLog: AccountLog) {
  return {
    separate: {
      has: () => false,
      isOutsideJournal: () => false,
      withholds: async () => false,
      without: () => accountLog,
      mayFollow: () => true,
      isSafe: () => false,
      atRisk: () => 0,
      areAt: () => true,
      progress: () => [],
      onRulesChange: ignoreListener,
      onProgress: ignoreListener,
    },
  };
}

export const LOG_LANE_DEFAULTS = { pull: async () => 0 };

export const INHERITED_LOG_DEFAULTS = { withholds: async () => false };

export const LEDGER_DEFAULTS = { isRestored: () => false };

export const DURABILITY_DEFAULTS = {
  placement: { hasLocalOnly: false, isLocalOnly: () => false },
  sharesFolder: () => false,
  isForeignSafe: () => true,
  uploadsLeft: () => 0,
  missingFiles: () => ({ isLost: () => false, countLost: () => ({ objects: 0, bytes: 0 }) }),
  separateLocalOnly: <Status>(status: Status) => status,
};

export const FLUSH_DEFAULTS = { unplaceable: () => 0 };

export const RESTORE_DETECTOR_DEFAULTS = { clock: systemClock };
