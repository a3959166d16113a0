/** `galaxy-node status`: what the running node says of itself. */
import type { Command } from 'commander';
import type { NodeOptions } from '../../node/options.js';
import type { OverviewReport } from '../../node/status/overview.js';
import { askControl, callControl } from '../../protocol/runtime/control.js';
import { withoutControlCharacters } from '../../protocol/runtime/text/text.js';
import { type CommonFlags, dataFlags, type OptionsOf, printResult } from '../cli/options.js';
import { runCommand } from '../cli/run.js';
import { watch } from '../cli/watch.js';

interface NodeStatusText {
  text: string[];
}

export function addStatusCommand(program: Command, optionsOf: OptionsOf<NodeOptions>): void {
  dataFlags(program.command('status'))
    .description('What the node does: users, jobs, what is safe and what is at risk, and a drain under way.')
    .option('--watch', 'show it again each second, under whether all is well, until Ctrl+C')
    .addHelpText('after', '\nExample:\n  $ galaxy-node status --json\n')
    .action((flags: CommonFlags & { watch?: boolean }) =>
      runCommand(async () => {
        const { folder } = optionsOf(flags);
        if (flags.watch) {
          const both = async () => ({
            ...((await askControl(folder, 'status')) as NodeStatusText),
            overview: (await askControl(folder, 'overview')) as OverviewReport,
          });
          return watch(flags, both, ({ overview, text }) => [...overviewText(overview), '', ...text]);
        }
        const status = (await callControl(folder, 'status', {})) as NodeStatusText;
        printResult(flags, status, () => status.text);
        return 0;
      }, flags),
    );
}

function overviewText({ health, stop, jobs }: OverviewReport): string[] {
  return [
    health.say,
    ...health.concerns.map(({ level, what, mend }) => `  ${level}: ${what} ${mend}`),
    `May the machine be switched off? ${stop.say}`,
    `Jobs: ${jobs.running} running, ${jobs.queued} queued, ${jobs.waiting} waiting, ${jobs.paused} paused; since the start ${jobs.ok} done, ${jobs.error} failed`,
  ].map(withoutControlCharacters);
}
