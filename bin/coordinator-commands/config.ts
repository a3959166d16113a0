/** `galaxy-coordinator config …`: showing, setting, reloading and checking the coordinator's options. */
import type { Command } from 'commander';
import { addCommonFlags, type CommonCliFlags, printResult, readValidOptions } from '../cli/options.js';
import { runCommandAndExit } from '../cli/run.js';
import { addCommonConfigCommands } from '../shared-commands/config-commands.js';
import { COORDINATOR_CONFIG_SPEC } from './source.js';

export function addCoordinatorConfigCommands(program: Command): void {
  const example = 'logLevel debug';
  const config = addCommonConfigCommands(program, { source: COORDINATOR_CONFIG_SPEC, kind: 'coordinator', example });
  addCommonFlags(config.command('validate'))
    .description('Validate the options, the location table and the city database. Exits with 1 on an error.')
    .addHelpText('after', '\nExample:\n  $ galaxy-coordinator config validate\n')
    .action((flags: CommonCliFlags) =>
      runCommandAndExit(async () => {
        const { options } = readValidOptions(COORDINATOR_CONFIG_SPEC, flags);
        const { openIpLocator } = await import('../../coordinator/members/location.js');
        await openIpLocator(options);
        printResult(flags, { valid: true, problems: [] }, () => ['The options are valid.']);
        return 0;
      }, flags),
    );
}
