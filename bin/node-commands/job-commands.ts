/** `galaxy-node job …`: queries the running node about a job. */
import type { Command } from 'commander';
import type { JobExplanation } from '../../node/commands/jobs.js';
import type { NodeOptions } from '../../node/options.js';
import { sendControlCommand } from '../../protocol/runtime/control.js';
import { sanitiseForDisplay } from '../../protocol/runtime/errors.js';
import { addCommonFlags, type CommonCliFlags, type OptionsResolver, printResult } from '../cli/options.js';
import { runCommandAndExit } from '../cli/run.js';

const EXAMPLE = '\nExample:\n  $ galaxy-node job explain 0a1b2c3d4e5f6071\n';

export function addJobCommands(program: Command, optionsOf: OptionsResolver<NodeOptions>): void {
  const job = program.command('job').description('Inspect jobs on the running node.').addHelpText('after', EXAMPLE);

  addCommonFlags(job.command('explain'))
    .description("Show a job's destination, the routing rules that chose it, and why the job is waiting.")
    .argument('<id>', "the job's id, as the API and a dataset's details show it")
    .addHelpText('after', EXAMPLE)
    .action((id: string, flags: CommonCliFlags) =>
      runCommandAndExit(async () => {
        const { text, ...result } = (await sendControlCommand(optionsOf(flags).folder, 'job-explain', {
          job: id,
        })) as JobExplanation;
        printResult(flags, result, () => text.map(sanitiseForDisplay));
        return 0;
      }, flags),
    );
}
