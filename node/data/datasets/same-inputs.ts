/**
 * Compares a job's inputs with requested inputs, which may be nested or flat (`seed_source|seed`); omitted inputs match
 * anything. A dataset equals its copies, and a collection equals its elements, because a multi-dataset job records only
 * the datasets and a client may copy a collection before searching. No I/O.
 */

import { hash } from 'node:crypto';
import { getPrimaryFile } from '../../../protocol/account/entries.js';
import type { JsonObject, JsonValue } from '../../../protocol/account/entry.js';
import {
  type AccountView,
  type DatasetRecord,
  getDatasetContent,
  getMergedMetadata,
  type JobRecord,
} from '../../../protocol/account/records.js';
import { findCollectionElementById } from '../collections/lookup.js';
import {
  COLLECTION_NESTING_MAX,
  type CollectionElementAtPosition,
  listPositionedCollectionElements,
} from '../collections/traversal.js';

export type NormalizedJobInputs = readonly { path: string; value: InputValue }[];

/** A normalised input value: a scalar as text, an ordered list of datasets, or a batch. */
type InputValue = string | Leaf[] | Batch;

interface Leaf {
  dataset: string;
  /** The dataset's element identifier in its collection, if known. */
  identifier: string | undefined;
  /** The record of the dataset passed as the job's input. It may be a copy of the original, whose id is `dataset`. */
  record?: DatasetRecord | undefined;
  /**
   * The properties of the enclosing collection that a tool can read: name, type, outer identifiers, sample sheet row.
   */
  context?: unknown[] | undefined;
  /** Whether the dataset or collection that the parameter names is deleted. */
  isDeleted?: boolean | undefined;
}

/** A batch input. Each part is the input of a separate job. */
interface Batch {
  parts: Leaf[][];
}

const DEPTH_MAX = 20;
/** The `dataset` of a leaf that stands for an empty collection, whose name and place a tool can still read. */
const NO_DATASET = '';

/** Normalises the requested inputs once, for comparison with many jobs. */
export function normalizeJobInputs(view: AccountView, inputs: JsonObject): NormalizedJobInputs {
  return Array.from(flatten(view, inputs), ([path, value]) => ({ path, value }));
}

/**
 * Returns the originals of which a job with these inputs must have one, or a copy, as the first dataset of a parameter.
 * Undefined if the inputs name no dataset. The newest data is chosen, because the fewest jobs have read it.
 */
export function listLeadingOriginals(inputs: NormalizedJobInputs): string[] | undefined {
  const choices = inputs.flatMap(({ value }) => {
    const firsts = typeof value === 'string' ? [] : ('parts' in value ? value.parts : [value]).map(([first]) => first);
    if (firsts.length === 0 || !firsts.every((first) => first?.record !== undefined)) return [];
    return [{ originals: firsts.map((first) => first?.dataset ?? ''), createdAt: firsts[0]?.record?.createdAt ?? 0 }];
  });
  return choices.sort((a, b) => b.createdAt - a.createdAt)[0]?.originals;
}

export function hasMatchingInputs(
  view: AccountView,
  job: Pick<JobRecord, 'params'>,
  requested: NormalizedJobInputs,
): boolean {
  if (requested.length === 0) return true;
  const state = flatten(view, job.params);
  return requested.every(({ path, value }) => isSame(value, state.get(path)));
}

/** Returns the path of the first parameter, other than data, that has another value in `other`. */
export function findChangedParameter(own: NormalizedJobInputs, other: NormalizedJobInputs): string | undefined {
  const values = new Map(other.map(({ path, value }) => [path, value]));
  return own.find(({ path, value }) => typeof value === 'string' && value !== values.get(path))?.path;
}

/** Hashes all properties of the input datasets that a tool can read. The owner can change most of them later. */
export function computeInputsDigest(view: AccountView, params: JsonObject): string {
  return digestOf(view, flatten(view, params));
}

