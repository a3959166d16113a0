import type { KeyValueStore, KeyValueWriteOp, StoreKeyRange } from './store.js';

const ROWS_PER_BATCH = 1000;

/** Deletes the matching rows of a range. It writes several batches, so the caller must repeat it after a crash. */
export async function deleteRows(
  store: Pick<KeyValueStore, 'iterate' | 'commit'>,
  ns: string,
  range: StoreKeyRange,
  matches?: (key: string, value: string) => boolean,
): Promise<void> {
  const ops: KeyValueWriteOp[] = [];
  for await (const [key, value] of store.iterate(ns, range)) {
    if (matches && !matches(key, Buffer.from(value).toString('utf8'))) continue;
    if (ops.push({ ns, key, delete: true }) === ROWS_PER_BATCH) await store.commit(ops.splice(0));
  }
  await store.commit(ops);
}

/** Returns the range of the key `id` and all keys under `id/`. All ids in the namespace must have the same length. */
export function keyRangeForId(id: string): StoreKeyRange {
  return { gte: id, lt: `${id}0` };
}
