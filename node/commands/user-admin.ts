/** `galaxy-node user list`, `show`, `disable`, `enable`, `delete` and `quota`, at a running node and at a stopped one. */

import { z } from 'zod';
import { counted, niceSize } from '../../protocol/runtime/text/amounts.js';
import type { Accounts } from '../accounts/accounts.js';
import { actOnUser } from '../accounts/administration/user-actions.js';
import type { PurgeDeps } from '../accounts/purge-user.js';
import { OWN_QUOTA_DESCRIPTION, ownQuotaName, parseAmount, type Quotas } from '../accounts/quotas.js';
import { summaryOf, type UserSummary, userSummaries } from '../accounts/user-summary.js';
import { jobCount } from '../data/datasets/job-queries.js';
import { commandErrors, parseArguments } from './users.js';

export interface UserAdminDeps {
  accounts: Accounts;
  /** Only a running node has them. */
  histories?: PurgeDeps['histories'];
  /** A stopped member does not know whose home it still is. */
  mayHaveMoved?: boolean;
}

export interface UserDetails extends UserSummary {
  jobs: number;
  workflows: number;
  roles: string[];
  groups: string[];
}

type Command<T> = (args: Record<string, unknown>) => Promise<T>;

export interface UserAdminCommands {
  /** `total` is larger than the number of rows where they would not fit into one answer. */
  'user-list': Command<{ users: UserSummary[]; total: number }>;
  'user-show': Command<UserDetails>;
  'user-revoke': Command<UserSummary & { keys: number; networkSessionsEnded: boolean }>;
  'user-verify': Command<UserSummary>;
  'user-disable': Command<UserSummary>;
  'user-delete': Command<UserSummary>;
  'user-quota': Command<UserSummary>;
  'default-quota': Command<{ quotaBytes: number | null }>;
}

const login = z.string().max(320);
const amount = z.string().max(64).nullable();
const listArgs = z.object({ search: login.nullable(), all: z.boolean() });
const LISTED_MAX = 20_000;
const DEFAULT_QUOTA = 'Default for users';

