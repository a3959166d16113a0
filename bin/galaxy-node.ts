#!/usr/bin/env node
/**
 * The institution's command. Flags → options → node/node.ts; commands beside a running node go through its control socket.
 * Each group of commands is a file, and a line below; the help lists them in that order.
 */
import '../protocol/runtime/polyfill.js';
import { Command } from 'commander';
import type { NodeOptions } from '../node/options.js';
import { packageVersion } from '../protocol/runtime/package.js';
import { addBackupCommands } from './backup-commands.js';
import { addDataCommands } from './data-commands.js';
import { addDoctorCommand } from './doctor/command.js';
import { addInstallCommands } from './install/commands.js';
import { addJobCommands } from './job-commands.js';
import { addConfigCommands } from './node-commands/config.js';
import { addJoinCommands } from './node-commands/join.js';
import { addLeaveCommands } from './node-commands/leave.js';
import { addStartCommands } from './node-commands/start.js';
import { addStatusCommand } from './node-commands/status.js';
import { addUserCommands } from './node-commands/user.js';
import { NODE_SOURCE } from './node-source.js';
import { type CommonFlags, oneLineErrors, readOptions } from './options.js';
import { addToolCommands } from './tool-commands.js';
import { addUpgradeCommand } from './upgrade-command.js';
import { addUsageCommands } from './usage-commands.js';
import { addVersionCommand, answerVersionOnTerminal } from './version-command.js';
import { addWorkflowCommands } from './workflow-commands.js';

function optionsOf(flags: CommonFlags): { options: NodeOptions; folder: string; configFile: string | undefined } {
  return readOptions(NODE_SOURCE, flags);
}

const program = oneLineErrors(new Command('galaxy-node'))
  .description('A whole Galaxy on your own machine, alone or in a network of trusted institutions.')
  .version(packageVersion())
  .addHelpText(
    'after',
    `
Example:
  $ galaxy-node init --name "Uppsala University"
  $ galaxy-node start
  $ galaxy-node join 'galaxy-invite:…'      # the line that the network's coordinator gave you
`,
  );

addStartCommands(program, optionsOf);
addJoinCommands(program, optionsOf);
addStatusCommand(program, optionsOf);
addDoctorCommand(program, 'node', optionsOf, async () => (await import('./doctor/node.js')).nodeChecks);
addLeaveCommands(program, optionsOf);
addUpgradeCommand(program, 'node', optionsOf, async () => (await import('../node/migrations.js')).NODE_MIGRATIONS);
addVersionCommand(program, 'node', optionsOf);
addBackupCommands(program, { kind: 'node', optionsOf });
addUserCommands(program, optionsOf);
addConfigCommands(program);
addToolCommands(program, optionsOf);
addDataCommands(program, optionsOf);
addWorkflowCommands(program, optionsOf);
addUsageCommands(program, 'node', optionsOf);
addJobCommands(program, optionsOf);
addInstallCommands(program, 'node', NODE_SOURCE);

// The bundle is CommonJS, which has no `await` at its top. A rejection ends the process all the same.
void answerVersionOnTerminal('node', optionsOf).then(() => program.parseAsync());
