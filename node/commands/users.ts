/** What the command line does to users, beside a running node and on a stopped one alike. */
import { z } from 'zod';
import { defineErrors } from '../../protocol/runtime/errors.js';
import { check, sentenceOf } from '../../protocol/runtime/text/schema-words.js';
import type { Accounts } from '../accounts/accounts.js';
import { actAtHome } from '../accounts/administration/user-actions.js';
import type { PasswordLinks } from '../accounts/auth/password-links.js';

export const commandErrors = defineErrors('command', {
  'bad-arguments': { kind: 'bad-request', say: 'The command was called wrongly: {reason}.', mend: 'See --help.' },
  'no-user': { kind: 'not-found', say: 'There is no user "{login}" on this node.', mend: 'Check the address.' },
  'which-user': {
    kind: 'bad-request',
    say: 'This node has {users}, so it must be said who runs the workflow.',
    mend: 'Name her with --user EMAIL; `galaxy-node user create` makes a new user.',
  },
  'user-elsewhere': {
    kind: 'conflict',
    say: '{login} is at home on another node at the moment.',
    mend: 'Run the command there; `galaxy-coordinator rehome` brings the account here.',
  },
  'needs-running': {
    kind: 'unavailable',
    say: 'The node must run for this, because {reason}.',
    mend: 'Start it, and run the command again.',
  },
  'hosted-quota': {
    kind: 'conflict',
    say: '{login} belongs to another institution, whose quotas apply to her.',
    mend: 'Ask an administrator of her institution, or limit all hosted users with hosting.quotaBytes.',
  },
  'not-confirmed': {
    kind: 'bad-request',
    say: 'This would delete {login} for good, with {histories} and {size}; nothing was changed.',
    mend: 'Add --yes to do it. `galaxy-node user disable` keeps everything.',
  },
  'bad-amount': {
    kind: 'bad-request',
    say: '"{text}" is not an amount of disk space.',
    mend: 'For example 500MB, 50GB, 2TB, "unlimited", or "default" to take a user\'s own quota away.',
  },
  'user-exists': {
    kind: 'conflict',
    say: 'There is a user "{email}" already; nothing was changed.',
    mend: 'A new password: `galaxy-node user passwd {email}`. Admin rights: `galaxy-node user create --admin --email {email}`.',
  },
});

const createArgs = z.object({
  email: z.string(),
  username: z.string().nullable(),
  admin: z.boolean(),
  password: z.string(),
});
const linkArgs = z.object({ login: z.string() });
const passwdArgs = z.object({ login: z.string(), password: z.string() });

export interface UserCommands {
  /** `wasAdmin`: of a user who existed. Errors: `command/user-exists` without `admin`, and those of a sign-up. */
  'user-create'(
    args: Record<string, unknown>,
  ): Promise<{ id: string; username: string; created: boolean; wasAdmin: boolean }>;
  'user-passwd'(args: Record<string, unknown>): Promise<{ changed: true }>;
}

export function userCommands(
  accounts: Pick<Accounts, 'byLogin' | 'signUp' | 'isAdmin' | 'grantAdmin' | 'changePassword'> &
    Partial<Pick<Accounts, 'remote'>>,
): UserCommands {
  return {
    async 'user-create'(args) {
      const { email, username, admin, password } = parseArguments(createArgs, args);
      const before = await accounts.byLogin(email);
      // Somebody who asks for a new user with a password must not believe that it holds now.
      if (before !== undefined && !admin) throw commandErrors('user-exists', { email });
      const name = before?.username ?? username ?? nameFrom(email);
      const id = before?.account ?? (await accounts.signUp({ email, username: name, password })).account;
      const wasAdmin = accounts.isAdmin(id);
      if (admin && !wasAdmin) await accounts.grantAdmin(id);
      return { id, username: name, created: before === undefined, wasAdmin };
    },
    async 'user-passwd'(args) {
      const { login, password } = parseArguments(passwdArgs, args);
      const found = await accounts.byLogin(login);
      if (found === undefined) throw commandErrors('no-user', { login });
      const { remote } = accounts;
      await remote?.requireInCharge(found.account);
      if (remote && (await remote.has(found.account))) {
        await actAtHome(remote, found.account, { type: 'set-password', password });
      } else await accounts.changePassword(found.account, { password });
      return { changed: true };
    },
  };
}

export interface LinkCommands {
  /** A link with which somebody who forgot her password chooses a new one. */
  'user-link'(args: Record<string, unknown>): Promise<{ url: string; hours: number }>;
}

export function linkCommands(
  accounts: Pick<Accounts, 'byLogin'> & Partial<Pick<Accounts, 'remote'>>,
  passwords: Pick<PasswordLinks, 'issue'>,
): LinkCommands {
  return {
    async 'user-link'(args) {
      const { login } = parseArguments(linkArgs, args);
      const found = await accounts.byLogin(login);
      if (found === undefined) throw commandErrors('no-user', { login });
      const { remote } = accounts;
      await remote?.requireInCharge(found.account);
      if (remote && (await remote.has(found.account)))
        return actAtHome(remote, found.account, { type: 'password-link' });
      return passwords.issue(found.account);
    },
  };
}

/** Galaxy's own rule for a public name, applied to what stands before the @. */
function nameFrom(email: string): string {
  const name = (email.split('@')[0] ?? '').toLowerCase().replace(/[^a-z0-9_.-]+/g, '-');
  return name.padEnd(3, '_').slice(0, 255);
}

/** Errors: `command/bad-arguments`. */
export function parseArguments<S extends z.ZodType>(schema: S, args: unknown): z.output<S> {
  const { data, problem } = check(schema, args);
  if (problem === undefined) return data;
  throw commandErrors('bad-arguments', { reason: sentenceOf(problem) });
}
