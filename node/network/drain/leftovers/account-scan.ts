/** Reads the accounts that may have leftovers, without evicting those of active users from the cache. */
import {
  type AccountRecordKind,
  type AccountView,
  isAccountPurged,
  isAnonymousAccount,
} from '../../../../protocol/account/records.js';
import type { AccountLog } from '../../../../protocol/log/account-log.js';
import type { AccountTotals } from '../../../../protocol/log/account-totals.js';
import { isRoleGroupQuotaLogId } from '../../../../protocol/trust/institution.js';

export type LeftoverAccountSource = Pick<AccountLog, 'census' | 'view'>;

export interface LeftoverAccountFilter {
  includes(account: string): boolean;
  /** Skips the accounts whose totals rule a leftover out. */
  has?(totals: AccountTotals): boolean;
  /** The only kinds of records that the caller reads, apart from the account's own. */
  kinds?: readonly AccountRecordKind[];
  signal: AbortSignal;
}

export async function* listLeftoverViews(
  log: LeftoverAccountSource,
  { includes, has = () => true, kinds, signal }: LeftoverAccountFilter,
): AsyncIterable<AccountView> {
  for await (const account of log.census.where(has)) {
    signal.throwIfAborted();
    if (!includes(account)) continue;
    const view = await log.view(account, { inPassing: true, ...(kinds && { kinds: ['account', ...kinds] }) });
    if (!isAccountPurged(view)) yield view;
  }
}

/** Names an account to this node's administrator. */
export function describeAccountOwner(view: Pick<AccountView, 'account' | 'get'>): string {
  if (isRoleGroupQuotaLogId(view.account)) return "an institution's library";
  const record = view.get('account', view.account);
  if (record === undefined) return `account ${view.account}`;
  return isAnonymousAccount(record) ? `visitor ${view.account}` : record.email;
}
