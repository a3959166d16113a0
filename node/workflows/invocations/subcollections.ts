/**
 * Determines which part of a collection each job of a step receives, where the tool's parameter alone does not decide
 * it. As in Galaxy, a multiple-dataset parameter receives one inner list at a time. A subworkflow that receives more
 * levels than its input accepts runs once per part, and its steps never combine data from different runs. No I/O.
 */
import { getAcceptedCollectionTypes, sampleSheetToListType } from '../../toolbox/parameters/collection-type.js';
import { MAP_OVER_SINGLE_DATASETS } from '../../toolbox/parameters/map-over.js';
import type { ToolParameter } from '../../toolbox/tool.js';
import type { WorkflowStep } from '../definition.js';
import { getStepProgress, type ResolvedWorkflowInvocation } from './progress.js';

/**
 * Returns the type of subcollection that one job receives for a parameter, or undefined for the parameter's default.
 */
export type SubcollectionTypeLookup = (
  path: string,
  parameter: ToolParameter,
  collection: string,
) => string | undefined;

/**
 * Returns the type of subcollection that one job receives, or undefined for the default. `runLevels` is the number of
 * outer levels that separate subworkflow runs.
 */
export function getSubcollectionTypePerJob(
  parameter: Pick<ToolParameter, 'type' | 'multiple' | 'collectionTypes'>,
  type: string,
  runLevels: number,
): string | undefined {
  const inner = type.split(':').slice(runLevels).join(':');
  if (parameter.type === 'data_collection') {
    if (runLevels === 0) return undefined;
    if (inner === '') return MAP_OVER_SINGLE_DATASETS;
    const accepted = getAcceptedCollectionTypes(parameter.collectionTypes);
    return accepted.length === 0 || accepted.includes(inner) ? inner : undefined;
  }
  if (!parameter.multiple) return undefined;
  if (inner === '') return MAP_OVER_SINGLE_DATASETS;
  return inner.endsWith(':list') ? 'list' : inner;
}

/**
 * Returns, for each step, how many outer collection levels of its outputs separate the runs of a mapped subworkflow.
 */
export function getSubworkflowMapOverDepths({ view, record, definition }: ResolvedWorkflowInvocation): number[] {
  if (record.parent === undefined) return [];
  const levels: number[] = [];
  for (const [index, step] of definition.steps.entries()) {
    const given = record.inputs[index];
    const type = given?.kind === 'collection' ? view.get('collection', given.id)?.collectionType : undefined;
    const before = step.connections.map(({ from }) => levels[from.step] ?? 0);
    levels.push(
      type === undefined
        ? (getStepProgress(record, index)?.runLevels ?? Math.max(0, ...before))
        : countExtraCollectionLevels(step, type),
    );
  }
  return levels;
}

/** Returns how many more nesting levels a collection has than the workflow input accepts. */
export function countExtraCollectionLevels({ type: kind, state }: WorkflowStep, type: string): number {
  const levels = type.split(':').length;
  if (kind !== 'data_collection_input') return levels;
  const listed = sampleSheetToListType(type);
  const accepted = String(state.collection_type || 'list').split(',');
  const fitting = getAcceptedCollectionTypes(accepted.map((one) => sampleSheetToListType(one.trim()))).filter(
    (one) => listed === one || listed.endsWith(`:${one}`),
  );
  if (fitting.length === 0) return accepted.includes('paired_or_unpaired') ? levels : 0;
  return levels - Math.max(...fitting.map((one) => one.split(':').length));
}
