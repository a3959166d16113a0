/** Carries out an administrator's action on an account, at this node or at the account's home. */
import { type UserAction, type UserActionResult, userActionResults } from '../../../protocol/calls/administration.js';
import { parse } from '../../../protocol/wire/rpc.js';
import type { Accounts } from '../accounts.js';
import type { AuditLog } from '../audit-log.js';
import type { WhenHere } from '../auth/account-keys.js';
import type { PasswordLinks } from '../auth/password-links.js';
import { accountErrors } from '../errors.js';
import type { Notifications } from '../notifications/notifications.js';
import { type PurgeDeps, purgeUser } from '../purge-user.js';
import type { RemoteUsers } from './remote-users.js';

/** A caller passes the services that its action needs. */
export interface UserActionDeps {
  accounts: Accounts;
  histories?: PurgeDeps['histories'] | undefined;
  passwords?: Pick<PasswordLinks, 'issue'>;
  notifications?: Pick<Notifications, 'send'>;
}

/** `actor` is the account that asks, if any. Errors: the action's own, `accounts/other-institution`. */
export async function actOnUser<A extends UserAction>(
  deps: UserActionDeps,
  account: string,
  action: A,
  actor?: string,
): Promise<UserActionResult<A>> {
  const { remote } = deps.accounts;
  if (await remote.has(account)) return actAtHome(remote, account, action);
  const act = actor !== account && (await remote.isGuest(account)) ? actOnGuest : actHere;
  return (await act(deps, account, action)) as UserActionResult<A>;
}

/** A host may notify a guest and lock her out. All other actions are reserved for her institution. */
async function actOnGuest(
  deps: UserActionDeps,
  account: string,
  action: UserAction,
): Promise<UserActionResult<UserAction>> {
  if (action.type === 'disable') {
    await deps.accounts.administration.setGuestDeleted(account, action.disabled);
    return {};
  }
  const isAllowed =
    action.type === 'revoke-access' ? !action.identities : ['notify', 'sign-out', 'revoke-keys'].includes(action.type);
  if (!isAllowed) throw accountErrors('other-institution');
  return actHere(deps, account, action);
}

export async function actAtHome<A extends UserAction>(
  remote: Pick<RemoteUsers, 'send'>,
  account: string,
  action: A,
): Promise<UserActionResult<A>> {
  return parse('account', userActionResults[action.type], await remote.send(account, action)) as UserActionResult<A>;
}

interface HomeDeps extends UserActionDeps {
  homes: { whenHere: WhenHere };
  audit: Pick<AuditLog, 'record'>;
  institutionOf(account: string): Promise<string | undefined>;
}

/** The home's side. `institution` is named by the calling node's credential. Errors: `accounts/other-institution`. */
export async function actForInstitution(
  deps: HomeDeps,
  institution: string | undefined,
  account: string,
  action: UserAction,
): Promise<UserActionResult<UserAction>> {
  await deps.homes.whenHere(account);
  if (institution === undefined || institution !== (await deps.institutionOf(account)))
    throw accountErrors('other-institution');
  await deps.audit.record({ type: 'admin', action: action.type, owner: account, details: { institution } });
  return actHere(deps, account, action);
}

async function actHere(
  { accounts, histories, passwords, notifications }: UserActionDeps,
  account: string,
  action: UserAction,
): Promise<UserActionResult<UserAction>> {
  switch (action.type) {
    case 'disable':
      await accounts.setDeleted(account, action.disabled);
      return {};
    case 'purge':
      await purgeUser({ accounts, histories: provided(histories) }, account);
      return {};
    case 'verify':
      await accounts.admission.setVerified(account);
      return {};
    case 'rename':
      await accounts.rename(account, action);
      return {};
    case 'set-password':
      await accounts.changePassword(account, action);
      return {};
    case 'password-link':
      return provided(passwords).issue(account);
    case 'create-key':
      return { key: await (action.replaces ? accounts.keys.replace(account) : accounts.keys.create(account)) };
    case 'revoke-keys':
      await accounts.keys.revokeAll(account);
      return {};
    case 'revoke-access':
      if (action.identities) await accounts.identities.unlink(account);
      return accounts.revokeAccess(account);
    case 'sign-out':
      if (action.session === undefined) await accounts.signOutEverywhere(account);
      else await accounts.signOut({ account, id: action.session });
      return {};
    case 'notify':
      return { sent: await provided(notifications).send(account, action.notification) };
  }
}

function provided<T>(service: T | undefined): T {
  if (service === undefined) throw new Error('an action on a user was called without a service that it needs');
  return service;
}
