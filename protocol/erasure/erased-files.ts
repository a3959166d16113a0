/**
 * Stores the ids of the blobs that erased accounts referenced. A node deletes its list when it has finished. The
 * coordinator retains its list, because a restored node may hold such a blob without the log that referenced it.
 */
import { ACCOUNT_ERASURE_BLOBS_PAGE_MAX } from '../calls/erasure.js';
import type { AccountLog } from '../log/account-log.js';
import { keyRangeUnder } from '../log/namespaces.js';
import { deleteRows } from '../runtime/store/delete-rows.js';
import type { KeyValueStore, KeyValueWriteOp } from '../runtime/store/store.js';

export const ERASED_ACCOUNT_BLOBS_DB_NAMESPACE = 'erasure.file';

export class ErasedAccountBlobList {
  constructor(private readonly deps: { store: KeyValueStore; log: () => Pick<AccountLog, 'needs'> }) {}

  async add(account: string, blobs: AsyncIterable<string> | Iterable<string>): Promise<void> {
    const ops: KeyValueWriteOp[] = [];
    for await (const blob of blobs) {
      ops.push({ ns: ERASED_ACCOUNT_BLOBS_DB_NAMESPACE, key: `${account}/${blob}`, value: '' });
      if (ops.length === ACCOUNT_ERASURE_BLOBS_PAGE_MAX) await this.deps.store.commit(ops.splice(0));
    }
    await this.deps.store.commit(ops);
  }

  async *pages(account: string): AsyncIterable<string[]> {
    const page: string[] = [];
    for await (const blob of this.list(account))
      if (page.push(blob) === ACCOUNT_ERASURE_BLOBS_PAGE_MAX) yield page.splice(0);
    if (page.length > 0) yield page;
  }

  /**
   * Returns one page of an erased account's blobs that no other account's log references. A blob that another user
   * purged is left to expire with its normal grace period.
   */
  async unshared(account: string, after?: string): Promise<string[]> {
    const page: string[] = [];
    for await (const blob of this.list(account, after)) {
      const { neededBy, endedAt, intermediates } = await this.deps.log().needs.of(blob);
      const isUnshared = neededBy.size === 0 && endedAt === undefined && intermediates === undefined;
      if (isUnshared && page.push(blob) === ACCOUNT_ERASURE_BLOBS_PAGE_MAX) break;
    }
    return page;
  }

  drop(account: string): Promise<void> {
    return deleteRows(this.deps.store, ERASED_ACCOUNT_BLOBS_DB_NAMESPACE, keyRangeUnder(account));
  }

  private async *list(account: string, after = ''): AsyncIterable<string> {
    const { gte: prefix, lt } = keyRangeUnder(account);
    for await (const [key] of this.deps.store.iterate(ERASED_ACCOUNT_BLOBS_DB_NAMESPACE, { gt: prefix + after, lt }))
      yield key.slice(prefix.length);
  }
}
