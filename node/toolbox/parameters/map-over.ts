/**
 * What makes several jobs of one request: a batch of values, or a collection given where a part of it is taken. Each is
 * an axis; linked axes advance together, the others multiply. A collection's shape is kept, so that what the jobs make
 * can be put together as their inputs were.
 */

import type { JsonValue } from '../../../protocol/account/entry.js';
import type { LoadedParameter } from '../loaded.js';
import type { EmptyList, MapOver, ToolCollection, ToolContext, ToolElement, ToolParameter } from '../tool.js';
import { fittingTypes } from './collection-type.js';
import { batchOf, type Reference, readReferences, referenceState } from './data-reference.js';
import { collectionOf } from './scope.js';

export const JOBS_MAX = 1000;

/** As `map_over_type`: each dataset by itself, also where many can be taken at once. */
export const SINGLE = 'single_datasets';

export interface Axis {
  path: string;
  values: JsonValue[];
  linked: boolean;
  /** When the values are the places of one collection. */
  shape?: { id: string } & Places['shape'];
}

export type Combined =
  | { chosen: ReadonlyMap<string, JsonValue>[]; mapOver?: MapOver }
  | { path: string; wrong: string };

/** The axis that a parameter's value is; undefined when it is for one job. */
export function axisOf(
  path: string,
  parameter: LoadedParameter,
  raw: JsonValue | undefined,
  context: ToolContext,
): Axis | undefined {
  const batch = batchOf(raw);
  if (!isData(parameter)) return batch && { path, ...batch };
  if (batch) {
    const [only] = batch.values;
    const reference = batch.values.length === 1 ? collectionIn(only, context) : undefined;
    const one = reference && mapped(path, parameter, reference, context, true);
    if (one) return { ...one, linked: batch.linked };
    return { path, values: batch.values.flatMap((value) => valuesOf(parameter, value, context)), linked: batch.linked };
  }
  const reference = collectionIn(raw, context);
  return reference && mapped(path, parameter, reference, context, false);
}

function isData({ type }: LoadedParameter): boolean {
  return type === 'data' || type === 'hidden_data' || type === 'data_collection';
}

function collectionIn(raw: JsonValue | undefined, context: ToolContext): Reference | undefined {
  const read = readReferences(raw);
  const [only] = 'references' in read && read.references.length === 1 ? read.references : [];
  return only && collectionOf(only, context) ? only : undefined;
}

function valuesOf(parameter: LoadedParameter, value: JsonValue, context: ToolContext): JsonValue[] {
  const reference = collectionIn(value, context);
  const axis = reference && mapped('', parameter, reference, context, true);
  return axis ? axis.values : [value];
}

/** The parts of a collection that one job each gets; undefined when one job takes all of it. */
function mapped(
  path: string,
  parameter: LoadedParameter,
  reference: Reference,
  context: ToolContext,
  batch: boolean,
): Axis | undefined {
  const collection = collectionOf(reference, context);
  if (!collection) return undefined;
  const levels = mappedLevels(parameter, collection.collectionType, reference.mapOver, batch);
  if (levels === 0) return undefined;
  const { places, shape } = placesOf(collection, levels);
  const values = places.map(({ element }) => partState(element, element.identifier));
  return { path, values, linked: true, shape: { id: collection.id, ...shape } };
}

/** The number of outer levels of a collection type to map over. `wanted` is the type that one job is to get. */
export function mappedLevels(parameter: ToolParameter, type: string, wanted?: string, batch = false): number {
  const part = partTaken(parameter, type, wanted, batch);
  return part === undefined ? 0 : Math.max(0, ranks(type) - ranks(part));
}

function ranks(type: string): number {
  return type === '' ? 0 : type.split(':').length;
}

