import { SHAREABLE_ITEM_KINDS } from '../../../protocol/account/records.js';
import type { AccountLog, AccountLogWriteLeaseSource } from '../../../protocol/log/account-log.js';

/** Removes an erased account from the sharing lists of the items that this node's users own. */
export async function removeErasedAccountFromShares(
  { log, leases }: { log: Pick<AccountLog, 'listedFor' | 'append'>; leases: AccountLogWriteLeaseSource },
  erased: string,
): Promise<void> {
  for (const kind of SHAREABLE_ITEM_KINDS) {
    for await (const { id, account } of log.listedFor(erased, kind)) {
      if (leases.current(account) === undefined) continue;
      const draft = { type: `${kind}.shared`, payload: { id, with: { [erased]: null } } };
      await log.append(account, () => [draft], { ignoresReadOnly: true });
    }
  }
}
