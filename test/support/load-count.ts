/** Wraps a store to observe which accounts the account log loads into memory. */
import { ACCOUNT_LOG_DB_NAMESPACES } from '../../protocol/log/namespaces.js';
import type { KeyValueStore } from '../../protocol/runtime/store/store.js';

export class AccountLoadCounter {
  /** Number of scans over the rows of all accounts. */
  passes = 0;
  private readonly loaded: string[] = [];

  readonly wrap = (store: KeyValueStore): KeyValueStore => {
    const iterate = store.iterate.bind(store);
    store.iterate = (ns, range) => {
      if (ns === ACCOUNT_LOG_DB_NAMESPACES.account) this.passes += 1;
      if (ns === ACCOUNT_LOG_DB_NAMESPACES.outline) this.loaded.push(range?.gte?.slice(0, -1) ?? '');
      return iterate(ns, range);
    };
    return store;
  };

  /** The accounts that were loaded since the last call. */
  take(): string[] {
    return this.loaded.splice(0);
  }
}