/** The kind of collection that a job gets of this one; '' for a dataset, undefined for all of it. */
function partTaken(
  parameter: ToolParameter,
  type: string,
  wanted: string | undefined,
  batch: boolean,
): string | undefined {
  if (wanted === SINGLE && parameter.type !== 'data_collection') return '';
  if (wanted !== undefined && (type === wanted || type.endsWith(`:${wanted}`))) return wanted;
  if (parameter.type === 'data_collection') {
    const taken = fittingTypes(parameter.collectionTypes);
    if (taken.length === 0 || taken.includes(type)) return undefined;
    return [...taken].sort((a, b) => ranks(b) - ranks(a)).find((one) => type.endsWith(`:${one}`));
  }
  if (!parameter.multiple) return '';
  if (!batch) return undefined;
  // Many datasets are taken at once: of lists of lists one list at a time, of one list each element.
  return type.includes(':') ? type.slice(type.lastIndexOf(':') + 1) : '';
}

export interface Places {
  /** `positions` count from the outermost list to the element's own. */
  places: { element: ToolElement; positions: number[] }[];
  shape: Omit<MapOver, 'over'>;
}

/** The elements at a depth of a collection, and the shape of a collection with one output for each. */
export function placesOf(collection: ToolCollection, levels: number): Places {
  const places: Places['places'] = [];
  const identifiers: string[][] = [];
  const emptyLists: EmptyList[] = [];
  const visit = (elements: readonly ToolElement[], names: string[], above: number[]) => {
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

function partState(element: ToolElement, elementIdentifier: string): JsonValue {
  if ('dataset' in element) return referenceState({ src: 'hda', id: element.dataset.record.id, elementIdentifier });
  return referenceState({ src: 'dce', id: element.id, elementIdentifier });
}

/** One choice of values for each job, or the parameter that does not fit the others. */
export function combine(axes: readonly Axis[]): Combined {
  const empty = axes.find(({ values, shape }) => values.length === 0 && !shape);
  if (empty) return { path: empty.path, wrong: 'Nothing was chosen to run over.' };
  const linked = axes.filter((axis) => axis.linked);
  const free = axes.filter((axis) => !axis.linked);
  const length = linked[0]?.values.length ?? 1;
  const uneven = linked.find((axis) => axis.values.length !== length);
  if (uneven) {
    return { path: uneven.path, wrong: `${uneven.values.length} values cannot be matched one by one with ${length}.` };
  }
  const misfit = linked.find(
    (axis) =>
      !sameShape(
        axis,
        linked.find(({ shape }) => shape),
      ),
  );
  if (misfit) return { path: misfit.path, wrong: 'This collection is not nested as the other one is.' };
  if (free.reduce((product, axis) => product * axis.values.length, length) > JOBS_MAX) {
    return { path: axes[0]?.path ?? '', wrong: `One request may start at most ${JOBS_MAX} jobs.` };
  }
  let chosen = Array.from(
    { length },
    (_, index) => new Map(linked.map(({ path, values }): [string, JsonValue] => [path, values[index] ?? null])),
  );
  for (const { path, values } of free) {
    chosen = chosen.flatMap((base) => values.map((value) => new Map([...base, [path, value]])));
  }
  const mapOver = shapeOf(axes, linked, free);
  return { chosen, ...(mapOver ? { mapOver } : {}) };
}

function sameShape({ shape }: Axis, other: Axis | undefined): boolean {
  if (!shape || !other?.shape) return true;
  return nesting(shape) === nesting(other.shape);
}

/** A shape without its names: each element's depth and the level at which it begins a new list, and the empty lists. */
function nesting({ identifiers, emptyLists = [] }: Places['shape']): string {
  const elements = identifiers.map((path, index) => [
    path.length,
    path.slice(0, -1).findIndex((name, level) => name !== identifiers[index - 1]?.[level]),
  ]);
  return JSON.stringify([elements, emptyLists.map((list) => [list.before, list.identifiers.length])]);
}

/** What the outputs will be: the linked collection's shape, with one more nesting for each that multiplies. */
function shapeOf(axes: readonly Axis[], linked: readonly Axis[], free: readonly Axis[]): MapOver | undefined {
  const first = linked.find(({ shape }) => shape);
  const shapes = [...(first ? [first] : []), ...free].flatMap(({ shape }) => (shape ? [shape] : []));
  // Single datasets that are run one by one are put together by nobody.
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
