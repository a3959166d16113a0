/**
 * Schemas and readers for the account log's store rows. An unreadable row is reported with its folder and key, and is
 * never overwritten, since it may be the only remaining copy of a user's work.
 */

import { z } from 'zod';
import type { AccountLogEntry, AccountLogSegmentKey } from '../account/entry.js';
import type { StampedAccountRecord } from '../account/patch.js';
import { BLAKE3_BYTES } from '../runtime/blake3.js';
import { type DomainError, sanitiseForDisplay } from '../runtime/errors.js';
import type { KeyValueWriteOp } from '../runtime/store/store.js';
import { accountTotalsSchema } from './account-totals.js';
import { accountLogErrors } from './errors.js';
import { ACCOUNT_LOG_DB_NAMESPACES, getAccountRecordDbKey } from './namespaces.js';
import type { AccountRecordIndexEntry } from './record-index-entry.js';
import { decodeAccountLogEntry, versionVectorSchema } from './segment.js';

const count = z.number().int().nonnegative();
const hex16 = z.string().regex(/^[0-9a-f]{16}$/);

export const accountLogSegmentRowSchema = z.object({
  lease: z.string(),
  /** PeerId of the lease holder, which signs the segment's heads. */
  node: z.string(),
  base: versionVectorSchema,
});
export type AccountLogSegmentRow = z.output<typeof accountLogSegmentRowSchema>;

const headMark = z.object({ seq: count, bytes: count });

export const accountLogSegmentEndRowSchema = z.object({
  seq: z.number().int().positive(),
  hash: z.string().regex(/^[0-9a-f]{64}$/),
  /** The hybrid timestamp of the segment's last entry. */
  time: hex16,
  /** The total size of the segment's entries, in bytes. */
  bytes: count,
  /**
   * The newest signed head of another node's segment. `checkpoint` is the previous retained one. See account-state.ts.
   */
  head: headMark.optional(),
  checkpoint: headMark.optional(),
});
export type AccountLogSegmentEndRow = z.output<typeof accountLogSegmentEndRowSchema>;

export const accountLogSummaryRowSchema = z.object({
  reducer: z.number().int(),
  clock: hex16,
  applied: count,
  /** The time displayed instead of future timestamps. See `FutureUpdateTimeMask`. */
  substitute: count.optional(),
  /** Set if the record index is up to date. Versions without that index omit the field when they write this row. */
  outlines: z.literal(1).optional(),
  /** The account's totals. Older versions omit them. Invalid totals are ignored, since they can be recomputed. */
  tally: accountTotalsSchema.optional().catch(undefined),
});
export type AccountLogSummaryRow = z.output<typeof accountLogSummaryRowSchema>;

export const accountLogJournalRowSchema = z.object({ account: hex16, epoch: count, seq: z.number().int().positive() });
export type AccountLogJournalRow = z.output<typeof accountLogJournalRowSchema>;

export const logJournalLastPositionSchema = z.object({ last: count });

export function createJsonPutOp(ns: string, key: string, value: object): KeyValueWriteOp {
  return { ns, key, value: JSON.stringify(value) };
}

export function createRecordPutOp(account: string, record: StampedAccountRecord): KeyValueWriteOp {
  return createJsonPutOp(
    ACCOUNT_LOG_DB_NAMESPACES.record,
    getAccountRecordDbKey(account, record.kind, record.id),
    record,
  );
}

/** Parses and validates the account log's store rows. */
export class AccountLogRowParser {
  constructor(private readonly options: { folder: string }) {}

  corrupt(ns: string, key: string, reason: string, cause?: unknown): DomainError {
    return accountLogErrors('corrupt', { folder: this.options.folder, key: `${ns} ${key}`, reason }, { cause });
  }

  json<S extends z.ZodType>(schema: S, ns: string, key: string, bytes: Uint8Array): z.output<S> {
    const parsed = schema.safeParse(this.parse(ns, key, bytes));
    if (!parsed.success) throw this.corrupt(ns, key, 'it does not match its schema', parsed.error);
    return parsed.data;
  }

  /** Parses a record row. Validates without zod for speed, since a view has tens of thousands of records. */
  record(key: string, bytes: Uint8Array): StampedAccountRecord {
    const ns = ACCOUNT_LOG_DB_NAMESPACES.record;
    const value = this.parse(ns, key, bytes) as Partial<StampedAccountRecord> | null;
    const isRecord =
      isObject(value) &&
      key.endsWith(`/${value.kind}/${value.id}`) &&
      isObject(value.last) &&
      isObject(value.keys) &&
      isObject(value.once) &&
      isObject(value.best) &&
      Number.isSafeInteger(value.applied) &&
      (value.created === undefined || typeof value.created === 'string');
    if (!isRecord) throw this.corrupt(ns, key, 'it is not a valid record');
    return value as StampedAccountRecord;
  }

  /** Parses a change row of the record index, validating without zod for speed. */
  outlines(key: string, bytes: Uint8Array): [kind: string, AccountRecordIndexEntry[]][] {
    const ns = ACCOUNT_LOG_DB_NAMESPACES.outline;
    const value = this.parse(ns, key, bytes);
    const all: [string, AccountRecordIndexEntry[]][] = [];
    for (const [kind, outlines] of isObject(value) ? Object.entries(value) : [['', undefined]]) {
      if (!Array.isArray(outlines)) throw this.corrupt(ns, key, 'it is not a valid record index row');
      for (const outline of outlines) {
        if (typeof outline?.id !== 'string') throw this.corrupt(ns, key, 'it is not a valid record index row');
      }
      all.push([kind as string, outlines]);
    }
    return all;
  }

  entry(key: string, row: Uint8Array): { hash: Uint8Array; bytes: Uint8Array } {
    if (row.byteLength <= BLAKE3_BYTES) throw this.corrupt(ACCOUNT_LOG_DB_NAMESPACES.entry, key, 'it is too short');
    return { hash: row.subarray(0, BLAKE3_BYTES), bytes: row.subarray(BLAKE3_BYTES) };
  }

  decodedEntry(
    segment: AccountLogSegmentKey,
    key: string,
    row: Uint8Array,
  ): { hash: Uint8Array; entry: AccountLogEntry } {
    const { hash, bytes } = this.entry(key, row);
    try {
      return { hash, entry: decodeAccountLogEntry(segment, bytes) };
    } catch (error) {
      throw this.corrupt(ACCOUNT_LOG_DB_NAMESPACES.entry, key, sanitiseForDisplay((error as Error).message), error);
    }
  }

  private parse(ns: string, key: string, bytes: Uint8Array): unknown {
    try {
      return JSON.parse(Buffer.from(bytes.buffer, bytes.byteOffset, bytes.byteLength).toString('utf8'));
    } catch (error) {
      throw this.corrupt(ns, key, `it is not JSON: ${sanitiseForDisplay((error as Error).message)}`, error);
    }
  }
}

function isObject(value: unknown): value is { [field: string]: unknown } {
  return typeof value === 'object' && value !== null && !Array.isArray(value);
}
