/** `galaxy-node job …`: what the running node knows of a job. */
import type { Command } from 'commander';
import type { JobExplanation } from '../../node/commands/jobs.js';
import type { NodeOptions } from '../../node/options.js';
import { callControl } from '../../protocol/runtime/control.js';
import { printable } from '../../protocol/runtime/errors.js';
import { type CommonFlags, dataFlags, type OptionsOf, printResult } from '../cli/options.js';
import { runCommand } from '../cli/run.js';

const EXAMPLE = '\nExample:\n  $ galaxy-node job explain 0a1b2c3d4e5f6071\n';

export function addJobCommands(program: Command, optionsOf: OptionsOf<NodeOptions>): void {
  const job = program.command('job').description('Ask the running node about a job.').addHelpText('after', EXAMPLE);

  dataFlags(job.command('explain'))
    .description('Say where a job goes and by which rules, and why it waits.')
    .argument('<id>', "the job's id, as the API and a dataset's details show it")
    .addHelpText('after', EXAMPLE)
    .action((id: string, flags: CommonFlags) =>
      runCommand(async () => {
        const { text, ...result } = (await callControl(optionsOf(flags).folder, 'job-explain', {
          job: id,
        })) as JobExplanation;
        printResult(flags, result, () => text.map(printable));
        return 0;
      }, flags),
    );
}
