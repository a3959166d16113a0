/**
 * Indexes of shareable records: the owner of each id, and the records shared with each account or published. The rows
 * are written in the same batch as the record, so lookups need not load unrelated accounts.
 */

import {
  type AccountLogRecordBase,
  type AccountRecordKindDefinition,
  LIMITED_RECORDS_INDEX_KEY,
  PUBLISHED_RECORDS_INDEX_KEY,
} from '../account/kind.js';
import { type AccountRecordKind, getAccountRecordKindDefinition } from '../account/kinds.js';
import type { StampedAccountRecord } from '../account/patch.js';
import type { KeyValueStore, KeyValueWriteOp } from '../runtime/store/store.js';
import type { OutdatedAccountViewRebuilder } from './account-rebuilder.js';
import { toPlainRecord } from './merge.js';
import { ACCOUNT_LOG_DB_NAMESPACES, keyRangeUnder } from './namespaces.js';

export interface UserSharedItemRef {
  kind: AccountRecordKind;
  id: string;
  account: string;
}

/** Returns the updates to the owner and sharing indexes for a changed record. */
export function createSharingIndexOps(
  account: string,
  before: StampedAccountRecord | undefined,
  after: StampedAccountRecord | undefined,
): KeyValueWriteOp[] {
  const record = after ?? before;
  const definition = record && getAccountRecordKindDefinition(record.kind);
  if (!record || !definition?.isShareable) return [];
  const ops: KeyValueWriteOp[] = [];
  if (after?.created !== undefined && before?.created === undefined) {
    ops.push({ ns: ACCOUNT_LOG_DB_NAMESPACES.owner, key: record.id, value: account });
  }
  const [old, now] = [listedFor(definition, before), listedFor(definition, after)];
  const key = (name: string) => `${name}/${record.kind}/${record.id}`;
  for (const name of now)
    if (!old.has(name)) ops.push({ ns: ACCOUNT_LOG_DB_NAMESPACES.listed, key: key(name), value: account });
  for (const name of old)
    if (!now.has(name)) ops.push({ ns: ACCOUNT_LOG_DB_NAMESPACES.listed, key: key(name), delete: true });
  return ops;
}

/** Queries the owner and sharing indexes. */
export class OwnerAndSharingIndex {
  constructor(
    private readonly deps: { store: Pick<KeyValueStore, 'get' | 'iterate'>; refolding: OutdatedAccountViewRebuilder },
  ) {}

  async ownerOf(id: string): Promise<string | undefined> {
    // A record's owner never changes, so an existing index row is valid. Wait for outdated accounts to be reindexed
    // only if the row is missing.
    const known = await this.deps.store.get(ACCOUNT_LOG_DB_NAMESPACES.owner, id);
    if (known !== undefined) return decodeText(known);
    await this.deps.refolding.whenDone();
    return decodeText(await this.deps.store.get(ACCOUNT_LOG_DB_NAMESPACES.owner, id));
  }

  async *listedFor(audience: string, kind: AccountRecordKind, after?: string): AsyncIterable<UserSharedItemRef> {
    await this.deps.refolding.whenDone();
    const range = keyRangeUnder(`${audience}/${kind}`);
    const rest = after ? { gt: range.gte + after, lt: range.lt } : range;
    for await (const [key, account] of this.deps.store.iterate(ACCOUNT_LOG_DB_NAMESPACES.listed, rest)) {
      yield { kind, id: key.slice(range.gte.length), account: decodeText(account) ?? '' };
    }
    if (audience === PUBLISHED_RECORDS_INDEX_KEY && after === undefined)
      yield* this.listedFor(LIMITED_RECORDS_INDEX_KEY, kind);
  }
}

function decodeText(bytes: Uint8Array | undefined): string | undefined {
  return bytes && Buffer.from(bytes).toString('latin1');
}

function listedFor(
  definition: AccountRecordKindDefinition<AccountLogRecordBase>,
  record: StampedAccountRecord | undefined,
): ReadonlySet<string> {
  if (definition.listedFor === undefined || record?.created === undefined) return new Set();
  return new Set(definition.listedFor(toPlainRecord(record) as unknown as AccountLogRecordBase));
}
