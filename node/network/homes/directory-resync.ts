/**
 * Brings the directory up to date after the coordinator was restored from a backup. After registering, each node
 * reports the leases that it holds and the directory lacks, and the new homes of accounts that the directory still
 * assigns to it. In a new coordinator term it also reports the names, password hashes and keys of all its accounts,
 * which may have changed.
 */

import { listApiKeyAndIdentityHashes } from '../../../protocol/account/records.js';
import type { AccountLog } from '../../../protocol/log/account-log.js';
import { describeError, isDomainError } from '../../../protocol/runtime/errors.js';
import type { Logger } from '../../../protocol/runtime/logging/logger.js';
import type { UserDirectory, UserDirectoryAccount } from '../../accounts/directory.js';
import type { HeldAccountLeases } from '../../accounts/held-leases.js';

export interface AccountDirectoryResyncDeps {
  /** PeerId of this node. */
  self: string;
  leases: Pick<HeldAccountLeases, 'accounts' | 'current' | 'movedTo'>;
  log: Pick<AccountLog, 'view'>;
  directory: Pick<UserDirectory, 'putKey'> & {
    restore(account: {
      account: string;
      email: string;
      username: string;
      passwordHash: string;
      lease: string;
    }): Promise<UserDirectoryAccount>;
    wentOn(account: string, to: { epoch: number; home: string }): Promise<void>;
  };
  logger: Logger;
}

/**
 * Number of accounts reported concurrently in a new term. Registration waits for all of them, and each takes several
 * round trips.
 */
const CONCURRENT_REPORTS_MAX = 8;

type ListedLeases = Map<string, { epoch: number; token: string }>;

/**
 * Reports to the directory the leases and moves that it has lost. `listed` has the directory's leases for this node,
 * and is updated in place.
 */
export async function resyncRestoredAccountDirectory(
  deps: AccountDirectoryResyncDeps,
  listed: ListedLeases,
  isNewTerm: boolean,
): Promise<void> {
  const { leases, directory } = deps;
  for (const [account, { epoch }] of [...listed]) {
    const moved = leases.movedTo(account);
    if (moved === undefined || moved.epoch <= epoch) continue;
    await directory.wentOn(account, moved);
    listed.delete(account);
  }
  const resyncOne = async (account: string) => {
    const lease = leases.current(account);
    if (lease === undefined || lease.epoch === 0) return;
    const isKnown = (listed.get(account)?.epoch ?? -1) >= lease.epoch;
    if (isKnown && !isNewTerm) return;
    try {
      const now = await reportAccount(deps, account, lease.token);
      const { epoch, token } = lease;
      if (now?.home === deps.self && now.epoch === epoch) listed.set(account, { epoch, token });
    } catch (error) {
      logRejection(deps, account, error);
    }
  };
  const accounts = [...leases.accounts()];
  const concurrency = isNewTerm ? CONCURRENT_REPORTS_MAX : 1;
  for (let from = 0; from < accounts.length; from += concurrency) {
    const results = await Promise.allSettled(accounts.slice(from, from + concurrency).map(resyncOne));
    for (const result of results) if (result.status === 'rejected') throw result.reason;
  }
}

/**
 * Reports an account to a restored directory once the account's log has arrived on this node. Throws unless the report
 * succeeded or can never succeed.
 */
export async function reportArrivedAccountToDirectory(
  deps: AccountDirectoryResyncDeps,
  account: string,
  lease: string,
  arrived: Promise<void>,
): Promise<void> {
  try {
    await arrived;
  } catch (error) {
    if (isDomainError(error, 'homes/superseded')) return;
    throw error;
  }
  await reportAccount(deps, account, lease).catch((error: unknown) => logRejection(deps, account, error));
}

/** Logs the directory's rejection of an account, and rethrows any other error. */
function logRejection({ logger }: AccountDirectoryResyncDeps, account: string, error: unknown): void {
  if (!isDomainError(error) || error.code === 'directory/away') throw error;
  logger.warn({ account, reason: describeError(error) }, 'the restored directory rejected an account of this node');
}

async function reportAccount(
  { log, directory }: AccountDirectoryResyncDeps,
  account: string,
  lease: string,
): Promise<UserDirectoryAccount | undefined> {
  const view = await log.view(account, { inPassing: true, kinds: ['account', 'key', 'identity'] });
  const record = view.get('account', account);
  // The account's log has not arrived yet.
  if (record === undefined) return undefined;
  const { email, username, passwordHash } = record;
  const now = await directory.restore({ account, email, username, passwordHash, lease });
  for (const { hash, revoked } of listApiKeyAndIdentityHashes(view)) {
    await directory.putKey({ account, hash, revoked, isReminder: true }).catch((error: unknown) => {
      // Ignore keys that the directory has revoked, and accounts that have moved meanwhile.
      if (!isDomainError(error, 'directory/key-revoked') && !isDomainError(error, 'directory/not-home')) throw error;
    });
  }
  return now;
}
