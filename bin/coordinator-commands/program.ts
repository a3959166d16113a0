/** This folder holds the commands of `galaxy-coordinator`, one file per subject. This file builds the command tree. */

import { Command } from 'commander';
import { packageVersion } from '../../protocol/runtime/package.js';
import { type CommandGroups, groupCommands } from '../cli/help/command-groups.js';
import { useOneLineUsageErrors } from '../cli/options.js';
import { addDoctorCommand } from '../doctor/command.js';
import { addServiceInstallCommands } from '../install/commands.js';
import { addDataFolderUpgradeCommand } from '../shared-commands/upgrade-command.js';
import { addUsageCommands } from '../shared-commands/usage-commands.js';
import { addVersionCommand } from '../shared-commands/version-command.js';
import { addAffiliationsCommand } from './affiliations.js';
import { addCoordinatorBackupCommands } from './backup.js';
import { addCoordinatorConfigCommands } from './config.js';
import { addDashboardCommands } from './dashboard.js';
import { readStandbyEnrolmentFile } from './enrolment.js';
import { addEntranceNodeCommands } from './entrances.js';
import { addReleaseGateCommand } from './gate.js';
import { addInviteCommands } from './invite.js';
import { addRehomeAndLocateCommands } from './members.js';
import { addDrainReceiptCommands } from './receipt.js';
import { addRevokeCommands } from './revoke.js';
import { COORDINATOR_CONFIG_SPEC, readCoordinatorOptions } from './source.js';
import { addStandbyCommands } from './standby.js';
import { addCoordinatorInitAndStartCommands } from './start.js';
import { addCoordinatorStatusCommands } from './status.js';
import { addCoordinatorStorageCommands } from './storage.js';

const HELP_GROUPS: CommandGroups = {
  'Run a coordinator': ['init', 'start', 'stop', 'status', 'doctor', 'config', 'service'],
  'Manage members': ['invite', 'invitations', 'withdraw', 'locate', 'rehome', 'affiliations'],
  'Remove members': ['receipt', 'revoke', 'dismiss-loss'],
  'Watch the network': ['peers', 'dashboard', 'report', 'query'],
  'Prepare for failures': ['backup', 'restore', 'storage', 'standby', 'promote', 'entrance'],
  Upgrade: ['version', 'upgrade', 'gate'],
};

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

  addCoordinatorInitAndStartCommands(program);
  addInviteCommands(program);
  addCoordinatorStatusCommands(program);
  addDoctorCommand(
    program,
    'coordinator',
    readCoordinatorOptions,
    async () => (await import('../doctor/coordinator.js')).createCoordinatorDoctorChecks,
  );
  addDashboardCommands(program);
  addRevokeCommands(program);
  addRehomeAndLocateCommands(program);
  addAffiliationsCommand(program);
  addEntranceNodeCommands(program);
  addStandbyCommands(program);
  addDataFolderUpgradeCommand(
    program,
    'coordinator',
    readCoordinatorOptions,
    async () => (await import('../../coordinator/app/migrations.js')).COORDINATOR_DATA_FOLDER_MIGRATIONS,
  );
  addVersionCommand(program, 'coordinator', readCoordinatorOptions);
  addReleaseGateCommand(program);
  addDrainReceiptCommands(program);
  addCoordinatorBackupCommands(program);
  addCoordinatorStorageCommands(program);
  addUsageCommands(program, 'coordinator', readCoordinatorOptions);
  addCoordinatorConfigCommands(program);
  addServiceInstallCommands(program, 'coordinator', COORDINATOR_CONFIG_SPEC, readStandbyEnrolmentFile);
  return groupCommands(program, HELP_GROUPS);
}
