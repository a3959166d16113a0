/** `galaxy-coordinator backup` and `restore`: the shared backup commands, plus access to the repository's S3 bucket. */

import type { Command } from 'commander';
import type { CoordinatorStatus } from '../../coordinator/coordinator.js';
import { describeCompleteness } from '../../coordinator/repository/completeness.js';
import { systemClock } from '../../protocol/runtime/clock.js';
import { sanitiseListForDisplay } from '../../protocol/runtime/errors.js';
import type { CommonCliFlags } from '../cli/options.js';
import { addBackupCommands } from '../shared-commands/backup-commands.js';
import { readCoordinatorOptions, sendCoordinatorCommand } from './source.js';

export function addCoordinatorBackupCommands(program: Command): void {
  addBackupCommands(program, {
    kind: 'coordinator',
    optionsOf: readCoordinatorOptions,
    readCompleteness,
    loadStandbyTest: async () => (await import('../../coordinator/directory/seat.js')).isRestoredAsStandby,
    openBucket: async (options) => {
      const { openBucket } = await import('../../coordinator/repository/bucket.js');
      return openBucket(options, { clock: systemClock, environment: process.env });
    },
  });
}

async function readCompleteness(flags: CommonCliFlags) {
  // A stopped coordinator is backed up too. The backup itself reports any other failure to reach it.
  const status = await sendCoordinatorCommand(flags, 'status', {}).catch(() => ({}));
  const { completeness = null } = status as Partial<CoordinatorStatus>;
  const amount = completeness
    ? describeCompleteness(completeness)
    : 'unknown, because only the running, active coordinator gets reports from the nodes';
  const text = [sanitiseListForDisplay(`Missing from the repository, and so from this backup: ${amount}.`)];
  return { json: { completeness }, text };
}
