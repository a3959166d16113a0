/** `galaxy-node init` and `start`: making a node, and running it. */
import { type Command, Option } from 'commander';
import type { NodeOptions } from '../../node/options.js';
import { DataFolder } from '../../protocol/runtime/data-folder.js';
import { counted } from '../../protocol/runtime/text/amounts.js';
import { initFolder } from '../../protocol/trust/init-folder.js';
import {
  type CommonFlags,
  commandName,
  dataFlags,
  type OptionsOf,
  printResult,
  readValidOptions,
  renderOptions,
} from '../cli/options.js';
import { runCommand, runUntilStopped } from '../cli/run.js';
import { loadNode } from './load-node.js';
import { NODE_SOURCE } from './node-source.js';

export function addStartCommands(program: Command, optionsOf: OptionsOf<NodeOptions>): void {
  dataFlags(program.command('init'))
    .description('Make a new node: its data folder, its key and a configuration file with every option explained.')
    .option('--name <name>', "the institution's name")
    .option('--listen <host:port>', 'where the web interface listens')
    .addHelpText('after', '\nExample:\n  $ galaxy-node init --name "Uppsala University" --data /srv/galaxy\n')
    .action((flags: CommonFlags & { name?: string; listen?: string }) =>
      runCommand(async () => {
        const { folder } = optionsOf({ ...flags, overrides: { name: flags.name, listen: flags.listen } });
        const made = await init(folder, flags, { name: flags.name, listen: flags.listen });
        printResult(flags, { folder, peerId: made.peerId, config: made.configFile }, () => [
          `A new node is in ${folder}. Its options are in ${made.configFile}.`,
          `Next: ${commandName('galaxy-node')} start --data ${folder}`,
        ]);
        return 0;
      }, flags),
    );

  dataFlags(program.command('start'))
    .description('Run the node until it is stopped.')
    .option('--init', 'make the node first when there is none yet')
    .option('--name <name>', "the institution's name")
    .option('--listen <host:port>', 'where the web interface listens')
    .option('--public-url <url>', 'the URL under which browsers reach this node')
    .addOption(
      new Option('--log-level <level>', 'how much is logged').choices(['silent', 'error', 'warn', 'info', 'debug']),
    )
    .addHelpText(
      'after',
      `
Ctrl+C stops the node; its data stays and it goes on where it was at the next start. SIGTERM does what \`galaxy-node away\`
does when it is in a network: people at work go on at other nodes, and the node is expected back. It drains instead where
network.onTerminate says so, or is not set in a data folder that was made before there was this choice. SIGHUP does what
\`galaxy-node config reload\` does.

Example:
  $ galaxy-node start --data /srv/galaxy --listen 0.0.0.0:8080
`,
    )
    .action(
      (
        flags: CommonFlags & { init?: boolean; name?: string; listen?: string; publicUrl?: string; logLevel?: string },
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
          const { options, folder, sources } = readValidOptions(NODE_SOURCE, { ...flags, overrides });
          const { createNode, systemRuntime } = await loadNode();
          const node = await createNode(options, DataFolder.open(folder, 'node'), {
            ...systemRuntime(options),
            sources,
          });
          await node.start();
          if (flags.json)
            process.stdout.write(`${JSON.stringify({ ready: true, pid: process.pid, ...node.describe() })}\n`);
          else {
            const about = node.describe();
            const lines = [`Galaxy is at ${about.url}`];
            if (about.network) lines.push(`It belongs to the network "${about.network}" as ${about.name}.`);
            if (first) {
              lines.push(
                `Back up this folder: ${folder}`,
                `Become admin:        ${commandName('galaxy-node')} user create --admin --email YOU@EXAMPLE.ORG --data ${folder}`,
                'Stop it:             Ctrl+C',
              );
            }
            if (about.isolationWarning) lines.push(about.isolationWarning);
            if (about.toolProblems > 0)
              lines.push(
                `${counted(about.toolProblems, 'tool wrapper')} ${about.toolProblems === 1 ? 'was' : 'were'} not loaded; galaxy-node status says why.`,
              );
            process.stdout.write(`${lines.join('\n')}\n`);
          }
          return node;
        }, flags),
    );
}

function init(folder: string, flags: CommonFlags, overrides: Record<string, unknown>) {
  const config = { name: NODE_SOURCE.configName, text: renderOptions(NODE_SOURCE, flags, overrides) };
  return initFolder('node', folder, config, new Date());
}
