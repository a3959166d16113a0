/** `galaxy-coordinator dashboard`: signing in to the operator's page, and signing everybody out. */
import type { Command } from 'commander';
import { counted } from '../../protocol/runtime/text/amounts.js';
import { type CommonFlags, dataFlags, printResult } from '../cli/options.js';
import { runCommand } from '../cli/run.js';
import { ask } from './source.js';

export function addDashboardCommands(program: Command): void {
  dataFlags(program.command('dashboard'))
    .description("Print a link that signs you in to the operator's page.")
    .option('--sign-out-all', 'end every session of the page instead, and every link that was not used')
    .addHelpText('after', '\nExample:\n  $ galaxy-coordinator dashboard\n')
    .action((flags: CommonFlags & { signOutAll?: boolean }) =>
      runCommand(async () => {
        if (flags.signOutAll) {
          const ended = (await ask(flags, 'dashboard-sign-out', {})) as { sessions: number };
          printResult(flags, ended, () => [`${counted(ended.sessions, 'session')} ended.`]);
          return 0;
        }
        const link = (await ask(flags, 'dashboard-link', {})) as { url: string; expiresAt: number };
        printResult(flags, link, () => [link.url]);
        if (!flags.json && process.stdout.isTTY) {
          process.stderr.write(
            'Open this link within 5 minutes. It works once, and whoever opens it is the operator.\n',
          );
        }
        return 0;
      }, flags),
    );
}
