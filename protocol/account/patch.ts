/**
 * Conflict-free merging: each entry becomes patches, which merge into records. Merging is commutative, associative and
 * idempotent, so reordered or duplicated entries give the same record. Each field has one of four rules:
 * - `last`: the highest stamp wins;
 * - `keys`: an object whose keys each follow `last` (null removes a key);
 * - `once`: stays true once set;
 * - `best`: the highest [epoch, attempt] wins, then the earliest stamp, so that a displayed value is stable. The best
 *   value of each other `variant` is retained in `rivals`.
 */
import type { HybridTimeWriterStamp, JsonObject, JsonValue } from './entry.js';

export type FieldMergeRule = 'last' | 'keys' | 'once' | 'best';

export interface AccountRecordPatch {
  kind: string;
  id: string;
  /** Whether the patch creates the record. A record is stored but hidden until its creation arrives. */
  creates?: boolean;
  last?: JsonObject;
  keys?: { [field: string]: JsonObject };
  once?: string[];
  best?: { [field: string]: { rank: [number, number]; value: JsonValue; variant?: string | undefined } };
}

export interface AttemptRankedFieldValue {
  rank: [number, number];
  stamp: HybridTimeWriterStamp;
  value: JsonValue;
  variant?: string;
}

/** The stored form of a record, in which each value carries the stamp used to resolve conflicts. */
export interface StampedAccountRecord {
  kind: string;
  id: string;
  /** The stamp of the earliest creation entry. Absent if only updates have arrived so far. */
  created?: HybridTimeWriterStamp;
  last: { [field: string]: [HybridTimeWriterStamp, JsonValue] };
  keys: { [field: string]: { [key: string]: [HybridTimeWriterStamp, JsonValue] } };
  once: { [field: string]: true };
  best: { [field: string]: AttemptRankedFieldValue & { rivals?: AttemptRankedFieldValue[] } };
  /**
   * When this node applied the last change, in ms. Node-local, and ignored when comparing views. See
   * `MonotonicUpdateTimeClock`.
   */
  applied: number;
}
