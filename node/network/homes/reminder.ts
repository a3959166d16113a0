/**
 * A coordinator that was restored from a backup does not know what it granted since. Every node tells it, after its welcome:
 * the accounts at home here by a lease that the directory does not list, and where those went that it still lists here. In a new
 * term of the coordinator's also the names, passwords and keys of all the others, because these may have changed.
 */

import { keyHashesOf } from '../../../protocol/account/records.js';
import type { AccountLog } from '../../../protocol/log/account-log.js';
import { describeError, isDomainError } from '../../../protocol/runtime/errors.js';
import type { Logger } from '../../../protocol/runtime/logging/logger.js';
import type { Directory, DirectoryAccount } from '../../accounts/directory.js';
import type { HeldLeases } from '../../accounts/held-leases.js';

export interface ReminderDeps {
  /** PeerId of this node. */
  self: string;
  leases: Pick<HeldLeases, 'accounts' | 'current' | 'movedTo'>;
  log: Pick<AccountLog, 'view'>;
  directory: Pick<Directory, 'putKey'> & {
    restore(account: {
      account: string;
      email: string;
      username: string;
      passwordHash: string;
      lease: string;
    }): Promise<DirectoryAccount>;
    wentOn(account: string, to: { epoch: number; home: string }): Promise<void>;
  };
  logger: Logger;
}

/** In a new term the node is not registered until it has told all its accounts, and each costs several round trips. */
const REMINDERS_AT_ONCE = 8;

type Listed = Map<string, { epoch: number; token: string }>;

/** `listed`: leases by the directory's word; brought in line with what it learns here. */
export async function remindDirectory(deps: ReminderDeps, listed: Listed, isNewTerm: boolean): Promise<void> {
  const { leases, directory } = deps;
  for (const [account, { epoch }] of [...listed]) {
    const moved = leases.movedTo(account);
    if (moved === undefined || moved.epoch <= epoch) continue;
    await directory.wentOn(account, moved);
    listed.delete(account);
  }
  const remindOf = async (account: string) => {
    const lease = leases.current(account);
    if (lease === undefined || lease.epoch === 0) return;
    const isKnown = (listed.get(account)?.epoch ?? -1) >= lease.epoch;
    if (isKnown && !isNewTerm) return;
    try {
      const now = await remind(deps, account, lease.token);
      const { epoch, token } = lease;
      if (now?.home === deps.self && now.epoch === epoch) listed.set(account, { epoch, token });
    } catch (error) {
      if (!isDomainError(error) || error.code === 'directory/away') throw error;
      deps.logger.warn(
        { account, reason: describeError(error) },
        'the restored directory does not take an account back',
      );
    }
  };
  const accounts = [...leases.accounts()];
  const atOnce = isNewTerm ? REMINDERS_AT_ONCE : 1;
  for (let from = 0; from < accounts.length; from += atOnce) {
    const results = await Promise.allSettled(accounts.slice(from, from + atOnce).map(remindOf));
    for (const result of results) if (result.status === 'rejected') throw result.reason;
  }
}

/** For an account whose log was still to be brought here when the directory was told of the others. */
export async function remindAfterArrival(
  deps: ReminderDeps,
  account: string,
  lease: string,
  arrived: Promise<void>,
): Promise<void> {
  try {
    await arrived;
    await remind(deps, account, lease);
  } catch (error) {
    deps.logger.warn({ account, reason: describeError(error) }, 'the restored directory was not told of an account');
  }
}

async function remind(
  { log, directory }: ReminderDeps,
  account: string,
  lease: string,
): Promise<DirectoryAccount | undefined> {
  const view = await log.view(account, { inPassing: true });
  const record = view.get('account', account);
  // Its log is on its way here.
  if (record === undefined) return undefined;
  const { email, username, passwordHash } = record;
  const now = await directory.restore({ account, email, username, passwordHash, lease });
  for (const { hash, revoked } of keyHashesOf(view)) {
    await directory.putKey({ account, hash, revoked, isReminder: true }).catch((error: unknown) => {
      // Taken back there, which wins; or at home elsewhere by now.
      if (!isDomainError(error, 'directory/key-revoked') && !isDomainError(error, 'directory/not-home')) throw error;
    });
  }
  return now;
}
