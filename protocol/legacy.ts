/** Exports that only programs written against earlier releases use. No source file imports this one. */
import { ACCOUNT_LOG_DB_NAMESPACES, keyRangeUnder } from './log/namespaces.js';
import type { KeyValueStore, KeyValueWriteOp } from './runtime/store/store.js';

/** Returns the operations that delete an account's record index. */
export async function createRecordIndexDeletionOps(
  store: Pick<KeyValueStore, 'iterate'>,
  account: string,
): Promise<KeyValueWriteOp[]> {
  const ops: KeyValueWriteOp[] = [];
  for (const ns of [ACCOUNT_LOG_DB_NAMESPACES.outline, ACCOUNT_LOG_DB_NAMESPACES.changed]) {
    for await (const [key] of store.iterate(ns, keyRangeUnder(account))) ops.push({ ns, key, delete: true });
  }
  return ops;
}
