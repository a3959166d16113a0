/**
 * Stores deposits: the encrypted directory changes that a member holds for the coordinator while its standby is
 * offline.
 */

import type { EncryptedAccountDirectoryChange } from '../../protocol/calls/standby.js';
import { standbyErrors } from '../../protocol/calls/standby.js';
import { toSortableKey } from '../../protocol/log/namespaces.js';
import { deleteRows } from '../../protocol/runtime/store/delete-rows.js';
import type { KeyValueStore } from '../../protocol/runtime/store/store.js';
import { NODE_DATABASE_NAMESPACES } from '../namespaces.js';

const NS = NODE_DATABASE_NAMESPACES.deposits;
const CHARS_MAX = 128 * 2 ** 20;

/** The encrypted directory changes stored for an offline standby. Not safe for concurrent calls. */
export class OfflineStandbyChangeBuffer {
  private chars = 0;

  constructor(private readonly store: KeyValueStore) {}

  async start(): Promise<void> {
    this.chars = 0;
    for await (const { sealed } of this.after(0)) this.chars += sealed.length;
  }

  /**
   * Stores one encrypted directory change.
   * @throws `standby/deposits-full`
   */
  async put({ number, sealed }: EncryptedAccountDirectoryChange): Promise<void> {
    if (this.chars + sealed.length > CHARS_MAX) throw standbyErrors('deposits-full');
    await this.store.commit([{ ns: NS, key: toSortableKey(number), value: sealed }]);
    this.chars += sealed.length;
  }

  async *after(number: number): AsyncIterable<EncryptedAccountDirectoryChange> {
    for await (const [key, value] of this.store.iterate(NS, { gt: toSortableKey(number) })) {
      yield { number: Number(key), sealed: Buffer.from(value).toString('utf8') };
    }
  }

  async release(through: number): Promise<void> {
    await deleteRows(this.store, NS, { lte: toSortableKey(through) });
    await this.start();
  }
}
