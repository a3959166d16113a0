/**
 * Maps a step over the collections that are connected to it: one job, or one run of a subworkflow, for each element. As
 * in Galaxy, collections are matched by position, whether they feed a dataset, a value or the step's condition. Pure.
 */

import type { InvocationInput } from '../../../protocol/account/records.js';
import { type ElementMismatch, findOrderMismatch, findTypeMismatch } from '../../toolbox/parameters/element-match.js';
import {
  type CollectionElementsAtDepth,
  getElementsAtDepth,
  JOBS_PER_TOOL_RUN_REQUEST_MAX,
} from '../../toolbox/parameters/map-over.js';
import type {
  MapOverStructure,
  ToolInputCollection,
  ToolInputCollectionElement,
  ToolParameterDataLookup,
} from '../../toolbox/tool.js';
import { invocationErrors } from './errors.js';
import { getStepInputConnections, type ResolvedWorkflowInvocation } from './progress.js';
import type { WorkflowStepInputsByPath } from './step-readiness.js';
import { getSubworkflowMapOverDepths } from './subcollections.js';

/** An input of one job. It has an identifier if it is an element of a mapped collection. */
export type MappedJobInput = InvocationInput & { identifier?: string };

export interface StepInputsForCollectionElement {
  inputs: Map<string, MappedJobInput[]>;
  /** True if the condition of an enclosing subworkflow is false for this element. */
  isSkipped: boolean;
}

export interface StepCollectionMapping {
  slices: StepInputsForCollectionElement[];
  /** Shape of the output collections. Undefined if the step is not mapped over a collection, and so runs only once. */
  mapOver?: MapOverStructure;
  /** The collection whose outer levels give the outputs their shape. */
  source?: { collection: string; levels: number };
  /**
   * Number of outer collection levels that the enclosing subworkflow is mapped over, with one subworkflow run per
   * element.
   */
  runLevels: number;
  /**
   * Must be called once the step's condition is known for each slice. A step that is skipped throughout mixes no samples.
   * @throws `invocations/cannot-run` if two collections have the same identifiers in different orders
   */
  assertSameOrder(skipped: readonly boolean[]): void;
}

/**
 * Returns the number of outer collection levels to map over. The first `runLevels` levels separate the runs of a
 * subworkflow.
 */
export type CollectionMapOverDepthResolver = (path: string, collectionType: string, runLevels: number) => number;

interface Axis extends CollectionElementsAtDepth {
  collection: ToolInputCollection;
  levels: number;
  runLevels: number;
}

/**
 * Splits a step's inputs into one slice for each element of the collections that it is mapped over.
 * @throws `invocations/cannot-run` if the collections do not match
 */
