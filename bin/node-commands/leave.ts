/** `galaxy-node drain`, `away`, `can-stop` and `stop`: the ways to shut down a running node. */
import type { Command } from 'commander';
import type { NodeOptions } from '../../node/options.js';
import { sendControlCommand } from '../../protocol/runtime/control.js';
import { formatBytes } from '../../protocol/runtime/text/amounts.js';
import { parseDurationFlag, parsePositiveIntegerFlag } from '../cli/arguments.js';
import { addCommonFlags, type CommonCliFlags, type OptionsResolver, printResult } from '../cli/options.js';
import { createProgressBar } from '../cli/progress.js';
import { runCommandAndExit } from '../cli/run.js';

interface DrainFlags extends CommonCliFlags {
  dryRun?: boolean;
  acceptCopies?: number;
  now?: boolean;
  cancel?: boolean;
  abandon?: boolean;
}

export function addNodeShutdownCommands(program: Command, optionsOf: OptionsResolver<NodeOptions>): void {
  addCommonFlags(program.command('drain'))
    .description('Leave the network: hand over all users and data to other nodes, save a receipt, and exit with 0.')
    .option('--dry-run', 'only show what would be handed over, and whether the drain is possible')
    .option('--accept-copies <n>', 'accept fewer verified holders than the network requires', parsePositiveIntegerFlag)
    .option(
      '--now',
      'replicate at full speed, ignoring bandwidth limits and hours; also applies to a drain in progress',
    )
    .option('--cancel', 'cancel a drain in progress, and resume serving')
    .option('--abandon', 'exit at the deadline even if some data is not safe (exit code 1)')
    .addHelpText('after', '\nExample:\n  $ galaxy-node drain --dry-run\n  $ galaxy-node drain\n')
    .action((flags: DrainFlags) =>
      runCommandAndExit(async () => {
        const { folder } = optionsOf(flags);
        const bar = createProgressBar('draining');
        let step = '';
        const response = (await sendControlCommand(
          folder,
          'drain',
          {
            dryRun: flags.dryRun ?? false,
            acceptCopies: flags.acceptCopies ?? null,
            abandon: flags.abandon,
            now: flags.now,
            cancel: flags.cancel ?? false,
          },
          (progress) => {
            // A drain reports the step name `begin` whenever no step is active, so that name can also mean that all
            // steps are done.
            const isAfterLast = progress.step === 'begin' && step !== '';
            if (progress.step !== step && !isAfterLast && !flags.json)
              process.stderr.write(`${String(progress.say ?? progress.step)}\n`);
            step = String(progress.step);
            if (typeof progress.bytesTotal === 'number')
              bar.update(Number(progress.bytesDone ?? 0), progress.bytesTotal, String(progress.bar ?? 'draining'));
          },
        )) as { text: string[]; safe: boolean };
        bar.end();
        printResult(flags, response, () => response.text);
        return response.safe ? 0 : 1;
      }, flags),
    );

  addCommonFlags(program.command('away'))
    .description(
      'Stop the node temporarily. Active users move to other nodes, and the network expects it back. Takes at most two minutes.',
    )
    .option(
      '--for <time>',
      'expected downtime, such as 20m or 2h, up to 24h (default: network.awayMinutes)',
      parseDurationFlag,
    )
    .addHelpText('after', '\nExample:\n  $ galaxy-node away --for 20m\n')
    .action((flags: CommonCliFlags & { for?: number }) =>
      runCommandAndExit(async () => {
        const { folder } = optionsOf(flags);
        let lastMessage = '';
        const response = (await sendControlCommand(
          folder,
          'away',
          flags.for === undefined ? {} : { forMs: flags.for },
          (progress) => {
            const message = progressText(progress);
            if (message !== lastMessage && !flags.json) process.stderr.write(`${message}\n`);
            lastMessage = message;
          },
        )) as { text: string[] };
        printResult(flags, response, () => response.text);
        return 0;
      }, flags),
    );

  addCommonFlags(program.command('can-stop'))
    .description(
      'Check whether this machine can be switched off now, which data exists only on it, and how long leaving would take.',
    )
    .addHelpText('after', '\nExample:\n  $ galaxy-node can-stop && systemctl poweroff\n')
    .action((flags: CommonCliFlags) =>
      runCommandAndExit(async () => {
        const { folder } = optionsOf(flags);
        const response = (await sendControlCommand(folder, 'can-stop', {})) as { text: string[]; may: boolean };
        printResult(flags, response, () => response.text);
        return response.may ? 0 : 1;
      }, flags),
    );

  addCommonFlags(program.command('stop'))
    .description('Stop the node without draining. It keeps its data and resumes at the next start.')
    .addHelpText('after', '\nExample:\n  $ galaxy-node stop\n')
    .action((flags: CommonCliFlags) =>
      runCommandAndExit(async () => {
        const { folder } = optionsOf(flags);
        await sendControlCommand(folder, 'stop', {});
        printResult(flags, { stopped: true }, () => ['The node is stopping.']);
        return 0;
      }, flags),
    );
}

function progressText({ say, objectsLeft, bytesLeft }: Record<string, unknown>): string {
  if (typeof objectsLeft !== 'number' || objectsLeft === 0) return String(say);
  return `${String(say)}: ${objectsLeft} left, ${formatBytes(Number(bytesLeft ?? 0))}`;
}
