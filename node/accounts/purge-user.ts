/** Permanently removes a deleted user's keys, identities and histories. Safe to repeat after a crash. */
import { listUnpurged } from '../../protocol/account/records.js';
import type { Accounts } from './accounts.js';

export interface PurgeUserDeps {
  accounts: Pick<Accounts, 'purge' | 'viewOf'>;
  histories: { delete(account: string, id: string, options: { purge: boolean }): Promise<unknown> };
}

/**
 * Purges a deleted account and all its histories.
 * @throws `accounts/not-deleted`
 */
export async function purgeUser({ accounts, histories }: PurgeUserDeps, account: string): Promise<void> {
  await accounts.purge(account);
  const remaining = [...listUnpurged(await accounts.viewOf(account), 'history')];
  for (const { id } of remaining) await histories.delete(account, id, { purge: true });
}
