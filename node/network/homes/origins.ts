/**
 * Tracks which node created each account, according to the coordinator's signed leases. Epoch 0 entries from any other
 * node are rejected. The origin is cached before a takeover fetches entries; afterwards it can be read from the held
 * lease.
 */
import type { AccountLogWriteLeaseSource } from '../../../protocol/log/account-log.js';
import { isDomainError } from '../../../protocol/runtime/errors.js';
import { LruCache } from '../../../protocol/runtime/lru-cache.js';
import { checkLease, type HomeNodeLease } from '../../../protocol/trust/lease.js';

const CACHED_MAX = 10_000;

export class AccountOriginNodeCache {
  private readonly cached = new LruCache<string, string>(CACHED_MAX);

  constructor(private readonly deps: { leases: AccountLogWriteLeaseSource; coordinator: () => string | undefined }) {}

  /**
   * Caches which node created the account, from a verified lease. That never changes, so any lease of the account will
   * do.
   */
  note({ account, origin }: HomeNodeLease): void {
    if (origin !== undefined) this.cached.set(account, origin);
  }

  /** Returns the PeerId of the node that created the account, or undefined if this node does not know it. */
  of(account: string): string | undefined {
    const noted = this.cached.get(account);
    if (noted !== undefined) return noted;
    const held = this.deps.leases.current(account);
    if (held === undefined || held.epoch === 0) return undefined;
    try {
      const lease = checkLease(held.token, { coordinator: this.deps.coordinator() });
      this.note(lease);
      return lease.origin;
    } catch (error) {
      if (isDomainError(error)) return undefined;
      throw error;
    }
  }
}
