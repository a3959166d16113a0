/** `galaxy-node status`: prints the running node's status report. */
import type { Command } from 'commander';
import type { NodeOptions } from '../../node/options.js';
import type { NodeAdminOverviewReport } from '../../node/status/overview.js';
import { sendControlCommand, sendControlCommandWithTimeout } from '../../protocol/runtime/control.js';
import { withoutControlCharacters } from '../../protocol/runtime/text/text.js';
import { addCommonFlags, type CommonCliFlags, type OptionsResolver, printResult } from '../cli/options.js';
import { runCommandAndExit } from '../cli/run.js';
import { pollAndPrint } from '../cli/watch.js';

interface NodeStatusText {
  text: string[];
}

export function addStatusCommand(program: Command, optionsOf: OptionsResolver<NodeOptions>): void {
  addCommonFlags(program.command('status'))
    .description("Show the node's status: users, jobs, safe and at-risk data, and any drain in progress.")
    .option('--watch', 'add a health summary, and refresh every second until Ctrl+C')
    .addHelpText('after', '\nExample:\n  $ galaxy-node status --json\n')
    .action((flags: CommonCliFlags & { watch?: boolean }) =>
      runCommandAndExit(async () => {
        const { folder } = optionsOf(flags);
        if (flags.watch) {
          const both = async () => ({
            ...((await sendControlCommandWithTimeout(folder, 'status')) as NodeStatusText),
            overview: (await sendControlCommandWithTimeout(folder, 'overview')) as NodeAdminOverviewReport,
          });
          return pollAndPrint(flags, both, ({ overview, text }) => [...overviewText(overview), '', ...text]);
        }
        const status = (await sendControlCommand(folder, 'status', {})) as NodeStatusText;
        printResult(flags, status, () => status.text);
        return 0;
      }, flags),
    );
}

function overviewText({ health, stop, jobs }: NodeAdminOverviewReport): string[] {
  return [
    health.say,
    ...health.concerns.map(({ level, what, mend }) => `  ${level}: ${what} ${mend}`),
    `Safe to switch off the machine? ${stop.say}`,
    `Jobs: ${jobs.running} running, ${jobs.queued} queued, ${jobs.waiting} waiting, ${jobs.paused} paused; since the start ${jobs.ok} done, ${jobs.error} failed`,
  ].map(withoutControlCharacters);
}
