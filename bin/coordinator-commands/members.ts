/** `galaxy-coordinator revoke` and `rehome`: revoke a node's membership, and move accounts between nodes. */

import type { Command } from 'commander';
import type { RehomeResult } from '../../coordinator/app/operator.js';
import { sanitiseListForDisplay } from '../../protocol/runtime/errors.js';
import { pluralise } from '../../protocol/runtime/text/amounts.js';
import { addCommonFlags, type CommonCliFlags, printResult } from '../cli/options.js';
import { runCommandAndExit } from '../cli/run.js';

import { sendCoordinatorCommand } from './source.js';

/** A running coordinator of an earlier release omits `losses`. */
interface Revocation {
  peerId: string;
  name: string;
  losses?: string[];
}

function formatRevocation({ name, peerId, losses = [] }: Revocation, isDryRun = false): string[] {
  const lines = losses.map((loss) => `  ${loss}`);
  if (!isDryRun) {
    const advice = losses.length > 0 ? ['Ask its administrator to keep the data folder:', ...lines] : [];
    return [`${name} (${peerId}) no longer belongs to the network.`, ...advice];
  }
  if (losses.length === 0) return [`Revoking ${name} (${peerId}) would lose nothing. It has not been revoked.`];
  return [
    `${name} (${peerId}) has not been revoked. What only it has would be lost to the network:`,
    ...lines,
    'To lose nothing, ask its administrator to run `galaxy-node drain` instead.',
  ];
}

export function addRevokeAndRehomeCommands(program: Command): void {
  addCommonFlags(program.command('revoke'))
    .description("Revoke a node's membership of the network, immediately and permanently.")
    .argument('<peer>', "the node's name or PeerId")
    .requiredOption('--reason <text>', 'reason for the revocation, visible to all members')
    .option('--dry-run', 'only say what would be lost')
    .addHelpText('after', '\nExample:\n  $ galaxy-coordinator revoke 12D3KooW… --reason "key was stolen" --dry-run\n')
    .action((who: string, flags: CommonCliFlags & { reason: string; dryRun?: boolean }) =>
      runCommandAndExit(async () => {
        const command = flags.dryRun ? 'revoke-preview' : 'revoke';
        const result = (await sendCoordinatorCommand(flags, command, { who, reason: flags.reason })) as Revocation;
        printResult(flags, result, () => formatRevocation(result, flags.dryRun).map(sanitiseListForDisplay));
        return 0;
      }, flags),
    );

  addCommonFlags(program.command('rehome'))
    .description('Move one user, or all users of a node, to another home node. They are not moved back automatically.')
    .argument('[user]', 'e-mail address or public name')
    .option('--from <node>', 'move all users of this home node (name or PeerId)')
    .requiredOption('--to <node>', 'the new home node (name or PeerId)')
    .addHelpText('after', '\nExample:\n  $ galaxy-coordinator rehome ada@example.org --to "University of Freiburg"\n')
    .action((login: string | undefined, flags: CommonCliFlags & { from?: string; to: string }) =>
      runCommandAndExit(async () => {
        const args = { login: login ?? null, from: flags.from ?? null, to: flags.to };
        const result = (await sendCoordinatorCommand(flags, 'rehome', args)) as RehomeResult;
        printResult(flags, result, () => [
          result.moved === 0 && !result.superseded
            ? `No accounts were moved: there were none, or ${result.to} is already their home node.`
            : `${pluralise(result.moved, 'account')} moved to ${result.to}.`,
          ...(result.superseded
            ? [`Another node was chosen meanwhile for ${pluralise(result.superseded, 'account')}.`]
            : []),
        ]);
        return 0;
      }, flags),
    );
}
