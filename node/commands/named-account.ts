/** Finds the account for which a workflow command runs, also while the coordinator is down. */
import { isDomainError } from '../../protocol/runtime/errors.js';
import type { Accounts } from '../accounts/accounts.js';

export type NamedAccountSource = Pick<Accounts, 'byLogin' | 'heldByLogin'>;

/** @throws `directory/away` if the account is not on this node either */
export async function findNamedAccount(accounts: NamedAccountSource, login: string): Promise<string | undefined> {
  try {
    return (await accounts.byLogin(login))?.account;
  } catch (error) {
    const held = isDomainError(error, 'directory/away') ? await accounts.heldByLogin(login) : undefined;
    if (held === undefined) throw error;
    return held;
  }
}
