/**
 * Handlers of `galaxy-node user list`, `show`, `disable`, `enable`, `delete` and `quota`, for a running or stopped
 * node.
 */

import { z } from 'zod';
import { formatGalaxySize, pluralise } from '../../protocol/runtime/text/amounts.js';
import type { Accounts } from '../accounts/accounts.js';
import { runAdminActionOnUser } from '../accounts/administration/user-actions.js';
import { accountErrors } from '../accounts/errors.js';
import { ldapErrors } from '../accounts/ldap/errors.js';
import type { LdapService } from '../accounts/ldap/ldap.js';
import type { LdapCheckReport } from '../accounts/ldap/recheck.js';
import type { PurgeUserDeps } from '../accounts/purge-user.js';
import { getPersonalQuotaName, PERSONAL_QUOTA_DESCRIPTION, parseQuotaAmount, type Quotas } from '../accounts/quotas.js';
import { listUserStorageSummaries, summarizeUserStorage, type UserStorageSummary } from '../accounts/user-summary.js';
import { ANY_LDAP_SOURCE } from '../accounts/vouching/vouched-users.js';
import { countAccountJobs } from '../data/datasets/job-queries.js';
import type { PersonalSources } from '../data/file-sources/configured/personal-sources.js';
import { nodeCliCommandErrors, parseControlCommandArguments } from './users.js';

export interface UserAdminCommandDeps {
  accounts: Accounts;
  /** The history service, available only while the node is running. */
  histories?: PurgeUserDeps['histories'];
  /** Available only while the node is running. */
  ldap?: Pick<LdapService, 'check' | 'confirmOwner'> | undefined;
  /** True for a stopped member, which cannot know whether its accounts have moved to other nodes. */
  mayHaveMoved?: boolean;
  personalSources?: Pick<PersonalSources, 'reassign'> | undefined;
}

export interface CliUserDetails extends UserStorageSummary {
  jobs: number;
  workflows: number;
  roles: string[];
  groups: string[];
}

type Command<T> = (args: Record<string, unknown>) => Promise<T>;

export interface UserAdminCommands {
  /** Lists matching users. `total` exceeds the length of `users` if the list was truncated. */
  'user-list': Command<{ users: UserStorageSummary[]; total: number }>;
  'user-show': Command<CliUserDetails>;
  'user-revoke': Command<UserStorageSummary & { keys: number }>;
  'user-verify': Command<UserStorageSummary>;
  'user-vouch': Command<UserStorageSummary>;
  /** Lists accounts by their addresses. */
  'user-recheck': Command<LdapCheckReport>;
  'user-assign-folders': Command<UserStorageSummary & { folderNames: string[] }>;
  'user-disable': Command<UserStorageSummary>;
  'user-delete': Command<UserStorageSummary>;
  'user-quota': Command<UserStorageSummary>;
  'default-quota': Command<{ quotaBytes: number | null }>;
}

const login = z.string().max(320);
const amount = z.string().max(64).nullable();
const listArgs = z.object({ search: login.nullable(), all: z.boolean() });
const LISTED_MAX = 20_000;
const DEFAULT_QUOTA = 'Default for users';

