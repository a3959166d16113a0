/**
 * Registers the accounts that were created before this node joined its network: claims each one's names in the
 * directory once, and sends its key hashes. An account whose name is taken stays on this node with epoch 0. Interrupted
 * work resumes at the next registration.
 */

import { listApiKeyAndIdentityHashes } from '../../../protocol/account/records.js';
import type { AccountLog } from '../../../protocol/log/account-log.js';
import { describeError, isDomainError } from '../../../protocol/runtime/errors.js';
import type { Logger } from '../../../protocol/runtime/logging/logger.js';
import type { KeyValueStore } from '../../../protocol/runtime/store/store.js';
import type { UserDirectory, UserDirectoryAccount } from '../../accounts/directory.js';
import type { HeldAccountLeases } from '../../accounts/held-leases.js';

/** Store namespace that marks each account whose names and keys the directory has received. */
const NS = 'network.claimed';

export interface PreJoinAccountRegistrationDeps {
  store: Pick<KeyValueStore, 'get' | 'commit'>;
  own: { accounts(): AsyncIterable<string>; byId(account: string): Promise<UserDirectoryAccount | undefined> };
  network: Pick<UserDirectory, 'claim' | 'putKey'>;
  leases: Pick<HeldAccountLeases, 'movedTo'>;
  log: Pick<AccountLog, 'view'>;
  logger: Logger;
}

/**
 * Registers this node's pre-join accounts in the directory. `held` has those already assigned to this node. Stops early
 * if the directory is unreachable.
 */
export async function registerPreJoinAccounts(
  deps: PreJoinAccountRegistrationDeps,
  held: { has(account: string): boolean },
): Promise<void> {
  for await (const account of deps.own.accounts()) {
    if (deps.leases.movedTo(account) !== undefined || (await deps.store.get(NS, account)) !== undefined) continue;
    try {
      if (!held.has(account)) {
        const mine = await deps.own.byId(account);
        if (mine === undefined) continue;
        const { email, username, passwordHash } = mine;
        await deps.network.claim({ account, email, username, passwordHash });
      }
      const view = await deps.log.view(account, { inPassing: true, kinds: ['account', 'key', 'identity'] });
      for (const { hash, revoked } of listApiKeyAndIdentityHashes(view)) {
        await deps.network.putKey({ account, hash, revoked });
      }
      await deps.store.commit([{ ns: NS, key: account, value: '' }]);
    } catch (error) {
      if (isDomainError(error, 'directory/away')) return;
      deps.logger.warn(
        { account, reason: describeError(error) },
        'failed to register an account in the directory; it stays local to this node',
      );
    }
  }
}
