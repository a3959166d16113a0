/** The age of the last backup, for Prometheus. */

import { backupStatus } from '../backup/record.js';
import type { Metrics } from './metrics.js';
import { inSeconds } from './samples.js';

export function declareBackups(metrics: Metrics, folder: string): void {
  metrics.gauge(
    'galaxy_backup_last_success_timestamp_seconds',
    'The moment that the last good backup shows. Absent before the first backup.',
    () => inSeconds(backupStatus(folder).lastBackupAt),
  );
}
