/** `galaxy-node copy …`: lists and releases users' copies of restricted data. */
import type { Command } from 'commander';
import type { CopyList } from '../../node/commands/copies.js';
import type { NodeOptions } from '../../node/options.js';
import { sendControlCommand } from '../../protocol/runtime/control.js';
import { sanitiseForDisplay } from '../../protocol/runtime/errors.js';
import { formatColumns } from '../cli/columns.js';
import { addCommonFlags, type CommonCliFlags, type OptionsResolver, printResult } from '../cli/options.js';
import { runCommandAndExit } from '../cli/run.js';

const example = (line: string) => `\nExample:\n  $ galaxy-node copy ${line}\n`;

export function addCopyCommands(program: Command, optionsOf: OptionsResolver<NodeOptions>): void {
  const copy = program
    .command('copy')
    .description("List and release users' copies of restricted data.")
    .addHelpText('after', example('list'));

  addCommonFlags(copy.command('list'))
    .description("List the copies that the original's managers control.")
    .option('--older', 'list the copies of restricted data that only their holders control')
    .option('--user <user>', "list only this user's copies, by e-mail address or public name")
    .addHelpText('after', example('list --older'))
    .action((flags: CommonCliFlags & { older?: boolean; user?: string }) =>
      runCommandAndExit(async () => {
        const { older, user } = flags;
        const list = (await sendControlCommand(optionsOf(flags).folder, 'copy-list', { older, user })) as CopyList;
        printResult(flags, { ...list }, () => formatList(list));
        return 0;
      }, flags),
    );

  addCommonFlags(copy.command('release'))
    .description('Leave a copy whose managers are gone to its holder, for good.')
    .argument('<id>', 'the id of the copy')
    .option('--force', 'release it although the original still has a manager')
    .addHelpText('after', example('release 0a1b2c3d4e5f6071'))
    .action((id: string, flags: CommonCliFlags & { force?: boolean }) =>
      runCommandAndExit(async () => {
        const result = await sendControlCommand(optionsOf(flags).folder, 'copy-release', { id, force: flags.force });
        printResult(flags, { ...(result as object) }, () => [
          `Released ${id}. Its holder can read it and set its permissions.`,
        ]);
        return 0;
      }, flags),
    );
}

function formatList({ copies, total, isComplete }: CopyList): string[] {
  const rows = copies.map(({ id, holder, original, state, name }) =>
    [id, holder, original, state, name].map((text) => sanitiseForDisplay(text)),
  );
  return [
    ...(total === 0
      ? ['No such copies were found.']
      : formatColumns([['id', 'holder', 'original', 'state', 'name'], ...rows])),
    ...(total > copies.length ? [`These are ${copies.length} of ${total} copies. Narrow the list with --user.`] : []),
    ...(isComplete ? [] : ['The list may be incomplete, because some accounts or originals could not be fetched.']),
  ];
}
