/**
 * This folder holds the commands of `galaxy-coordinator`, one file per group. This file builds the command tree; the
 * help lists the groups in the order in which they are added.
 */
import { Command } from 'commander';
import { packageVersion } from '../../protocol/runtime/package.js';
import { useOneLineUsageErrors } from '../cli/options.js';
import { addDoctorCommand } from '../doctor/command.js';
import { addInstallCommands } from '../install/commands.js';
import { addUpgradeCommand } from '../shared-commands/upgrade-command.js';
import { addUsageCommands } from '../shared-commands/usage-commands.js';
import { addVersionCommand } from '../shared-commands/version-command.js';
import { addCoordinatorBackupCommands } from './backup.js';
import { addConfigCommands } from './config.js';
import { addDashboardCommands } from './dashboard.js';
import { readStandbyEnrolmentFile } from './enrolment.js';
import { addEntranceCommands } from './entrances.js';
import { addInviteCommands } from './invite.js';
import { addMemberCommands } from './members.js';
import { addReceiptCommands } from './receipt.js';
import { COORDINATOR_OPTION_SOURCE, readCoordinatorOptions } from './source.js';
import { addStandbyCommands } from './standby.js';
import { addStartCommands } from './start.js';
import { addStatusCommands } from './status.js';

export function createCoordinatorProgram(): Command {
  const program = useOneLineUsageErrors(new Command('galaxy-coordinator'))
    .description(
      'Coordinates a network of Galaxy nodes: invites nodes, routes users to their home node, and runs the main repository.',
    )
    .version(packageVersion())
    .addHelpText(
      'after',
      `
Example:
  $ galaxy-coordinator init --network galaxy-eu
  $ galaxy-coordinator start
  $ galaxy-coordinator invite --name "Uppsala University" --at 59.86,17.64
`,
    );

  addStartCommands(program);
  addInviteCommands(program);
  addStatusCommands(program);
  addDoctorCommand(
    program,
    'coordinator',
    readCoordinatorOptions,
    async () => (await import('../doctor/coordinator.js')).createCoordinatorChecks,
  );
  addDashboardCommands(program);
  addMemberCommands(program);
  addEntranceCommands(program);
  addStandbyCommands(program);
  addUpgradeCommand(program, 'coordinator', readCoordinatorOptions, async (options) =>
    (await import('../../coordinator/app/migrations.js')).coordinatorMigrations(options),
  );
  addVersionCommand(program, 'coordinator', readCoordinatorOptions);
  addReceiptCommands(program);
  addCoordinatorBackupCommands(program);
  addUsageCommands(program, 'coordinator', readCoordinatorOptions);
  addConfigCommands(program);
  addInstallCommands(program, 'coordinator', COORDINATOR_OPTION_SOURCE, readStandbyEnrolmentFile);
  return program;
}
