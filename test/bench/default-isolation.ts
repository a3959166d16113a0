/** Isolates a benchmark's jobs with the rules of a node that has default options. */
import { join } from 'node:path';
import { getJobIsolationOptions } from '../../node/app/isolation-options.js';
import { JobIsolation, type JobIsolationDeps } from '../../node/jobs/isolation/job-isolation.js';
import { NODE_OPTIONS } from '../../node/options.js';
import { systemClock } from '../../protocol/runtime/clock.js';
import { loadConfig } from '../../protocol/runtime/config/config.js';
import { silentLogger } from '../../protocol/runtime/logging/logger.js';

/** Jobs may also write to `pipe`, which their private /tmp would otherwise cover. */
export function createDefaultIsolation(
  path: string,
  pipe: string,
  executor: JobIsolationDeps['executor'],
): JobIsolation {
  const flags = { 'jobs.isolation': 'required', 'jobs.writable': [pipe] };
  const sources = { environment: {}, environmentPrefix: 'GALAXY_NODE_', flags };
  const folder = { path, file: (name: string) => join(path, name) };
  return new JobIsolation(
    {
      executor,
      reachability: { isReachable: false },
      coordinator: () => undefined,
      storageFolders: () => [],
      foreignFolders: () => [],
      secretFiles: () => [],
      clock: systemClock,
      log: silentLogger,
    },
    getJobIsolationOptions({ options: loadConfig(NODE_OPTIONS, sources), folder, runtime: { sources } }),
  );
}
