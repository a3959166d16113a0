/** Removes a deleted user's keys, identities and histories for good. It may be repeated after a crash. */
import type { Accounts } from './accounts.js';

export interface PurgeDeps {
  accounts: Pick<Accounts, 'purge' | 'viewOf'>;
  histories: { delete(account: string, id: string, options: { purge: boolean }): Promise<unknown> };
}

/** Errors: `accounts/not-deleted`. */
export async function purgeUser({ accounts, histories }: PurgeDeps, account: string): Promise<void> {
  await accounts.purge(account);
  const kept = [...(await accounts.viewOf(account)).list('history')].filter(({ purged }) => !purged);
  for (const { id } of kept) await histories.delete(account, id, { purge: true });
}
