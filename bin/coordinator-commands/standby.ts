/** `galaxy-coordinator standby add`, `standby remove` and `promote`. */
import { join, resolve } from 'node:path';
import type { Command } from 'commander';
import type { StandbyPromotionResult } from '../../coordinator/standby/roles.js';
import type { EffectiveConfig } from '../../protocol/runtime/config/live-options.js';
import { loadNodeKey } from '../../protocol/trust/identity.js';
import { KEY_FILES } from '../../protocol/trust/init-folder.js';
import type { CommonCliFlags } from '../cli/options.js';
import { addCommonFlags, printResult } from '../cli/options.js';
import { runCommandAndExit } from '../cli/run.js';
import { pickNetworkWideOptions, serializeStandbyEnrolment, writeStandbyEnrolmentFile } from './enrolment.js';
import { readCoordinatorOptions, sendCoordinatorCommand } from './source.js';

export function addStandbyCommands(program: Command): void {
  const standby = program
    .command('standby')
    .description('Enrol or remove the machine that can take over from this coordinator.')
    .addHelpText(
      'after',
      '\nExample:\n  $ galaxy-coordinator standby add --name "University of Freiburg" --out standby.json\n',
    );

  addCommonFlags(standby.command('add'))
    .description("Enrol a standby, and write the file that sets it up. The file holds the coordinator's key.")
    .requiredOption('--name <institution>', "the standby's institution, spelled as in placement rules")
    .requiredOption('--out <file>', 'the file to create, or - for standard output')
    .addHelpText(
      'after',
      '\nExample:\n  $ galaxy-coordinator standby add --name "University of Freiburg" --out standby.json\n',
    )
    .action((flags: CommonCliFlags & { name: string; out: string }) =>
      runCommandAndExit(async () => {
        const enrol = async () => {
          const options = pickNetworkWideOptions(
            (await sendCoordinatorCommand(flags, 'options', {})) as EffectiveConfig,
          );
          const key = await loadNodeKey(join(readCoordinatorOptions(flags).folder, KEY_FILES.coordinator));
          const { roster } = (await sendCoordinatorCommand(flags, 'standby-add', { name: flags.name })) as {
            roster: string;
          };
          return { key, roster, options };
        };
        if (flags.out === '-') {
          process.stdout.write(serializeStandbyEnrolment(await enrol()));
          return 0;
        }
        const file = resolve(flags.out);
        await writeStandbyEnrolmentFile(file, enrol);
        printResult(flags, { file, name: flags.name }, () => [
          `${file} holds the coordinator's key. Copy it to the standby over SSH, run this command there, then delete both copies:`,
          '  galaxy-coordinator init --standby FILE',
        ]);
        return 0;
      }, flags),
    );

  addCommonFlags(standby.command('remove'))
    .description('Remove the standby from the network, for example before replacing a lost one.')
    .addHelpText('after', '\nExample:\n  $ galaxy-coordinator standby remove\n')
    .action((flags: CommonCliFlags) =>
      runCommandAndExit(async () => {
        await sendCoordinatorCommand(flags, 'standby-remove', {});
        printResult(flags, { removed: true }, () => [
          "The network has no standby now. Delete that machine's data folder, which holds the coordinator's key and users' data.",
        ]);
        return 0;
      }, flags),
    );

  addCommonFlags(program.command('promote'))
    .description(
      'Make this standby the active coordinator. The other machine becomes the standby when it learns of the promotion.',
    )
    .addHelpText('after', '\nExample:\n  $ galaxy-coordinator promote\n')
    .action((flags: CommonCliFlags) =>
      runCommandAndExit(async () => {
        const done = (await sendCoordinatorCommand(flags, 'promote', {})) as StandbyPromotionResult & { url: string };
        printResult(flags, done, () => [
          `This coordinator is ${done.promoted ? 'now' : 'already'} active at ${done.url}, in term ${done.term}.`,
          '`galaxy-coordinator status` shows how many nodes have registered.',
        ]);
        return 0;
      }, flags),
    );
}
