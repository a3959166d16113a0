/** Real job handler processes, for tests that execute tools. */
import { JOB_HANDLER_DEFAULTS, JobHandlerProcessPool } from '../../../../node/jobs/handler/handler-pool.js';
import { systemClock } from '../../../../protocol/runtime/clock.js';
import { silentLogger } from '../../../../protocol/runtime/logging/logger.js';
import { compileEntry } from '../../../fixtures/compile.js';

/** Creates a pool of one handler process with two slots. The caller must start the pool. */
export function createHandlerPool(): JobHandlerProcessPool {
  const entry = compileEntry('node/jobs/handler/handler-main.ts');
  const options = { ...JOB_HANDLER_DEFAULTS, handlers: 1, slots: 2, logLevel: 'silent', entry } as const;
  return new JobHandlerProcessPool({ clock: systemClock, log: silentLogger }, options);
}