/**
 * Like `hasMatchingInputs`, but the requested datasets must not be deleted, and must have the properties that the job's
 * inputs had when it ran. A job without a digest, such as an unfinished one, is compared by its inputs' current
 * properties.
 */
export function hasMatchingUnchangedInputs(
  view: AccountView,
  job: Pick<JobRecord, 'params' | 'outcome'>,
  requested: NormalizedJobInputs,
): boolean {
  const state = flatten(view, job.params);
  if (!requested.every(({ path, value }) => isSame(value, state.get(path)))) return false;
  if (requested.every(({ value }) => typeof value === 'string')) return true;
  const recorded = job.outcome?.digests?.inputs ?? digestOf(view, state);
  for (const { path, value } of requested) {
    const actual = state.get(path);
    if (typeof value === 'string' || !Array.isArray(actual)) continue;
    const leaves = 'parts' in value ? (value.parts.find((part) => areSame(part, actual)) ?? []) : value;
    if (leaves.some(({ isDeleted }) => isDeleted)) return false;
    state.set(
      path,
      leaves.map((leaf, index) => fillFromActual(leaf, actual[index] as Leaf)),
    );
  }
  return digestOf(view, state) === recorded;
}

/**
 * Completes a searched-for input with the properties that it omits, taken from the job's actual input. A collection
 * element is compared by identifier instead of by name.
 */
function fillFromActual({ dataset, identifier, record, context }: Leaf, actual: Leaf): Leaf {
  return {
    dataset,
    identifier: identifier ?? actual.identifier,
    record: record && actual.record && identifier !== undefined ? { ...record, name: actual.record.name } : record,
    context: actual.context && (context ?? actual.context),
  };
}

function digestOf(view: AccountView, state: ReadonlyMap<string, InputValue>): string {
  const byKey = ([a]: [string, unknown], [b]: [string, unknown]) => (a < b ? -1 : 1);
  const properties = ({ record, identifier, context }: Leaf) => {
    if (record === undefined) return context ?? null;
    const { name, extension, genomeBuild = '?', tags = [] } = record;
    const content = getDatasetContent(view, record);
    const metadata = Object.entries(getMergedMetadata(content, record)).sort(byKey);
    const readTags = tags.filter((tag) => /^(?:group|name):/.test(tag)).sort();
    return [getPrimaryFile(content)?.id, name, identifier ?? name, extension, genomeBuild, metadata, readTags, context];
  };
  const inputs = [...state]
    .sort(byKey)
    .flatMap(([path, actual]) => (Array.isArray(actual) ? [path, actual.map(properties)] : []));
  return hash('sha256', JSON.stringify(inputs), 'base64url').slice(0, 22);
}

/** Whether the job had exactly these inputs. For example, it must not have additional repeat items. */
export function hasIdenticalInputs(view: AccountView, job: Pick<JobRecord, 'params'>, state: JsonObject): boolean {
  return (
    hasMatchingInputs(view, job, normalizeJobInputs(view, state)) &&
    hasMatchingInputs(view, { params: state }, normalizeJobInputs(view, job.params))
  );
}

/** Whether all outputs of the job still exist and are not deleted, so that its result can be reused. */
export function areAllJobOutputsUndeleted(
  view: AccountView,
  job: Pick<JobRecord, 'outputs' | 'outputCollections'>,
): boolean {
  const isThere = (record: { deleted?: boolean; purged?: boolean } | undefined) =>
    record !== undefined && !record.deleted && !record.purged;
  return (
    Object.values(job.outputs).every((id) => isThere(view.get('dataset', id))) &&
    Object.values(job.outputCollections ?? {}).every((id) => isThere(view.get('collection', id)))
  );
}

function isSame(requested: InputValue, actual: InputValue | undefined): boolean {
  if (actual === undefined || typeof requested === 'string' || typeof actual === 'string') return requested === actual;
  if ('parts' in actual) return false;
  return 'parts' in requested ? requested.parts.some((part) => areSame(part, actual)) : areSame(requested, actual);
}

