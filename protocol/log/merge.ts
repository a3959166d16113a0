/**
 * Merging a patch into a record, by the four rules of patch.ts. Every rule takes a maximum (or a minimum, or a union)
 * under a total order, which is why merging is commutative, associative and idempotent. Stamps are unique within an
 * account unless a writer is broken; then the canonical JSON decides, so that even broken entries fold alike everywhere.
 */

import { type JsonObject, type JsonValue, type Stamp, timeOf } from '../account/entry.js';
import { UNNAMEABLE } from '../account/json.js';
import { defaultsOf, kindOf } from '../account/kinds.js';
import type { Patch, RankedValue, StoredRecord } from '../account/patch.js';
import { canonicalJson } from './canonical.js';
import { parseHybridTime } from './hybrid-clock.js';

/**
 * The record with the patch merged in: a new object, or `record` itself when the patch changes nothing. `applied` is
 * carried over; whoever applies sets it.
 */
export function mergePatch(record: StoredRecord | undefined, patch: Patch, stamp: Stamp): StoredRecord {
  const next: StoredRecord = record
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
    if (field === UNNAMEABLE) continue;
    const before = own(next.keys, field) ?? {};
    const merged = mergeLast(before, values, stamp);
    // An empty object is no news: it must not make a record differ from one that never saw it.
    if (merged === before) continue;
    next.keys = { ...next.keys, [field]: merged };
    changed = true;
  }
  for (const field of patch.once ?? []) {
    if (field === UNNAMEABLE || own(next.once, field)) continue;
    next.once = { ...next.once, [field]: true };
    changed = true;
  }
  for (const [field, offered] of Object.entries(patch.best ?? {})) {
    if (field === UNNAMEABLE) continue;
    const { rank, value, variant } = offered;
    const held = own(next.best, field);
    const merged = mergeBest(held, variant === undefined ? { rank, stamp, value } : { rank, stamp, value, variant });
    if (merged === held) continue;
    next.best = { ...next.best, [field]: merged };
    changed = true;
  }
  return changed ? next : (record as StoredRecord);
}

/** Users name keys: `constructor` is a name like any other. */
function own<T>(fields: { [field: string]: T }, field: string): T | undefined {
  return Object.hasOwn(fields, field) ? fields[field] : undefined;
}

type Stamped = { [field: string]: [Stamp, JsonValue] };

function mergeLast(held: Stamped, offered: JsonObject, stamp: Stamp): Stamped {
  let merged: Stamped | undefined;
  for (const field of Object.keys(offered)) {
    const value = offered[field];
    if (value === undefined || field === UNNAMEABLE) continue;
    const before = own(held, field);
    if (before && !isLater(stamp, value, before)) continue;
    merged ??= Object.assign({}, held);
    merged[field] = [stamp, value];
  }
  return merged ?? held;
}

function isLater(stamp: Stamp, value: JsonValue, [heldStamp, heldValue]: [Stamp, JsonValue]): boolean {
  if (stamp !== heldStamp) return stamp > heldStamp;
  return canonicalJson(value) > canonicalJson(heldValue);
}

type Best = StoredRecord['best'][string];

/** Returns `held` itself when the candidate changes nothing. */
function mergeBest(held: Best | undefined, candidate: RankedValue): Best {
  if (held === undefined) return candidate;
  const { rivals: before = [], ...shown } = held;
  const known = [shown, ...before];
  const peer = candidate.variant === undefined ? shown : known.find(({ variant }) => variant === candidate.variant);
  if (peer !== undefined && !isBetter(candidate, peer)) return held;
  const others = known.filter(({ variant }) => variant !== candidate.variant);
  const [best = candidate, ...rest] = [candidate, ...others].sort((a, b) => (isBetter(a, b) ? -1 : 1));
  const rivals = rest.filter(({ variant }) => variant !== undefined);
  return rivals.length > 0 ? { ...best, rivals } : best;
}

/** Higher [epoch, attempt]; among equals the earlier, because that is what was shown. */
function isBetter(candidate: Best, held: Best): boolean {
  if (candidate.rank[0] !== held.rank[0]) return candidate.rank[0] > held.rank[0];
  if (candidate.rank[1] !== held.rank[1]) return candidate.rank[1] > held.rank[1];
  if (candidate.stamp !== held.stamp) return candidate.stamp < held.stamp;
  return canonicalJson(candidate.value) > canonicalJson(held.value);
}

/** `elements.3`: part 3 of the list `elements`. */
const PART = /^(.+)\.(\d+)$/;

/** Lists that were written in parts, in order, with their rank. Parts of another rank than the highest are of a list that lost. */
export function listsOf(record: Pick<StoredRecord, 'best'>): {
  [field: string]: { rank: [number, number]; items: JsonValue[] };
} {
  const found: { field: string; number: number; best: Best }[] = [];
  for (const [name, best] of Object.entries(record.best)) {
    const [, field, number] = PART.exec(name) ?? [];
    if (field !== undefined) found.push({ field, number: Number(number), best });
  }
  const lists: ReturnType<typeof listsOf> = {};
  for (const { field, best } of found.sort((a, b) => a.number - b.number)) {
    const isOutdone = found.some((other) => other.field === field && compareRanks(other.best.rank, best.rank) > 0);
    if (isOutdone || !Array.isArray(best.value)) continue;
    lists[field] = { rank: best.rank, items: [...(lists[field]?.items ?? []), ...best.value] };
  }
  return lists;
}

function compareRanks(a: [number, number], b: [number, number]): number {
  return a[0] - b[0] || a[1] - b[1];
}

/** What AccountView gives: plain values. Undefined while the creation has not arrived. */
export function toPlain(record: StoredRecord): JsonObject | undefined {
  return record.created === undefined ? undefined : asFarAsKnown(record);
}

/** Also of a record whose creation has not arrived. */
export function asFarAsKnown(record: StoredRecord): JsonObject {
  const plain: JsonObject = defaultsOf(record.kind);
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
  for (const [field, { rank, items }] of hasParts ? Object.entries(listsOf(record)) : []) {
    const before = plain[field];
    plain[field] = [...(Array.isArray(before) ? before : []), ...items];
    plain[`${field}Rank`] = rank;
  }
  if (hasParts) Object.assign(plain, kindOf(record.kind)?.fromParts?.(plain));
  plain.id = record.id;
  plain.applied = record.applied;
  plain.writtenAt = writtenAt(record);
  return plain;
}

function writtenAt({ created, last, keys, best }: StoredRecord): number {
  let newest = created ?? '';
  newest = newestIn(last, newest);
  for (const fields of Object.values(keys)) newest = newestIn(fields, newest);
  for (const { stamp } of Object.values(best)) if (stamp > newest) newest = stamp;
  return parseHybridTime(timeOf(newest))?.ms ?? 0;
}

function newestIn(fields: Stamped, known: Stamp): Stamp {
  let newest = known;
  // Most fields have the very same stamp, which is seen without comparing letters.
  for (const field of Object.values(fields)) if (field[0] !== newest && field[0] > newest) newest = field[0];
  return newest;
}
