/**
 * This folder implements the `galaxy-node` commands for users, jobs, workflows, bundles and tools. This file holds
 * their shared errors, and the handlers that create users and set passwords on a running or stopped node.
 */

import { z } from 'zod';
import { defineErrors } from '../../protocol/runtime/errors.js';
import { formatSchemaProblem, validateWithSchema } from '../../protocol/runtime/text/schema-messages.js';
import { checkEmail } from '../accounts/account-rules.js';
import type { Accounts } from '../accounts/accounts.js';
import { sendAdminActionToHome } from '../accounts/administration/user-actions.js';
import { INVITATION_DAYS, INVITATION_PATH } from '../accounts/admission/invitations.js';
import type { PasswordResetLinks } from '../accounts/auth/password-links.js';

export const nodeCliCommandErrors = defineErrors('command', {
  'bad-arguments': { kind: 'bad-request', say: 'Invalid arguments: {reason}.', mend: 'See --help.' },
  'no-user': {
    kind: 'not-found',
    say: 'There is no user "{login}" on this node.',
    mend: 'Check the e-mail address or name with `galaxy-node user list`.',
  },
  'which-user': {
    kind: 'bad-request',
    say: 'Cannot choose a user to run the workflow, because this node has {users}.',
    mend: 'Specify the user with --user EMAIL, or create one with `galaxy-node user create`.',
  },
  'user-elsewhere': {
    kind: 'conflict',
    say: 'The home of {login} is currently another node.',
    mend: 'Run the command on that node, or move the account to this one with `galaxy-coordinator rehome`.',
  },
  'needs-running': {
    kind: 'unavailable',
    say: 'This command needs a running node, because {reason}.',
    mend: 'Start the node, and run the command again.',
  },
  'hosted-quota': {
    kind: 'conflict',
    say: "{login} belongs to another institution, which sets this user's quota.",
    mend: 'Ask an administrator of that institution, or limit all hosted users with hosting.quotaBytes.',
  },
  'not-confirmed': {
    kind: 'bad-request',
    say: 'This would permanently delete {login}, with {histories} and {size}; nothing was changed.',
    mend: 'Add --yes to confirm. To block the user but keep the data, use `galaxy-node user disable`.',
  },
  'bad-amount': {
    kind: 'bad-request',
    say: '"{text}" is not an amount of disk space.',
    mend: 'Use a size such as 500MB, 50GB or 2TB, "unlimited", or "default" to remove a user\'s individual quota.',
  },
  'user-exists': {
    kind: 'conflict',
    say: 'The user "{email}" already exists; nothing was changed.',
    mend: 'To set a new password, run `galaxy-node user passwd {email}`. To grant admin rights, make sure that the account belongs to the right person, and run `galaxy-node user promote {email}`.',
  },
});

const createArgs = z.object({
  email: z.string(),
  username: z.string().nullable(),
  admin: z.boolean(),
  password: z.string(),
});
const promoteArgs = z.object({ login: z.string(), admin: z.boolean() });
const inviteArgs = z.object({ emails: z.array(z.string().max(320)).max(1000) });
const linkArgs = z.object({ login: z.string() });
const passwdArgs = z.object({ login: z.string(), password: z.string(), revokeKeys: z.boolean().optional() });

export interface UserCreateAndPasswordCommands {
  /**
   * Creates a user. An existing one is never changed, because anybody may have registered the address.
   * @throws `command/user-exists`, and sign-up errors
   */
  'user-create'(
    args: Record<string, unknown>,
  ): Promise<{ id: string; username: string; created: true; wasAdmin: false }>;
  /** Makes a user an administrator of this node, or ends that. */
  'user-promote'(
    args: Record<string, unknown>,
  ): Promise<{ id: string; username: string; email: string; wasAdmin: boolean }>;
  /** Sets a password. `validKeys` is the number of API keys that still work. */
  'user-passwd'(args: Record<string, unknown>): Promise<{ changed: true; validKeys: number }>;
}

