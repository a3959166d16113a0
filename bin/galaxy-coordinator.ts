#!/usr/bin/env node
/**
 * The operator's command. Flags → options → coordinator/coordinator.ts; other commands go through its control socket.
 * Each group of commands is a file, and a line below; the help lists them in that order.
 */
import '../protocol/runtime/polyfill.js';
import { Command } from 'commander';
import { packageVersion } from '../protocol/runtime/package.js';
import { addCoordinatorBackupCommands } from './coordinator-commands/backup.js';
import { addConfigCommands } from './coordinator-commands/config.js';
import { addDashboardCommands } from './coordinator-commands/dashboard.js';
import { addInviteCommands } from './coordinator-commands/invite.js';
import { addMemberCommands } from './coordinator-commands/members.js';
import { addReceiptCommands } from './coordinator-commands/receipt.js';
import { COORDINATOR_SOURCE, optionsOf } from './coordinator-commands/source.js';
import { addStartCommands } from './coordinator-commands/start.js';
import { addStatusCommands } from './coordinator-commands/status.js';
import { addDoctorCommand } from './doctor/command.js';
import { addInstallCommands } from './install/commands.js';
import { oneLineErrors } from './options.js';
import { addUpgradeCommand } from './upgrade-command.js';
import { addUsageCommands } from './usage-commands.js';
import { addVersionCommand, answerVersionOnTerminal } from './version-command.js';

const program = oneLineErrors(new Command('galaxy-coordinator'))
  .description('Holds a network of Galaxy nodes together: invitations, users’ way to their home, the main repository.')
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
  async () => (await import('./doctor/coordinator.js')).coordinatorChecks,
);
addDashboardCommands(program);
addMemberCommands(program);
addUpgradeCommand(program, 'coordinator', optionsOf, async (options) =>
  (await import('../coordinator/migrations.js')).coordinatorMigrations(options),
);
addVersionCommand(program, 'coordinator', optionsOf);
addReceiptCommands(program);
addCoordinatorBackupCommands(program);
addUsageCommands(program, 'coordinator', optionsOf);
addConfigCommands(program);
addInstallCommands(program, 'coordinator', COORDINATOR_SOURCE);

// The bundle is CommonJS, which has no `await` at its top. A rejection ends the process all the same.
void answerVersionOnTerminal('coordinator', optionsOf).then(() => program.parseAsync());
