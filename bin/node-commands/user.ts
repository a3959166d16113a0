/** `galaxy-node user …`: manages the users of a running or stopped node. */

import type { Command } from 'commander';
import type { InvitationCommands } from '../../node/commands/users.js';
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
}

interface PromotedUser extends CreatedUser {
  email: string;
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
    .option('--admin', 'give the new user admin rights on this node')
    .option('--password-stdin', 'read the password from standard input instead of asking')
    .addHelpText('after', '\nExample:\n  $ galaxy-node user create --admin --email ada@example.org\n')
    .action((flags: CommonCliFlags & { email: string; username?: string; admin?: boolean; passwordStdin?: boolean }) =>
      runCommandAndExit(async () => {
        // Do not ask for a password that would be rejected.
        const isTaken = await isExistingUser(optionsOf(flags), flags.email);
        const password = isTaken
          ? ''
          : await promptPassword({ fromStdin: flags.passwordStdin ?? false, confirm: true });
        const args = { email: flags.email, username: flags.username ?? null, admin: flags.admin ?? false, password };
        const result = (await runCommandOnLiveOrStoppedNode(optionsOf(flags), 'user-create', args)) as CreatedUser;
        printResult(flags, result, () => createdText(result, flags.email, flags.admin ?? false));
        return 0;
      }, flags),
    );

  for (const [name, admin] of [
    ['promote', true],
    ['demote', false],
  ] as const) {
    addCommonFlags(user.command(name))
      .description(
        admin ? 'Make an existing user an administrator of this node.' : "End a user's admin rights on this node.",
      )
      .argument('<email>', 'e-mail address or public name')
      .addHelpText('after', `\nExample:\n  $ galaxy-node user ${name} ada@example.org\n`)
      .action((login: string, flags: CommonCliFlags) =>
        runCommandAndExit(async () => {
          const args = { login, admin };
          const result = (await runCommandOnLiveOrStoppedNode(optionsOf(flags), 'user-promote', args)) as PromotedUser;
          const state = result.wasAdmin === admin ? (admin ? 'already' : 'not') : admin ? 'now' : 'no longer';
          printResult(flags, result, () => [
            `${result.username} (${result.email}) is ${state} an administrator of this node.`,
          ]);
          return 0;
        }, flags),
      );
  }

  addCommonFlags(user.command('invite'))
    .description('Create links with which people register under the given addresses, which then count as proved.')
    .argument('<email...>', 'e-mail addresses')
    .addHelpText('after', '\nExample:\n  $ galaxy-node user invite ada@example.org bea@example.org\n')
    .action((emails: string[], flags: CommonCliFlags) =>
      runCommandAndExit(async () => {
        const result = (await runCommandOnLiveOrStoppedNode(optionsOf(flags), 'user-invite', { emails })) as Awaited<
          ReturnType<InvitationCommands['user-invite']>
        >;
        printResult(flags, result, () => [
          ...result.invitations.map(({ email, url }) => `${email}  ${url}`),
          `Send each link only to its address. Anyone who has it can register under that address within ${result.days} days.`,
        ]);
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

function createdText({ username }: CreatedUser, email: string, admin: boolean): string[] {
  return [`Created ${username} (${email}).`, ...(admin ? ['The user is an administrator of this node.'] : [])];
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
