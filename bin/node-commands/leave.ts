/** `galaxy-node drain`, `away`, `can-stop` and `stop`: the ways in which a running node ends. */
import type { Command } from 'commander';
import type { NodeOptions } from '../../node/options.js';
import { callControl } from '../../protocol/runtime/control.js';
import { inBytes } from '../../protocol/runtime/text/amounts.js';
import { lengthOfTime, wholeNumber } from '../cli/arguments.js';
import { type CommonFlags, dataFlags, type OptionsOf, printResult } from '../cli/options.js';
import { progressBar } from '../cli/progress.js';
import { runCommand } from '../cli/run.js';

interface DrainFlags extends CommonFlags {
  dryRun?: boolean;
  acceptCopies?: number;
  now?: boolean;
  cancel?: boolean;
  abandon?: boolean;
}

export function addLeaveCommands(program: Command, optionsOf: OptionsOf<NodeOptions>): void {
  dataFlags(program.command('drain'))
    .description('Hand everything over to the other nodes, then exit 0 with a receipt.')
    .option('--dry-run', 'only say what would be handed over, and whether it can be')
    .option('--accept-copies <n>', 'be content with fewer verified holders than the network wants', wholeNumber)
    .option('--now', 'copy at full speed and at any hour, whatever caps and hours are set; also for a drain under way')
    .option('--cancel', 'call a drain off that is under way; the node serves again')
    .option('--abandon', 'exit at the deadline even when something is not safe (exit code 1)')
    .addHelpText('after', '\nExample:\n  $ galaxy-node drain --dry-run\n  $ galaxy-node drain\n')
    .action((flags: DrainFlags) =>
      runCommand(async () => {
        const { folder } = optionsOf(flags);
        const bar = progressBar('draining');
        let step = '';
        const answer = (await callControl(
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
            // After its last step a drain has no step again, as before its first.
            const isAfterLast = progress.step === 'begin' && step !== '';
            if (progress.step !== step && !isAfterLast && !flags.json)
              process.stderr.write(`${String(progress.say ?? progress.step)}\n`);
            step = String(progress.step);
            if (typeof progress.bytesTotal === 'number')
              bar.update(Number(progress.bytesDone ?? 0), progress.bytesTotal, String(progress.bar ?? 'draining'));
          },
        )) as { text: string[]; safe: boolean };
        bar.end();
        printResult(flags, answer, () => answer.text);
        return answer.safe ? 0 : 1;
      }, flags),
    );

  dataFlags(program.command('away'))
    .description(
      'Stop the node for a while: people at work go on at other nodes, and it is expected back. At most two minutes.',
    )
    .option(
      '--for <time>',
      'how long it will be away, at most 24h: 20m, 2h (default: network.awayMinutes)',
      lengthOfTime,
    )
    .addHelpText('after', '\nExample:\n  $ galaxy-node away --for 20m\n')
    .action((flags: CommonFlags & { for?: number }) =>
      runCommand(async () => {
        const { folder } = optionsOf(flags);
        let said = '';
        const answer = (await callControl(
          folder,
          'away',
          flags.for === undefined ? {} : { forMs: flags.for },
          (progress) => {
            const say = progressText(progress);
            if (say !== said && !flags.json) process.stderr.write(`${say}\n`);
            said = say;
          },
        )) as { text: string[] };
        printResult(flags, answer, () => answer.text);
        return 0;
      }, flags),
    );

  dataFlags(program.command('can-stop'))
    .description('Whether this machine may be switched off now, what is only here, and how long leaving would take.')
    .addHelpText('after', '\nExample:\n  $ galaxy-node can-stop && systemctl poweroff\n')
    .action((flags: CommonFlags) =>
      runCommand(async () => {
        const { folder } = optionsOf(flags);
        const answer = (await callControl(folder, 'can-stop', {})) as { text: string[]; may: boolean };
        printResult(flags, answer, () => answer.text);
        return answer.may ? 0 : 1;
      }, flags),
    );

  dataFlags(program.command('stop'))
    .description('Stop the node without draining: its data stays here and it goes on at the next start.')
    .addHelpText('after', '\nExample:\n  $ galaxy-node stop\n')
    .action((flags: CommonFlags) =>
      runCommand(async () => {
        const { folder } = optionsOf(flags);
        await callControl(folder, 'stop', {});
        printResult(flags, { stopped: true }, () => ['The node is stopping.']);
        return 0;
      }, flags),
    );
}

function progressText({ say, objectsLeft, bytesLeft }: Record<string, unknown>): string {
  if (typeof objectsLeft !== 'number' || objectsLeft === 0) return String(say);
  return `${String(say)}: ${objectsLeft} left, ${inBytes(Number(bytesLeft ?? 0))}`;
}
