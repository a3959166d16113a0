/** Carries out an administrator's action on an account, at this node or at the account's home. */
import { type UserAction, type UserActionResult, userActionResults } from '../../../protocol/calls/administration.js';
import { validateWireMessage } from '../../../protocol/wire/rpc.js';
import type { Accounts } from '../accounts.js';
import type { AuditLog } from '../audit-log.js';
import type { WaitForLocalAccount } from '../auth/account-keys.js';
import type { PasswordResetLinks } from '../auth/password-links.js';
import { accountErrors } from '../errors.js';
import type { Notifications } from '../notifications/notifications.js';
import { type PurgeUserDeps, purgeUser } from '../purge-user.js';
import type { RemoteUsers } from './remote-users.js';

/** Services for administrative actions on users. Callers may omit those that their action does not need. */
export interface UserActionDeps {
  accounts: Accounts;
  histories?: PurgeUserDeps['histories'] | undefined;
  passwords?: Pick<PasswordResetLinks, 'issue'>;
  notifications?: Pick<Notifications, 'send'>;
}

/**
 * Runs an administrative action on the user's home node. `actor` is the requesting account, if any.
 * @throws the action's errors, `accounts/other-institution`
 */
export async function runUserAction<A extends UserAction>(
  deps: UserActionDeps,
  account: string,
  action: A,
  actor?: string,
): Promise<UserActionResult<A>> {
  const { remote } = deps.accounts;
  if (await remote.has(account)) return sendUserActionToHome(remote, account, action);
  const act = actor !== account && (await remote.isGuest(account)) ? runOnHostedUser : runLocally;
  return (await act(deps, account, action)) as UserActionResult<A>;
}

/** Runs an action on another institution's user. The hosting node may only notify the user or block access. */
async function runOnHostedUser(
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
  return runLocally(deps, account, action);
}

export async function sendUserActionToHome<A extends UserAction>(
  remote: Pick<RemoteUsers, 'send'>,
  account: string,
  action: A,
): Promise<UserActionResult<A>> {
  return validateWireMessage(
    'account',
    userActionResults[action.type],
    await remote.send(account, action),
  ) as UserActionResult<A>;
}

interface HomeDeps extends UserActionDeps {
  homes: { whenHere: WaitForLocalAccount };
  audit: Pick<AuditLog, 'record'>;
  institutionOf(account: string): Promise<string | undefined>;
}

/**
 * Handles a user action sent by another node. `institution` comes from the calling node's credential.
 * @throws `accounts/other-institution`
 */
export async function handleRemoteUserAction(
  deps: HomeDeps,
  institution: string | undefined,
  account: string,
  action: UserAction,
): Promise<UserActionResult<UserAction>> {
  await deps.homes.whenHere(account);
  if (institution === undefined || institution !== (await deps.institutionOf(account)))
    throw accountErrors('other-institution');
  await deps.audit.record({ type: 'admin', action: action.type, owner: account, details: { institution } });
  return runLocally(deps, account, action);
}

async function runLocally(
  { accounts, histories, passwords, notifications }: UserActionDeps,
  account: string,
  action: UserAction,
): Promise<UserActionResult<UserAction>> {
  switch (action.type) {
    case 'disable':
      await accounts.setDeleted(account, action.disabled);
      return {};
    case 'purge':
      await purgeUser({ accounts, histories: requireService(histories) }, account);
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
      return requireService(passwords).issue(account);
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
      return { sent: await requireService(notifications).send(account, action.notification) };
  }
}

function requireService<T>(service: T | undefined): T {
  if (service === undefined) throw new Error('a service required by this user action was not provided');
  return service;
}
