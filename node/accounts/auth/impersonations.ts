/**
 * Lets an administrator impersonate a user of this node. The browser gets a user session that names the administrator,
 * and is valid while the administrator stays signed in and has admin rights. The start and end are recorded in the
 * user's account log.
 */
import type { AccountLog } from '../../../protocol/log/account-log.js';
import type { Clock } from '../../../protocol/runtime/clock.js';
import type { Logger } from '../../../protocol/runtime/logging/logger.js';
import type { Accounts } from '../accounts.js';
import { accountErrors } from '../errors.js';
import type { SessionTokenClaims } from './session.js';

export class Impersonations {
  constructor(
    private readonly deps: {
      accounts: Accounts;
      accountLog: Pick<AccountLog, 'append'>;
      /** Notifies users that they are being impersonated. */
      notifications: {
        send(
          account: string,
          notification: {
            source: string;
            variant: 'warning';
            category: 'message';
            content: { subject: string; message: string };
          },
        ): Promise<boolean>;
      };
      ids: { next(): string };
      clock: Clock;
      log: Logger;
    },
  ) {}

  /**
   * Starts impersonating a user and returns the session token.
   * @throws `accounts/not-found`, `accounts/elsewhere`, `accounts/deleted`, `accounts/acts`,
   * `accounts/other-institution`
   */
  async begin(own: SessionTokenClaims, account: string): Promise<string> {
    const { accounts, accountLog, ids, clock, log } = this.deps;
    if (own.actor !== undefined || account === own.account) throw accountErrors('acts');
    if ((await accounts.record(account)).deleted) throw accountErrors('deleted');
    await accounts.remote.requireInCharge(account);
    const id = ids.next();
    const payload = {
      id,
      by: own.account,
      byEmail: (await accounts.administration.user(own.account)).record.email,
      createdAt: clock.now(),
    };
    await accountLog.append(account, () => [{ type: 'impersonation.begun', payload }]);
    await this.deps.notifications.send(account, {
      source: 'galaxy',
      variant: 'warning',
      category: 'message',
      content: {
        subject: 'An administrator is using your account',
        message: `The administrator ${payload.byEmail} has signed in as you and can see your data.`,
      },
    });
    log.info({ account, by: own.account }, 'administrator started impersonating a user');
    const actor = {
      account: own.account,
      session: own.id,
      issuedAt: own.issuedAt,
      cutoff: own.cutoff,
      impersonation: id,
    };
    return (await accounts.openSession(account, actor)).token;
  }

  /** Ends an impersonation and returns a new session token for the administrator's own account. */
  async end(session: SessionTokenClaims): Promise<string | undefined> {
    const { accounts, accountLog, clock, log } = this.deps;
    const { account, actor } = session;
    if (actor === undefined) return undefined;
    const payload = { id: actor.impersonation, endedAt: clock.now() };
    await accountLog.append(account, () => [{ type: 'impersonation.ended', payload }]);
    await accounts.signOut(session);
    log.info({ account, by: actor.account }, 'administrator stopped impersonating a user');
    return (await accounts.openSession(actor.account)).token;
  }
}
