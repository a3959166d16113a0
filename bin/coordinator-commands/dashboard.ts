/** `galaxy-coordinator dashboard`: creates a sign-in link for the operator dashboard, or revokes all its sessions. */
import type { Command } from 'commander';
import { pluralise } from '../../protocol/runtime/text/amounts.js';
import { addCommonFlags, type CommonCliFlags, printResult } from '../cli/options.js';
import { runCommandAndExit } from '../cli/run.js';
import { sendCoordinatorCommand } from './source.js';

export function addDashboardCommands(program: Command): void {
  addCommonFlags(program.command('dashboard'))
    .description('Print a sign-in link for the operator dashboard.')
    .option('--sign-out-all', 'revoke all dashboard sessions and unused links instead')
    .addHelpText('after', '\nExample:\n  $ galaxy-coordinator dashboard\n')
    .action((flags: CommonCliFlags & { signOutAll?: boolean }) =>
      runCommandAndExit(async () => {
        if (flags.signOutAll) {
          const ended = (await sendCoordinatorCommand(flags, 'dashboard-sign-out', {})) as { sessions: number };
          printResult(flags, ended, () => [`Signed out ${pluralise(ended.sessions, 'session')}.`]);
          return 0;
        }
        const link = (await sendCoordinatorCommand(flags, 'dashboard-link', {})) as { url: string; expiresAt: number };
        printResult(flags, link, () => [link.url]);
        if (!flags.json && process.stdout.isTTY) {
          process.stderr.write(
            'Open this link within 5 minutes. It works once, and gives operator access to anyone who opens it.\n',
          );
        }
        return 0;
      }, flags),
    );
}
