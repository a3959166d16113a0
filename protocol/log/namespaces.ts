/**
 * Every namespace of the store that the account log writes, and the keys in it. `also` operations of an append may not
 * write to them.
 *
 * | namespace       | key                          | value                                                     |
 * |-----------------|------------------------------|-----------------------------------------------------------|
 * | log.segment     | account/epoch/writer         | JSON: lease, node, base. Written once                     |
 * | log.position    | account/epoch/writer         | JSON: seq, hash, time, and where its signed heads are      |
 * | log.entry       | account/epoch/writer/seq     | 32 bytes chain hash, then the entry's bytes               |
 * | log.head        | account/epoch/writer/seq     | signed head of a segment that another node wrote          |
 * | log.record      | account/kind/id              | JSON: the merged record with its stamps                   |
 * | log.outline     | account/number               | JSON: recently changed record summaries                   |
 * |                 | account/kind/position        | a page of record summaries; see record-index-rows.ts      |
 * | log.changed     | account/kind/id              | when anything in a history or a collection last changed   |
 * |                 | account/rebuild/…            | the rows of an unfinished rebuild; see rebuild-rows.ts    |
 * | log.account     | account                      | JSON: reducer version, clock, last apply time, totals     |
 * | log.journal     | writer/position              | JSON: account, epoch, seq                                 |
 * | log.writer      | writer                       | JSON: last position                                       |
 * | log.owner       | id                           | the account that owns a shareable record                  |
 * | log.listed      | audience/kind/id             | the owning account; see `listedFor` of a record kind      |
 * | log.blob        | blob/account/kind/id         | empty while referenced, else when the reference ended     |
 *
 * Numbers in keys are decimal with 16 digits, so that keys sort as numbers do.
 */
import { type AccountLogSegmentKey, formatSegmentKey } from '../account/entry.js';

export const ACCOUNT_LOG_DB_NAMESPACES = {
  segment: 'log.segment',
  position: 'log.position',
  entry: 'log.entry',
  head: 'log.head',
  record: 'log.record',
  outline: 'log.outline',
  changed: 'log.changed',
  account: 'log.account',
  journal: 'log.journal',
  writer: 'log.writer',
  owner: 'log.owner',
  listed: 'log.listed',
  blob: 'log.blob',
} as const;

export const ACCOUNT_LOG_DB_NAMESPACE_SET: ReadonlySet<string> = new Set(Object.values(ACCOUNT_LOG_DB_NAMESPACES));

export function toSortableKey(value: number): string {
  return String(value).padStart(16, '0');
}

export function getAccountLogEntryDbKey(segment: string, seq: number): string {
  return `${segment}/${toSortableKey(seq)}`;
}

export function getAccountRecordDbKey(account: string, kind: string, id: string): string {
  return `${account}/${kind}/${id}`;
}

/** Returns the range of all keys that start with `parent/`. */
export function keyRangeUnder(parent: string): { gte: string; lt: string } {
  return { gte: `${parent}/`, lt: `${parent}0` };
}

/** Parses the output of `formatSegmentKey`. Returns undefined for any other text. */
export function parseSegmentKey(text: string): AccountLogSegmentKey | undefined {
  const match = /^([0-9a-f]{16})\/(\d{16})\/([0-9a-f]{16})$/.exec(text);
  if (!match) return undefined;
  const key: AccountLogSegmentKey = {
    account: match[1] as string,
    epoch: Number(match[2]),
    writer: match[3] as string,
  };
  return formatSegmentKey(key) === text ? key : undefined;
}
