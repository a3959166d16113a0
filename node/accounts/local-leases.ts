/**
 * Self-signed leases with epoch 0, for a node that has never joined a network. Any lease from a coordinator has a
 * higher epoch and supersedes them.
 */
import type { AccountLogWriteLease, AccountLogWriteLeaseSource } from '../../protocol/log/account-log.js';
import type { Clock } from '../../protocol/runtime/clock.js';
import { LruCache } from '../../protocol/runtime/lru-cache.js';
import type { Signer } from '../../protocol/trust/identity.js';
import { issueLease } from '../../protocol/trust/lease.js';

const HELD_MAX = 10_000;

export class StandaloneLeases implements AccountLogWriteLeaseSource {
  private readonly held = new LruCache<string, AccountLogWriteLease>(HELD_MAX);

  constructor(private readonly deps: { signer: Signer; clock: Clock }) {}

  current(account: string): AccountLogWriteLease {
    const held = this.held.get(account);
    if (held) return held;
    const { signer, clock } = this.deps;
    let token: string | undefined;
    const lease = {
      account,
      epoch: 0,
      // Sign lazily: most callers only check that a lease exists, and some do so for every account.
      get token(): string {
        token ??= issueLease(signer, { account, epoch: 0, node: signer.peerId }, clock.now());
        return token;
      },
    };
    // Eviction is safe, because leases with epoch 0 are interchangeable and are reissued on demand.
    this.held.set(account, lease);
    return lease;
  }
}
