/** A handler process with simple datatypes, for tests. */
import { existsSync, renameSync } from 'node:fs';
import { dirname, join } from 'node:path';
import { JobHandler } from '../../../../node/jobs/handler/handler.js';
import { createIpcChannel } from '../../../../node/jobs/handler/handler-channel.js';
import { getJobSearchPath } from '../../../../node/toolbox/requirements/job-path.js';
import { systemClock } from '../../../../protocol/runtime/clock.js';
import { silentLogger } from '../../../../protocol/runtime/logging/logger.js';
import { FakeDatatypes } from '../../../fixtures/node/jobs/fakes.js';

/** A tool that leaves `stall` among its outputs has the first handler that reads one of them stand still there. */
class Stalling extends FakeDatatypes {
  override async inspect(file: string, extension: string) {
    const stall = join(dirname(file), 'stall');
    if (!existsSync(stall)) return super.inspect(file, extension);
    renameSync(stall, join(dirname(file), 'stands'));
    return new Promise<never>(() => {});
  }
}

new JobHandler(
  { channel: createIpcChannel(silentLogger), clock: systemClock, datatypes: new Stalling(), log: silentLogger },
  {
    heartbeatMs: Number(process.env.GALAXY_HANDLER_HEARTBEAT_MS),
    path: getJobSearchPath(),
    slurmConf: process.env.SLURM_CONF,
  },
).start();
