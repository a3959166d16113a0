/** `galaxy-node config …`: showing, setting and checking a node's options. */
import { join } from 'node:path';
import type { Command } from 'commander';
import { NODE_OPTIONS, type NodeOptions } from '../../node/options.js';
import { callControl } from '../../protocol/runtime/control.js';
import { DataFolder } from '../../protocol/runtime/data-folder.js';
import { addValidateCommand } from '../config-validate.js';
import { NODE_SOURCE } from '../node-source.js';
import { type CommonFlags, dataFlags, printResult, renderOptions, writeOption } from '../options.js';
import { runCommand } from '../run.js';

type OptionsAndFileOf = (flags: CommonFlags) => {
  options: NodeOptions;
  folder: string;
  configFile: string | undefined;
};

export function addConfigCommands(program: Command, optionsOf: OptionsAndFileOf): void {
  const config = program
    .command('config')
    .description('The configuration.')
    .addHelpText('after', '\nExample:\n  $ galaxy-node config set replication.paused true\n');
  dataFlags(config.command('show'))
    .description('Every option with its value and documentation, as YAML.')
    .addHelpText('after', '\nExample:\n  $ galaxy-node config show > galaxy-node.yml\n')
    .action((flags: CommonFlags) =>
      runCommand(async () => {
        const { options } = optionsOf(flags);
        printResult(flags, withoutSecrets(options), () => [renderOptions(NODE_SOURCE, flags, {}, options)]);
        return 0;
      }, flags),
    );

  dataFlags(config.command('set'))
    .description('Set one option in the configuration file; a running node takes it at once where it can.')
    .argument('<option>', 'its name, as `config show` prints it')
    .argument('<value>', 'its value, as YAML')
    .addHelpText('after', '\nExample:\n  $ galaxy-node config set replication.paused true\n')
    .action((name: string, text: string, flags: CommonFlags) =>
      runCommand(async () => {
        const { folder, configFile } = optionsOf(flags);
        const file = configFile ?? join(folder, NODE_SOURCE.configName);
        const value = writeOption(NODE_SOURCE, file, name, text);
        const taken = DataFolder.running(folder)
          ? ((await callControl(folder, 'option', { name, value })) as { taken: boolean }).taken
          : false;
        printResult(flags, { option: name, value, file, taken }, () => [
          `${name} is now ${JSON.stringify(value)} in ${file}.`,
          taken ? 'The running node has taken it.' : 'It takes effect at the next start.',
        ]);
        return 0;
      }, flags),
    );

  addValidateCommand(config, optionsOf);
}

function withoutSecrets(options: NodeOptions): Record<string, unknown> {
  const shown: Record<string, unknown> = {};
  for (const [name, spec] of Object.entries(NODE_OPTIONS)) {
    if (!('secret' in spec && spec.secret)) shown[name] = options[name as keyof NodeOptions];
  }
  return shown;
}