export function userAdminCommands({ accounts, histories, mayHaveMoved = false }: UserAdminDeps): UserAdminCommands {
  const summary = async (account: string) =>
    summaryOf(accounts, (await accounts.administration.user(account)).view) as UserSummary;

  const find = async (name: string) => {
    const account = await administeredAccount(accounts, name);
    await accounts.refreshRights(account);
    return account;
  };

  const writable = (args: unknown): Promise<string> => {
    if (mayHaveMoved) throw commandErrors('needs-running', { reason: 'the account may have moved to another node' });
    return find(parseArguments(z.object({ login }), args).login);
  };

  return {
    async 'user-list'(args) {
      const { search, all } = parseArguments(listArgs, args);
      const part = search?.toLowerCase() ?? '';
      const users = (await userSummaries(accounts)).filter(
        ({ state, email, username }) =>
          (all || state !== 'deleted') && (email.toLowerCase().includes(part) || username.includes(part)),
      );
      return { users: users.slice(0, LISTED_MAX), total: users.length };
    },
    async 'user-show'(args) {
      const account = await find(parseArguments(z.object({ login }), args).login);
      const { view } = await accounts.administration.user(account);
      return {
        ...(summaryOf(accounts, view) as UserSummary),
        jobs: await jobCount(view),
        workflows: [...view.list('workflow')].filter(({ deleted }) => !deleted).length,
        ...accounts.roles.namesOf(account),
      };
    },
    async 'user-revoke'(args) {
      const account = await writable(args);
      const { identities } = parseArguments(z.object({ identities: z.boolean().optional() }), args);
      const revoked = await actOnUser({ accounts }, account, {
        type: 'revoke-access',
        identities: identities ?? false,
      });
      return { ...(await summary(account)), ...revoked };
    },
    async 'user-verify'(args) {
      const account = await writable(args);
      await actOnUser({ accounts }, account, { type: 'verify' });
      return summary(account);
    },
    async 'user-disable'(args) {
      const asked = parseArguments(z.object({ login, disabled: z.boolean() }), args);
      const account = await writable(asked);
      await actOnUser({ accounts }, account, { type: 'disable', disabled: asked.disabled });
      return summary(account);
    },
    async 'user-delete'(args) {
      const asked = parseArguments(z.object({ login, yes: z.boolean() }), args);
      if (histories === undefined) throw commandErrors('needs-running', { reason: "the user's jobs have to be ended" });
      const account = await find(asked.login);
      await accounts.remote.requireInCharge(account);
      const before = await summary(account);
      if (!asked.yes) {
        const kept = { histories: counted(before.histories, 'history', 'histories'), size: niceSize(before.bytes) };
        throw commandErrors('not-confirmed', { login: before.email, ...kept });
      }
      await actOnUser({ accounts }, account, { type: 'disable', disabled: true });
      await accounts.revokeAdmin(account);
      await actOnUser({ accounts, histories }, account, { type: 'purge' });
      return summary(account);
    },
    async 'user-quota'(args) {
      const asked = parseArguments(z.object({ login, amount }), args);
      const account = await find(asked.login);
      if (asked.amount !== null && !accounts.quotas.applyTo(account))
        throw commandErrors('hosted-quota', { login: asked.login });
      if (asked.amount !== null) await setOwnQuota(accounts.quotas, await summary(account), asked.amount);
      return summary(account);
    },
    async 'default-quota'(args) {
      const asked = parseArguments(z.object({ amount }), args);
      const { quotas } = accounts;
      await accounts.refreshRights(undefined);
      const current = () => quotas.defaultFor('registered');
      if (asked.amount !== null) {
        const wish = { amount: bytesOf(asked.amount), operation: '=', defaultFor: 'registered' } as const;
        const before = current() ?? allOf(quotas).find(({ name }) => name === DEFAULT_QUOTA);
        if (before !== undefined) await quotas.change(before.id, { ...wish, deleted: false });
        else await quotas.create({ ...wish, name: DEFAULT_QUOTA, description: DEFAULT_QUOTA, users: [], groups: [] });
      }
      return { quotaBytes: current()?.amount ?? null };
    },
  };
}

/** The logs that are held here come first, so that the commands work while the coordinator is down. */
export async function administeredAccount(accounts: Accounts, name: string): Promise<string> {
  let held = await accounts.heldByLogin(name);
  if (held !== undefined && (await accounts.remote.has(held))) {
    // The name in an outdated copy may belong to somebody else by now.
    await accounts.remote.view(held);
    held = await accounts.heldByLogin(name);
  }
  const account = held ?? (await accounts.byLogin(name))?.account;
  if (account === undefined) throw commandErrors('no-user', { login: name });
  if (accounts.isHome(account) || (await accounts.remote.has(account))) return account;
  throw commandErrors('user-elsewhere', { login: name });
}

/** It is a quota as Galaxy's admin pages know them. Its name holds the account's id, which never changes. */
async function setOwnQuota(quotas: Quotas, { id }: UserSummary, text: string): Promise<void> {
  const name = ownQuotaName(id);
  const own = allOf(quotas).find((quota) => quota.name === name);
  if (text === 'default') {
    if (own !== undefined) await quotas.remove(own.id);
    return;
  }
  const wish = { amount: bytesOf(text), operation: '=' as const, description: OWN_QUOTA_DESCRIPTION, users: [id] };
  if (own !== undefined) await quotas.change(own.id, { ...wish, deleted: false });
  else await quotas.create({ ...wish, name, defaultFor: null, groups: [] });
}

function allOf(quotas: Quotas) {
  return [...quotas.list({ deleted: false }), ...quotas.list({ deleted: true })];
}

function bytesOf(text: string): number | null {
  const bytes = parseAmount(text);
  if (bytes === undefined) throw commandErrors('bad-amount', { text });
  return bytes;
}
