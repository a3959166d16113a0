/** What an account uses, and how much it may keep. Derived from its log, never counted up. */

import { type AccountView, isVisitor } from '../../protocol/account/records.js';
import type { AccountLog } from '../../protocol/log/account-log.js';
import { niceSize } from '../../protocol/runtime/text/amounts.js';
import { accountErrors } from './errors.js';
import type { Institutions } from './institution/institutions.js';
import type { Quotas } from './quotas.js';

export class Usage {
  constructor(
    private readonly deps: {
      accountLog: Pick<AccountLog, 'view'>;
      quotas: Pick<Quotas, 'limitOf'>;
      institutions?: Pick<Institutions, 'refresh'>;
      hostedQuota?: (account: string) => number | null;
    },
  ) {}

  /** Bytes that she may keep; undefined: as many as there are. */
  limitOf(view: AccountView): number | undefined {
    const record = view.get('account', view.account);
    return this.limitFor(view.account, record && isVisitor(record) ? 'unregistered' : 'registered');
  }

  /** The lower of her own institution's quota and this node's quota for hosted users. */
  limitFor(account: string, kind: 'registered' | 'unregistered'): number | undefined {
    const own = this.deps.quotas.limitOf(account, kind);
    const hosted = this.deps.hostedQuota?.(account) ?? undefined;
    return hosted === undefined ? own : Math.min(hosted, own ?? hosted);
  }

  /** Before something is begun that takes room; `more`: bytes that are known to come. Errors: `accounts/over-quota`. */
  async requireRoom(account: string, more = 0): Promise<void> {
    await this.deps.institutions?.refresh(account);
    const view = await this.deps.accountLog.view(account);
    const limit = this.limitOf(view);
    if (limit === undefined) return;
    const { bytes } = view.usage();
    if (bytes + more <= limit && bytes < limit) return;
    throw accountErrors('over-quota', { used: niceSize(bytes), limit: niceSize(limit) });
  }
}

export function usedBytes(view: AccountView): number {
  return view.usage().bytes;
}

export function usedTags(view: AccountView): string[] {
  return view.usage().tags;
}
