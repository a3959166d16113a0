/** Handler processes as a node has them, for tests that run jobs for real. Compiled once per test file. */
import { HANDLER_DEFAULTS, HandlerPool } from '../../../../node/jobs/handler/handler-pool.js';
import { systemClock } from '../../../../protocol/runtime/clock.js';
import { silentLogger } from '../../../../protocol/runtime/logging/logger.js';
import { compileEntry } from '../../../fixtures/compile.js';

export interface RealHandlers {
  /** One process for two jobs at a time, not started yet. */
  pool(): HandlerPool;
  remove(): void;
}

export function realHandlers(): RealHandlers {
  const { entry, remove } = compileEntry('node/jobs/handler/handler-main.ts');
  const options = { ...HANDLER_DEFAULTS, handlers: 1, slots: 2, logLevel: 'silent', entry } as const;
  return { pool: () => new HandlerPool({ clock: systemClock, log: silentLogger }, options), remove };
}
