/** `galaxy-coordinator invite`, `invitations` and `withdraw`: manage invitations to the network. */
import type { Command } from 'commander';
import type { NodeInvitationSummary } from '../../coordinator/directory/invitations.js';
import { systemClock } from '../../protocol/runtime/clock.js';
import { addCommonFlags, type CommonCliFlags, printResult } from '../cli/options.js';
import { runCommandAndExit } from '../cli/run.js';
import { coordinatorCliArgumentErrors } from './errors.js';
import { formatInvitationTable } from './invitation-table.js';
import { sendCoordinatorCommand } from './source.js';

export function addInviteCommands(program: Command): void {
  addCommonFlags(program.command('invite'))
    .description('Print a single-use invitation with which an institution can join the network.')
    .requiredOption('--name <name>', "the institution's name")
    .option('--at <lat,lon>', "the institution's location, used to send users to the nearest node")
    .option('--expires <time>', 'how long the invitation is valid, such as 7d, 12h or 30m')
    .addHelpText('after', '\nExample:\n  $ galaxy-coordinator invite --name "Uppsala University" --at 59.86,17.64\n')
    .action((flags: CommonCliFlags & { name: string; at?: string; expires?: string }) =>
      runCommandAndExit(async () => {
        const days = flags.expires === undefined ? null : parseLifetimeDays(flags.expires);
        const args = { name: flags.name, at: flags.at ?? null, days };
        const invitation = (await sendCoordinatorCommand(flags, 'invite', args)) as { line: string; expiresAt: number };
        printResult(flags, invitation, () => [invitation.line]);
        if (!flags.json && process.stdout.isTTY) {
          process.stderr.write(
            `Send this invitation line to ${flags.name}. It can be used once, until ${new Date(invitation.expiresAt).toISOString()}:\n  galaxy-node join 'LINE'\n`,
          );
        }
        return 0;
      }, flags),
    );

  addCommonFlags(program.command('invitations'))
    .description('List invitations with their institution, expiry and state.')
    .addHelpText('after', '\nExample:\n  $ galaxy-coordinator invitations\n')
    .action((flags: CommonCliFlags) =>
      runCommandAndExit(async () => {
        const { invitations } = (await sendCoordinatorCommand(flags, 'invitations', {})) as {
          invitations: NodeInvitationSummary[];
        };
        printResult(flags, { invitations }, () => formatInvitationTable(invitations, systemClock.now()));
        return 0;
      }, flags),
    );

  addCommonFlags(program.command('withdraw'))
    .description('Withdraw an unused invitation.')
    .argument('<id>', "the invitation's id, from `galaxy-coordinator invitations`")
    .addHelpText('after', '\nExample:\n  $ galaxy-coordinator withdraw 3fa91c02\n')
    .action((id: string, flags: CommonCliFlags) =>
      runCommandAndExit(async () => {
        const withdrawn = (await sendCoordinatorCommand(flags, 'withdraw', { id })) as NodeInvitationSummary;
        printResult(flags, withdrawn, () => [`Withdrew the invitation for ${withdrawn.name}.`]);
        return 0;
      }, flags),
    );
}

const PER_DAY = { d: 1, h: 24, m: 1440, s: 86_400 } as const;
const LIFETIME_DAYS_MAX = 3650;

/**
 * Converts a duration such as `7d`, `12h`, `30m` or `90s` to days.
 * @throws `coordinator-command/bad-lifetime`
 */
function parseLifetimeDays(text: string): number {
  const match = /^(\d+(?:\.\d+)?)([dhms])$/.exec(text.trim());
  const days = match === null ? 0 : Number(match[1]) / PER_DAY[match[2] as keyof typeof PER_DAY];
  if (days * 86_400 < 1 || days > LIFETIME_DAYS_MAX) throw coordinatorCliArgumentErrors('bad-lifetime', { text });
  return days;
}
