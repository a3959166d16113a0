/**
 * Merges patches into records by the four rules of patch.ts. Each rule is a maximum, minimum or union, so merging is
 * commutative, associative and idempotent. If a faulty writer reuses a stamp, canonical JSON breaks the tie, so that
 * all nodes still agree.
 */

import { getStampTime, type HybridTimeWriterStamp, type JsonObject, type JsonValue } from '../account/entry.js';
import { UNSAFE_PROTO_KEY } from '../account/json.js';
import { getAccountRecordDefaults, getAccountRecordKindDefinition } from '../account/kinds.js';
import type { AccountRecordPatch, AttemptRankedFieldValue, StampedAccountRecord } from '../account/patch.js';
import { canonicalJson } from './canonical.js';
import { parseHybridTime } from './hybrid-clock.js';

/**
 * Merges a patch into a record. Returns a new object, or `record` itself if nothing changes. The caller must update
 * `applied`.
 */
export function mergeAccountRecordPatch(
  record: StampedAccountRecord | undefined,
  patch: AccountRecordPatch,
  stamp: HybridTimeWriterStamp,
): StampedAccountRecord {
  const next: StampedAccountRecord = record
    ? { ...record }
    : { kind: patch.kind, id: patch.id, last: {}, keys: {}, once: {}, best: {}, applied: 0 };
  let changed = record === undefined;
  if (patch.creates && (next.created === undefined || stamp < next.created)) {
    next.created = stamp;
    changed = true;
  }
  const last = patch.last && mergeLast(next.last, patch.last, stamp);
  if (last && last !== next.last) {
    next.last = last;
    changed = true;
  }
  for (const [field, values] of Object.entries(patch.keys ?? {})) {
    if (field === UNSAFE_PROTO_KEY) continue;
    const before = getOwn(next.keys, field) ?? {};
    const merged = mergeLast(before, values, stamp);
    // Skip empty changes, so that the record stays equal to one that never received this patch.
    if (merged === before) continue;
    next.keys = { ...next.keys, [field]: merged };
    changed = true;
  }
  for (const field of patch.once ?? []) {
    if (field === UNSAFE_PROTO_KEY || getOwn(next.once, field)) continue;
    next.once = { ...next.once, [field]: true };
    changed = true;
  }
  for (const [field, offered] of Object.entries(patch.best ?? {})) {
    if (field === UNSAFE_PROTO_KEY) continue;
    const { rank, value, variant } = offered;
    const current = getOwn(next.best, field);
    const merged = mergeBest(current, variant === undefined ? { rank, stamp, value } : { rank, stamp, value, variant });
    if (merged === current) continue;
    next.best = { ...next.best, [field]: merged };
    changed = true;
  }
  return changed ? next : (record as StampedAccountRecord);
}

/** Returns an own property only, since user-chosen keys may be names such as `constructor`. */
function getOwn<T>(fields: { [field: string]: T }, field: string): T | undefined {
  return Object.hasOwn(fields, field) ? fields[field] : undefined;
}

type Stamped = { [field: string]: [HybridTimeWriterStamp, JsonValue] };

function mergeLast(current: Stamped, offered: JsonObject, stamp: HybridTimeWriterStamp): Stamped {
  let merged: Stamped | undefined;
  for (const field of Object.keys(offered)) {
    const value = offered[field];
    if (value === undefined || field === UNSAFE_PROTO_KEY) continue;
    const before = getOwn(current, field);
    if (before && !isLater(stamp, value, before)) continue;
    merged ??= Object.assign({}, current);
    merged[field] = [stamp, value];
  }
  return merged ?? current;
}

function isLater(
  stamp: HybridTimeWriterStamp,
  value: JsonValue,
  [heldStamp, heldValue]: [HybridTimeWriterStamp, JsonValue],
): boolean {
  if (stamp !== heldStamp) return stamp > heldStamp;
  return canonicalJson(value) > canonicalJson(heldValue);
}

type Best = StampedAccountRecord['best'][string];

/** Merges a candidate into a `best` field. Returns the existing value itself if nothing changes. */
function mergeBest(current: Best | undefined, candidate: AttemptRankedFieldValue): Best {
  if (current === undefined) return candidate;
  const { rivals: before = [], ...winner } = current;
  const known = [winner, ...before];
  const peer = candidate.variant === undefined ? winner : known.find(({ variant }) => variant === candidate.variant);
  if (peer !== undefined && !isBetter(candidate, peer)) return current;
  const others = known.filter(({ variant }) => variant !== candidate.variant);
  const [best = candidate, ...rest] = [candidate, ...others].sort((a, b) => (isBetter(a, b) ? -1 : 1));
  const rivals = rest.filter(({ variant }) => variant !== undefined);
  return rivals.length > 0 ? { ...best, rivals } : best;
}

