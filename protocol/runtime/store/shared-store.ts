/** Opens a store that a worker thread can read too. See store-thread.ts. */
import { assertStoreIntact, openLevel } from './level-db.js';
import {
  type KeyValueStore,
  type KeyValueStoreDeps,
  type KeyValueStoreFactory,
  LevelStore,
  openStore,
} from './store.js';

/** Opens a store with `share`. Unlike `openStore`, it does not reject a second opening within this process. */
export async function openSharedStore(folder: string, deps: Partial<KeyValueStoreDeps> = {}): Promise<KeyValueStore> {
  const store = (await openStore(folder, { openDb: () => openLevel(folder, 'owner'), ...deps })) as LevelStore;
  return Object.assign(store, { share: store.attachReaderThread });
}

export const sharedStoreFactory: KeyValueStoreFactory = {
  refuseDamaged: assertStoreIntact,
  open: (folder, clock) => openSharedStore(folder, { clock }),
};

/** Opens a shared store for reading, on the thread that was started by its `share`. */
export async function openSharedStoreReader(
  folder: string,
): Promise<Pick<KeyValueStore, 'get' | 'getSync' | 'iterate' | 'close'>> {
  const db = await openLevel(folder, 'reader');
  const rejectReopening = () => Promise.reject(new Error('only the owner of a store reopens it'));
  const store = new LevelStore(folder, { openDb: rejectReopening, tryDisk: rejectReopening, clock: undefined }, db);
  return {
    // A blocking read costs a fraction of one in the thread pool, and delays no user on a worker thread.
    get: async (ns, key) => store.getSync(ns, key),
    getSync: (ns, key) => store.getSync(ns, key),
    iterate: (ns, range) => store.iterate(ns, range),
    close: () => db.close(),
  };
}
