/** The Prometheus metrics for the time of the last backup. */

import { readBackupStatus } from '../backup/record.js';
import type { Metrics } from './metrics.js';
import { msToSeconds } from './samples.js';

export function registerBackupMetrics(metrics: Metrics, folder: string): void {
  metrics.gauge(
    'galaxy_backup_last_success_timestamp_seconds',
    'Snapshot time of the last successful backup. Absent before the first backup.',
    () => msToSeconds(readBackupStatus(folder).lastBackupAt),
  );
  metrics.gauge(
    'galaxy_backup_last_separate_timestamp_seconds',
    "Snapshot time of the last successful backup on another disk than the data's. 0 if there are only others. Absent before the first backup.",
    () => {
      const { lastBackupAt, lastSeparateBackupAt } = readBackupStatus(folder);
      return msToSeconds(lastBackupAt === null ? null : (lastSeparateBackupAt ?? 0));
    },
  );
}
