/** `galaxy-coordinator backup` and `restore`: the shared backup commands, plus access to the repository's S3 bucket. */
import type { Command } from 'commander';
import { systemClock } from '../../protocol/runtime/clock.js';
import { addBackupCommands } from '../shared-commands/backup-commands.js';
import { readCoordinatorOptions } from './source.js';

export function addCoordinatorBackupCommands(program: Command): void {
  addBackupCommands(program, {
    kind: 'coordinator',
    optionsOf: readCoordinatorOptions,
    loadStandbyTest: async () => (await import('../../coordinator/directory/seat.js')).isRestoredAsStandby,
    openBucket: async (options) => {
      const { openBucket } = await import('../../coordinator/repository/bucket.js');
      return openBucket(options, { clock: systemClock, environment: process.env });
    },
  });
}