function areSame(requested: readonly Leaf[], actual: readonly Leaf[]): boolean {
  return (
    requested.length === actual.length &&
    requested.every(({ dataset, identifier }, index) => {
      const other = actual[index] as Leaf;
      const bothNamed = identifier !== undefined && other.identifier !== undefined;
      return dataset === other.dataset && (!bothNamed || identifier === other.identifier);
    })
  );
}

function flatten(view: AccountView, value: JsonObject): Map<string, InputValue> {
  const flat = new Map<string, InputValue>();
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

/** Resolves `{src, id}`, a list of these, or `{values: […]}` to datasets. Returns undefined for any other value. */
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
  const place = src === 'dce' ? findCollectionElementById(view, id)?.place : undefined;
  if (place?.dataset) return leavesOf(view, place);
  const collection = place?.collection ?? view.get('collection', id);
  if (collection === undefined) return [{ dataset: id, identifier: name }];
  const { collectionType, sheet, deleted } = collection;
  const outer = [name ?? place?.identifier ?? collection.name, collectionType];
  const places = listPositionedCollectionElements(view, collection);
  if (places.length === 0) return [{ dataset: NO_DATASET, identifier: undefined, context: outer, isDeleted: deleted }];
  return places.flatMap((one, index) => {
    const columns = index === 0 ? sheet?.columns.map((column) => column.name) : undefined;
    const context = [...outer, columns, sheet?.rows[one.identifier]];
    return leavesOf(view, one, context).map((leaf) => ({ ...leaf, isDeleted: deleted }));
  });
}

/** Returns the possible per-job inputs when mapping over a collection: its direct elements and its single datasets. */
function partsOf(view: AccountView, value: JsonValue): Leaf[][] {
  const { src, id } = value !== null && typeof value === 'object' && !Array.isArray(value) ? value : {};
  const collection = src === 'hdca' && typeof id === 'string' ? view.get('collection', id) : undefined;
  if (collection === undefined) {
    const whole = datasetsIn(view, value);
    return Array.isArray(whole) ? [whole] : [];
  }
  const places = collection.deleted ? [] : listPositionedCollectionElements(view, collection);
  return [
    ...places.map((one) => leavesOf(view, one)),
    ...places.flatMap((one) => leavesOf(view, one)).map((one) => [one]),
  ];
}

function leavesOf(
  view: AccountView,
  { identifier, dataset, collection }: CollectionElementAtPosition,
  context?: unknown[],
  depth = 0,
): Leaf[] {
  if (dataset) return [{ dataset: originOf(view, dataset, dataset.id), identifier, record: dataset, context }];
  if (collection === undefined || depth > COLLECTION_NESTING_MAX) return [];
  const places = listPositionedCollectionElements(view, collection);
  const inner = context && [...context, identifier];
  if (places.length === 0) return [{ dataset: NO_DATASET, identifier: undefined, context: inner }];
  return places.flatMap((one) => leavesOf(view, one, inner, depth + 1));
}

/**
 * Follows a chain of copies back to the original dataset, as long as the datatype is the same. Outputs of a job that
 * reused another job's result count as copies, so that later steps can be reused too. So do recomputed
 * intermediates, whose bytes the digest of the inputs compares.
 */
function originOf(view: AccountView, record: DatasetRecord | undefined, id: string): string {
  let origin = record;
  for (let step = 0; step < DEPTH_MAX && origin !== undefined; step += 1) {
    const source = view.get('dataset', origin.recomputes ?? origin.copiedFrom ?? findFormerOutput(view, origin) ?? '');
    if (source === undefined || source.extension !== origin.extension) break;
    origin = source;
  }
  return origin?.id ?? id;
}

/** Returns the id of the output that a cached job's output repeats. */
export function findFormerOutput(view: AccountView, { job, output }: DatasetRecord): string | undefined {
  const former = job === undefined ? undefined : view.get('job', job)?.copiedFrom;
  return former === undefined || output === undefined ? undefined : view.get('job', former)?.outputs[output];
}
