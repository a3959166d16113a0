/** `galaxy-coordinator revoke` and `rehome`: revoke a node's membership, and move accounts between nodes. */

import type { Command } from 'commander';
import type { RehomeResult } from '../../coordinator/app/operator.js';
import { pluralise } from '../../protocol/runtime/text/amounts.js';
import { addCommonFlags, type CommonCliFlags, printResult } from '../cli/options.js';
import { runCommandAndExit } from '../cli/run.js';

import { sendCoordinatorCommand } from './source.js';

export function addRevokeAndRehomeCommands(program: Command): void {
  addCommonFlags(program.command('revoke'))
    .description("Revoke a node's membership of the network, immediately and permanently.")
    .argument('<peer>', "the node's name or PeerId")
    .requiredOption('--reason <text>', 'reason for the revocation, visible to all members')
    .addHelpText('after', '\nExample:\n  $ galaxy-coordinator revoke 12D3KooW… --reason "key was stolen"\n')
    .action((who: string, flags: CommonCliFlags & { reason: string }) =>
      runCommandAndExit(async () => {
        const revoked = (await sendCoordinatorCommand(flags, 'revoke', { who, reason: flags.reason })) as {
          peerId: string;
          name: string;
        };
        printResult(flags, revoked, () => [`${revoked.name} (${revoked.peerId}) no longer belongs to the network.`]);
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
