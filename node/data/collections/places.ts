/**
 * Places in collections: what stands where, however deep, and the id by which Galaxy's clients name a place (`dce`). A
 * place is no record of its own; its id follows from the collection's and its number, so it is the same on every node.
 */
import { createHash } from 'node:crypto';
import type { AccountView, CollectionRecord, DatasetRecord } from '../../../protocol/account/records.js';

export interface Place {
  /** A hash: made when it is read, which few do. */
  readonly id: string;
  index: number;
  identifier: string;
  /** Undefined, both: its record has not arrived. */
  dataset?: DatasetRecord;
  collection?: CollectionRecord;
}

/** Lists in lists, as deep as collections are made; what goes deeper is not followed. */
export const NESTING_MAX = 8;

export function placesIn(view: AccountView, record: CollectionRecord): Place[] {
  return [...eachPlace(view, record)];
}

/** From the place `from` up to and without `to`. Each is read when it is asked for. */
export function* eachPlace(view: AccountView, record: CollectionRecord, from = 0, to?: number): Iterable<Place> {
  for (const [at, { identifier, kind, id }] of record.elements.slice(from, to).entries()) {
    const index = from + at;
    const place: Place = {
      get id() {
        return known.get(record)?.[index] ?? placeId(record.id, index);
      },
      index,
      identifier,
    };
    if (kind === 'dataset') {
      const dataset = view.get('dataset', id);
      if (dataset) place.dataset = dataset;
    } else {
      const collection = view.get('collection', id);
      if (collection) place.collection = collection;
    }
    yield place;
  }
}

/** Every dataset of a collection in order, those of inner collections included; one that stands in two places twice. */
export function* datasetsIn(view: AccountView, record: CollectionRecord, depth = 0): Iterable<DatasetRecord> {
  for (const { kind, id } of record.elements) {
    if (kind === 'dataset') {
      const dataset = view.get('dataset', id);
      if (dataset) yield dataset;
    } else if (depth < NESTING_MAX) {
      const inner = view.get('collection', id);
      if (inner) yield* datasetsIn(view, inner, depth + 1);
    }
  }
}

/** The collection itself, then those in it. */
export function* collectionsIn(view: AccountView, record: CollectionRecord, depth = 0): Iterable<CollectionRecord> {
  yield record;
  if (depth >= NESTING_MAX) return;
  for (const { kind, id } of record.elements) {
    const inner = kind === 'collection' ? view.get('collection', id) : undefined;
    if (inner) yield* collectionsIn(view, inner, depth + 1);
  }
}

/** A place by its id, in whichever collection of the account it is, and the one in the history that it is part of. */
export function findPlace(view: AccountView, id: string): { place: Place; outer: CollectionRecord } | undefined {
  for (const record of view.list('collection')) {
    const index = idsOf(record).indexOf(id);
    const [place] = index < 0 ? [] : eachPlace(view, record, index, index + 1);
    if (place) return { place, outer: outermost(view, record) };
  }
  return undefined;
}

function outermost(view: AccountView, record: CollectionRecord): CollectionRecord {
  let outer = record;
  for (let depth = 0; depth < NESTING_MAX && outer.parent !== undefined; depth += 1) {
    const next = view.get('collection', outer.parent);
    if (next === undefined) break;
    outer = next;
  }
  return outer;
}

/** The jobs that make it: of an implicit one those of its elements, of a tool's output that one, of a user's own none. */
export function jobsMaking(view: AccountView, record: CollectionRecord): Set<string> {
  return new Set(Array.from(madeParts(view, record), ({ job }) => job as string));
}

/** The outermost parts of a collection that have a job. The datasets inside such a part may be copies from earlier jobs. */
export function* madeParts(
  view: AccountView,
  record: CollectionRecord,
  isMapped = record.implicit ?? false,
  depth = 0,
): Iterable<DatasetRecord | CollectionRecord> {
  if (record.job !== undefined) {
    yield record;
    return;
  }
  for (const { kind, id } of record.elements) {
    const dataset = kind === 'dataset' && isMapped ? view.get(kind, id) : undefined;
    if (dataset?.job !== undefined) yield dataset;
    const inner = kind === 'collection' && depth < NESTING_MAX ? view.get(kind, id) : undefined;
    if (inner) yield* madeParts(view, inner, isMapped, depth + 1);
  }
}

export type Population = { is: 'ok' } | { is: 'new' } | { is: 'failed'; reason: string };

/**
 * Whether it is known what is in a collection: of one that a job discovers, when the job has ended. Elements without a
 * record may still arrive while a job that makes others goes on; then they were never made.
 */
export function populationOf(view: AccountView, record: CollectionRecord): Population {
  let failed: Population | undefined;
  if (missingRows(record) > 0) {
    failed = {
      is: 'failed',
      reason: `${missingRows(record)} of its ${record.rowCount} rows have not reached this node yet.`,
    };
  }
  for (const one of collectionsIn(view, record)) {
    const missing = missingIn(view, one);
    if (missing > 0) {
      const isUnderWay = [...jobsMaking(view, record)].some((id) => {
        const job = view.get('job', id);
        return job === undefined || (job.outcome === undefined && !job.cancelled);
      });
      if (isUnderWay) return { is: 'new' };
      const reason = `${missing} of its ${one.elements.length} elements are missing: their jobs were not accepted, or are not known here yet.`;
      failed ??= { is: 'failed', reason };
    }
    if (!one.discovered || one.job === undefined) continue;
    const job = view.get('job', one.job);
    // Elements without the outcome are those of a run of which not everything has arrived.
    if (job !== undefined && job.outcome === undefined && !job.cancelled) return { is: 'new' };
    if (one.elements.length > 0) continue;
    if (job === undefined) return { is: 'new' };
    if (job.outcome?.state === 'ok' || job.outcome?.state === 'skipped') continue;
    failed ??= {
      is: 'failed',
      reason: job.outcome?.message || 'The job that was to make its elements did not succeed.',
    };
  }
  return failed ?? { is: 'ok' };
}

/** How many rows of a large sample sheet are in entries that have not arrived. */
export function missingRows({ rowCount = 0, rows = [] }: CollectionRecord): number {
  return Math.max(0, rowCount - rows.length);
}

/** Collections all of whose elements have records: those stay. */
const whole = new WeakSet<CollectionRecord>();

function missingIn(view: AccountView, record: CollectionRecord): number {
  if (whole.has(record)) return 0;
  const missing = record.elements.filter(({ kind, id }) => view.get(kind, id) === undefined).length;
  if (missing === 0) whole.add(record);
  return missing;
}

/** Records are frozen and replaced when they change: what was made of one stays true of it. */
const known = new WeakMap<CollectionRecord, readonly string[]>();

function idsOf(record: CollectionRecord): readonly string[] {
  let ids = known.get(record);
  if (ids === undefined) {
    ids = record.elements.map((_, index) => placeId(record.id, index));
    known.set(record, ids);
  }
  return ids;
}

function placeId(collection: string, index: number): string {
  return createHash('sha256').update(`element:${collection}:${index}`).digest('hex').slice(0, 16);
}
