/** Wraps a store to observe which accounts the account log loads into memory. */
import { LOG_NAMESPACE } from '../../protocol/log/namespaces.js';
import type { Store } from '../../protocol/runtime/store/store.js';

export class AccountLoadCounter {
  /** Number of scans over the rows of all accounts. */
  passes = 0;
  private readonly loaded: string[] = [];

  readonly wrap = (store: Store): Store => {
    const iterate = store.iterate.bind(store);
    store.iterate = (ns, range) => {
      if (ns === LOG_NAMESPACE.account) this.passes += 1;
      if (ns === LOG_NAMESPACE.outline) this.loaded.push(range?.gte?.slice(0, -1) ?? '');
      return iterate(ns, range);
    };
    return store;
  };

  /** The accounts that were loaded since the last call. */
  take(): string[] {
    return this.loaded.splice(0);
  }
}
