/**
 * This folder holds the commands of `galaxy-node`, one file per group. This file builds the command tree; the help
 * lists the groups in the order in which they are added.
 */

import { Command } from 'commander';
import type { NodeOptions } from '../../node/options.js';
import { packageVersion } from '../../protocol/runtime/package.js';
import { type CommonFlags, oneLineErrors, readOptions } from '../cli/options.js';
import { addDoctorCommand } from '../doctor/command.js';
import { addInstallCommands } from '../install/commands.js';
import { addBackupCommands } from '../shared-commands/backup-commands.js';
import { addUpgradeCommand } from '../shared-commands/upgrade-command.js';
import { addUsageCommands } from '../shared-commands/usage-commands.js';
import { addVersionCommand } from '../shared-commands/version-command.js';
import { addAuditCommand } from './audit.js';
import { addBundleCommands } from './bundle-commands.js';
import { addConfigCommands } from './config.js';
import { addDataCommands } from './data-commands.js';
import { addJobCommands } from './job-commands.js';
import { addJoinCommands } from './join.js';
import { addLeaveCommands } from './leave.js';
import { NODE_SOURCE } from './node-source.js';
import { addStartCommands } from './start.js';
import { addStatusCommand } from './status.js';
import { addToolCommands } from './tool-commands.js';
import { addUserCommands } from './user.js';
import { addWorkflowCommands } from './workflow-commands.js';

export function optionsOf(flags: CommonFlags): {
  options: NodeOptions;
  folder: string;
  configFile: string | undefined;
} {
  return readOptions(NODE_SOURCE, flags);
}

export function createNodeProgram(): Command {
  const program = oneLineErrors(new Command('galaxy-node'))
    .description('A complete Galaxy server on your own machine, standalone or in a network of trusted institutions.')
    .version(packageVersion())
    .addHelpText(
      'after',
      `
Example:
  $ galaxy-node init --name "Uppsala University"
  $ galaxy-node start
  $ galaxy-node join 'galaxy-invite:…'      # the invitation from the network's coordinator
`,
    );

  addStartCommands(program, optionsOf);
  addJoinCommands(program, optionsOf);
  addStatusCommand(program, optionsOf);
  addDoctorCommand(program, 'node', optionsOf, async () => (await import('../doctor/node.js')).nodeChecks);
  addLeaveCommands(program, optionsOf);
  addUpgradeCommand(
    program,
    'node',
    optionsOf,
    async () => (await import('../../node/app/migrations.js')).NODE_MIGRATIONS,
  );
  addVersionCommand(program, 'node', optionsOf);
  addBackupCommands(program, { kind: 'node', optionsOf });
  addUserCommands(program, optionsOf);
  addAuditCommand(program, optionsOf);
  addConfigCommands(program);
  addToolCommands(program, optionsOf);
  addDataCommands(program, optionsOf);
  addBundleCommands(program, optionsOf);
  addWorkflowCommands(program, optionsOf);
  addUsageCommands(program, 'node', optionsOf);
  addJobCommands(program, optionsOf);
  addInstallCommands(program, 'node', NODE_SOURCE);
  return program;
}
