/** Lets an institution's administrators manage its users whose home is another node. */
import { type AdminActionOnUser, administerUserCall } from '../../../protocol/calls/administration.js';
import { dataPlacementErrors } from '../../../protocol/calls/placement.js';
import { type Clock, sleep } from '../../../protocol/runtime/clock.js';
import { isDomainError } from '../../../protocol/runtime/errors.js';
import type { RemoteUserAdministrationClient } from '../../accounts/administration/remote-users.js';
import { accountErrors } from '../../accounts/errors.js';
import type { OtherNodeSharedItemAccess } from '../../data/sharing/owners.js';

export interface RemoteUserAdminClientDeps {
  institution: string;
  institutionOf(account: string): Promise<string | undefined>;
  /** Whether an institution has a node that has not left permanently. */
  hasNode(institution: string): boolean;
  /**
   * Lists the institution's users on other nodes, from the directory.
   * @throws `directory/away`
   */
  listedUsers(): AsyncIterable<string>;
  /** Lists the institution's users whose logs are stored on this node. */
  heldUsers(): AsyncIterable<string>;
  otherHomes: Required<Pick<OtherNodeSharedItemAccess, 'refresh' | 'currentAmong'>>;
  /** Returns the node that serves the account. The query also makes the coordinator replace a failed home. */
  locate(account: string): Promise<string | undefined>;
  call(home: string, account: string, action: AdminActionOnUser): Promise<unknown>;
  /** Asks the coordinator to move the account to this node. */
  recall(account: string): Promise<void>;
  isServedHere(account: string): boolean;
  nameOf(peer: string): string;
  clock: Clock;
}

const HOME_WAIT_MS = 20_000;
const RETRY_MS = 500;

export class RemoteUserAdminClient implements RemoteUserAdministrationClient {
  constructor(private readonly deps: RemoteUserAdminClientDeps) {}

  async isOwnUser(account: string): Promise<boolean> {
    return (await this.deps.institutionOf(account)) === this.deps.institution;
  }

  async isAdministeredElsewhere(account: string): Promise<boolean> {
    const institution = await this.deps.institutionOf(account);
    return institution !== undefined && institution !== this.deps.institution && this.deps.hasNode(institution);
  }

  async fetch(account: string): Promise<boolean> {
    const { otherHomes } = this.deps;
    await otherHomes.refresh(account, 0);
    return (await otherHomes.currentAmong([account])).has(account);
  }

  async fetchAll(onIncomplete?: (unconfirmed?: string[]) => void): Promise<(account: string) => boolean> {
    const users = new Set<string>();
    try {
      for await (const account of this.deps.listedUsers()) users.add(account);
    } catch (error) {
      if (!isDomainError(error, 'directory/away')) throw error;
      onIncomplete?.();
      for await (const account of this.deps.heldUsers()) users.add(account);
    }
    const current = await this.deps.otherHomes.currentAmong([...users]);
    if (current.size < users.size) onIncomplete?.([...users].filter((account) => !current.has(account)));
    return (account) => users.has(account);
  }

  /**
   * Moves an account to this node and waits until it is served.
   * @throws `directory/away`, `placement/forbidden`, `placement/not-arrived`
   */
  async recall(account: string): Promise<void> {
    const { clock, locate, recall, isServedHere } = this.deps;
    for (const end = clock.monotonic() + HOME_WAIT_MS; clock.monotonic() < end; await sleep(clock, RETRY_MS)) {
      if (isServedHere(account)) return;
      // Request the move only if the current home is serving. An unresponsive one is replaced by the coordinator's
      // normal failover.
      if ((await locate(account)) !== undefined) await recall(account);
    }
    throw dataPlacementErrors('not-arrived');
  }

  /**
   * Runs an admin action on the user's home node.
   * @throws the action's errors, `accounts/older-home`, `accounts/home-silent`
   */
  async send(account: string, action: AdminActionOnUser): Promise<unknown> {
    const { clock, locate, call, nameOf, otherHomes } = this.deps;
    for (const end = clock.monotonic() + HOME_WAIT_MS; clock.monotonic() < end; await sleep(clock, RETRY_MS)) {
      const home = await locate(account);
      if (home === undefined) continue;
      try {
        const result = await call(home, account, action);
        await otherHomes.refresh(account, 0);
        return result;
      } catch (cause) {
        if (!isDomainError(cause)) throw cause;
        const { code } = cause;
        // A valid request that the home cannot parse names an action that its release lacks.
        const isUnknown =
          code === 'wire/malformed' && administerUserCall.request.safeParse({ account, action }).success;
        if (isUnknown) throw accountErrors('older-home', { home: nameOf(home) }, { cause });
        // An interrupted call may have taken effect, so it is not retried.
        if (/^(wire\/(timeout|closed)|stream\/)/.test(code)) throw accountErrors('home-silent', {}, { cause });
        if (!/^(host\/|homes\/|log\/(not-home|sealed)|accounts\/elsewhere)/.test(code)) throw cause;
      }
    }
    throw accountErrors('home-silent');
  }
}