export function createUserCommandHandlers(
  accounts: Pick<
    Accounts,
    'byLogin' | 'signUp' | 'isAdmin' | 'grantAdmin' | 'revokeAdmin' | 'changePassword' | 'remote' | 'keys'
  >,
): UserCreateAndPasswordCommands {
  return {
    async 'user-create'(args) {
      const { email, username, admin, password } = parseControlCommandArguments(createArgs, args);
      if (await accounts.byLogin(email)) throw nodeCliCommandErrors('user-exists', { email });
      const name = username ?? nameFrom(email);
      const { account: id } = await accounts.signUp({ email, username: name, password });
      if (admin) await accounts.grantAdmin(id);
      return { id, username: name, created: true, wasAdmin: false };
    },
    async 'user-promote'(args) {
      const { login, admin } = parseControlCommandArguments(promoteArgs, args);
      const found = await accounts.byLogin(login);
      if (found === undefined) throw nodeCliCommandErrors('no-user', { login });
      const { account: id, username, email } = found;
      const wasAdmin = accounts.isAdmin(id);
      if (admin !== wasAdmin) await (admin ? accounts.grantAdmin(id) : accounts.revokeAdmin(id));
      return { id, username, email, wasAdmin };
    },
    async 'user-passwd'(args) {
      const { login, password, revokeKeys } = parseControlCommandArguments(passwdArgs, args);
      const found = await accounts.byLogin(login);
      if (found === undefined) throw nodeCliCommandErrors('no-user', { login });
      const { remote } = accounts;
      await remote.requireInCharge(found.account);
      if (await remote.has(found.account)) {
        await sendAdminActionToHome(remote, found.account, { type: 'set-password', password });
        if (revokeKeys) await sendAdminActionToHome(remote, found.account, { type: 'revoke-keys' });
      } else {
        await accounts.changePassword(found.account, { password });
        if (revokeKeys) await accounts.keys.revokeAll(found.account);
      }
      return { changed: true, validKeys: (await accounts.keys.list(found.account)).length };
    },
  };
}

export interface PasswordResetLinkCommands {
  /** Creates a password reset link. */
  'user-link'(args: Record<string, unknown>): Promise<{ url: string; hours: number }>;
}

export function createPasswordResetLinkCommands(
  accounts: Pick<Accounts, 'byLogin' | 'remote'>,
  passwords: Pick<PasswordResetLinks, 'issue'>,
): PasswordResetLinkCommands {
  return {
    async 'user-link'(args) {
      const { login } = parseControlCommandArguments(linkArgs, args);
      const found = await accounts.byLogin(login);
      if (found === undefined) throw nodeCliCommandErrors('no-user', { login });
      const { remote } = accounts;
      await remote.requireInCharge(found.account);
      if (await remote.has(found.account))
        return sendAdminActionToHome(remote, found.account, { type: 'password-link' });
      return passwords.issue(found.account);
    },
  };
}

export interface InvitationCommands {
  /** @throws `command/user-exists`, `accounts/invalid`, `accounts/provider-only` */
  'user-invite'(
    args: Record<string, unknown>,
  ): Promise<{ invitations: { email: string; url: string }[]; days: number }>;
}

export function createInvitationCommands(
  accounts: Pick<Accounts, 'byLogin' | 'invitations' | 'admission'>,
  linkTo: (path: string) => string,
): InvitationCommands {
  return {
    async 'user-invite'(args) {
      const invitations = [];
      for (const typed of new Set(parseControlCommandArguments(inviteArgs, args).emails)) {
        const email = checkEmail(typed);
        accounts.admission.require({ action: 'sign-up', email, source: 'invitation' });
        if (await accounts.byLogin(email)) throw nodeCliCommandErrors('user-exists', { email });
        invitations.push({ email, url: linkTo(`${INVITATION_PATH}?token=${accounts.invitations.issue(email)}`) });
      }
      return { invitations, days: INVITATION_DAYS };
    },
  };
}

/** Derives a valid Galaxy public name from the local part of an e-mail address. */
function nameFrom(email: string): string {
  const name = (email.split('@')[0] ?? '').toLowerCase().replace(/[^a-z0-9_.-]+/g, '-');
  return name.padEnd(3, '_').slice(0, 255);
}

/**
 * Validates a command's arguments against a schema.
 * @throws `command/bad-arguments`
 */
export function parseControlCommandArguments<S extends z.ZodType>(schema: S, args: unknown): z.output<S> {
  const { data, problem } = validateWithSchema(schema, args);
  if (problem === undefined) return data;
  throw nodeCliCommandErrors('bad-arguments', { reason: formatSchemaProblem(problem) });
}
