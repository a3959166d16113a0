/** `galaxy-node user volunteers`: shows or changes a user's choice about volunteers. */
import { Argument, type Command } from 'commander';
import type { UserDataPlacementReport } from '../../node/commands/user-placement.js';
import { sanitiseForDisplay } from '../../protocol/runtime/errors.js';
import { addCommonFlags, type CommonCliFlags, printResult } from '../cli/options.js';
import { runCommandAndExit } from '../cli/run.js';

export function addUserVolunteersCommand(
  user: Command,
  ask: (flags: CommonCliFlags, args: Record<string, unknown>) => Promise<unknown>,
): void {
  addCommonFlags(user.command('volunteers'))
    .description("Choose whether volunteers may run a user's jobs and read that user's datasets.")
    .argument('<user>', 'e-mail address or public name')
    .addArgument(new Argument('[state]', 'omit to show the current state').choices(['on', 'off']))
    .addHelpText('after', '\nExample:\n  $ galaxy-node user volunteers ada@example.org off\n')
    .action((login: string, state: string | undefined, flags: CommonCliFlags) =>
      runCommandAndExit(async () => {
        const report = (await ask(flags, { login, allowed: state && state === 'on' })) as UserDataPlacementReport;
        printResult(flags, report, () => [`${sanitiseForDisplay(login)} ${describeChoice(report)}.`]);
        return 0;
      }, flags),
    );
}

function describeChoice({ volunteers, localOnly }: UserDataPlacementReport): string {
  if (!volunteers) return 'has opted out of volunteers';
  return localOnly ? "is local-only, so no volunteer gets the user's data" : 'allows volunteers';
}
