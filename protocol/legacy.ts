/** Exports that only programs written against earlier releases use. No source file imports this one. */
import { createUnreadBlobRow, rebuildRecordBlobRows } from './log/blob-needs.js';
import { ACCOUNT_LOG_DB_NAMESPACES, keyRangeUnder } from './log/namespaces.js';
import type { MaterialisedAccountView } from './log/view.js';
import type { KeyValueStore, KeyValueWriteOp } from './runtime/store/store.js';

/** Returns all blob reference rows of an account whose records were rebuilt. Both views must be entirely in memory. */
export function rebuildBlobReferenceRows(
  before: MaterialisedAccountView,
  after: MaterialisedAccountView,
  unread: Iterable<string>,
  at: number,
): KeyValueWriteOp[] {
  const names = new Set([...before.stored(), ...after.stored()].map(({ kind, id }) => `${kind}/${id}`));
  return [
    ...[...names].flatMap((name) => rebuildRecordBlobRows(before, after, name, at)),
    ...Array.from(unread, (blob) => createUnreadBlobRow(after.account, blob)),
  ];
}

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
