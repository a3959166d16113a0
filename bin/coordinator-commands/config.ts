/** `galaxy-coordinator config …`: the coordinator's options. */
import type { Command } from 'commander';
import { type CommonFlags, dataFlags, printResult, renderOptions } from '../options.js';
import { runCommand } from '../run.js';

import { COORDINATOR_SOURCE, optionsOf } from './source.js';

export function addConfigCommands(program: Command): void {
  const config = program
    .command('config')
    .description('The configuration.')
    .addHelpText('after', '\nExample:\n  $ galaxy-coordinator config show\n');
  dataFlags(config.command('show'))
    .description('Every option with its value and documentation, as YAML.')
    .addHelpText('after', '\nExample:\n  $ galaxy-coordinator config show\n')
    .action((flags: CommonFlags) =>
      runCommand(async () => {
        const { options } = optionsOf(flags);
        printResult(flags, options, () => [renderOptions(COORDINATOR_SOURCE, flags, {}, options)]);
        return 0;
      }, flags),
    );
}
