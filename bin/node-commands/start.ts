/** `galaxy-node init` and `start`: create and run a node. */

import { type Command, Option } from 'commander';
import type { NodeOptions } from '../../node/options.js';
import { DataFolder } from '../../protocol/runtime/data-folder.js';
import { pluralise } from '../../protocol/runtime/text/amounts.js';
import { initFolder } from '../../protocol/trust/init-folder.js';
import { withManualPaths } from '../cli/manual-paths.js';
import {
  addCommonFlags,
  buildNewConfig,
  type CommonCliFlags,
  formatDataFlag,
  formatStartCommand,
  type OptionsResolver,
  printResult,
  readValidOptions,
} from '../cli/options.js';
import { formatCommands } from '../cli/printed-commands.js';
import { runCommandAndExit, runUntilStopped } from '../cli/run.js';
import { formatJobCapacity } from '../doctor/job-slots.js';
import { stopFromTerminal } from './leave.js';
import { importNodeServerLazily } from './load-node.js';
import { NODE_CONFIG_SPEC } from './node-source.js';

export function addNodeInitAndStartCommands(program: Command, optionsOf: OptionsResolver<NodeOptions>): void {
  addCommonFlags(program.command('init'))
    .description('Create a node: its data folder, its key and a configuration file that explains every option.')
    .option('--name <name>', "the institution's name")
    .option('--listen <host:port>', 'where the web interface listens')
    .addHelpText('after', '\nExample:\n  $ galaxy-node init --name "Uppsala University" --data /srv/galaxy\n')
    .action((flags: CommonCliFlags & { name?: string; listen?: string }) =>
      runCommandAndExit(async () => {
        const { folder } = optionsOf({ ...flags, overrides: { name: flags.name, listen: flags.listen } });
        const created = await init(folder, flags, { name: flags.name, listen: flags.listen });
        const { options } = optionsOf(flags);
        const jobs = { slots: options['jobs.slots'], threads: options['jobs.threads'] };
        printResult(flags, { folder, peerId: created.peerId, config: created.configFile, ...jobs }, () => [
          `Created a node in ${folder}. Its options are in ${created.configFile}.`,
          formatJobCapacity(options),
          `Next: ${formatStartCommand('galaxy-node', folder)}`,
        ]);
        return 0;
      }, flags),
    );

  addCommonFlags(program.command('start'))
    .description('Run the node until it is stopped.')
    .option('--init', 'create the node first if it does not exist')
    .option('--name <name>', "the institution's name")
    .option('--listen <host:port>', 'where the web interface listens')
    .option('--public-url <url>', 'the URL under which browsers reach this node')
    .addOption(new Option('--log-level <level>', 'the log level').choices(['silent', 'error', 'warn', 'info', 'debug']))
    .addHelpText(
      'after',
      `
Ctrl+C stops the node; it keeps its data and resumes at the next start. In a network, Ctrl+C and SIGTERM act like
\`galaxy-node away\` (active users move to other nodes, and the node is expected back). A second Ctrl+C stops at once.
If a script started the node, SIGINT acts like \`galaxy-node stop\`. SIGTERM drains the node instead if
network.onTerminate is "drain", or is unset and the data folder predates that option. SIGHUP acts like
\`galaxy-node config reload\`.

Example:
  $ galaxy-node start --data /srv/galaxy --listen 0.0.0.0:8080
`,
    )
    .action(
      (
        flags: CommonCliFlags & {
          init?: boolean;
          name?: string;
          listen?: string;
          publicUrl?: string;
          logLevel?: string;
        },
      ) =>
        runUntilStopped(async () => {
          const overrides = {
            name: flags.name,
            listen: flags.listen,
            publicUrl: flags.publicUrl,
            logLevel: flags.logLevel,
          };
          let first = false;
          if (flags.init) {
            const { folder } = optionsOf({ ...flags, overrides });
            if (!DataFolder.exists(folder)) {
              await init(folder, flags, overrides);
              first = true;
            }
          }
          const { options, folder, sources } = readValidOptions(NODE_CONFIG_SPEC, { ...flags, overrides });
          const { createNode, systemRuntime } = await importNodeServerLazily();
          const node = await createNode(options, DataFolder.open(folder, 'node'), {
            ...systemRuntime(options),
            sources,
            formatCommands,
          });
          await node.start();
          if (flags.json)
            process.stdout.write(`${JSON.stringify({ ready: true, pid: process.pid, ...node.describe() })}\n`);
          else {
            const info = node.describe();
            const lines = [`Galaxy is at ${info.url}`];
            if (info.network) lines.push(`It belongs to the network "${info.network}" as ${info.name}.`);
            if (first) lines.push(formatJobCapacity(options), `Back up this folder: ${folder}`);
            if (node.parts.accounts.admins.list().length === 0)
              lines.push(
                `Become admin:        galaxy-node user create --admin --email YOU@EXAMPLE.ORG ${formatDataFlag(folder)}`,
              );
            if (first) lines.push('Stop it:             Ctrl+C');
            if (info.isolationWarning) lines.push(withManualPaths(info.isolationWarning));
            if (info.toolProblems > 0)
              lines.push(
                `${pluralise(info.toolProblems, 'tool wrapper')} ${info.toolProblems === 1 ? 'was' : 'were'} not loaded; \`galaxy-node status\` says why.`,
              );
            process.stdout.write(`${formatCommands(lines.join('\n'))}\n`);
          }
          return { ...node, interrupt: () => stopFromTerminal(node, flags) };
        }, flags),
    );
}

function init(folder: string, flags: CommonCliFlags, overrides: Record<string, unknown>) {
  return initFolder('node', folder, buildNewConfig(NODE_CONFIG_SPEC, flags, overrides), new Date());
}
