/**
 * `galaxy-node user erase`: requests an account's erasure, waits briefly for holders to confirm, and lists their
 * states.
 */
import type { Command } from 'commander';
import type { AccountErasureReport } from '../../node/commands/user-erase.js';
import type { HolderAccountErasureStatus } from '../../protocol/calls/erasure.js';
import { sanitiseForDisplay } from '../../protocol/runtime/errors.js';
import { formatUtcDateTime, pluralise } from '../../protocol/runtime/text/amounts.js';
import { formatColumns } from '../cli/columns.js';
import { addCommonFlags, type CommonCliFlags, printResult } from '../cli/options.js';
import { runCommandAndExit } from '../cli/run.js';

type Flags = CommonCliFlags & { yes?: boolean; librariesTo?: string };

const STATE_TEXT: Record<HolderAccountErasureStatus['state'], string> = {
  erased: 'confirmed',
  'records-erased': 'records erased; files will be erased once other holders and running jobs are done',
  pending: 'not confirmed yet',
  unreachable: 'not erased: the holder is unreachable, and will erase the data when it returns',
  'older-version': 'not erased: the holder runs an older version, and will erase the data once upgraded',
  left: 'not erased: the holder has left the network; ask its operator to delete its data folder',
};

export function addUserEraseCommand(
  user: Command,
  ask: (flags: CommonCliFlags, args: Record<string, unknown>) => Promise<unknown>,
): void {
  addCommonFlags(user.command('erase'))
    .description("Erase a user's account and data at every holder. Run it again with the id to see who has confirmed.")
    .argument('<user>', 'e-mail address, public name or id')
    .option('--yes', 'confirm the erasure, which cannot be undone')
    .option('--libraries-to <user>', "the new owner of the user's data libraries")
    .addHelpText('after', '\nExample:\n  $ galaxy-node user erase ada@example.org --yes\n')
    .action((login: string, flags: Flags) =>
      runCommandAndExit(async () => {
        const { yes, librariesTo } = flags;
        const report = (await ask(flags, { login, yes, librariesTo, wait: yes })) as AccountErasureReport;
        printResult(flags, report, () => formatErasureReport(report));
        return 0;
      }, flags),
    );
}

export function formatErasureReport(report: AccountErasureReport): string[] {
  const { id, complete, holders, keptFiles, librariesTransferred } = report;
  const lines = [complete ? `The account ${id} is erased.` : `The account ${id} is being erased.`];
  if (librariesTransferred > 0) lines.push(`Transferred ${pluralise(librariesTransferred, 'library', 'libraries')}.`);
  lines.push(
    '',
    ...formatColumns([['HOLDER', 'STATE'], ...holders.map(({ name, state }) => [name, STATE_TEXT[state]])]),
  );
  lines.push('', 'Not erased:', ...formatKeptFiles(keptFiles));
  for (const { name, untouched } of holders) {
    if (untouched?.lastBackupAt) {
      lines.push(
        `  earlier backups of ${sanitiseForDisplay(name)} (last backup: ${formatUtcDateTime(untouched.lastBackupAt)})`,
      );
    }
    if (untouched?.upgradeCopies) lines.push(`  the copy of the store in upgrade/ at ${sanitiseForDisplay(name)}`);
  }
  lines.push("  backups made by other means, the programs' log output, and what other users have copied or written");
  if (!complete) lines.push('', `See who has confirmed: galaxy-node user erase ${id}`);
  return lines;
}

function formatKeptFiles(kept: AccountErasureReport['keptFiles']): string[] {
  if (kept === undefined) return [];
  if (kept === null)
    return ['  any files kept for imports of local-only accounts (the coordinator did not report them)'];
  const silent = sanitiseForDisplay(kept.silent.join(', '));
  const causes: [number, string][] = [
    [kept.awaited, 'that a local-only account has imported, until its institution has enough copies'],
    [kept.unchecked, `that a local-only account may need, because a node of ${silent} could not be asked`],
    [kept.leftOver, 'that the next cleanup after the grace period deletes'],
  ];
  return causes.filter(([count]) => count > 0).map(([count, cause]) => `  ${pluralise(count, 'file')} ${cause}`);
}
