/** Remembers the downloads that users have prepared of their own histories and runs. After a restart, they ask again. */
import { LruCache } from '../../../protocol/runtime/lru-cache.js';

export interface PreparedDownload {
  /** The id under which it is sent. Equal requests have the same one. */
  id: string;
  /** The history or invocation. */
  item: string;
  createdAt: number;
}

const ACCOUNTS_MAX = 1000;
const DOWNLOADS_PER_ACCOUNT_MAX = 20;

export class RecentDownloads {
  private readonly byAccount = new LruCache<string, PreparedDownload[]>(ACCOUNTS_MAX);

  add(account: string, download: PreparedDownload): void {
    this.byAccount.set(account, [...this.list(account), download].slice(-DOWNLOADS_PER_ACCOUNT_MAX));
  }

  /** Returns the oldest first. */
  list(account: string): readonly PreparedDownload[] {
    return this.byAccount.get(account) ?? [];
  }
}
