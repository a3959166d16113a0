/** Entry point of a job handler process, forked by handler-pool.ts. Exits when its IPC channel closes. */
import { constants, getPriority, setPriority } from 'node:os';
import { systemClock } from '../../../protocol/runtime/clock.js';
import { createLogger, type LogLevel } from '../../../protocol/runtime/logging/logger.js';
import { createDatatypes } from '../../formats/datatypes/datatype-registry.js';
import { getJobSearchPath } from '../../toolbox/requirements/job-path.js';
import { JobRunSupervisor } from './handler.js';
import { createIpcChannel } from './handler-channel.js';
import { closeInheritedFiles } from './inherited-files.js';

closeInheritedFiles();
// Ctrl+C reaches the terminal's whole process group, but the parent may still want to finish its jobs.
process.on('SIGINT', () => {});

const log = createLogger({ name: 'job-handler', level: (process.env.GALAXY_HANDLER_LOG_LEVEL as LogLevel) ?? 'info' });
const heartbeatMs = Number(process.env.GALAXY_HANDLER_HEARTBEAT_MS);
const niceness = Number(process.env.GALAXY_HANDLER_NICENESS);
if (niceness > 0) setPriority(Math.min(constants.priority.PRIORITY_LOW, getPriority() + niceness));

const channel = createIpcChannel(log);

new JobRunSupervisor(
  { channel, clock: systemClock, datatypes: createDatatypes(), log, environment: process.env },
  { heartbeatMs, path: getJobSearchPath(), batchVariables: process.env },
).start();
// Exit immediately. Any interrupted output collection is repeated after the node's next start.
channel.onClose(() => {
  log.flush?.();
  process.kill(process.pid, 'SIGKILL');
});
