/**
 * `galaxy-node user list`, `show`, `disable`, `enable`, `delete`, `quota` and related commands for administering users.
 */

import type { Command } from 'commander';
import type { UserStorageSummary } from '../../node/accounts/user-summary.js';
import type { UnprovedUserCommands } from '../../node/commands/unproved-users.js';
import type { CliUserDetails, UserAdminCommands } from '../../node/commands/user-admin.js';
import { sanitiseForDisplay } from '../../protocol/runtime/errors.js';
import { formatGalaxySize, formatUtcDateTime, pluralise } from '../../protocol/runtime/text/amounts.js';
import { formatColumns } from '../cli/columns.js';
import { addCommonFlags, type CommonCliFlags, printResult } from '../cli/options.js';
import { runCommandAndExit } from '../cli/run.js';

type Commands = UserAdminCommands & UnprovedUserCommands;
type CommandResult<K extends keyof Commands> = Awaited<ReturnType<Commands[K]>>;
type SendCommand = (flags: CommonCliFlags, command: keyof Commands, args: Record<string, unknown>) => Promise<unknown>;

const LOGIN = 'e-mail address or public name';

export function addUserAdminCommands(user: Command, send: SendCommand): void {
  const run = <K extends keyof Commands>(
    flags: CommonCliFlags,
    command: K,
    args: Record<string, unknown>,
    text: (response: CommandResult<K>) => string[],
  ) =>
    runCommandAndExit(async () => {
      const response = (await send(flags, command, args)) as CommandResult<K>;
      printResult(flags, response, () => text(response));
      return 0;
    }, flags);

  addCommonFlags(user.command('list'))
    .description("List this institution's users and other users hosted on this node, largest disk usage first.")
    .argument('[search]', 'only users whose e-mail address or name contains this text')
    .option('--all', 'include deleted users')
    .addHelpText('after', '\nExample:\n  $ galaxy-node user list\n')
    .action((search: string | undefined, flags: CommonCliFlags & { all?: boolean }) =>
      run(flags, 'user-list', { search: search ?? null, all: flags.all ?? false }, listText),
    );

  addCommonFlags(user.command('unproved'))
    .description("List this institution's users whose address nobody has proved.")
    .addHelpText('after', '\nExample:\n  $ galaxy-node user unproved\n')
    .action((flags: CommonCliFlags) =>
      run(flags, 'user-unproved', {}, ({ users }) =>
        users.length === 0
          ? ["Every user's address is proved."]
          : users.map(
              ({ email, keepsAccess }) =>
                `${sanitiseForDisplay(email)}  ${keepsAccess ? 'keeps its access' : 'limited'}`,
            ),
      ),
    );

  addCommonFlags(user.command('show'))
    .description("Show a user's state, disk usage, quota, histories, jobs, roles and groups.")
    .argument('<email>', LOGIN)
    .addHelpText('after', '\nExample:\n  $ galaxy-node user show ada@example.org\n')
    .action((login: string, flags: CommonCliFlags) => run(flags, 'user-show', { login }, detailsText));

  addCommonFlags(user.command('revoke'))
    .description('Revoke all API keys and sessions of a user. The user can sign in again.')
    .argument('<email>', LOGIN)
    .option('--identities', "also disconnect the user's identities at sign-in providers")
    .addHelpText('after', '\nExample:\n  $ galaxy-node user revoke ada@example.org\n')
    .action((login: string, flags: CommonCliFlags & { identities?: boolean }) =>
      run(flags, 'user-revoke', { login, ...(flags.identities ? { identities: true } : {}) }, ({ email, keys }) => [
        `Revoked ${pluralise(keys, 'API key')} and the sessions of ${sanitiseForDisplay(email)}.`,
        'The password still works. If it may be stolen, run `galaxy-node user passwd` and then this command again.',
      ]),
    );

  addCommonFlags(user.command('assign-folders'))
    .description(
      "Give a user the file source folders of their current address and name. Otherwise a user keeps those of the first ones, and a name's folders stay with the first account that had it.",
    )
    .argument('<email>', LOGIN)
    .addHelpText('after', '\nExample:\n  $ galaxy-node user assign-folders ada@example.org\n')
    .action((login: string, flags: CommonCliFlags) =>
      run(flags, 'user-assign-folders', { login }, ({ email, folderNames }) => [
        folderNames.length > 0
          ? `${sanitiseForDisplay(email)} now has the folders named ${folderNames.join(' and ')}. No file was moved.`
          : `${sanitiseForDisplay(email)} gets no folders: the address is unconfirmed, or the user is another institution's.`,
      ]),
    );

  addCommonFlags(user.command('verify'))
    .description("Confirm a user's e-mail address without the mailed link.")
    .argument('<email>', LOGIN)
    .addHelpText('after', '\nExample:\n  $ galaxy-node user verify ada@example.org\n')
    .action((login: string, flags: CommonCliFlags) =>
      run(flags, 'user-verify', { login }, ({ email }) => [`The address ${sanitiseForDisplay(email)} is confirmed.`]),
    );

  addCommonFlags(user.command('vouch'))
    .description(
      "Connect an existing account to the institution's login, for the person who has its e-mail address there.",
    )
    .argument('<email>', LOGIN)
    .option('--off', 'make it an ordinary account again, which can get a Galaxy password')
    .addHelpText('after', '\nExample:\n  $ galaxy-node user vouch ada@example.org\n')
    .action((login: string, flags: CommonCliFlags & { off?: boolean }) =>
      run(flags, 'user-vouch', { login, off: flags.off ?? false }, ({ email }) => [
        flags.off
          ? `${sanitiseForDisplay(email)} is an ordinary account. \`galaxy-node user link\` lets its user choose a password.`
          : `${sanitiseForDisplay(email)} now signs in with the institution's login. Its sessions, API keys and linked identities were revoked.`,
      ]),
    );

  addCommonFlags(user.command('recheck'))
    .description('Compare the users with the LDAP directory now. Those who have left lose their sessions and API keys.')
    .option('--force', 'do so even if many users have disappeared at once')
    .addHelpText('after', '\nExample:\n  $ galaxy-node user recheck\n')
    .action((flags: CommonCliFlags & { force?: boolean }) =>
      runCommandAndExit(async () => {
        const report = (await send(flags, 'user-recheck', {
          force: flags.force ?? false,
        })) as CommandResult<'user-recheck'>;
        printResult(flags, report, () => formatRecheckReport(report));
        return report.problems.length === 0 ? 0 : 1;
      }, flags),
    );

  addCommonFlags(user.command('disable'))
    .description('Disable a user: sign-ins and API keys stop working immediately. All data is kept.')
    .argument('<email>', LOGIN)
    .addHelpText('after', '\nExample:\n  $ galaxy-node user disable ada@example.org\n')
    .action((login: string, flags: CommonCliFlags) =>
      run(flags, 'user-disable', { login, disabled: true }, ({ email, state }) => [
        state === 'deleted'
          ? `${sanitiseForDisplay(email)} has already been deleted.`
          : `${sanitiseForDisplay(email)} is disabled. All data is kept; \`galaxy-node user enable\` restores access.`,
      ]),
    );

  addCommonFlags(user.command('enable'))
    .description('Re-enable a disabled user.')
    .argument('<email>', LOGIN)
    .addHelpText('after', '\nExample:\n  $ galaxy-node user enable ada@example.org\n')
    .action((login: string, flags: CommonCliFlags) =>
      run(flags, 'user-disable', { login, disabled: false }, ({ email }) => [
        `${sanitiseForDisplay(email)} may sign in.`,
      ]),
    );

  addCommonFlags(user.command('delete'))
    .description('Permanently delete a user with all histories and keys. Without --yes, only show what would be lost.')
    .argument('<email>', LOGIN)
    .option('--yes', 'confirm the deletion')
    .addHelpText('after', '\nExample:\n  $ galaxy-node user delete ada@example.org --yes\n')
    .action((login: string, flags: CommonCliFlags & { yes?: boolean }) =>
      run(flags, 'user-delete', { login, yes: flags.yes ?? false }, ({ email }) => [
        `${sanitiseForDisplay(email)} is deleted. The files are removed from disk after storage.graceDays.`,
      ]),
    );

  addCommonFlags(user.command('quota'))
    .description("Show or set a user's disk quota.")
    .argument('<email>', LOGIN)
    .argument('[amount]', 'a size such as 50GB or 2TB, "unlimited", or "default" for the default quota')
    .addHelpText('after', '\nExample:\n  $ galaxy-node user quota ada@example.org 50GB\n')
    .action((login: string, amount: string | undefined, flags: CommonCliFlags) =>
      run(flags, 'user-quota', { login, amount: amount ?? null }, ({ email, bytes, quotaBytes }) => [
        `${sanitiseForDisplay(email)} uses ${formatGalaxySize(bytes)}; the quota is ${quotaText(quotaBytes)}.`,
      ]),
    );

  addCommonFlags(user.command('default-quota'))
    .description('Show or set the quota of users who have none of their own.')
    .argument('[amount]', '50GB, 2TB or "unlimited"')
    .addHelpText('after', '\nExample:\n  $ galaxy-node user default-quota 250GB\n')
    .action((amount: string | undefined, flags: CommonCliFlags) =>
      run(flags, 'default-quota', { amount: amount ?? null }, ({ quotaBytes }) => [
        `The default quota is ${quotaText(quotaBytes)}.`,
      ]),
    );
}

