/**
 * The rows of an unfinished rebuild (view-rebuild.ts), under `account/rebuild/`:
 *
 * | key            | value                                                                       |
 * |----------------|-----------------------------------------------------------------------------|
 * | checkpoint     | JSON: how far the rebuild has come                                          |
 * | order/number   | JSON: the `kind/id` of records, in the order in which the log first has them |
 * | record/kind/id | the rebuilt record; `same` if it equals the stored one; `none` to remove it  |
 *
 * They are in the namespace of change times, where older releases never read them. Those releases do delete them when
 * they rebuild or erase the account, which they would not do in a namespace that they do not know.
 */
import { z } from 'zod';
import type { StampedAccountRecord } from '../account/patch.js';
import { LruCache } from '../runtime/lru-cache.js';
import { type KeyValueWriteOp, parseStoredJson } from '../runtime/store/store.js';
import { accountTotalsSchema } from './account-totals.js';
import { ACCOUNT_LOG_DB_NAMESPACES, keyRangeUnder, toSortableKey } from './namespaces.js';
import type { RebuildWriteBuffer } from './rebuild-buffer.js';
import { type AccountLogRowParser, createJsonPutOp } from './rows.js';

const NS = ACCOUNT_LOG_DB_NAMESPACES.changed;
const SAME = 'same';
const NONE = 'none';
/** Matches the `applied` field of a record row. Only the creation stamp can follow it. */
const APPLIED_FIELD = /"applied":\d+(?=(?:,"created":"\w+")?\}$)/;

const count = z.number().int().nonnegative();

export const REBUILD_STEPS = ['clear', 'replay', 'survey', 'switch', 'index', 'tidy'] as const;

const checkpointSchema = z.object({
  /** Identifies the reducer version, the log and the account's row. If any has changed, the rebuild starts again. */
  basis: z.string(),
  step: z.enum(REBUILD_STEPS),
  /** The number of replayed entries, and the highest time among them. */
  entries: count,
  clock: z.string(),
  records: count,
  datasets: count,
  /** The number of stored records that were replaced or removed, and the change time that they get. */
  changes: count,
  applied: count,
  tally: accountTotalsSchema.optional(),
});
export type RebuildCheckpoint = z.output<typeof checkpointSchema>;

/** Reads and writes one account's rebuild rows. Records are named by `kind/id`. */
export class RebuildRows {
  readonly prefix: string;

  constructor(
    private readonly deps: { buffer: RebuildWriteBuffer; rows: AccountLogRowParser },
    readonly account: string,
  ) {
    this.prefix = `${account}/rebuild`;
  }

  /** Returns undefined if there is none, or if another version wrote it. */
  readCheckpoint(): RebuildCheckpoint | undefined {
    const bytes = this.deps.buffer.getSync(NS, `${this.prefix}/checkpoint`);
    return checkpointSchema.safeParse(parseStoredJson(bytes)).data;
  }

  putCheckpoint(checkpoint: RebuildCheckpoint | undefined): void {
    const key = `${this.prefix}/checkpoint`;
    this.put(checkpoint ? createJsonPutOp(NS, key, checkpoint) : { ns: NS, key, delete: true });
  }

  putOrder(position: number, names: readonly string[]): void {
    this.put(createJsonPutOp(NS, `${this.prefix}/order/${toSortableKey(position)}`, names));
  }

  async *listOrder(): AsyncIterable<string[]> {
    for await (const [key, bytes] of this.deps.buffer.iterate(NS, keyRangeUnder(`${this.prefix}/order`)))
      yield this.deps.rows.json(z.array(z.string()), NS, key, bytes);
  }

  /** Reads the record that is in the account's ordinary rows. */
  readStored(name: string): StampedAccountRecord | undefined {
    const key = `${this.account}/${name}`;
    const bytes = this.deps.buffer.getSync(ACCOUNT_LOG_DB_NAMESPACES.record, key);
    return bytes && this.deps.rows.record(key, bytes);
  }

  hasStaged(name: string): boolean {
    return this.deps.buffer.getSync(NS, this.getStagedKey(name)) !== undefined;
  }

  /** Reads a rebuilt record. `readStored` supplies one that is unchanged, and may cache it. */
  readStaged(name: string, readStored = () => this.readStored(name)): StampedAccountRecord | undefined {
    const key = this.getStagedKey(name);
    const bytes = this.deps.buffer.getSync(NS, key);
    if (bytes === undefined) return undefined;
    if (bytes.length > SAME.length) return this.deps.rows.record(key, bytes);
    return toText(bytes) === SAME ? readStored() : undefined;
  }

  /** Stages a rebuilt record, or the removal of a stored one. Few records change, so most need hardly any space. */
  stage(name: string, record: StampedAccountRecord | undefined): void {
    const text = record ? JSON.stringify({ ...record, applied: 0 }) : NONE;
    const stored = record && this.deps.buffer.getSync(ACCOUNT_LOG_DB_NAMESPACES.record, `${this.account}/${name}`);
    const isSame = stored !== undefined && toText(stored).replace(APPLIED_FIELD, '"applied":0') === text;
    this.put({ ns: NS, key: this.getStagedKey(name), value: isSame ? SAME : text });
  }

  unstage(name: string): void {
    this.put({ ns: NS, key: this.getStagedKey(name), delete: true });
  }

  /** Lists the staged records by kind, and then by id. */
  async *listStaged(): AsyncIterable<string> {
    const range = keyRangeUnder(`${this.prefix}/record`);
    for await (const [key] of this.deps.buffer.iterate(NS, range)) yield key.slice(range.gte.length);
  }

  private getStagedKey(name: string): string {
    return `${this.prefix}/record/${name}`;
  }

  private put(op: KeyValueWriteOp): void {
    this.deps.buffer.add([op]);
  }
}

function toText(bytes: Uint8Array): string {
  return Buffer.from(bytes.buffer, bytes.byteOffset, bytes.byteLength).toString('utf8');
}

/** Number of records that a `RecentRecords` holds. The outputs of a job are next to it, and to each other. */
const RECENT_RECORDS_MAX = 16;

/** Caches the last few records that were read. */
export class RecentRecords {
  private readonly records = new LruCache<string, { record: StampedAccountRecord | undefined }>(RECENT_RECORDS_MAX);

  constructor(
    readonly account: string,
    private readonly read: (name: string) => StampedAccountRecord | undefined,
  ) {}

  get(name: string): StampedAccountRecord | undefined {
    return this.records.getOrMake(name, () => ({ record: this.read(name) })).record;
  }

  storedOf(kind: string, id: string): StampedAccountRecord | undefined {
    return this.get(`${kind}/${id}`);
  }
}
