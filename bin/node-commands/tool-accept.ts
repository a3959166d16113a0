/** `galaxy-node tool accept`: lets tools run with other versions of their programs than they pin. */
import type { Command } from 'commander';
import type { NodeOptionsAndDataFolder } from '../../node/commands/tool-admin/shed-offline.js';
import type { NodeOptions } from '../../node/options.js';
import type { AcceptedProgram } from '../../node/toolbox/requirements/accepted-programs.js';
import { describeUnpinnedPrograms } from '../../node/toolbox/requirements/pinned-versions.js';
import { DataFolder } from '../../protocol/runtime/data-folder.js';
import { silentLogger } from '../../protocol/runtime/logging/logger.js';
import { withoutControlCharacters } from '../../protocol/runtime/text/text.js';
import { addCommonFlags, type CommonCliFlags, type OptionsResolver, printResult } from '../cli/options.js';
import { runInterruptible } from '../cli/run.js';
import { reloadToolsIfRunning } from './shed-commands.js';
import { findVersions } from './tool-programs.js';

interface AcceptFlags extends CommonCliFlags {
  all?: boolean;
  list?: boolean;
  revoke?: boolean;
}

export function addToolAcceptCommand(
  tool: Command,
  optionsOf: OptionsResolver<NodeOptions>,
  missingToolError: (id: string) => Error,
): void {
  addCommonFlags(tool.command('accept'))
    .description(
      'Let tools run with the versions of their programs that this machine has, in place of the pinned ones.',
    )
    .argument('[tools...]', 'ids as `tool list` prints them')
    .option('--all', 'all tools that are installed now')
    .option('--list', 'only list what is accepted')
    .option('--revoke', 'withdraw what was accepted for these tools')
    .addHelpText(
      'after',
      '\nExample:\n  $ galaxy-node tool accept fastqc\n  $ galaxy-node tool accept --revoke --all\n',
    )
    .action((ids: string[], flags: AcceptFlags, command: Command) => {
      if ([ids.length > 0, flags.all, flags.list].filter(Boolean).length !== 1 || (flags.list && flags.revoke))
        command.error('error: give the ids of tools, or --all, or only --list.');
      return runInterruptible(() => changeAccepted(optionsOf(flags), ids, flags, missingToolError), flags);
    });
}

async function changeAccepted(
  { options, folder }: NodeOptionsAndDataFolder,
  ids: readonly string[],
  flags: AcceptFlags,
  missingToolError: (id: string) => Error,
): Promise<number> {
  const { AcceptedProgramFile } = await import('../../node/toolbox/requirements/accepted-programs.js');
  DataFolder.open(folder, 'node');
  const file = new AcceptedProgramFile(folder);
  const before = file.list();
  const print = (key: string, programs: readonly AcceptedProgram[], verb: string, none: string) => {
    const lines = programs.map((one) => `${one.tool} ${verb} ${describeUnpinnedPrograms([one])}.`);
    printResult(flags, { [key]: programs }, () => (lines.length > 0 ? lines.map(withoutControlCharacters) : [none]));
    return 0;
  };
  if (flags.list) return print('accepted', before, 'may take', 'No other version of a program is accepted.');

  const { openToolbox } = await import('../../node/commands/tool-admin/toolbox-offline.js');
  const { toolbox, resolver } = await openToolbox(options, folder, silentLogger);
  // What was accepted for a tool that has since been removed can still be revoked.
  const isListed = (id: string) => flags.revoke && before.some(({ tool }) => tool === id);
  const named = new Set(
    ids.flatMap((id) => (isListed(id) ? id : findVersions(toolbox, id, missingToolError).map((one) => one.id))),
  );
  const isChosen = (id: string) => flags.all || named.has(id);
  const tools = flags.revoke ? [] : toolbox.tools().filter(({ id }) => isChosen(id));
  const accepted = tools.flatMap((one) =>
    resolver.listAcceptable(one).map((program) => ({ tool: one.id, ...program })),
  );
  file.write([...before.filter(({ tool }) => !isChosen(tool)), ...accepted]);
  await reloadToolsIfRunning(folder);
  if (!flags.revoke)
    return print(
      'accepted',
      accepted,
      'may now take',
      'Nothing to accept: no program of these tools is here in another version.',
    );
  const revoked = before.filter(({ tool }) => isChosen(tool));
  return print('revoked', revoked, 'may no longer take', 'Nothing was accepted for these tools.');
}
