import { readdirSync } from 'node:fs';
import { join } from 'node:path';
import { packageRoot } from '../../../protocol/runtime/package.js';

/**
 * The integration test files that only the full run includes, so that `.ci/run` keeps its time limit. A slow file
 * belongs here if it tests our own test tools, or if a file that runs for every change covers its area too.
 */
export const SLOW_INTEGRATION_FILES = [
  // The simulator and the benchmarks themselves.
  'sim/world',
  'sim/mutations',
  'sim/invariant-monitor',
  'bench/tools-generator',
  'bench/server',
  'bench/dispatch',
  'bench/study',
  // Long scenarios and sweeps.
  'sim/rights',
  'sim/controlled-copies',
  'node/import/copies',
  'sim/cleanup',
  'sim/courses',
  'options/reuse',
  'sim/same-id-sources',
  'sim/proxy-lapse',
  'sim/standby',
  'sim/task-failures',
  'sim/entrances',
  'sim/run-requirements',
  'sim/home-selection',
  'sim/long-logs',
  'fuzz/readers',
  'protocol/ops/backup/encrypted',
  'protocol/ops/backup/incremental',
  'protocol/ops/backup/targets',
  'protocol/ops/monitor/event-loop-blocking',
  'node/import/first-day',
  'node/api/large-study',
  // HTCondor takes seconds to start each job, and only the full run unpacks it.
  'node/jobs/htcondor',
  // Each case waits until Slurm has failed a job.
  'node/jobs/slurm-read-only',
  // These start PostgreSQL.
  'import/postgres-address',
  'node/import/further-runs',
  // A new SeaweedFS server can take twenty seconds to accept a second object.
  'node/import/files/bucket',
  'options/imported-site',
  'node/data/file-sources/bucket',
  // Each step of a transfer starts rclone.
  'node/data/file-sources/remote-servers',
  'node/data/file-sources/remote-logins',
  'node/data/file-sources/nextcloud',
  'node/data/file-sources/driver-compliance',
  'node/data/export-faults',
];

export function listQuickIntegrationFiles(): string[] {
  return readdirSync(join(packageRoot(), 'test/integration'), { recursive: true, encoding: 'utf8' })
    .flatMap((path) => /^(.+)\.test\.ts$/.exec(path)?.[1] ?? [])
    .filter((file) => !SLOW_INTEGRATION_FILES.includes(file));
}
