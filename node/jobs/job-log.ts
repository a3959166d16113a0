/** Wraps a logger so that every line about a job includes the id of the request that created the job. */
import type { Logger } from '../../protocol/runtime/logging/logger.js';

export function withJobRequestIds(log: Logger, requestOf: (job: string) => string | undefined): Logger {
  const at = (level: 'debug' | 'info' | 'warn' | 'error') => (data: object, message: string) => {
    const request = 'job' in data && typeof data.job === 'string' ? requestOf(data.job) : undefined;
    log[level](request === undefined ? data : { request, ...data }, message);
  };
  return {
    debug: at('debug'),
    info: at('info'),
    warn: at('warn'),
    error: at('error'),
    child: (bindings) => withJobRequestIds(log.child(bindings), requestOf),
    tasks: log.tasks,
  };
}
