/**
 * Neutral values for the dependencies that programs written against earlier releases omit. Each released export applies
 * them once, with `withDefaults`. The wiring of a node or coordinator never uses them.
 */
import { silentLogger } from '../runtime/logging/logger.js';
import { AccountRebuildMonitor } from './rebuild-monitor.js';

export const ERASURE_DEFAULTS = { isErased: () => false };

export const ACCOUNT_CACHE_DEFAULTS = {
  ...ERASURE_DEFAULTS,
  rebuilds: new AccountRebuildMonitor({ clock: { now: () => 0 }, log: silentLogger, listOutdated: async () => [] }),
};

export const LOG_READER_DEFAULTS = { ...ERASURE_DEFAULTS, tail: () => undefined };

export const PERMISSION_DEFAULTS = { requirePlace: async () => {}, mayStore: async () => undefined };

/** The replication ledger passes its own dependencies on. */
export const POSITION_WRITER_DEFAULTS = { logger: silentLogger };
