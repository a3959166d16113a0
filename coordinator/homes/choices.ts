/**
 * Orders the explicit choices of an account's node: operators' `rehome` commands and users' preferences. A command can
 * wait minutes for the copy of a log, and must not undo a choice that was made meanwhile.
 */
import { KeyedMutex } from '../../protocol/runtime/waiting/keyed-mutex.js';
import type { AccountLogCopier } from './log-copies.js';

export interface HomeNodeChoice {
  /** Includes the account in this choice, and thereby supersedes earlier choices of another node. */
  claim(account: string): void;
  isSuperseded(account: string): boolean;
  /** Runs `change` unless the choice is superseded, and returns whether it ran. An account's changes never overlap. */
  apply(account: string, change: () => Promise<unknown>): Promise<boolean>;
}

export class HomeNodeChoices {
  /** The latest choice for each account. A finished one stays, because an earlier command may claim the account later. */
  private readonly latest = new Map<string, { number: number; to: string }>();
  private readonly locks = new KeyedMutex();
  private started = 0;
  private running = 0;

  constructor(private readonly copier: Pick<AccountLogCopier, 'cancel'> | undefined) {}

  /** Runs `work` as a choice of the node `to`. Choices are ordered by the calls of this method. */
  async make<T>(to: string, work: (choice: HomeNodeChoice) => Promise<T>): Promise<T> {
    const number = ++this.started;
    const claim = (account: string) => {
      const other = this.latest.get(account);
      if (other !== undefined && other.number > number) return;
      this.latest.set(account, { number, to });
      if (other !== undefined && other.to !== to) this.copier?.cancel(account, other.to);
    };
    const isSuperseded = (account: string) => this.latest.get(account)?.to !== to;
    const apply: HomeNodeChoice['apply'] = (account, change) =>
      this.locks.take(account, async () => {
        if (isSuperseded(account)) return false;
        await change();
        return true;
      });
    this.running += 1;
    try {
      return await work({ claim, isSuperseded, apply });
    } finally {
      if (--this.running === 0) this.latest.clear();
    }
  }
}
