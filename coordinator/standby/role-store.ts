/** One role's use of the process's store. */

import type { Cancel } from '../../protocol/runtime/clock.js';
import type { Store, StoreOp } from '../../protocol/runtime/store/store.js';
import { storeErrors } from '../../protocol/runtime/store/store-errors.js';

/**
 * `onSaved` is called with each batch before its writer continues. `close` leaves the store open, but drops the role's listeners
 * and refuses its further writes, which would damage the next role's data.
 */
export function storeForRole(store: Store, folder: string, onSaved: (ops: readonly StoreOp[]) => void): Store {
  const releases: Cancel[] = [];
  const kept = (release: Cancel) => {
    releases.push(release);
    return release;
  };
  const onBatch = store.onBatch?.bind(store);
  let isClosed = false;
  return {
    get: (ns, key) => store.get(ns, key),
    getSync: (ns, key) => store.getSync(ns, key),
    iterate: (ns, range) => store.iterate(ns, range),
    async commit(ops) {
      if (isClosed && ops.length > 0) throw storeErrors('failed', { folder, reason: 'it is closed' });
      await store.commit(ops);
      onSaved(ops);
    },
    onFailure: (listener) => kept(store.onFailure(listener)),
    onBatch: onBatch && ((listener) => kept(onBatch(listener))),
    snapshot: store.snapshot?.bind(store),
    compact: store.compact?.bind(store),
    async close() {
      isClosed = true;
      for (const release of releases.splice(0)) release();
    },
  };
}
