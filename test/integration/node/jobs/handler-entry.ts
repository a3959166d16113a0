/** A handler process with simple datatypes, for tests. */
import { existsSync, renameSync } from 'node:fs';
import { dirname, join } from 'node:path';
import { JobRunSupervisor } from '../../../../node/jobs/handler/handler.js';
import { createIpcChannel } from '../../../../node/jobs/handler/handler-channel.js';
import { getJobSearchPath } from '../../../../node/toolbox/requirements/job-path.js';
import { systemClock } from '../../../../protocol/runtime/clock.js';
import { silentLogger } from '../../../../protocol/runtime/logging/logger.js';
import { FakeDatatypes } from '../../../fixtures/node/jobs/fakes.js';

/**
 * Datatypes that can hang on demand: if a tool creates `stall` in its output folder, the first handler to inspect an
 * output hangs.
 */
class StallingDatatypes extends FakeDatatypes {
  override async inspect(file: string, extension: string) {
    const stall = join(dirname(file), 'stall');
    if (!existsSync(stall)) return super.inspect(file, extension);
    renameSync(stall, join(dirname(file), 'stands'));
    return new Promise<never>(() => {});
  }
}

new JobRunSupervisor(
  {
    channel: createIpcChannel(silentLogger),
    clock: systemClock,
    datatypes: new StallingDatatypes(),
    log: silentLogger,
  },
  {
    heartbeatMs: Number(process.env.GALAXY_HANDLER_HEARTBEAT_MS),
    path: getJobSearchPath(),
    batchVariables: process.env,
  },
).start();
