/** This folder holds the commands of `galaxy-node`, one file per subject. This file builds the command tree. */

import { Command } from 'commander';
import type { NodeOptions } from '../../node/options.js';
import { packageVersion } from '../../protocol/runtime/package.js';
import { type CommandGroups, groupCommands } from '../cli/help/command-groups.js';
import { type CommonCliFlags, readOptions, useOneLineUsageErrors } from '../cli/options.js';
import { addDoctorCommand } from '../doctor/command.js';
import { addServiceInstallCommands } from '../install/commands.js';
import { addBackupCommands } from '../shared-commands/backup-commands.js';
import { addDataFolderUpgradeCommand } from '../shared-commands/upgrade-command.js';
import { addUsageCommands } from '../shared-commands/usage-commands.js';
import { addVersionCommand } from '../shared-commands/version-command.js';
import { addAuditLogCommand } from './audit.js';
import { addToolAndDataBundleCommands } from './bundle-commands.js';
import { addCleanupCommands } from './cleanup-commands.js';
import { addConfigCommands } from './config.js';
import { addCopyCommands } from './copy-commands.js';
import { addCourseCommands } from './course-commands.js';
import { addToolDataTableCommands } from './data-commands.js';
import { addExportCommand } from './export.js';
import { addFileSourceCommands } from './file-source-commands.js';
import { addGenomeCommands } from './genome/commands.js';
import { addImportCommands } from './import-commands.js';
import { addJobCommands } from './job-commands.js';
import { addJoinCommands } from './join.js';
import { addNodeShutdownCommands } from './leave.js';
import { NODE_CONFIG_SPEC } from './node-source.js';
import { addPeersCommand } from './peers.js';
import { addPoolCommands } from './pool-commands.js';
import { addNodeInitAndStartCommands } from './start.js';
import { addStatusCommand } from './status.js';
import { addStorageCommands } from './storage-commands.js';
import { addToolCommands } from './tool-commands.js';
import { addUserCommands } from './user.js';
import { addVolunteerCommands } from './volunteer.js';
import { addWorkflowCommands } from './workflow-commands.js';

const HELP_GROUPS: CommandGroups = {
  'Run a node': ['init', 'start', 'stop', 'status', 'peers', 'doctor', 'config', 'service'],
  'Volunteer this machine, without running a node': ['volunteer'],
  'Join or leave a network': ['join', 'rejoin', 'can-stop', 'away', 'drain'],
  'Manage users': ['user', 'course', 'copy', 'audit'],
  'Provide tools and run jobs': ['tool', 'genome', 'data', 'workflow', 'bundle', 'job', 'pool'],
  'Store and protect data': ['backup', 'restore', 'storage', 'cleanup', 'file-source', 'import', 'export'],
  'Report usage': ['report', 'query'],
  Upgrade: ['version', 'upgrade'],
};

export function readNodeOptions(flags: CommonCliFlags): {
  options: NodeOptions;
  folder: string;
  configFile: string | undefined;
} {
  return readOptions(NODE_CONFIG_SPEC, flags);
}

export function createNodeProgram(): Command {
  const program = useOneLineUsageErrors(new Command('galaxy-node'))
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

  addNodeInitAndStartCommands(program, readNodeOptions);
  addJoinCommands(program, readNodeOptions);
  addStatusCommand(program, readNodeOptions);
  addPeersCommand(program, readNodeOptions);
  addDoctorCommand(
    program,
    'node',
    readNodeOptions,
    async () => (await import('../doctor/node.js')).createNodeDoctorChecks,
  );
  addNodeShutdownCommands(program, readNodeOptions);
  addDataFolderUpgradeCommand(
    program,
    'node',
    readNodeOptions,
    async () => (await import('../../node/app/migrations.js')).NODE_DATA_FOLDER_MIGRATIONS,
  );
  addVersionCommand(program, 'node', readNodeOptions);
  addBackupCommands(program, { kind: 'node', optionsOf: readNodeOptions, readCompleteness: undefined });
  addStorageCommands(program, readNodeOptions);
  addCleanupCommands(program, readNodeOptions);
  addImportCommands(program, readNodeOptions);
  addExportCommand(program, readNodeOptions);
  addUserCommands(program, readNodeOptions);
  addCourseCommands(program, readNodeOptions);
  addCopyCommands(program, readNodeOptions);
  addAuditLogCommand(program, readNodeOptions);
  addConfigCommands(program);
  addToolCommands(program, readNodeOptions);
  addGenomeCommands(program, readNodeOptions);
  addToolDataTableCommands(program, readNodeOptions);
  addToolAndDataBundleCommands(program, readNodeOptions);
  addWorkflowCommands(program, readNodeOptions);
  addUsageCommands(program, 'node', readNodeOptions);
  addJobCommands(program, readNodeOptions);
  addFileSourceCommands(program, readNodeOptions);
  addPoolCommands(program, readNodeOptions);
  addVolunteerCommands(program);
  addServiceInstallCommands(program, 'node', NODE_CONFIG_SPEC);
  return groupCommands(program, HELP_GROUPS);
}
