/** Carries out an administrator's action on an account, at this node or at the account's home. */
import {
  type AdminActionOnUser,
  type AdminActionResult,
  adminActionResultSchemas,
} from '../../../protocol/calls/administration.js';
import { validateWireMessage } from '../../../protocol/wire/rpc.js';
import type { Accounts } from '../accounts.js';
import type { AuditLog } from '../audit-log.js';
import type { WaitUntilAccountServedHere } from '../auth/account-keys.js';
import type { PasswordResetLinks } from '../auth/password-links.js';
import { accountErrors } from '../errors.js';
import type { Notifications } from '../notifications/notifications.js';
import { type PurgeUserDeps, purgeUser } from '../purge-user.js';
import { buildVolunteerChoice } from '../volunteer-choice.js';
import type { RemoteUserAdministration } from './remote-users.js';

/** Services for administrative actions on users. Callers may omit those that their action does not need. */
export interface AdminActionOnUserDeps {
  accounts: Accounts;
  histories?: PurgeUserDeps['histories'] | undefined;
  passwords?: Pick<PasswordResetLinks, 'issue'>;
  notifications?: Pick<Notifications, 'send'>;
}

/**
 * Runs an administrative action on the user's home node. `actor` is the requesting account, if any.
 * @throws the action's errors, `accounts/other-institution`
 */
export async function runAdminActionOnUser<A extends AdminActionOnUser>(
  deps: AdminActionOnUserDeps,
  account: string,
  action: A,
  actor?: string,
): Promise<AdminActionResult<A>> {
  const { remote } = deps.accounts;
  if (await remote.has(account)) return sendAdminActionToHome(remote, account, action);
  const act = actor !== account && (await remote.isGuest(account)) ? runOnHostedUser : runLocally;
  return (await act(deps, account, action)) as AdminActionResult<A>;
}

/**
 * Sets a user's password as an administrator.
 * @throws the errors of `runAdminActionOnUser`
 */
export async function resetUserPassword(
  deps: AdminActionOnUserDeps,
  account: string,
  change: { password: string; confirm?: string | null | undefined },
  revokesKeys: boolean,
): Promise<void> {
  await runAdminActionOnUser(deps, account, { type: 'set-password', ...change });
  if (revokesKeys) await runAdminActionOnUser(deps, account, { type: 'revoke-keys' });
}

/** Runs an action on another institution's user. The hosting node may only notify the user or block access. */
async function runOnHostedUser(
  deps: AdminActionOnUserDeps,
  account: string,
  action: AdminActionOnUser,
): Promise<AdminActionResult<AdminActionOnUser>> {
  if (action.type === 'disable') {
    await deps.accounts.administration.setGuestDeleted(account, action.disabled);
    return {};
  }
  const isAllowed =
    action.type === 'revoke-access'
      ? !action.identities
      : ['notify', 'sign-out', 'revoke-keys', 'revoke-key'].includes(action.type);
  if (!isAllowed) throw accountErrors('other-institution');
  return runLocally(deps, account, action);
}

export async function sendAdminActionToHome<A extends AdminActionOnUser>(
  remote: Pick<RemoteUserAdministration, 'send'>,
  account: string,
  action: A,
): Promise<AdminActionResult<A>> {
  return validateWireMessage(
    'account',
    adminActionResultSchemas[action.type],
    await remote.send(account, action),
  ) as AdminActionResult<A>;
}

interface HomeDeps extends AdminActionOnUserDeps {
  homes: { whenHere: WaitUntilAccountServedHere };
  audit: Pick<AuditLog, 'record'>;
  institutionOf(account: string): Promise<string | undefined>;
}

/**
 * Handles a user action sent by another node. `institution` comes from the calling node's credential.
 * @throws `accounts/other-institution`
 */
export async function handleRemoteAdminActionOnUser(
  deps: HomeDeps,
  institution: string | undefined,
  account: string,
  action: AdminActionOnUser,
): Promise<AdminActionResult<AdminActionOnUser>> {
  await deps.homes.whenHere(account);
  if (institution === undefined || institution !== (await deps.institutionOf(account)))
    throw accountErrors('other-institution');
  await deps.audit.record({ type: 'admin', action: action.type, owner: account, details: { institution } });
  return runLocally(deps, account, action);
}

async function runLocally(
  { accounts, histories, passwords, notifications }: AdminActionOnUserDeps,
  account: string,
  action: AdminActionOnUser,
): Promise<AdminActionResult<AdminActionOnUser>> {
  switch (action.type) {
    case 'disable':
      await accounts.setDeleted(account, action.disabled, action.byOwner ? 'owner' : 'admin');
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
    case 'revoke-key':
      await accounts.keys.revokeOne(account, action.key);
      return {};
    case 'revoke-access':
      if (action.identities) {
        await accounts.identities.unlink(account).catch(async (error: unknown) => {
          await accounts.revokeAccess(account);
          throw error;
        });
      }
      return accounts.revokeAccess(account);
    case 'sign-out':
      if (action.session === undefined) await accounts.signOutEverywhere(account);
      else await accounts.signOut({ account, id: action.session });
      return {};
    case 'sign-in': {
      if ((await accounts.record(account)).deleted) throw accountErrors('deleted');
      const { here: _, account: __, ...signedIn } = await accounts.signedIn(account);
      return signedIn;
    }
    case 'volunteers':
      await accounts.setPreferences(account, buildVolunteerChoice(action.allowed));
      return {};
    case 'notify':
      return { sent: await requireService(notifications).send(account, action.notification) };
  }
}

function requireService<T>(service: T | undefined): T {
  if (service === undefined) throw new Error('a service required by this user action was not provided');
  return service;
}