export function mapStepOverCollections(
  invocation: ResolvedWorkflowInvocation,
  step: number,
  connected: WorkflowStepInputsByPath,
  context: ToolParameterDataLookup,
  mappedLevels: CollectionMapOverDepthResolver,
): StepCollectionMapping {
  const { runs, skipped = false } = invocation.record;
  const runLevelsByStep = getSubworkflowMapOverDepths(invocation);
  const sources = getStepInputConnections(invocation.definition, step);
  // Galaxy takes the identifiers from the input whose name sorts first.
  const axes = [...connected.keys()].sort().flatMap((path) =>
    (connected.get(path) ?? []).flatMap((input, position) => {
      const collection = input.kind === 'collection' ? context.collection(input.id) : undefined;
      const runLevels = runLevelsByStep[sources.get(path)?.[position]?.step ?? -1] ?? 0;
      const levels = collection ? mappedLevels(path, collection.collectionType, runLevels) : 0;
      if (collection === undefined || levels === 0) return [];
      return [{ path, position, ...axisOf(collection, levels, Math.min(levels, runLevels)) }];
    }),
  );
  const outer = runs && context.collection(runs.collection);
  const ofRuns = runs && outer && axisOf(outer, runs.levels, runs.levels);
  const deepest = Math.max(...axes.map(({ levels }) => levels));
  const main = axes.find(({ levels }) => levels === deepest) ?? ofRuns;
  if (main === undefined)
    return { slices: [{ inputs: connected, isSkipped: skipped }], runLevels: 0, assertSameOrder() {} };
  if (main.places.length > JOBS_PER_TOOL_RUN_REQUEST_MAX) {
    const reason = `a step can start at most ${JOBS_PER_TOOL_RUN_REQUEST_MAX} jobs (run.jobs), but ${describeCollection(main)} would need more`;
    throw invocationErrors('cannot-run', { reason });
  }
  const runLevels = Math.max(main.runLevels, ...axes.map((axis) => axis.runLevels));
  const matched = axes.map((axis) => ({ ...axis, numbers: match(main, axis) }));
  rejectMismatch(findTypeMismatch(axes));
  const runNumbers = ofRuns && runs?.skipped?.includes(true) && !skipped ? match(main, ofRuns) : [];
  const slices = main.places.map((_, number): StepInputsForCollectionElement => {
    const inputs: StepInputsForCollectionElement['inputs'] = new Map(
      [...connected].map(([path, all]) => [path, [...all]]),
    );
    for (const { path, position, places, numbers } of matched) {
      const place = places[numbers[number] as number];
      if (place) inputs.get(path)?.splice(position, 1, inputOf(place.element));
    }
    return { inputs, isSkipped: skipped || runs?.skipped?.[runNumbers[number] ?? -1] === true };
  });
  const over = axes.map((axis) => ({
    path: axis.path,
    id: axis.collection.id,
    ...(axis.levels === main.levels ? { shape: axis.shape } : {}),
  }));
  const source = { collection: main.collection.id, levels: main.levels };
  const assertSameOrder = (all: readonly boolean[]) =>
    rejectMismatch(all.includes(false) ? findOrderMismatch(axes) : undefined);
  return { slices, mapOver: { ...main.shape, over }, source, runLevels, assertSameOrder };
}

function rejectMismatch(mismatch: ElementMismatch<Axis> | undefined): void {
  if (mismatch === undefined) return;
  const { message } = mismatch;
  throw invocationErrors('cannot-run', { reason: message.charAt(0).toLowerCase() + message.slice(1, -1) });
}

function axisOf(collection: ToolInputCollection, levels: number, runLevels: number): Axis {
  return { collection, levels, runLevels, ...getElementsAtDepth(collection, levels) };
}

/**
 * Returns the index of the matching element in `other` for each element of `main`. An input with one element per
 * subworkflow run is shared by all jobs of that run; any other input must have the same structure.
 */
function match(main: Axis, other: Axis): number[] {
  const isComparable = other.levels === main.levels || other.levels === other.runLevels;
  const outer = other.levels === main.levels ? main : getElementsAtDepth(main.collection, other.levels);
  const positions = ({ places }: CollectionElementsAtDepth) => places.map((place) => place.positions.join());
  if (!isComparable || positions(outer).join(';') !== positions(other).join(';')) {
    const reason = `${describeCollection(other)} cannot be matched element by element with ${describeCollection(main)}`;
    throw invocationErrors('cannot-run', { reason });
  }
  const numbers = new Map(positions(other).map((key, number) => [key, number]));
  return main.places.map((place) => numbers.get(place.positions.slice(0, other.levels).join()) as number);
}

function describeCollection({ collection, places, shape }: Axis): string {
  return `collection ${collection.hid} ("${collection.name.slice(0, 100)}", a ${shape.collectionType} with ${places.length} ${places.length === 1 ? 'element' : 'elements'})`;
}

function inputOf(element: ToolInputCollectionElement): MappedJobInput {
  const { identifier } = element;
  if ('dataset' in element) return { kind: 'dataset', id: element.dataset.record.id, identifier };
  return { kind: 'collection', id: element.id, identifier };
}
