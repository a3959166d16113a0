/** Exports that only programs written against earlier releases use. No source file imports this one. */

import type { AccountRecordKind } from '../protocol/account/records.js';
import { SHARING_OWNERS_LISTED_MAX } from '../protocol/calls/directory.js';
import type { AccountLog } from '../protocol/log/account-log.js';
import { readOwnerPage } from '../protocol/log/owner-pages.js';
import { KeyedMutex } from '../protocol/runtime/waiting/keyed-mutex.js';

/** The earlier name of `KeyedMutex`, whose `take` was called `hold`. */
export class Locks extends KeyedMutex {
  hold<T>(names: readonly string[], work: () => Promise<T>): Promise<T> {
    return this.take(names, work);
  }
}

/** Returns the first page of the accounts that share items of these kinds with `whom`. */
export async function listOwnersSharingWith(
  log: Pick<AccountLog, 'listedFor'>,
  whom: string,
  kinds: readonly AccountRecordKind[],
): Promise<string[]> {
  // Without a cursor, the log also lists what is published to a limited audience.
  const whole: typeof log = { listedFor: (audience, kind) => log.listedFor(audience, kind) };
  const sections = kinds.map((kind) => [whom, kind] as const);
  return (await readOwnerPage(whole, sections, SHARING_OWNERS_LISTED_MAX)).owners;
}
