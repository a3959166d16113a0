/** Shows operators the progress of the rebuilds after an upgrade, in the log and in the status. */
import type { Clock } from '../runtime/clock.js';
import type { Logger } from '../runtime/logging/logger.js';
import { pluralise } from '../runtime/text/amounts.js';
import { Listeners } from '../runtime/waiting/listeners.js';
import type { RebuildSupervisor } from './view-rebuild.js';

export interface AccountRebuildStatus {
  /** The number of accounts that are still outdated, including the running ones. */
  accountsLeft: number;
  /** The rebuilds that have run longest. */
  running: { account: string; percent: number }[];
}

export interface AccountRebuildMonitorDeps {
  clock: Pick<Clock, 'now'>;
  log: Logger;
  /** Lists the accounts that another reducer version has stored. It is called before the first rebuild. */
  listOutdated: () => Promise<string[]>;
}

const LOG_INTERVAL_MS = 10_000;
/** A rebuild that ends sooner is logged only once, when it has finished. */
const FIRST_LOG_MS = 1000;
const LISTED_MAX = 5;

export class AccountRebuildMonitor {
  private readonly running = new Set<{ account: string; percent: number }>();
  private readonly listeners = new Listeners<AccountRebuildStatus | undefined>();
  private outdated = new Set<string>();
  private mirrored: AccountRebuildStatus | undefined;
  private listing: Promise<void> | undefined;

  constructor(private readonly deps: AccountRebuildMonitorDeps) {}

  /** Returns undefined unless a rebuild is running. */
  status(): AccountRebuildStatus | undefined {
    if (this.running.size === 0) return this.mirrored;
    const running = [...this.running].slice(0, LISTED_MAX).map((one) => ({ ...one }));
    return { accountsLeft: Math.max(this.outdated.size, this.running.size), running };
  }

  /** Shows the status of the thread that does the rebuilding for this one. */
  mirror(status: AccountRebuildStatus | undefined): void {
    this.mirrored = status;
  }

  onChange(listener: (status: AccountRebuildStatus | undefined) => void): () => void {
    return this.listeners.add(listener);
  }

  /** Returns a function that runs a rebuild of the account, and follows it. */
  superviseAccount(account: string, assertWanted: RebuildSupervisor['assertWanted']) {
    return async <T>(rebuild: (supervisor: RebuildSupervisor) => Promise<T>): Promise<T> => {
      await this.listOutdatedOnce();
      const { clock, log } = this.deps;
      const progress = { account, percent: 0 };
      let logAt = clock.now() + FIRST_LOG_MS;
      const onProgress = (share: number) => {
        const percent = Math.floor(share * 100);
        if (percent > progress.percent) {
          progress.percent = percent;
          this.listeners.tell(this.status());
        }
        if (clock.now() < logAt) return;
        logAt = clock.now() + LOG_INTERVAL_MS;
        const accountsLeft = this.outdated.size || undefined;
        log.info({ ...progress, accountsLeft }, 'rebuilding the records of an account from its log');
      };
      this.running.add(progress);
      this.listeners.tell(this.status());
      try {
        const result = await rebuild({ assertWanted, onProgress });
        this.outdated.delete(account);
        return result;
      } finally {
        this.running.delete(progress);
        this.listeners.tell(this.status());
      }
    };
  }

  private listOutdatedOnce(): Promise<void> {
    this.listing ??= this.deps.listOutdated().then(
      (accounts) => {
        this.outdated = new Set(accounts);
      },
      // The list is only shown, so another account's damaged row must not prevent this rebuild.
      (err: unknown) => this.deps.log.warn({ err }, 'failed to count the accounts that need a rebuild'),
    );
    return this.listing;
  }
}

export function formatAccountRebuilds({ accountsLeft, running }: AccountRebuildStatus): string {
  const current = running.map(({ account, percent }) => `${account} at ${percent}%`).join(', ');
  return `Rebuilding accounts after a change of version: ${pluralise(accountsLeft, 'account')} left; ${current}. Requests for an account wait for its rebuild.`;
}
