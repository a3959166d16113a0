/** `galaxy-coordinator revoke` and `rehome`: shutting a node out, and moving users. */
import type { Command } from 'commander';
import { counted } from '../../protocol/runtime/text/amounts.js';
import { type CommonFlags, dataFlags, printResult } from '../cli/options.js';
import { runCommand } from '../cli/run.js';

import { ask } from './source.js';

export function addMemberCommands(program: Command): void {
  dataFlags(program.command('revoke'))
    .description('Shut a node out of the network, at once and for ever.')
    .argument('<peer>', 'its PeerId or its name')
    .requiredOption('--reason <text>', 'why; every member sees it')
    .addHelpText('after', '\nExample:\n  $ galaxy-coordinator revoke 12D3KooW… --reason "key was stolen"\n')
    .action((who: string, flags: CommonFlags & { reason: string }) =>
      runCommand(async () => {
        const gone = (await ask(flags, 'revoke', { who, reason: flags.reason })) as { peerId: string; name: string };
        printResult(flags, gone, () => [`${gone.name} (${gone.peerId}) no longer belongs to the network.`]);
        return 0;
      }, flags),
    );

  dataFlags(program.command('rehome'))
    .description('Give a user another home, or everybody of a node; they stay there.')
    .argument('[user]', 'e-mail address or public name')
    .option('--from <node>', 'everybody at home on this node, by its name or PeerId')
    .requiredOption('--to <node>', 'the new home, by its name or PeerId')
    .addHelpText('after', '\nExample:\n  $ galaxy-coordinator rehome ada@example.org --to "University of Freiburg"\n')
    .action((login: string | undefined, flags: CommonFlags & { from?: string; to: string }) =>
      runCommand(async () => {
        const args = { login: login ?? null, from: flags.from ?? null, to: flags.to };
        const done = (await ask(flags, 'rehome', args)) as { moved: number; to: string };
        printResult(flags, done, () => [
          done.moved === 0
            ? `Nobody had to move: ${done.to} is their home.`
            : `${counted(done.moved, 'account')} moved to ${done.to}.`,
        ]);
        return 0;
      }, flags),
    );
}
