/**
 * Whether a job was run with the inputs that somebody asks for: nested or flat (`seed_source|seed`), and what is not given
 * may be anything. A dataset is the same as its copies, and a collection the same as what is in it, because a job of many
 * datasets remembers these and a client may copy a collection before it asks. Pure.
 */

import type { JsonObject, JsonValue } from '../../../protocol/account/entry.js';
import type { AccountView, DatasetRecord, JobRecord } from '../../../protocol/account/records.js';
import { findPlace, NESTING_MAX, type Place, placesIn } from '../collections/places.js';

export type Wanted = readonly { path: string; value: Held }[];

/** A plain value as text, or datasets in order. */
type Held = string | Leaf[] | Batch;

interface Leaf {
  dataset: string;
  /** What it is called in its collection, where that is known. */
  identifier: string | undefined;
}

/** Each of these was given to a job of its own. */
interface Batch {
  parts: Leaf[][];
}

const DEPTH_MAX = 20;

/** What was asked for, read once for all jobs that it is compared with. */
export function wantedInputs(view: AccountView, inputs: JsonObject): Wanted {
  return Array.from(flatten(view, inputs), ([path, value]) => ({ path, value }));
}

export function ranWith(view: AccountView, job: Pick<JobRecord, 'params'>, wanted: Wanted): boolean {
  if (wanted.length === 0) return true;
  const state = flatten(view, job.params);
  return wanted.every(({ path, value }) => isSame(value, state.get(path)));
}

/** Whether a job had these inputs and no others: of a repeat that is not given nothing may be there. */
export function ranAs(view: AccountView, job: Pick<JobRecord, 'params'>, state: JsonObject): boolean {
  return (
    ranWith(view, job, wantedInputs(view, state)) && ranWith(view, { params: state }, wantedInputs(view, job.params))
  );
}

/** No job of which something was deleted is of use to who looks for a result. */
export function hasItsOutputs(view: AccountView, job: Pick<JobRecord, 'outputs' | 'outputCollections'>): boolean {
  const isThere = (record: { deleted?: boolean; purged?: boolean } | undefined) =>
    record !== undefined && !record.deleted && !record.purged;
  return (
    Object.values(job.outputs).every((id) => isThere(view.get('dataset', id))) &&
    Object.values(job.outputCollections ?? {}).every((id) => isThere(view.get('collection', id)))
  );
}

function isSame(wanted: Held, held: Held | undefined): boolean {
  if (held === undefined || typeof wanted === 'string' || typeof held === 'string') return wanted === held;
  if ('parts' in held) return false;
  return 'parts' in wanted ? wanted.parts.some((part) => areSame(part, held)) : areSame(wanted, held);
}

function areSame(wanted: readonly Leaf[], held: readonly Leaf[]): boolean {
  return (
    wanted.length === held.length &&
    wanted.every(({ dataset, identifier }, index) => {
      const other = held[index] as Leaf;
      const bothNamed = identifier !== undefined && other.identifier !== undefined;
      return dataset === other.dataset && (!bothNamed || identifier === other.identifier);
    })
  );
}

function flatten(view: AccountView, value: JsonObject): Map<string, Held> {
  const flat = new Map<string, Held>();
  const walk = (one: JsonValue, path: string, depth: number): void => {
    const datasets = datasetsIn(view, one);
    if (datasets !== undefined) flat.set(path, datasets);
    else if (one === null || typeof one !== 'object') flat.set(path, String(one));
    else if (depth < DEPTH_MAX) {
      for (const [key, inner] of Object.entries(one)) {
        if (key.startsWith('__')) continue;
        const joined = path === '' ? key : Array.isArray(one) ? `${path}_${key}` : `${path}|${key}`;
        walk(inner, joined, depth + 1);
      }
    }
  };
  walk(value, '', 0);
  return flat;
}

/** `{src, id}`, a list of them, or `{values: […]}`; undefined: it names no datasets. */
function datasetsIn(view: AccountView, value: JsonValue): Leaf[] | Batch | undefined {
  if (value === null || typeof value !== 'object') return undefined;
  if (Array.isArray(value)) {
    const each = value.map((one) => datasetsIn(view, one));
    const leaves = each.flatMap((one) => (one === undefined || 'parts' in one ? [] : one));
    return each.length > 0 && each.every(Array.isArray) ? leaves : undefined;
  }
  if (Array.isArray(value.values)) {
    const inner = datasetsIn(view, value.values);
    if (inner === undefined || 'parts' in inner || value.batch !== true) return inner;
    return { parts: value.values.flatMap((one) => partsOf(view, one)) };
  }
  const { src, id, element_identifier: identifier } = value;
  if (typeof src !== 'string' || typeof id !== 'string') return undefined;
  const name = typeof identifier === 'string' ? identifier : undefined;
  if (src === 'hda') return [{ dataset: originOf(view, view.get('dataset', id), id), identifier: name }];
  const place = src === 'dce' ? findPlace(view, id)?.place : undefined;
  if (place?.dataset) return leavesOf(view, place);
  const collection = place?.collection ?? view.get('collection', id);
  return collection
    ? placesIn(view, collection).flatMap((one) => leavesOf(view, one))
    : [{ dataset: id, identifier: name }];
}

/** What one job each gets of a collection that is run over: its elements, or the lists in it. */
function partsOf(view: AccountView, value: JsonValue): Leaf[][] {
  const { src, id } = value !== null && typeof value === 'object' && !Array.isArray(value) ? value : {};
  const collection = src === 'hdca' && typeof id === 'string' ? view.get('collection', id) : undefined;
  if (collection === undefined) {
    const whole = datasetsIn(view, value);
    return Array.isArray(whole) ? [whole] : [];
  }
  const places = placesIn(view, collection);
  return [
    ...places.map((one) => leavesOf(view, one)),
    ...places.flatMap((one) => leavesOf(view, one)).map((one) => [one]),
  ];
}

function leavesOf(view: AccountView, { identifier, dataset, collection }: Place, depth = 0): Leaf[] {
  if (dataset) return [{ dataset: originOf(view, dataset, dataset.id), identifier }];
  if (collection === undefined || depth > NESTING_MAX) return [];
  return placesIn(view, collection).flatMap((one) => leavesOf(view, one, depth + 1));
}

/**
 * What it was copied from, however often, while it is of the same datatype. What a job made that took over the end of
 * another counts as a copy: so the steps after it are known, too.
 */
function originOf(view: AccountView, record: DatasetRecord | undefined, id: string): string {
  let origin = record;
  for (let step = 0; step < DEPTH_MAX && origin !== undefined; step += 1) {
    const source = view.get('dataset', origin.copiedFrom ?? formerOutput(view, origin) ?? '');
    if (source === undefined || source.extension !== origin.extension) break;
    origin = source;
  }
  return origin?.id ?? id;
}

function formerOutput(view: AccountView, { job, output }: DatasetRecord): string | undefined {
  const former = job === undefined ? undefined : view.get('job', job)?.copiedFrom;
  return former === undefined || output === undefined ? undefined : view.get('job', former)?.outputs[output];
}
