/**
 * Shows and changes where an account's data may go, for `galaxy-node user local-only`, `user volunteers` and their API
 * routes.
 */
import { z } from 'zod';
import { dataPlacementErrors } from '../../protocol/calls/placement.js';
import type { AccountLog } from '../../protocol/log/account-log.js';
import type { DataPlacementPolicy } from '../../protocol/placement/policy.js';
import type { Clock } from '../../protocol/runtime/clock.js';
import { KeyedMutex } from '../../protocol/runtime/waiting/keyed-mutex.js';
import type { Signer } from '../../protocol/trust/identity.js';
import type { Accounts } from '../accounts/accounts.js';
import { runAdminActionOnUser } from '../accounts/administration/user-actions.js';
import type { Notifications } from '../accounts/notifications/notifications.js';
import { buildVolunteerChoice, hasOptedOutOfVolunteers } from '../accounts/volunteer-choice.js';
import type { NetworkClient, NetworkClientRef } from '../network/network-client.js';
import type { OutsideInstitutionErasureStatus } from '../network/placement/outside-copies.js';
import { findAdministeredAccount } from './user-admin.js';
import { nodeCliCommandErrors, parseControlCommandArguments } from './users.js';

export interface UserDataPlacementReport {
  id: string;
  institution: string | null;
  localOnly: boolean;
  /** The other institutions that may hold the user's data, or null for all. */
  maySendTo: readonly string[] | null;
  /** False if the user has opted out of volunteers. Other rules may exclude them too. */
  volunteers: boolean;
  /** A plain-language explanation of where the data may be stored, shown to the user. */
  explanation: string;
  /** Number of other serving nodes of this institution that may hold the user's data. */
  siblings: number;
  /**
   * Erasure status of the holders outside the institution that may have had copies when the account became local-only.
   * Null if another node tracks them.
   */
  outside: OutsideInstitutionErasureStatus[] | null;
}

export interface UserDataPlacementServiceDeps {
  policy: DataPlacementPolicy;
  signer: Signer;
  accounts: Accounts;
  log: Pick<AccountLog, 'view'>;
  isOwnUser(account: string): boolean;
  notifications: Pick<Notifications, 'send'>;
  neighbours: NetworkClientRef<Pick<NetworkClient, 'outsideCopies' | 'facts'>>;
  clock: Clock;
}

const commandArgs = z.object({ login: z.string().max(320), localOnly: z.boolean().optional() });
const volunteersArgs = z.object({ login: z.string().max(320), allowed: z.boolean().optional() });

export class UserDataPlacementService {
  private readonly locks = new KeyedMutex();

  constructor(private readonly deps: UserDataPlacementServiceDeps) {}

  readonly command = async (args: Record<string, unknown>): Promise<UserDataPlacementReport> => {
    const { accounts } = this.deps;
    const { login, localOnly } = parseControlCommandArguments(commandArgs, args);
    // Placement rules are stored locally, so they can be shown while the user's home node is unreachable.
    const held = localOnly === undefined ? await accounts.heldByLogin(login) : undefined;
    const account = held ?? (await findAdministeredAccount(accounts, login));
    return localOnly === undefined ? this.report(account) : this.set(account, localOnly, login);
  };

  readonly volunteersCommand = async (args: Record<string, unknown>): Promise<UserDataPlacementReport> => {
    const { login, allowed } = parseControlCommandArguments(volunteersArgs, args);
    const account = await findAdministeredAccount(this.deps.accounts, login);
    return allowed === undefined ? this.report(account) : this.setVolunteers(account, allowed);
  };

  async report(account: string): Promise<UserDataPlacementReport> {
    const { policy, neighbours } = this.deps;
    const record = (await this.deps.log.view(account)).get('account', account);
    const volunteers = record !== undefined && !hasOptedOutOfVolunteers(record);
    await policy.learn(account);
    const { institution = null, isLocalOnly: localOnly, maySendTo } = policy.factsOf(account);
    const own = policy.institutionOfPeer(policy.self);
    const holders = neighbours.now.facts()?.holders ?? [];
    const siblings = holders.filter(
      ({ peer, domain, serving }) => serving && domain === own && policy.mayPlace(account, peer),
    ).length;
    const placement = { id: account, institution, localOnly, maySendTo: localOnly ? [] : maySendTo, siblings };
    const listed =
      policy.ruleOf(account)?.signer === policy.self ? (neighbours.now.outsideCopies?.list(account) ?? []) : null;
    return { ...placement, volunteers, explanation: explain(placement), outside: localOnly ? listed : [] };
  }