export function createUserAdminHandlers({
  accounts,
  histories,
  ldap,
  mayHaveMoved = false,
  personalSources,
}: UserAdminCommandDeps): UserAdminCommands {
  const summary = async (account: string) =>
    summarizeUserStorage(accounts, (await accounts.administration.user(account)).view) as UserStorageSummary;

  const find = async (name: string) => {
    const account = await findAdministeredAccount(accounts, name);
    await accounts.refreshRights(account);
    return account;
  };

  const writable = (args: unknown): Promise<string> => {
    if (mayHaveMoved)
      throw nodeCliCommandErrors('needs-running', { reason: 'the account may have moved to another node' });
    return find(parseControlCommandArguments(z.object({ login }), args).login);
  };

  /** Offers the account to the entry with its address, unless it is still another entry's. */
  const connect = async (account: string, email: string): Promise<void> => {
    const user = accounts.vouched.get(account);
    if (user?.source.startsWith(ANY_LDAP_SOURCE) && (user.state === 'active' || user.handle !== '')) {
      if (ldap === undefined) throw ldapErrors('tie-unknown');
      if (await ldap.confirmOwner(user, email)) {
        await runAdminActionOnUser({ accounts }, account, { type: 'revoke-access', identities: true });
        return;
      }
    }
    await accounts.vouched.connect(account, email, ANY_LDAP_SOURCE);
  };

  return {
    async 'user-list'(args) {
      const { search, all } = parseControlCommandArguments(listArgs, args);
      const part = search?.toLowerCase() ?? '';
      const users = (await listUserStorageSummaries(accounts)).filter(
        ({ state, email, username }) =>
          (all || state !== 'deleted') && (email.toLowerCase().includes(part) || username.includes(part)),
      );
      return { users: users.slice(0, LISTED_MAX), total: users.length };
    },
    async 'user-show'(args) {
      const account = await find(parseControlCommandArguments(z.object({ login }), args).login);
      const { view } = await accounts.administration.user(account);
      return {
        ...(summarizeUserStorage(accounts, view) as UserStorageSummary),
        jobs: await countAccountJobs(view),
        workflows: [...view.list('workflow')].filter(({ deleted }) => !deleted).length,
        ...accounts.roles.namesOf(account),
        roles: accounts.membershipsOf(account, 'routing').roles,
      };
    },
    async 'user-revoke'(args) {
      const account = await writable(args);
      const { identities } = parseControlCommandArguments(z.object({ identities: z.boolean().optional() }), args);
      const revoked = await runAdminActionOnUser({ accounts }, account, {
        type: 'revoke-access',
        identities: identities ?? false,
      });
      return { ...(await summary(account)), ...revoked };
    },
    async 'user-verify'(args) {
      const account = await writable(args);
      await runAdminActionOnUser({ accounts }, account, { type: 'verify' });
      return summary(account);
    },
    async 'user-vouch'(args) {
      const request = parseControlCommandArguments(z.object({ login, off: z.boolean() }), args);
      const account = await writable(request);
      if (!(await accounts.vouched.isOwn(account))) throw accountErrors('other-institution');
      const user = await summary(account);
      if (request.off) await accounts.vouched.release(account);
      else await connect(account, user.email);
      return user;
    },
    async 'user-recheck'(args) {
      const { force } = parseControlCommandArguments(z.object({ force: z.boolean() }), args);
      if (ldap === undefined) throw nodeCliCommandErrors('needs-running', { reason: 'it asks the directory' });
      const report = await ldap.check(force);
      const records = await accounts.administration.recordsOf([...report.revoked, ...report.spared]);
      const addresses = new Map(records.map(({ id, email }) => [id, email]));
      const named = (ids: string[]) => ids.map((id) => addresses.get(id) ?? id);
      return { ...report, revoked: named(report.revoked), spared: named(report.spared) };
    },
    async 'user-assign-folders'(args) {
      const account = await writable(args);
      const folderNames = Object.values((await personalSources?.reassign(account)) ?? {});
      return { ...(await summary(account)), folderNames };
    },
    async 'user-disable'(args) {
      const request = parseControlCommandArguments(z.object({ login, disabled: z.boolean() }), args);
      const account = await writable(request);
      await runAdminActionOnUser({ accounts }, account, { type: 'disable', disabled: request.disabled });
      return summary(account);
    },
    async 'user-delete'(args) {
      const request = parseControlCommandArguments(z.object({ login, yes: z.boolean() }), args);
      if (histories === undefined)
        throw nodeCliCommandErrors('needs-running', { reason: "the user's jobs have to be cancelled" });
      const account = await find(request.login);
      await accounts.remote.requireInCharge(account);
      const before = await summary(account);
      if (!request.yes) {
        const usage = {
          histories: pluralise(before.histories, 'history', 'histories'),
          size: formatGalaxySize(before.bytes),
        };
        throw nodeCliCommandErrors('not-confirmed', { login: before.email, ...usage });
      }
      await runAdminActionOnUser({ accounts }, account, { type: 'disable', disabled: true });
      await accounts.revokeAdmin(account);
      await runAdminActionOnUser({ accounts, histories }, account, { type: 'purge' });
      return summary(account);
    },
    async 'user-quota'(args) {
      const request = parseControlCommandArguments(z.object({ login, amount }), args);
      const account = await find(request.login);
      if (request.amount !== null && !accounts.quotas.applyTo(account))
        throw nodeCliCommandErrors('hosted-quota', { login: request.login });
      if (request.amount !== null) await setOwnQuota(accounts.quotas, await summary(account), request.amount);
      return summary(account);
    },
    async 'default-quota'(args) {
      const request = parseControlCommandArguments(z.object({ amount }), args);
      const { quotas } = accounts;
      await accounts.refreshRights(undefined);
      const current = () => quotas.defaultFor('registered');
      if (request.amount !== null) {
        const settings = { amount: parseQuotaBytes(request.amount), operation: '=', defaultFor: 'registered' } as const;
        const before = current() ?? listAllQuotas(quotas).find(({ name }) => name === DEFAULT_QUOTA);
        if (before !== undefined) await quotas.change(before.id, { ...settings, deleted: false });
        else
          await quotas.create({ ...settings, name: DEFAULT_QUOTA, description: DEFAULT_QUOTA, users: [], groups: [] });
      }
      return { quotaBytes: current()?.amount ?? null };
    },
  };
}

/**
 * Resolves a login to an account that this node may administer. Local logs are searched first, so that this works while
 * the coordinator is down.
 */
export async function findAdministeredAccount(accounts: Accounts, name: string): Promise<string> {
  let held = await accounts.heldByLogin(name);
  if (held !== undefined && (await accounts.remote.has(held))) {
    // Refresh the log and look again: a name in an outdated replica may now belong to another account.
    await accounts.remote.view(held);
    held = await accounts.heldByLogin(name);
  }
  const account = held ?? (await accounts.byLogin(name))?.account;
  if (account === undefined) throw nodeCliCommandErrors('no-user', { login: name });
  if (accounts.isHome(account) || (await accounts.remote.has(account))) return account;
  throw nodeCliCommandErrors('user-elsewhere', { login: name });
}

/** Sets or removes a user's individual quota. It is an ordinary Galaxy quota, named after the immutable account id. */
async function setOwnQuota(quotas: Quotas, { id }: UserStorageSummary, text: string): Promise<void> {
  const name = getPersonalQuotaName(id);
  const own = listAllQuotas(quotas).find((quota) => quota.name === name);
  if (text === 'default') {
    if (own !== undefined) await quotas.remove(own.id);
    return;
  }
  const settings = {
    amount: parseQuotaBytes(text),
    operation: '=' as const,
    description: PERSONAL_QUOTA_DESCRIPTION,
    users: [id],
  };
  if (own !== undefined) await quotas.change(own.id, { ...settings, deleted: false });
  else await quotas.create({ ...settings, name, defaultFor: null, groups: [] });
}

function listAllQuotas(quotas: Quotas) {
  return [...quotas.list({ deleted: false }), ...quotas.list({ deleted: true })];
}

function parseQuotaBytes(text: string): number | null {
  const bytes = parseQuotaAmount(text);
  if (bytes === undefined) throw nodeCliCommandErrors('bad-amount', { text });
  return bytes;
}
