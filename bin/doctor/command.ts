/**
 * This folder implements `doctor`, which checks the machine and the network for both programs. This file defines the
 * command.
 */
import type { Command } from 'commander';
import { DataFolder, type DataFolderKind } from '../../protocol/runtime/data-folder.js';
import { addCommonFlags, type CommonCliFlags, type OptionsResolver, printResult } from '../cli/options.js';
import { runCommandAndExit } from '../cli/run.js';
import type { DoctorChecks } from './machine.js';

export function addDoctorCommand<T>(
  program: Command,
  kind: DataFolderKind,
  optionsOf: OptionsResolver<T>,
  load: () => Promise<(options: T, folder: DataFolder) => Promise<DoctorChecks>>,
): void {
  addCommonFlags(program.command('doctor'))
    .description(
      'Check this machine and the network, and suggest a fix for each problem. Exits with 1 if a check fails.',
    )
    .addHelpText('after', `\nExample:\n  $ galaxy-${kind} doctor\n`)
    .action((flags: CommonCliFlags) =>
      runCommandAndExit(async () => {
        const { options, folder } = optionsOf(flags);
        const [{ runDoctorChecks }, { formatDoctorFindings }] = await Promise.all([
          import('./machine.js'),
          import('./findings.js'),
        ]);
        const findings = await runDoctorChecks(await (await load())(options, DataFolder.open(folder, kind)));
        const healthy = findings.every(({ level }) => level !== 'failed');
        printResult(flags, { healthy, findings }, () => formatDoctorFindings(findings));
        return healthy ? 0 : 1;
      }, flags),
    );
}
