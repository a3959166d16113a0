/** `galaxy-node drain`, `away`, `can-stop`, `stop` and Ctrl+C: the ways to shut down a running node. */

import type { Command } from 'commander';
import type { GalaxyNode } from '../../node/node.js';
import type { NodeOptions } from '../../node/options.js';
import { type ControlCommandProgressCallback, sendControlCommand } from '../../protocol/runtime/control.js';
import { formatBytes } from '../../protocol/runtime/text/amounts.js';
import { collectRepeatedFlag, parseDurationFlag, parsePositiveIntegerFlag } from '../cli/arguments.js';
import { addCommonFlags, type CommonCliFlags, type OptionsResolver, printResult } from '../cli/options.js';
import { printNotice } from '../cli/printed-commands.js';
import { createProgressBar, type ProgressOutput } from '../cli/progress.js';
import { runCommandAndExit } from '../cli/run.js';

/** The countdown changes in steps of this size, because each change prints a line. */
const COUNTDOWN_STEP_SECONDS = 5;

interface DrainFlags extends CommonCliFlags {
  dryRun?: boolean;
  acceptCopies?: number;
  accept: string[];
  now?: boolean;
  cancel?: boolean;
  abandon?: boolean;
}

export function addNodeShutdownCommands(program: Command, optionsOf: OptionsResolver<NodeOptions>): void {
  addCommonFlags(program.command('drain'))
    .description('Leave the network: hand over all users and data to other nodes, save a receipt, and exit with 0.')
    .option('--dry-run', 'only show what would be handed over, and whether the drain is possible')
    .option(
      '--accept <names>',
      'give up the leftovers that the dry run lists under these names, separated by commas; may be repeated',
      collectRepeatedFlag,
      [],
    )
    .option('--accept-copies <n>', 'accept fewer verified holders than the network requires', parsePositiveIntegerFlag)
    .option(
      '--now',
      'replicate at full speed, ignoring bandwidth limits and hours; also applies to a drain in progress',
    )
    .option('--cancel', 'cancel a drain in progress, and resume serving')
    .option('--abandon', 'exit at the deadline even if some data is not safe (exit code 1)')
    .addHelpText(
      'after',
      '\nExample:\n  $ galaxy-node drain --dry-run\n  $ galaxy-node drain\n  $ galaxy-node drain --accept linked-files\n',
    )
    .action((flags: DrainFlags) =>
      runCommandAndExit(async () => {
        const { folder } = optionsOf(flags);
        const bar = createProgressBar('draining');
        let step = '';
        let recent: string[] = [];
        const response = (await sendControlCommand(
          folder,
          'drain',
          {
            dryRun: flags.dryRun ?? false,
            acceptCopies: flags.acceptCopies ?? null,
            accept: flags.accept.flatMap((names) => names.split(',')).map((name) => name.trim()),
            abandon: flags.abandon,
            now: flags.now,
            cancel: flags.cancel ?? false,
          },
          (progress) => {
            // A drain reports the step name `begin` whenever no step is active, so that name can also mean that all
            // steps are done.
            const isAfterLast = progress.step === 'begin' && step !== '';
            step = String(progress.step);
            // A blocked step alternates with its reason at every attempt, and both are printed only once.
            if (!recent.includes(step) && !isAfterLast && !flags.json) printNotice(String(progress.say ?? step));
            if (recent[0] !== step) recent = [step, ...recent.slice(0, 1)];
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
        const response = (await sendControlCommand(
          folder,
          'away',
          flags.for === undefined ? {} : { forMs: flags.for },
          flags.json ? undefined : createProgressPrinter(process.stderr),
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
    .description(
      'Stop the node without moving its users. A member sends unreplicated data for up to 10 s, and lists what remains.',
    )
    .addHelpText('after', '\nExample:\n  $ galaxy-node stop\n')
    .action((flags: CommonCliFlags) =>
      runCommandAndExit(async () => {
        const { folder } = optionsOf(flags);
        const response = (await sendControlCommand(folder, 'stop', {})) as { text?: string[] };
        printResult(flags, { stopped: true, ...response }, () => [...(response.text ?? []), 'The node is stopping.']);
        return 0;
      }, flags),
    );
}

/** Handles the first Ctrl+C in the node's own terminal. */
export async function stopFromTerminal(node: GalaxyNode, flags: CommonCliFlags): Promise<void> {
  const output = flags.json ? process.stderr : process.stdout;
  // The handover must continue if the terminal is closed.
  output.on('error', () => {});
  output.write('\nStopping. Press Ctrl+C again to stop at once.\n');
  for (const line of await node.handOver(createProgressPrinter(output))) output.write(`${line}\n`);
  await node.stop();
}

function createProgressPrinter(output: ProgressOutput): ControlCommandProgressCallback {
  let lastMessage = '';
  return (progress) => {
    const message = progressText(progress);
    if (message !== lastMessage) output.write(`${message}\n`);
    lastMessage = message;
  };
}

function progressText({ say, objectsLeft, bytesLeft, msLeft }: Record<string, unknown>): string {
  if (typeof objectsLeft !== 'number' || objectsLeft === 0) return String(say);
  const text = `${String(say)}: ${objectsLeft} left, ${formatBytes(Number(bytesLeft ?? 0))}`;
  // A running node up to 0.5.0 omits the time.
  if (typeof msLeft !== 'number') return text;
  return `${text}, for at most ${Math.ceil(msLeft / 1000 / COUNTDOWN_STEP_SECONDS) * COUNTDOWN_STEP_SECONDS} s`;
}
