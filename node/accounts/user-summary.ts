/** Per-user storage summaries for the admin commands and page, covering the institution's users and hosted users. */
import {
  type AccountRecord,
  type AccountView,
  isAnonymousAccount,
  listUnpurged,
} from '../../protocol/account/records.js';
import type { Accounts } from './accounts.js';

export interface UserStorageSummary {
  id: string;
  email: string;
  username: string;
  /** State of the account. Galaxy's API calls a disabled user "deleted", and a deleted one "purged". */
  state: 'active' | 'disabled' | 'deleted';
  admin: boolean;
  createdAt: number;
  bytes: number;
  /** The user's quota in bytes, or null if unlimited. */
  quotaBytes: number | null;
  histories: number;
  /** Number of waiting or running jobs. */
  openJobs: number;
}

type Source = Pick<Accounts, 'isAdmin' | 'usage'>;

/** Summarises one user's storage and jobs. Returns undefined for an anonymous account. */
export function summarizeUserStorage(accounts: Source, view: AccountView): UserStorageSummary | undefined {
  const record = view.get('account', view.account);
  if (record === undefined || isAnonymousAccount(record)) return undefined;
  return summary(accounts, record, {
    bytes: view.usage().bytes,
    histories: [...listUnpurged(view, 'history')].length,
    openJobs: view.openJobs().length,
  });
}

/** Summarises all users, largest storage use first. Reads two rows per account, so do not poll it. */
export async function listUserStorageSummaries(
  accounts: Source & Pick<Accounts, 'homed' | 'remote'>,
): Promise<UserStorageSummary[]> {
  const users: UserStorageSummary[] = [];
  for await (const { record, tally } of accounts.homed.users(await accounts.remote.fetchAll())) {
    const user =
      tally?.bytes === undefined
        ? summarizeUserStorage(accounts, await accounts.homed.view(record.id))
        : summary(accounts, record, { ...tally, bytes: tally.bytes });
    if (user !== undefined) users.push(user);
  }
  return users.sort((a, b) => b.bytes - a.bytes || (a.email < b.email ? -1 : 1));
}

function summary(
  accounts: Source,
  { id, email, username, createdAt, deleted, purged }: AccountRecord,
  { bytes, histories, openJobs }: Pick<UserStorageSummary, 'bytes' | 'histories' | 'openJobs'>,
): UserStorageSummary {
  const living = deleted ? 'disabled' : 'active';
  return {
    id,
    email,
    username,
    createdAt,
    state: purged ? 'deleted' : living,
    admin: accounts.isAdmin(id),
    bytes,
    quotaBytes: accounts.usage.limitFor(id, 'registered') ?? null,
    histories,
    openJobs,
  };
}