  /**
   * Sets whether volunteers may see the user's data. The user is notified of a change by another `actor`.
   * @throws the errors of `runAdminActionOnUser`
   */
  async setVolunteers(account: string, allowed: boolean, actor?: string): Promise<UserDataPlacementReport> {
    const { accounts, notifications } = this.deps;
    if (actor === account) {
      await accounts.setPreferences(account, buildVolunteerChoice(allowed));
      return this.report(account);
    }
    const before = await this.report(account);
    await runAdminActionOnUser({ accounts }, account, { type: 'volunteers', allowed });
    if (before.volunteers !== allowed) {
      const content = {
        subject: `Volunteers' computers ${allowed ? 'may now' : 'no longer'} run your jobs`,
        message: 'An administrator changed this setting. You can change it under Preferences > Manage Information.',
      };
      await runAdminActionOnUser({ accounts, notifications }, account, {
        type: 'notify',
        notification: { source: 'admin', variant: 'info', category: 'message', content },
      });
    }
    return { ...before, volunteers: allowed };
  }

  /**
   * Turns local-only on or off. To turn it on, the account first moves to this node, so that its home node obeys the
   * rule as soon as it is signed. Turning it on again repeats the erasure of outside copies.
   * @throws `command/user-elsewhere`, `placement/not-own-user`, `placement/not-registered`, and errors from the move
   */
  set(account: string, isLocalOnly: boolean, login = account): Promise<UserDataPlacementReport> {
    const { policy, signer, accounts, neighbours, notifications, clock } = this.deps;
    return this.locks.take(account, async () => {
      const isRemote = await accounts.remote.has(account);
      if (!isRemote && !accounts.isHome(account)) throw nodeCliCommandErrors('user-elsewhere', { login });
      if (!isRemote && !this.deps.isOwnUser(account)) throw dataPlacementErrors('not-own-user', { login });
      const wasLocalOnly = policy.isLocalOnly(account);
      if (isLocalOnly) {
        const network = neighbours.now.facts();
        // Until it has registered, this node may not know all holders from which the account must be erased.
        if (network && network.coordinatorVersion === undefined) throw dataPlacementErrors('not-registered');
        if (isRemote) await accounts.remote.recall(account);
        await neighbours.now.outsideCopies?.begin(account);
      }
      if (isLocalOnly || wasLocalOnly) await policy.rules.issue(signer, { account, isLocalOnly }, clock.now());
      const report = await this.report(account);
      if (isLocalOnly !== wasLocalOnly) {
        const content = {
          subject: `Your account is ${isLocalOnly ? 'now' : 'no longer'} local-only`,
          message: report.explanation,
        };
        await runAdminActionOnUser({ accounts, notifications }, account, {
          type: 'notify',
          notification: { source: 'admin', variant: 'urgent', category: 'message', content },
        });
      }
      return report;
    });
  }
}

function explain({
  institution,
  localOnly,
  maySendTo,
  siblings,
}: Omit<UserDataPlacementReport, 'explanation' | 'outside' | 'volunteers'>): string {
  const own = institution ?? 'your institution';
  if (localOnly) {
    return [
      `Your histories and files stay at ${own}. No other institution gets them, and neither does the network's repository.`,
      siblings === 0
        ? 'No other node has a copy: if this one loses its disk, only a backup can restore your data.'
        : `Only the other nodes of ${own} keep copies.`,
      `Your data is unavailable while all nodes of ${own} are down.`,
      "Use your node's own address, because the network's address does not pass your requests on.",
      'Only other local-only users of your institution can open what you share. Its administrators can still reach your data.',
      "The network's coordinator still knows your name and address, and checks your password.",
    ].join(' ');
  }
  if (institution === null) return 'No placement rule restricts your data.';
  if (maySendTo === null) return "Your data may be copied to the network's repository and to any of its institutions.";
  const places = [...new Set([own, ...maySendTo])].join(', ');
  return `Your data may be stored at ${places} and in the network's repository. It is unavailable while all nodes of these institutions are down.`;
}
