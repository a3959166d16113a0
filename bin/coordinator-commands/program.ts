/** The command tree of `galaxy-coordinator`. Each group of commands is one file and one line below; the help lists them in that order. */
import { Command } from 'commander';
import { packageVersion } from '../../protocol/runtime/package.js';
import { oneLineErrors } from '../cli/options.js';
import { addDoctorCommand } from '../doctor/command.js';
import { addInstallCommands } from '../install/commands.js';
import { addUpgradeCommand } from '../shared-commands/upgrade-command.js';
import { addUsageCommands } from '../shared-commands/usage-commands.js';
import { addVersionCommand } from '../shared-commands/version-command.js';
import { addCoordinatorBackupCommands } from './backup.js';
import { addConfigCommands } from './config.js';
import { addDashboardCommands } from './dashboard.js';
import { readEnrolment } from './enrolment.js';
import { addEntranceCommands } from './entrances.js';
import { addInviteCommands } from './invite.js';
import { addMemberCommands } from './members.js';
import { addReceiptCommands } from './receipt.js';
import { COORDINATOR_SOURCE, optionsOf } from './source.js';
import { addStandbyCommands } from './standby.js';
import { addStartCommands } from './start.js';
import { addStatusCommands } from './status.js';

export function createCoordinatorProgram(): Command {
  const program = oneLineErrors(new Command('galaxy-coordinator'))
    .description(
      'Holds a network of Galaxy nodes together: invitations, users’ way to their home, the main repository.',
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
    optionsOf,
    async () => (await import('../doctor/coordinator.js')).coordinatorChecks,
  );
  addDashboardCommands(program);
  addMemberCommands(program);
  addEntranceCommands(program);
  addStandbyCommands(program);
  addUpgradeCommand(program, 'coordinator', optionsOf, async (options) =>
    (await import('../../coordinator/app/migrations.js')).coordinatorMigrations(options),
  );
  addVersionCommand(program, 'coordinator', optionsOf);
  addReceiptCommands(program);
  addCoordinatorBackupCommands(program);
  addUsageCommands(program, 'coordinator', optionsOf);
  addConfigCommands(program);
  addInstallCommands(program, 'coordinator', COORDINATOR_SOURCE, readEnrolment);
  return program;
}
