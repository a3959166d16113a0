/**
 * Expands one request into several jobs, for batches of values and mapped-over collections. Each such input is an axis:
 * linked axes are zipped, and the others form a cross product. Collection structure is recorded, so that the outputs
 * can be assembled in the same shape.
 */

import type { JsonValue } from '../../../protocol/account/entry.js';
import type { LoadedToolParameter } from '../loaded.js';
import type {
  MapOverEmptyListPosition,
  MapOverStructure,
  ToolInputCollection,
  ToolInputCollectionElement,
  ToolParameter,
  ToolParameterDataLookup,
} from '../tool.js';
import { getAcceptedCollectionTypes } from './collection-type.js';
import {
  type DataInputReference,
  parseBatchValue,
  parseDataReferences,
  serializeDataReference,
} from './data-reference.js';
import { findOrderMismatch, findTypeMismatch, type MatchedCollection } from './element-match.js';
import { resolveCollectionReference } from './scope.js';

/** As many as a collection can have elements. */
export const JOBS_PER_TOOL_RUN_REQUEST_MAX = 10_000;
/** Number of jobs that share one limit on parameter values and interpreter steps. Other requests run between such parts. */
export const JOBS_PER_EXPANSION = 1000;

/** The `map_over_type` that runs one job per dataset, even for a parameter that accepts multiple datasets. */
export const MAP_OVER_SINGLE_DATASETS = 'single_datasets';

export interface BatchInputDimension {
  path: string;
  values: JsonValue[];
  linked: boolean;
  /** The collection's id and structure, if the values are the elements of one collection. */
  shape?: { id: string } & CollectionElementsAtDepth['shape'];
  /** That collection, for comparing it with those of the other linked inputs. */
  source?: MatchedCollection;
}

export type BatchInputCombinations =
  { chosen: ReadonlyMap<string, JsonValue>[]; mapOver?: MapOverStructure } | { path: string; wrong: string };

/**
 * Returns the values to run one job each for, given a batch or mapped-over input. Undefined if the input is for a
 * single job.
 */
export function getBatchInputDimension(
  path: string,
  parameter: LoadedToolParameter,
  raw: JsonValue | undefined,
  context: ToolParameterDataLookup,
): BatchInputDimension | undefined {
  const batch = parseBatchValue(raw);
  if (!isData(parameter)) return batch && { path, ...batch };
  if (batch) {
    const [only] = batch.values;
    const reference = batch.values.length === 1 ? collectionIn(only, context) : undefined;
    const one = reference && mapOverCollection(path, parameter, reference, context, true);
    if (one) return { ...one, linked: batch.linked };
    return { path, values: batch.values.flatMap((value) => valuesOf(parameter, value, context)), linked: batch.linked };
  }
  const reference = collectionIn(raw, context);
  return reference && mapOverCollection(path, parameter, reference, context, false);
}

function isData({ type }: LoadedToolParameter): boolean {
  return type === 'data' || type === 'hidden_data' || type === 'data_collection';
}

function collectionIn(raw: JsonValue | undefined, context: ToolParameterDataLookup): DataInputReference | undefined {
  const read = parseDataReferences(raw);
  const [only] = 'references' in read && read.references.length === 1 ? read.references : [];
  return only && only.src !== 'hda' && resolveCollectionReference(only, context) ? only : undefined;
}

function valuesOf(parameter: LoadedToolParameter, value: JsonValue, context: ToolParameterDataLookup): JsonValue[] {
  const reference = collectionIn(value, context);
  const axis = reference && mapOverCollection('', parameter, reference, context, true);
  return axis ? axis.values : [value];
}

