/** Handler processes as a node has them, for tests that run jobs for real. */
import { HANDLER_DEFAULTS, HandlerPool } from '../../../../node/jobs/handler/handler-pool.js';
import { systemClock } from '../../../../protocol/runtime/clock.js';
import { silentLogger } from '../../../../protocol/runtime/logging/logger.js';
import { compileEntry } from '../../../fixtures/compile.js';

/** A pool of one process with two slots, not started yet. */
export function createHandlerPool(): HandlerPool {
  const entry = compileEntry('node/jobs/handler/handler-main.ts');
  const options = { ...HANDLER_DEFAULTS, handlers: 1, slots: 2, logLevel: 'silent', entry } as const;
  return new HandlerPool({ clock: systemClock, log: silentLogger }, options);
}
