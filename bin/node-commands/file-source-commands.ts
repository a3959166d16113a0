/** `galaxy-node file-source …`: maintains what a node remembers about file sources. The node need not be running. */
import type { Command } from 'commander';
import type { NodeOptions } from '../../node/options.js';
import { systemClock } from '../../protocol/runtime/clock.js';
import { pluralise } from '../../protocol/runtime/text/amounts.js';
import { addCommonFlags, type CommonCliFlags, type OptionsResolver, printResult } from '../cli/options.js';
import { runCommandAndExit } from '../cli/run.js';

const EXAMPLE = '\nExample:\n  $ galaxy-node file-source forget-key sequencer\n';

export function addFileSourceCommands(program: Command, optionsOf: OptionsResolver<NodeOptions>): void {
  const group = program.command('file-source').description('Maintain file sources.').addHelpText('after', EXAMPLE);

  addCommonFlags(group.command('forget-key'))
    .description(
      "Forget the SSH host key of an SFTP file source, so that the next connection remembers the server's current key. Exits with 1 if no key was remembered.",
    )
    .argument('<id>', "the file source's id")
    .addHelpText('after', EXAMPLE)
    .action((id: string, flags: CommonCliFlags) =>
      runCommandAndExit(async () => {
        const { forgetHostKeys } = await import('../../node/data/file-sources/host-keys.js');
        const { getFileSourceStateFolder } = await import('../../node/data/file-sources/source-access.js');
        const { folder } = optionsOf(flags);
        const deps = { clock: systemClock, stateFolder: getFileSourceStateFolder(folder) };
        const forgotten = await forgetHostKeys(deps, id);
        printResult(flags, { id, forgotten }, () => [
          forgotten === 0
            ? `The node in ${folder} remembers no host key for "${id}". Check the id, and whether the source has a configured key.`
            : `Forgot ${pluralise(forgotten, 'host key')} of "${id}". The next connection remembers the server's current key.`,
        ]);
        return forgotten === 0 ? 1 : 0;
      }, flags),
    );
}