/**
 * Whether the candidate wins: by higher [epoch, attempt], then by earlier stamp, so that a displayed value is stable.
 */
function isBetter(candidate: Best, current: Best): boolean {
  if (candidate.rank[0] !== current.rank[0]) return candidate.rank[0] > current.rank[0];
  if (candidate.rank[1] !== current.rank[1]) return candidate.rank[1] > current.rank[1];
  if (candidate.stamp !== current.stamp) return candidate.stamp < current.stamp;
  return canonicalJson(candidate.value) > canonicalJson(current.value);
}

/** Matches the field name of a list part. For example, `elements.3` is part 3 of `elements`. */
const PART = /^(.+)\.(\d+)$/;

/**
 * Reassembles the lists that were written in parts. Parts below the highest rank are from a superseded run and are
 * ignored.
 */
export function reassembleSplitListFields(record: Pick<StampedAccountRecord, 'best'>): {
  [field: string]: { rank: [number, number]; items: JsonValue[] };
} {
  const found: { field: string; number: number; best: Best }[] = [];
  for (const [name, best] of Object.entries(record.best)) {
    const [, field, number] = PART.exec(name) ?? [];
    if (field !== undefined) found.push({ field, number: Number(number), best });
  }
  const lists: ReturnType<typeof reassembleSplitListFields> = {};
  for (const { field, best } of found.sort((a, b) => a.number - b.number)) {
    const isSuperseded = found.some((other) => other.field === field && compareRanks(other.best.rank, best.rank) > 0);
    if (isSuperseded || !Array.isArray(best.value)) continue;
    lists[field] = { rank: best.rank, items: [...(lists[field]?.items ?? []), ...best.value] };
  }
  return lists;
}

function compareRanks(a: [number, number], b: [number, number]): number {
  return a[0] - b[0] || a[1] - b[1];
}

/** Converts a stored record to plain values. Returns undefined until its creation entry has arrived. */
export function toPlainRecord(record: StampedAccountRecord): JsonObject | undefined {
  return record.created === undefined ? undefined : toPartialPlainRecord(record);
}

/** Converts a stored record to plain values, even if its creation entry has not arrived. */
export function toPartialPlainRecord(record: StampedAccountRecord): JsonObject {
  const plain: JsonObject = getAccountRecordDefaults(record.kind);
  const { last } = record;
  for (const field of Object.keys(last)) plain[field] = (last[field] as Stamped[string])[1];
  for (const [field, entries] of Object.entries(record.keys)) {
    const values: JsonObject = {};
    for (const [key, [, value]] of Object.entries(entries)) if (value !== null) values[key] = value;
    plain[field] = values;
  }
  for (const field of Object.keys(record.once)) plain[field] = true;
  let hasParts = false;
  for (const [field, best] of Object.entries(record.best)) {
    if (PART.test(field)) hasParts = true;
    else plain[field] = best.value;
    if (best.rivals) plain[`${field}Rivals`] = best.rivals.map(({ value }) => value);
  }
  for (const [field, { rank, items }] of hasParts ? Object.entries(reassembleSplitListFields(record)) : []) {
    const before = plain[field];
    plain[field] = [...(Array.isArray(before) ? before : []), ...items];
    plain[`${field}Rank`] = rank;
  }
  if (hasParts) Object.assign(plain, getAccountRecordKindDefinition(record.kind)?.fromParts?.(plain));
  plain.id = record.id;
  plain.applied = record.applied;
  plain.writtenAt = getLastWriteTime(record);
  // A history also changes with its items, which only the view knows.
  const imported = record.kind === 'history' ? undefined : last.importedUpdate;
  if (imported && imported[0] === getNewestStamp(record)) plain.finalUpdateTime = (imported[1] as JsonObject).time ?? 0;
  return (getAccountRecordKindDefinition(record.kind)?.resolve?.(plain) as JsonObject | undefined) ?? plain;
}

/** Returns the time of the newest write to a record, by its writer's clock. */
export function getLastWriteTime(record: StampedAccountRecord): number {
  return parseHybridTime(getStampTime(getNewestStamp(record)))?.ms ?? 0;
}

function getNewestStamp({ created, last, keys, best }: StampedAccountRecord): HybridTimeWriterStamp {
  let newest = created ?? '';
  newest = newestIn(last, newest);
  for (const fields of Object.values(keys)) newest = newestIn(fields, newest);
  for (const { stamp } of Object.values(best)) if (stamp > newest) newest = stamp;
  return newest;
}

function newestIn(fields: Stamped, known: HybridTimeWriterStamp): HybridTimeWriterStamp {
  let newest = known;
  // Find the newest write stamp. Most fields share one stamp string, so the identity check avoids most comparisons.
  for (const field of Object.values(fields)) if (field[0] !== newest && field[0] > newest) newest = field[0];
  return newest;
}