/** Splits a collection into one value per job. Undefined if a single job consumes the whole collection. */
function mapOverCollection(
  path: string,
  parameter: LoadedToolParameter,
  reference: DataInputReference,
  context: ToolParameterDataLookup,
  batch: boolean,
): BatchInputDimension | undefined {
  const collection = resolveCollectionReference(reference, context);
  if (!collection) return undefined;
  const levels = countMapOverLevels(parameter, collection.collectionType, reference.mapOver, batch);
  if (levels === 0) return undefined;
  const { places, shape } = getElementsAtDepth(collection, levels);
  const values = places.map(({ element }) => partState(element, element.identifier));
  return { path, values, linked: true, shape: { id: collection.id, ...shape }, source: { collection, levels } };
}

/** Returns the number of outer collection levels to map over. `wanted` is the subcollection type for each job. */
export function countMapOverLevels(parameter: ToolParameter, type: string, wanted?: string, batch = false): number {
  const part = getPerJobType(parameter, type, wanted, batch);
  return part === undefined ? 0 : Math.max(0, countLevels(type) - countLevels(part));
}

function countLevels(type: string): number {
  return type === '' ? 0 : type.split(':').length;
}

/** Returns the subcollection type that each job receives: '' for a dataset, undefined for the whole collection. */
function getPerJobType(
  parameter: ToolParameter,
  type: string,
  wanted: string | undefined,
  batch: boolean,
): string | undefined {
  const accepted = getAcceptedCollectionTypes(parameter.collectionTypes);
  const takesDataset = parameter.type !== 'data_collection' || accepted.includes('paired_or_unpaired');
  if (wanted === MAP_OVER_SINGLE_DATASETS && takesDataset) return '';
  if (wanted !== undefined && (type === wanted || type.endsWith(`:${wanted}`))) return wanted;
  if (parameter.type === 'data_collection') {
    if (accepted.length === 0 || accepted.includes(type)) return undefined;
    const part = accepted.toSorted((a, b) => countLevels(b) - countLevels(a)).find((one) => type.endsWith(`:${one}`));
    return part ?? (takesDataset ? '' : undefined);
  }
  if (!parameter.multiple) return '';
  if (!batch) return undefined;
  // In batch mode, a multiple-dataset parameter gets one inner list per job, or one element if the list is flat.
  return type.includes(':') ? type.slice(type.lastIndexOf(':') + 1) : '';
}

export interface CollectionElementsAtDepth {
  /** The elements, each with its index at every nesting level, outermost first. */
  places: { element: ToolInputCollectionElement; positions: number[] }[];
  shape: Omit<MapOverStructure, 'over'>;
}

/**
 * Returns a collection's elements at the given depth, and the structure of an output collection with one item for each.
 */
export function getElementsAtDepth(collection: ToolInputCollection, levels: number): CollectionElementsAtDepth {
  const places: CollectionElementsAtDepth['places'] = [];
  const identifiers: string[][] = [];
  const emptyLists: MapOverEmptyListPosition[] = [];
  const visit = (elements: readonly ToolInputCollectionElement[], names: string[], above: number[]) => {
    if (elements.length === 0 && names.length > 0) emptyLists.push({ identifiers: names, before: places.length });
    for (const [position, element] of elements.entries()) {
      const positions = [...above, position];
      if (positions.length < levels && 'elements' in element) {
        visit(element.elements, [...names, element.identifier], positions);
        continue;
      }
      places.push({ element, positions });
      identifiers.push([...names, element.identifier]);
    }
  };
  visit(collection.tree ?? collection.elements, [], []);
  const collectionType = collection.collectionType.split(':').slice(0, levels).join(':');
  return { places, shape: { collectionType, identifiers, ...(emptyLists.length > 0 ? { emptyLists } : {}) } };
}

function partState(element: ToolInputCollectionElement, elementIdentifier: string): JsonValue {
  if ('dataset' in element)
    return serializeDataReference({ src: 'hda', id: element.dataset.record.id, elementIdentifier });
  return serializeDataReference({ src: 'dce', id: element.id, elementIdentifier });
}

/**
 * Combines the batch inputs into one set of values per job, or returns an error for the parameter that does not match.
 */
