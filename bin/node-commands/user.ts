/** `galaxy-node user …`: manages the users of a running or stopped node. */

import type { Command } from 'commander';
import type { OpenedOfflineNodeDataFolder } from '../../node/node.js';
import type { NodeOptions } from '../../node/options.js';
import { sendControlCommand } from '../../protocol/runtime/control.js';
import { DataFolder } from '../../protocol/runtime/data-folder.js';
import { isDomainError } from '../../protocol/runtime/errors.js';
import { pluralise } from '../../protocol/runtime/text/amounts.js';
import { addCommonFlags, type CommonCliFlags, type OptionsResolver, printResult } from '../cli/options.js';
import { promptPassword } from '../cli/prompt.js';
import { runCommandAndExit } from '../cli/run.js';
import { importNodeServerLazily } from './load-node.js';
import { addUserAdminCommands } from './user-admin.js';
import { addUserEraseCommand } from './user-erase.js';
import { addUserLocalOnlyDataCommand } from './user-local-only.js';
import { addUserVolunteersCommand } from './user-volunteers.js';

interface CreatedUser {
  id: string;
  username: string;
  created: boolean;
  wasAdmin: boolean;
}

export function addUserCommands(program: Command, optionsOf: OptionsResolver<NodeOptions>): void {
  const user = program
    .command('user')
    .description("Manage this node's users.")
    .addHelpText('after', '\nExample:\n  $ galaxy-node user create --admin --email ada@example.org\n');

  addCommonFlags(user.command('create'))
    .description('Create a user, or with --admin an administrator of this node.')
    .requiredOption('--email <email>', 'e-mail address')
    .option('--username <name>', 'public name (default: derived from the e-mail address)')
    .option('--admin', 'give admin rights on this node (also to a user who exists already)')
    .option('--password-stdin', 'read the password from standard input instead of asking')
    .addHelpText('after', '\nExample:\n  $ galaxy-node user create --admin --email ada@example.org\n')
    .action((flags: CommonCliFlags & { email: string; username?: string; admin?: boolean; passwordStdin?: boolean }) =>
      runCommandAndExit(async () => {
        const fromStdin = flags.passwordStdin ?? false;
        // An existing user's password is not changed, so it is not asked for.
        const isPromotion = flags.admin && !fromStdin && (await isExistingUser(optionsOf(flags), flags.email));
        const password = isPromotion ? '' : await promptPassword({ fromStdin, confirm: true });
        const args = { email: flags.email, username: flags.username ?? null, admin: flags.admin ?? false, password };
        const result = (await runCommandOnLiveOrStoppedNode(optionsOf(flags), 'user-create', args)) as CreatedUser;
        printResult(flags, result, () => createdText(result, flags.email, flags.admin ?? false));
        return 0;
      }, flags),
    );

  addCommonFlags(user.command('link'))
    .description('Create a password reset link for a user. It can be used once, within a day.')
    .argument('<email>', 'e-mail address or public name')
    .addHelpText('after', '\nExample:\n  $ galaxy-node user link ada@example.org\n')
    .action((login: string, flags: CommonCliFlags) =>
      runCommandAndExit(async () => {
        const result = (await runCommandOnLiveOrStoppedNode(optionsOf(flags), 'user-link', { login })) as {
          url: string;
          hours: number;
        };
        printResult(flags, result, () => [
          result.url,
          `Send this link only to ${login}. Anyone who has it can use it once within ${result.hours} hours.`,
        ]);
        return 0;
      }, flags),
    );

  addCommonFlags(user.command('passwd'))
    .description("Set a user's password.")
    .argument('<email>', 'e-mail address or public name')
    .option('--password-stdin', 'read the password from standard input instead of asking')
    .option('--revoke-keys', "also revoke all of the user's API keys")
    .addHelpText('after', '\nExample:\n  $ galaxy-node user passwd ada@example.org\n')
    .action((login: string, flags: CommonCliFlags & { passwordStdin?: boolean; revokeKeys?: boolean }) =>
      runCommandAndExit(async () => {
        const password = await promptPassword({ fromStdin: flags.passwordStdin ?? false, confirm: true });
        const args = { login, password, revokeKeys: flags.revokeKeys ?? false };
        const result = (await runCommandOnLiveOrStoppedNode(optionsOf(flags), 'user-passwd', args)) as {
          validKeys: number;
        };
        printResult(flags, result, () => [
          `The password of ${login} was changed, and existing sessions were signed out.`,
          ...describeValidKeys(login, result.validKeys, args.revokeKeys),
        ]);
        return 0;
      }, flags),
    );

  addUserAdminCommands(user, (flags, command, args) => runCommandOnLiveOrStoppedNode(optionsOf(flags), command, args));
  addUserLocalOnlyDataCommand(user, (flags, args) =>
    sendControlCommand(optionsOf(flags).folder, 'user-local-only', args),
  );
  addUserVolunteersCommand(user, (flags, args) => sendControlCommand(optionsOf(flags).folder, 'user-volunteers', args));
  addUserEraseCommand(user, (flags, args) => sendControlCommand(optionsOf(flags).folder, 'user-erase', args));
}

function describeValidKeys(login: string, count: number, isRevoking: boolean): string[] {
  if (count === 0) return isRevoking ? ['All API keys were revoked.'] : [];
  return [
    `The user can still use ${pluralise(count, 'API key')}. If someone else may have one, run \`galaxy-node user revoke ${login}\`.`,
  ];
}

async function isExistingUser(node: { options: NodeOptions; folder: string }, login: string): Promise<boolean> {
  try {
    await runCommandOnLiveOrStoppedNode(node, 'user-show', { login });
    return true;
  } catch (error) {
    // Creating the user reports whatever else is wrong.
    if (isDomainError(error)) return false;
    throw error;
  }
}

function createdText({ username, created, wasAdmin }: CreatedUser, email: string, admin: boolean): string[] {
  if (created)
    return [`Created ${username} (${email}).`, ...(admin ? ['The user is an administrator of this node.'] : [])];
  return [
    `${username} (${email}) already exists. The password was not changed; to change it, run \`galaxy-node user passwd ${email}\`.`,
    wasAdmin ? 'The user was already an administrator of this node.' : 'The user is now an administrator of this node.',
  ];
}

/**
 * Runs a command through the control socket if the node is running, or directly on the data folder if it is stopped.
 */
export async function runCommandOnLiveOrStoppedNode(
  { options, folder }: { options: NodeOptions; folder: string },
  command: keyof OpenedOfflineNodeDataFolder['commands'],
  args: Record<string, unknown>,
): Promise<unknown> {
  if (DataFolder.running(folder)) return sendControlCommand(folder, command, args);
  const { openCore } = await importNodeServerLazily();
  const core = await openCore(options, DataFolder.open(folder, 'node'));
  try {
    return await core.commands[command](args);
  } finally {
    await core.close();
  }
}
