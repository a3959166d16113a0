/** Checks an account's disk usage against its quota. Usage is derived from the account log, not from a counter. */

import { type AccountView, isAnonymousAccount } from '../../protocol/account/records.js';
import type { AccountLog } from '../../protocol/log/account-log.js';
import { assertAccountWritable } from '../../protocol/log/draft-check.js';
import { formatGalaxySize } from '../../protocol/runtime/text/amounts.js';
import { accountErrors } from './errors.js';
import type { InstitutionRoleGroupQuotaLogs } from './institution/institutions.js';
import type { Quotas } from './quotas.js';

export class DiskQuotaChecker {
  constructor(
    private readonly deps: {
      accountLog: Pick<AccountLog, 'view'>;
      quotas: Pick<Quotas, 'limitOf'>;
      institutions: Pick<InstitutionRoleGroupQuotaLogs, 'refresh'>;
      hostedQuota: (account: string) => number | null;
    },
  ) {}

  /** Returns the account's quota in bytes, or undefined if unlimited. */
  limitOf(view: AccountView): number | undefined {
    const record = view.get('account', view.account);
    return this.limitFor(view.account, record && isAnonymousAccount(record) ? 'unregistered' : 'registered');
  }

  /** Returns the lower of the quota from the user's institution and this node's quota for hosted users. */
  limitFor(account: string, kind: 'registered' | 'unregistered'): number | undefined {
    const own = this.deps.quotas.limitOf(account, kind);
    const hosted = this.deps.hostedQuota(account) ?? undefined;
    return hosted === undefined ? own : Math.min(hosted, own ?? hosted);
  }

  /**
   * Checks the quota before an operation that uses storage. `more` is the expected size in bytes, if known.
   * @throws `accounts/over-quota`, `accounts/does-not-fit`, `log/read-only`
   */
  async requireRoom(account: string, more = 0): Promise<void> {
    await this.deps.institutions.refresh(account);
    const view = await this.deps.accountLog.view(account);
    assertAccountWritable(view);
    const limit = this.limitOf(view);
    if (limit === undefined) return;
    const { bytes } = view.usage();
    if (bytes + more <= limit && bytes < limit) return;
    if (bytes < limit) {
      const [size, free] = [formatGalaxySize(more), formatGalaxySize(limit - bytes)];
      throw accountErrors('does-not-fit', { size, free, limit: formatGalaxySize(limit) });
    }
    throw accountErrors('over-quota', { used: formatGalaxySize(bytes), limit: formatGalaxySize(limit) });
  }
}
