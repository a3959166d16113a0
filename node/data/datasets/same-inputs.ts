/**
 * Whether a job was run with the inputs that somebody asks for: nested or flat (`seed_source|seed`), and what is not given
 * may be anything. A dataset is the same as its copies, and a collection the same as what is in it, because a job of many
 * datasets remembers these and a client may copy a collection before it asks. Pure.
 */

import { hash } from 'node:crypto';
import { mainFile } from '../../../protocol/account/entries.js';
import type { JsonObject, JsonValue } from '../../../protocol/account/entry.js';
import {
  type AccountView,
  contentOf,
  type DatasetRecord,
  type JobRecord,
  metadataOf,
} from '../../../protocol/account/records.js';
import { findPlace, NESTING_MAX, type Place, placesIn } from '../collections/places.js';

export type Wanted = readonly { path: string; value: Held }[];

/** A plain value as text, or datasets in order. */
type Held = string | Leaf[] | Batch;

interface Leaf {
  dataset: string;
  /** What it is called in its collection, where that is known. */
  identifier: string | undefined;
  /** The dataset that was given, which may be a copy of `dataset`. */
  record?: DatasetRecord | undefined;
  /** The properties of the enclosing collection that a tool can read: name, type, outer identifiers, sample sheet row. */
  context?: unknown[] | undefined;
  /** Whether the dataset or collection that the parameter names is deleted. */
  isDeleted?: boolean | undefined;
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

/** A digest of everything that a tool can read of its input datasets, most of which their owner can change later. */
export function inputsDigest(view: AccountView, params: JsonObject): string {
  return digestOf(view, flatten(view, params));
}

/**
 * As `ranWith`, but the wanted datasets must not be deleted, and must have the properties that the job's inputs had when it
 * ran. A job without a digest, such as one that has not ended, is compared by the present properties of its inputs.
 */
export function ranWithUnchanged(
  view: AccountView,
  job: Pick<JobRecord, 'params' | 'outcome'>,
  wanted: Wanted,
): boolean {
  const state = flatten(view, job.params);
  if (!wanted.every(({ path, value }) => isSame(value, state.get(path)))) return false;
  if (wanted.every(({ value }) => typeof value === 'string')) return true;
  const recorded = job.outcome?.digests?.inputs ?? digestOf(view, state);
  for (const { path, value } of wanted) {
    const held = state.get(path);
    if (typeof value === 'string' || !Array.isArray(held)) continue;
    const leaves = 'parts' in value ? (value.parts.find((part) => areSame(part, held)) ?? []) : value;
    if (leaves.some(({ isDeleted }) => isDeleted)) return false;
    state.set(
      path,
      leaves.map((leaf, index) => completed(leaf, held[index] as Leaf)),
    );
  }
  return digestOf(view, state) === recorded;
}

/** Takes what a search leaves open from the job's own input. An element is compared by its identifier instead of its name. */
function completed({ dataset, identifier, record, context }: Leaf, held: Leaf): Leaf {
  return {
    dataset,
    identifier: identifier ?? held.identifier,
    record: record && held.record && identifier !== undefined ? { ...record, name: held.record.name } : record,
    context: held.context && (context ?? held.context),
  };
}

function digestOf(view: AccountView, state: ReadonlyMap<string, Held>): string {
  const byKey = ([a]: [string, unknown], [b]: [string, unknown]) => (a < b ? -1 : 1);
  const properties = ({ record, identifier, context }: Leaf) => {
    if (record === undefined) return null;
    const { name, extension, genomeBuild = '?', tags = [] } = record;
    const content = contentOf(view, record);
    const metadata = Object.entries(metadataOf(content, record)).sort(byKey);
    const readTags = tags.filter((tag) => /^(?:group|name):/.test(tag)).sort();
    return [mainFile(content)?.id, name, identifier ?? name, extension, genomeBuild, metadata, readTags, context];
  };
  const inputs = [...state]
    .sort(byKey)
    .flatMap(([path, held]) => (Array.isArray(held) ? [path, held.map(properties)] : []));
  return hash('sha256', JSON.stringify(inputs), 'base64url').slice(0, 22);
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
  if (src === 'hda') {
    const record = view.get('dataset', id);
    return [{ dataset: originOf(view, record, id), identifier: name, record, isDeleted: record?.deleted }];
  }
  const place = src === 'dce' ? findPlace(view, id)?.place : undefined;
  if (place?.dataset) return leavesOf(view, place);
  const collection = place?.collection ?? view.get('collection', id);
  if (collection === undefined) return [{ dataset: id, identifier: name }];
  const { collectionType, sheet, deleted } = collection;
  const outer = [name ?? place?.identifier ?? collection.name, collectionType];
  return placesIn(view, collection).flatMap((one, index) => {
    const columns = index === 0 ? sheet?.columns.map((column) => column.name) : undefined;
    const context = [...outer, columns, sheet?.rows[one.identifier]];
    return leavesOf(view, one, context).map((leaf) => ({ ...leaf, isDeleted: deleted }));
  });
}

/** What one job each gets of a collection that is run over: its elements, or the lists in it. */
function partsOf(view: AccountView, value: JsonValue): Leaf[][] {
  const { src, id } = value !== null && typeof value === 'object' && !Array.isArray(value) ? value : {};
  const collection = src === 'hdca' && typeof id === 'string' ? view.get('collection', id) : undefined;
  if (collection === undefined) {
    const whole = datasetsIn(view, value);
    return Array.isArray(whole) ? [whole] : [];
  }
  const places = collection.deleted ? [] : placesIn(view, collection);
  return [
    ...places.map((one) => leavesOf(view, one)),
    ...places.flatMap((one) => leavesOf(view, one)).map((one) => [one]),
  ];
}

function leavesOf(
  view: AccountView,
  { identifier, dataset, collection }: Place,
  context?: unknown[],
  depth = 0,
): Leaf[] {
  if (dataset) return [{ dataset: originOf(view, dataset, dataset.id), identifier, record: dataset, context }];
  if (collection === undefined || depth > NESTING_MAX) return [];
  return placesIn(view, collection).flatMap((one) =>
    leavesOf(view, one, context && [...context, identifier], depth + 1),
  );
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