function listText({ users, total }: CommandResult<'user-list'>): string[] {
  if (total === 0)
    return ['No matching users on this node or in its institution. Create one with `galaxy-node user create`.'];
  const rows = users.map((user) => [
    ...[user.email, user.username, stateText(user), formatGalaxySize(user.bytes), quotaText(user.quotaBytes)],
    ...[String(user.histories), String(user.openJobs)],
  ]);
  const shown = total > users.length ? `; these are the ${users.length} largest` : '';
  const header = ['E-MAIL', 'NAME', 'STATE', 'USAGE', 'QUOTA', 'HISTORIES', 'OPEN JOBS'];
  return [...formatColumns([header, ...rows]), '', `${pluralise(total, 'user')}${shown}`];
}

function detailsText(user: CliUserDetails): string[] {
  return formatColumns([
    ['E-mail', user.email],
    ['Name', user.username],
    ['Id', user.id],
    ['State', stateText(user)],
    ['Since', formatUtcDateTime(user.createdAt)],
    ['Usage', formatGalaxySize(user.bytes)],
    ['Quota', quotaText(user.quotaBytes)],
    ['Histories', String(user.histories)],
    ['Workflows', String(user.workflows)],
    ['Jobs', `${user.jobs}, of which ${user.openJobs} unfinished`],
    ['Roles', user.roles.join(', ') || '-'],
    ['Groups', user.groups.join(', ') || '-'],
  ]);
}

function stateText({ state, admin }: UserStorageSummary): string {
  return admin ? `${state}, admin` : state;
}

function quotaText(bytes: number | null): string {
  return bytes === null ? 'unlimited' : formatGalaxySize(bytes);
}

function formatRecheckReport({ checked, revoked, spared, problems }: CommandResult<'user-recheck'>): string[] {
  return [
    `Checked ${pluralise(checked, 'user')}.`,
    ...revoked.map((email) => `Revoked: ${sanitiseForDisplay(email)}`),
    ...spared.map((email) => `Missing: ${sanitiseForDisplay(email)}`),
    ...problems,
    ...(spared.length > 0 ? ['If they have really left, run this command with --force.'] : []),
  ];
}
