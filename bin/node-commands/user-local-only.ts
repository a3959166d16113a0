/** `galaxy-node user local-only`: keeps an account's data inside the institution, and lists the copies outside. */
import { Argument, type Command } from 'commander';
import type { UserDataPlacementReport } from '../../node/commands/user-placement.js';
import type { OutsideInstitutionErasureStatus } from '../../node/network/placement/outside-copies.js';
import { sanitiseForDisplay } from '../../protocol/runtime/errors.js';
import { pluralise } from '../../protocol/runtime/text/amounts.js';
import { formatColumns } from '../cli/columns.js';
import { addCommonFlags, type CommonCliFlags, printResult } from '../cli/options.js';
import { runCommandAndExit } from '../cli/run.js';

const STATE_TEXT: Record<OutsideInstitutionErasureStatus['state'], string> = {
  erased: 'erased',
  pending: 'being erased',
  unreachable: 'may remain: the holder is unreachable, and will erase its copies when it returns',
  left: 'may remain: the holder has left the network; ask its operator to delete its data folder',
};

export function addUserLocalOnlyDataCommand(
  user: Command,
  ask: (flags: CommonCliFlags, args: Record<string, unknown>) => Promise<unknown>,
): void {
  addCommonFlags(user.command('local-only'))
    .description("Keep a user's data inside this institution, and erase its copies elsewhere.")
    .argument('<user>', 'e-mail address or public name')
    .addArgument(new Argument('[state]', 'omit to show the current state').choices(['on', 'off']))
    .addHelpText('after', '\nExample:\n  $ galaxy-node user local-only ada@example.org on\n')
    .action((login: string, state: string | undefined, flags: CommonCliFlags) =>
      runCommandAndExit(async () => {
        const report = (await ask(flags, { login, localOnly: state && state === 'on' })) as UserDataPlacementReport;
        printResult(flags, report, () => reportText(sanitiseForDisplay(login), report));
        return 0;
      }, flags),
    );
}

function reportText(login: string, { localOnly, explanation, outside }: UserDataPlacementReport): string[] {
  const lines = [`${login} is ${localOnly ? '' : 'not '}local-only. The user sees:`];
  lines.push(...explanation.split(/(?<=\.) /).map((sentence) => `  ${sanitiseForDisplay(sentence)}`));
  if (outside === null)
    return [
      ...lines,
      '',
      'Another node tracks the copies outside the institution. Add "on" to check them from this node.',
    ];
  if (outside.length === 0) return lines;
  lines.push(
    '',
    ...formatColumns([['HOLDER', 'COPIES'], ...outside.map((holder) => [holder.name, holderText(holder)])]),
  );
  lines.push('', "The holders' earlier backups are not erased.");
  if (outside.some(({ state }) => state !== 'erased'))
    lines.push(`Check again with: galaxy-node user local-only ${login}`);
  return lines;
}

function holderText({ state, sharedFiles, problem }: OutsideInstitutionErasureStatus): string {
  if (state === 'pending' && problem !== null) return `${STATE_TEXT[state]}: ${problem}`;
  const shared =
    state === 'erased' && sharedFiles > 0 ? `, except ${pluralise(sharedFiles, 'file')} that other users have too` : '';
  return STATE_TEXT[state] + shared;
}
