/**
 * Predicts the numbers that Galaxy gives to a workflow's steps when it imports the file. Galaxy does not update what
 * refers to a step by number, such as the steps of an archived run or a subworkflow's unlabelled outputs, so a file with
 * such references must already be in that order. Pure.
 */
import type { JsonValue } from '../../protocol/account/entry.js';
import { isObject } from '../toolbox/parameters/data-reference.js';
import { isInputStepType } from './check.js';
import type { WorkflowDefinition, WorkflowStep } from './definition.js';
import { type ReorderedWorkflow, reorderWorkflow } from './order.js';

/** The distance between the steps of a Format 2 file that have no position. */
const DEFAULT_SPACING = 10;

/** Puts the steps of a workflow and its subworkflows into an order that Galaxy's import does not change. */
export function orderAsGalaxy(definition: WorkflowDefinition): ReorderedWorkflow {
  return reorderWorkflow(completePositions(definition), listInGalaxyOrder);
}

/** Like `orderAsGalaxy`, but only for the subworkflows that have an input or output whose name is a step's number. */
export function orderSubworkflowsAsGalaxy(definition: WorkflowDefinition): WorkflowDefinition {
  const hasNumberedName = ({ type, label, outputs }: WorkflowStep) =>
    (isInputStepType(type) && !label) || outputs.some((one) => !one.label);
  const isAffected = ({ steps }: WorkflowDefinition) => steps.some(hasNumberedName);
  const complete = (one: WorkflowDefinition, isInner: boolean): WorkflowDefinition => {
    const steps = one.steps.map((step) =>
      step.subworkflow ? { ...step, subworkflow: complete(step.subworkflow, true) } : step,
    );
    return { ...one, steps: isInner && isAffected(one) ? withPositions(steps) : steps };
  };
  const outer = complete(definition, false);
  return reorderWorkflow(outer, (one) =>
    one !== outer && isAffected(one) ? listInGalaxyOrder(one) : [...one.steps.keys()],
  ).definition;
}

function completePositions(definition: WorkflowDefinition): WorkflowDefinition {
  const steps = definition.steps.map((step) =>
    step.subworkflow ? { ...step, subworkflow: completePositions(step.subworkflow) } : step,
  );
  return { ...definition, steps: withPositions(steps) };
}

/** Galaxy would derive a missing position from the step's number, which the others' positions may change. */
function withPositions(steps: WorkflowStep[]): WorkflowStep[] {
  if (!steps.some(getPoint)) return steps;
  return steps.map((step, index) =>
    getPoint(step) ? step : { ...step, position: { left: DEFAULT_SPACING * index, top: DEFAULT_SPACING * index } },
  );
}

/**
 * Steps are ranked by their distance from the canvas's upper left corner. Those without connections come first, and
 * each other step joins the end of the list once the last of its sources has had its turn.
 */
function listInGalaxyOrder({ steps, comments }: WorkflowDefinition): number[] {
  const points = steps.map(getPoint);
  const all = [...points, ...comments.map(getCommentPoint)].filter((one) => one !== undefined);
  const corner = (axis: 0 | 1) => all.reduce((least, one) => Math.min(least, one[axis]), Infinity);
  const [left, top] = [corner(0), corner(1)];
  const distances = points.map((one) => (one ? Math.sqrt((one[0] - left) ** 2 + (one[1] - top) ** 2) : 0));
  // Format 2 lists the inputs first, which decides between steps at the same distance.
  const group = (index: number) => Number(!isInputStepType((steps[index] as WorkflowStep).type));
  const ranked = [...steps.keys()].sort((a, b) => (distances[a] ?? 0) - (distances[b] ?? 0) || group(a) - group(b));
  const sources = steps.map(({ connections }) => new Set(connections.map(({ from }) => from.step)));
  const readers = steps.map((): number[] => []);
  for (const index of ranked) for (const source of sources[index] ?? []) readers[source]?.push(index);
  const order = ranked.filter((index) => sources[index]?.size === 0);
  for (const index of order) {
    for (const reader of readers[index] ?? []) {
      sources[reader]?.delete(index);
      if (sources[reader]?.size === 0) order.push(reader);
    }
  }
  return order;
}

function getPoint({ position }: WorkflowStep): [number, number] | undefined {
  return isObject(position) ? toPoint(position.left, position.top) : undefined;
}

/** A freehand line does not count for the canvas's corner. */
function getCommentPoint(comment: JsonValue): [number, number] | undefined {
  if (!isObject(comment) || comment.type === 'freehand' || !Array.isArray(comment.position)) return undefined;
  return toPoint(comment.position[0], comment.position[1]);
}

function toPoint(left: JsonValue | undefined, top: JsonValue | undefined): [number, number] | undefined {
  return typeof left === 'number' && typeof top === 'number' ? [left, top] : undefined;
}
