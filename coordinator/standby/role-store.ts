/** A wrapper that scopes the shared store to one coordinator role (active or standby). */

import type { Cancel } from '../../protocol/runtime/clock.js';
import type { KeyValueStore, KeyValueWriteOp } from '../../protocol/runtime/store/store.js';
import { keyValueStoreErrors } from '../../protocol/runtime/store/store-errors.js';

/**
 * Wraps the store for one role. `onSaved` runs after each commit, before the writer continues. `close` leaves the store
 * open, but removes the role's listeners and rejects its later writes, which could corrupt the next role's data.
 */
export function wrapStoreForActiveOrStandbyRole(
  store: KeyValueStore,
  folder: string,
  onSaved: (ops: readonly KeyValueWriteOp[]) => void,
): KeyValueStore {
  const releases: Cancel[] = [];
  const track = (release: Cancel) => {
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
      if (isClosed && ops.length > 0) throw keyValueStoreErrors('failed', { folder, reason: 'it is closed' });
      await store.commit(ops);
      onSaved(ops);
    },
    onFailure: (listener) => track(store.onFailure(listener)),
    onBatch: onBatch && ((listener) => track(onBatch(listener))),
    snapshot: store.snapshot?.bind(store),
    compact: store.compact?.bind(store),
    share: store.share?.bind(store),
    async close() {
      isClosed = true;
      for (const release of releases.splice(0)) release();
    },
  };
}
