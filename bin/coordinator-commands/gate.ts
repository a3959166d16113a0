/** `galaxy-coordinator gate`: shows the release gate, and opens it despite absent machines. */
import type { Command } from 'commander';
import type { GateBlocker, ReleaseGateStatus } from '../../coordinator/members/gate-blockers.js';
import { sanitiseForDisplay } from '../../protocol/runtime/errors.js';
import { addCommonFlags, type CommonCliFlags, printResult } from '../cli/options.js';
import { promptConfirmation } from '../cli/prompt.js';
import { runInterruptible } from '../cli/run.js';
import { sendCoordinatorCommand } from './source.js';

type GateFlags = CommonCliFlags & { open?: boolean; yes?: boolean };

export function addReleaseGateCommand(program: Command): void {
  addCommonFlags(program.command('gate'))
    .description('Show which machines must be upgraded before the release gate opens.')
    .option('--open', 'open the gate despite absent machines, which must then be upgraded before they return')
    .option('--yes', 'with --open: do not ask for confirmation')
    .addHelpText('after', '\nExample:\n  $ galaxy-coordinator gate\n  $ galaxy-coordinator gate --open\n')
    .action((flags: GateFlags) =>
      runInterruptible(async (signal) => {
        const send = async (command: string) => (await sendCoordinatorCommand(flags, command, {})) as ReleaseGateStatus;
        let status = await send('gate');
        if (flags.open && !status.isOpen) {
          // The coordinator refuses while an older machine is present, so there is nothing to confirm then.
          if (!flags.yes && !status.older.some(({ isPresent }) => isPresent)) {
            process.stderr.write(`${formatGate(status).join('\n')}\n`);
            await promptConfirmation('Open the gate? No machine can go back to an older version afterwards.', signal);
          }
          status = await send('gate-open');
        }
        printResult(flags, status, () => formatGate(status));
        return 0;
      }, flags),
    );
}

/** Returns the line of `status` about a gate that is shut. */
export function formatShutGate({ release, older }: ReleaseGateStatus): string {
  return older.length > 0
    ? `The release gate is shut until every machine runs ${release}. \`galaxy-coordinator gate\` lists those that do not.`
    : `The release gate is shut. It opens when a member of ${release} is connected.`;
}

function formatGate(status: ReleaseGateStatus): string[] {
  const { release, isOpen, older } = status;
  if (older.length === 0)
    return [isOpen ? `The release gate is open. Every machine needs ${release}.` : formatShutGate(status)];
  const heading = isOpen
    ? `The release gate is open. These machines are admitted only with ${release} or later:`
    : `The release gate is shut until these machines run ${release}:`;
  return [heading, ...older.map(formatBlocker)];
}

function formatBlocker({ name, version, isPresent }: GateBlocker): string {
  return sanitiseForDisplay(`  ${name}: ${version ?? 'version unknown'}, ${isPresent ? 'running' : 'absent'}`);
}
