/**
 * An administrator acts as a user of this node, to see what she sees. Her browser gets a session of the user's that names
 * the administrator; it holds as long as her own sign-in does, and as long as she administers this node. Begin and end are
 * in the user's log.
 */
import type { AccountLog } from '../../../protocol/log/account-log.js';
import type { Clock } from '../../../protocol/runtime/clock.js';
import type { Logger } from '../../../protocol/runtime/logging/logger.js';
import type { Accounts } from '../accounts.js';
import { accountErrors } from '../errors.js';
import type { Session } from './session.js';

export class Impersonations {
  constructor(
    private readonly deps: {
      accounts: Accounts;
      accountLog: Pick<AccountLog, 'append'>;
      /** For the owner: what was done with her account is no secret to her. */
      notifications: {
        send(
          account: string,
          wish: {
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
   * The token of a session.
   * Errors: `accounts/not-found`, `accounts/elsewhere`, `accounts/deleted`, `accounts/acts`, `accounts/other-institution`.
   */
  async begin(own: Session, account: string): Promise<string> {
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
      ...{ source: 'galaxy', variant: 'warning', category: 'message' },
      content: {
        subject: 'An administrator uses your account',
        message: `${payload.byEmail} has opened Galaxy as you, to see what you see.`,
      },
    });
    log.info({ account, by: own.account }, 'an administrator begins to act as a user');
    const actor = {
      account: own.account,
      session: own.id,
      issuedAt: own.issuedAt,
      cutoff: own.cutoff,
      impersonation: id,
    };
    return (await accounts.openSession(account, actor)).token;
  }

  /** The token of a session of the administrator's own. */
  async end(session: Session): Promise<string | undefined> {
    const { accounts, accountLog, clock, log } = this.deps;
    const { account, actor } = session;
    if (actor === undefined) return undefined;
    const payload = { id: actor.impersonation, endedAt: clock.now() };
    await accountLog.append(account, () => [{ type: 'impersonation.ended', payload }]);
    await accounts.signOut(session);
    log.info({ account, by: actor.account }, 'an administrator ceases to act as a user');
    return (await accounts.openSession(actor.account)).token;
  }
}
