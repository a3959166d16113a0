/**
 * Lets the adapters check whether this node is an account's home. A standalone node is the home of all its accounts;
 * once the node has joined a network, homes.ts decides.
 */
import type { AccountLogWriteLeaseSource } from '../../../protocol/log/account-log.js';
import { type Clock, sleep } from '../../../protocol/runtime/clock.js';
import { isDomainError } from '../../../protocol/runtime/errors.js';
import { accountHomeErrors } from './home-errors.js';
import { ACCOUNT_ARRIVAL_WAIT_MS, type AccountHomeStatus } from './homes.js';

export interface AccountServedHereGate {
  status(account: string): AccountHomeStatus;
  /**
   * Resolves when this node serves the account.
   * @throws `homes/moved`; `homes/arriving` or `homes/leaving` after 10 s
   */
  whenHere(account: string): Promise<void>;
}

export class SwitchableAccountServedHereGate implements AccountServedHereGate {
  private homes: AccountServedHereGate | undefined;

  constructor(private readonly deps: { leases: AccountLogWriteLeaseSource }) {}

  /**
   * Delegates the home node checks to `homes` once this node has joined a network. Undefined restores the standalone
   * behaviour.
   */
  use(homes: AccountServedHereGate | undefined): void {
    this.homes = homes;
  }

  status(account: string): AccountHomeStatus {
    if (this.homes) return this.homes.status(account);
    return this.deps.leases.current(account) ? { at: 'here' } : { at: 'elsewhere', home: undefined };
  }

  async whenHere(account: string): Promise<void> {
    if (this.homes) return this.homes.whenHere(account);
    if (this.deps.leases.current(account) === undefined) throw accountHomeErrors('moved');
  }
}

const POLL_MS = 200;

/**
 * Waits until this node serves an account, even one that it believes to be elsewhere, because a redirected browser can
 * arrive before the coordinator's command. Returns false on timeout.
 */
export async function waitForAccountArrival(
  deps: { homes: AccountServedHereGate; clock: Clock },
  account: string,
  limitMs = ACCOUNT_ARRIVAL_WAIT_MS,
): Promise<boolean> {
  const end = deps.clock.monotonic() + limitMs;
  for (;;) {
    try {
      await deps.homes.whenHere(account);
      return true;
    } catch (error) {
      if (!isDomainError(error) || !error.code.startsWith('homes/')) throw error;
      if (deps.clock.monotonic() >= end) return false;
      await sleep(deps.clock, Math.min(POLL_MS, Math.max(1, end - deps.clock.monotonic())));
    }
  }
}
