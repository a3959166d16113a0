/** The age of the last backup, for Prometheus. */
import type { Metrics } from '../monitor/metrics.js';
import { inSeconds } from '../monitor/samples.js';
import { backupStatus } from './record.js';

export function declareBackups(metrics: Metrics, folder: string): void {
  metrics.gauge(
    'galaxy_backup_last_success_timestamp_seconds',
    'The moment that the last good backup shows. Absent before the first backup.',
    () => inSeconds(backupStatus(folder).lastBackupAt),
  );
}
