/**
 * The administrators of this node. Stored locally and in no log, so admin rights are never replicated.
 * Namespace `admin`: account → JSON {grantedAt}.
 */
import type { Clock } from '../../protocol/runtime/clock.js';
import type { KeyValueStore } from '../../protocol/runtime/store/store.js';

const NS = 'admin';

export class Admins {
  private readonly accounts = new Set<string>();

  constructor(private readonly deps: { store: KeyValueStore; clock: Clock }) {}

  async start(): Promise<void> {
    this.accounts.clear();
    for await (const [account] of this.deps.store.iterate(NS)) this.accounts.add(account);
  }

  has(account: string): boolean {
    return this.accounts.has(account);
  }

  /** Returns the administrators' account ids, oldest account first. */
  list(): string[] {
    return [...this.accounts].sort();
  }

  async grant(account: string): Promise<void> {
    const value = JSON.stringify({ grantedAt: this.deps.clock.now() });
    await this.deps.store.commit([{ ns: NS, key: account, value }]);
    this.accounts.add(account);
  }

  async revoke(account: string): Promise<void> {
    this.accounts.delete(account);
    await this.deps.store.commit([{ ns: NS, key: account, delete: true }]);
    // A grant that was still being saved has added the account again.
    this.accounts.delete(account);
  }
}