export function combineBatchInputs(axes: readonly BatchInputDimension[]): BatchInputCombinations {
  const empty = axes.find(({ values, shape }) => values.length === 0 && !shape);
  if (empty) return { path: empty.path, wrong: 'Select at least one input for the batch.' };
  const linked = axes.filter((axis) => axis.linked);
  const free = axes.filter((axis) => !axis.linked);
  const length = linked[0]?.values.length ?? 1;
  const uneven = linked.find((axis) => axis.values.length !== length);
  if (uneven) {
    return {
      path: uneven.path,
      wrong: `Batch inputs must have the same number of items: this one has ${uneven.values.length} and another has ${length}.`,
    };
  }
  const mismatch = linked.find(
    (axis) =>
      !sameShape(
        axis,
        linked.find(({ shape }) => shape),
      ),
  );
  if (mismatch)
    return { path: mismatch.path, wrong: 'This collection has a different structure from the other input collection.' };
  const sources = linked.flatMap(({ path, source }) => (source ? [{ path, ...source }] : []));
  const misfit = findTypeMismatch(sources) ?? findOrderMismatch(sources);
  if (misfit) return { path: misfit.input.path, wrong: misfit.message };
  if (free.reduce((product, axis) => product * axis.values.length, length) > JOBS_PER_TOOL_RUN_REQUEST_MAX) {
    const wrong = `One request may start at most ${JOBS_PER_TOOL_RUN_REQUEST_MAX} jobs (run.jobs). Split the inputs, and run the tool on each part.`;
    return { path: axes[0]?.path ?? '', wrong };
  }
  let chosen = Array.from(
    { length },
    (_, index) => new Map(linked.map(({ path, values }): [string, JsonValue] => [path, values[index] ?? null])),
  );
  for (const { path, values } of free) {
    chosen = chosen.flatMap((base) => values.map((value) => new Map([...base, [path, value]])));
  }
  const mapOver = getOutputShape(axes, linked, free);
  return { chosen, ...(mapOver ? { mapOver } : {}) };
}

function sameShape({ shape }: BatchInputDimension, other: BatchInputDimension | undefined): boolean {
  if (!shape || !other?.shape) return true;
  return nesting(shape) === nesting(other.shape);
}

/**
 * Returns a key for comparing collection structures regardless of names: element depths, list boundaries and empty
 * lists.
 */
function nesting({ identifiers, emptyLists = [] }: CollectionElementsAtDepth['shape']): string {
  const elements = identifiers.map((path, index) => [
    path.length,
    path.slice(0, -1).findIndex((name, level) => name !== identifiers[index - 1]?.[level]),
  ]);
  return JSON.stringify([elements, emptyLists.map((list) => [list.before, list.identifiers.length])]);
}

/**
 * Returns the structure of the output collections: that of the linked inputs, nested further for each unlinked input.
 */
function getOutputShape(
  axes: readonly BatchInputDimension[],
  linked: readonly BatchInputDimension[],
  free: readonly BatchInputDimension[],
): MapOverStructure | undefined {
  const first = linked.find(({ shape }) => shape);
  const shapes = [...(first ? [first] : []), ...free].flatMap(({ shape }) => (shape ? [shape] : []));
  // A batch over individual datasets produces no output collection.
  if (shapes.length === 0 || (linked.length > 0 && !first) || free.some(({ shape }) => !shape)) return undefined;
  let identifiers: string[][] = [[]];
  for (const shape of shapes) {
    identifiers = identifiers.flatMap((above) => shape.identifiers.map((path) => [...above, ...path]));
  }
  return {
    collectionType: shapes.map(({ collectionType }) => collectionType).join(':'),
    identifiers,
    ...(shapes.length === 1 && shapes[0]?.emptyLists ? { emptyLists: shapes[0].emptyLists } : {}),
    over: axes.flatMap(({ path, shape, linked: isLinked }) => {
      if (!shape) return [];
      return [{ path, id: shape.id, ...(isLinked && free.length === 0 ? { shape } : {}) }];
    }),
  };
}
