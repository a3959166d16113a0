/** The directory's index from the SHA-256 of an API key to its account. */
import type { z } from 'zod';
import { accountDirectoryErrors } from '../../protocol/calls/directory-errors.js';
import { deleteRows } from '../../protocol/runtime/store/delete-rows.js';
import { type KeyValueStore, parseStoredJson } from '../../protocol/runtime/store/store.js';
import { KeyedMutex } from '../../protocol/runtime/waiting/keyed-mutex.js';
import { COORDINATOR_STORE_NAMESPACES } from '../namespaces.js';
import { accountDirectoryApiKeySchema, readDirectoryRow } from './account-rows.js';

export class ApiKeyIndex {
  private readonly locks = new KeyedMutex();

  constructor(private readonly store: KeyValueStore) {}

  async get(hash: string): Promise<z.output<typeof accountDirectoryApiKeySchema> | undefined> {
    const found = parseStoredJson<unknown>(await readDirectoryRow(this.store, COORDINATOR_STORE_NAMESPACES.keys, hash));
    return found === undefined ? undefined : accountDirectoryApiKeySchema.parse(found);
  }

  /** @throws `directory/key-revoked` if the key is revoked or belongs to another account */
  put(key: { account: string; hash: string; revoked: boolean }): Promise<void> {
    return this.locks.take(key.hash, async () => {
      const before = await this.get(key.hash);
      if (before !== undefined && before.account !== key.account) throw accountDirectoryErrors('key-revoked');
      if (before?.revoked && !key.revoked) throw accountDirectoryErrors('key-revoked');
      if (before?.revoked === key.revoked) return;
      const value = JSON.stringify({ account: key.account, revoked: key.revoked });
      await this.store.commit([{ ns: COORDINATOR_STORE_NAMESPACES.keys, key: key.hash, value }]);
    });
  }

  async erase(account: string): Promise<void> {
    await deleteRows(this.store, COORDINATOR_STORE_NAMESPACES.keys, {}, (_hash, value) =>
      value.includes(`"${account}"`),
    );
  }
}
