/**
 * Which part of a collection one job of a step gets, where the tool's parameter does not say it alone. As in Galaxy many
 * datasets are taken list by list, so that of a list of lists each inner one is taken together. And a subworkflow that gets
 * more than its input takes is run for each part of it: no step within puts together what belongs to different runs. Pure.
 */
import { asList, fittingTypes } from '../../toolbox/parameters/collection-type.js';
import { SINGLE } from '../../toolbox/parameters/map-over.js';
import type { ToolParameter } from '../../toolbox/tool.js';
import type { WorkflowStep } from '../definition.js';
import { type Invocation, progressOf } from './progress.js';

/** The kind of collection; undefined: what the parameter takes anyway. */
export type PartOf = (path: string, parameter: ToolParameter, collection: string) => string | undefined;

/** `around`: how many of the collection's levels tell runs of the subworkflow apart. */
export function partTaken(
  parameter: Pick<ToolParameter, 'type' | 'multiple' | 'collectionTypes'>,
  type: string,
  around: number,
): string | undefined {
  const inner = type.split(':').slice(around).join(':');
  if (parameter.type === 'data_collection') {
    if (around === 0 || inner === '') return undefined;
    const taken = fittingTypes(parameter.collectionTypes);
    return taken.length === 0 || taken.includes(inner) ? inner : undefined;
  }
  if (!parameter.multiple) return undefined;
  if (inner === '') return SINGLE;
  return inner.endsWith(':list') ? 'list' : inner;
}

/** How many levels of what each step gives tell runs of the subworkflow apart. */
export function levelsAround({ view, record, definition }: Invocation): number[] {
  if (record.parent === undefined) return [];
  const levels: number[] = [];
  for (const [index, step] of definition.steps.entries()) {
    const given = record.inputs[index];
    const type = given?.kind === 'collection' ? view.get('collection', given.id)?.collectionType : undefined;
    const before = step.connections.map(({ from }) => levels[from.step] ?? 0);
    levels.push(
      type === undefined ? (progressOf(record, index)?.runLevels ?? Math.max(0, ...before)) : beyond(step, type),
    );
  }
  return levels;
}

/** How many more levels a collection has than the input takes. */
export function beyond({ type: kind, state }: WorkflowStep, type: string): number {
  const levels = type.split(':').length;
  if (kind !== 'data_collection_input') return levels;
  const listed = asList(type);
  const taken = String(state.collection_type || 'list').split(',');
  const fitting = fittingTypes(taken.map((one) => asList(one.trim()))).filter(
    (one) => listed === one || listed.endsWith(`:${one}`),
  );
  return fitting.length === 0 ? 0 : levels - Math.max(...fitting.map((one) => one.split(':').length));
}
