/** `galaxy-coordinator rehome` and `locate`: move accounts, and correct a node's location. */

import type { Command } from 'commander';
import type { NodeRelocation, RehomePreview, RehomeResult, SkippedAccount } from '../../coordinator/app/operator.js';
import { sanitiseListForDisplay } from '../../protocol/runtime/errors.js';
import { pluralise } from '../../protocol/runtime/text/amounts.js';
import { addCommonFlags, type CommonCliFlags, printResult } from '../cli/options.js';
import { runCommandAndExit } from '../cli/run.js';

import { sendCoordinatorCommand } from './source.js';

type RehomeFlags = CommonCliFlags & { from?: string; domain?: string; to: string; dryRun?: boolean };

export function addRehomeAndLocateCommands(program: Command): void {
  addCommonFlags(program.command('rehome'))
    .description(
      'Move one user, or all users of a node or an e-mail domain, to another home node. They are not moved back automatically.',
    )
    .argument('[user]', 'e-mail address or public name')
    .option('--from <node>', 'move all users of this home node (name or PeerId)')
    .option('--domain <domain>', 'move all users whose address has this domain, such as uni.example or *.uni.example')
    .requiredOption('--to <node>', 'the new home node (name or PeerId)')
    .option('--dry-run', 'only list the accounts that would move')
    .addHelpText('after', '\nExample:\n  $ galaxy-coordinator rehome ada@example.org --to "University of Freiburg"\n')
    .action((login: string | undefined, flags: RehomeFlags) =>
      runCommandAndExit(async () => {
        const args = { login: login ?? null, from: flags.from ?? null, domain: flags.domain ?? null, to: flags.to };
        if (flags.dryRun) {
          const preview = (await sendCoordinatorCommand(flags, 'rehome-preview', args)) as RehomePreview;
          printResult(flags, preview, () => formatRehomePreview(preview).map(sanitiseListForDisplay));
        } else {
          const result = (await sendCoordinatorCommand(flags, 'rehome', args)) as RehomeResult;
          printResult(flags, result, () => formatRehomeResult(result).map(sanitiseListForDisplay));
        }
        return 0;
      }, flags),
    );

  addCommonFlags(program.command('locate'))
    .description("Correct a node's location, by which users are routed. No account moves.")
    .argument('<peer>', "the node's name or PeerId")
    .requiredOption('--at <lat,lon>', 'latitude and longitude in degrees')
    .addHelpText('after', '\nExample:\n  $ galaxy-coordinator locate "Uppsala University" --at 59.86,17.64\n')
    .action((who: string, flags: CommonCliFlags & { at: string }) =>
      runCommandAndExit(async () => {
        const located = (await sendCoordinatorCommand(flags, 'locate', { who, at: flags.at })) as NodeRelocation;
        printResult(flags, located, () => [sanitiseListForDisplay(formatRelocation(located))]);
        return 0;
      }, flags),
    );
}

function formatRelocation({ name, location, previous, movedKm }: NodeRelocation): string {
  const before = previous === null ? '' : `, ${movedKm} km from its former location ${previous.lat},${previous.lon}`;
  return `${name} is now at ${location.lat},${location.lon}${before}.`;
}

const NONE_SELECTED = 'No account matches the selection. If it is a domain, check its spelling.';
const HOME_DOWN = 'A home that is down cannot hand over. What only it has stays out of reach until it returns.';
const INSTITUTION_STAYS = 'An account keeps its institution, and with it the rules on where its data may be stored.';

function formatRehomePreview({ to, accounts, skipped, selected }: RehomePreview): string[] {
  if (selected === 0) return [NONE_SELECTED];
  return [
    `${pluralise(accounts.length, 'account')} would move to ${to}. Nothing has been changed.`,
    ...accounts.map(
      ({ email, home, isHomeDown }) => `  ${email}, now at ${home}${isHomeDown ? ', which is down' : ''}`,
    ),
    ...(accounts.some(({ isHomeDown }) => isHomeDown) ? [HOME_DOWN] : []),
    ...formatSkipped(skipped),
    INSTITUTION_STAYS,
  ];
}

function formatRehomeResult({ moved, to, superseded, skipped = [], selected }: RehomeResult): string[] {
  if (selected === 0) return [NONE_SELECTED];
  if (moved === 0 && !superseded && skipped.length === 0)
    return [`No accounts were moved: there were none, or ${to} is already their home node.`];
  return [
    `${pluralise(moved, 'account')} moved to ${to}.`,
    ...(superseded ? [`Another node was chosen meanwhile for ${pluralise(superseded, 'account')}.`] : []),
    ...formatSkipped(skipped),
    INSTITUTION_STAYS,
  ];
}

function formatSkipped(skipped: readonly SkippedAccount[]): string[] {
  if (skipped.length === 0) return [];
  const lines = skipped.map(({ email, reason }) => `  ${email}: ${reason}`);
  return [`${pluralise(skipped.length, 'account')} cannot move there:`, ...lines];
}
