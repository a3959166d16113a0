/** Entry of a job handler process; forked by handler-pool.ts. Ends by itself when its channel has closed. */
import { systemClock } from '../../protocol/runtime/clock.js';
import { createLogger, type LogLevel } from '../../protocol/runtime/logger.js';
import { createDatatypes } from '../datasets/datatype-registry.js';
import { Handler } from './handler.js';
import { processChannel } from './handler-channel.js';
import { jobPath } from './job-path.js';

const log = createLogger({ name: 'job-handler', level: (process.env.GALAXY_HANDLER_LOG_LEVEL as LogLevel) ?? 'info' });
const heartbeatMs = Number(process.env.GALAXY_HANDLER_HEARTBEAT_MS);

const channel = processChannel(log);

new Handler(
  { channel, clock: systemClock, datatypes: createDatatypes(), log },
  { heartbeatMs, path: jobPath(), slurmConf: process.env.SLURM_CONF },
).start();
// Whatever it still reads or moves, the next start of the node collects the same run.
channel.onClose(() => {
  log.flush?.();
  process.kill(process.pid, 'SIGKILL');
});
