/**
 * Sorts steps topologically, so that each follows the steps that it depends on. Files written by Galaxy are already
 * sorted and keep their order; hand-written or edited ones may not be.
 */
import type { JsonValue } from '../../protocol/account/entry.js';
import { isObject } from '../toolbox/parameters/data-reference.js';
import { createBadStepError } from './check.js';
import type { WorkflowDefinition, WorkflowStep } from './definition.js';

/** A step with its original number (`key`), by which connections refer to it. */
export interface NumberedWorkflowStep {
  key: number;
  step: WorkflowStep;
  /** How the steps of this step's subworkflow were renumbered. */
  within?: StepRenumbering | undefined;
}

/** Maps a step's original number to its new index. */
export type StepRenumbering = (key: number) => number;

export interface ReorderedWorkflow {
  definition: WorkflowDefinition;
  indexOf: StepRenumbering;
  /** How each subworkflow was reordered, by the original number of its step. */
  inner: ReadonlyMap<number, ReorderedWorkflow>;
}

/** Reorders a workflow and its subworkflows. `listOrder` returns the numbers of one's steps in the wanted order. */
export function reorderWorkflow(
  definition: WorkflowDefinition,
  listOrder: (workflow: WorkflowDefinition) => number[],
): ReorderedWorkflow {
  const inner = new Map<number, ReorderedWorkflow>();
  const numbered = listOrder(definition).map((key): NumberedWorkflowStep => {
    const step = definition.steps[key] as WorkflowStep;
    if (step.subworkflow === undefined) return { key, step };
    const within = reorderWorkflow(step.subworkflow, listOrder);
    inner.set(key, within);
    return { key, step: { ...step, subworkflow: within.definition }, within: within.indexOf };
  });
  const { indexOf, ...ordered } = sortStepsTopologically(numbered, definition.comments);
  return { definition: { ...definition, ...ordered }, indexOf, inner };
}

/**
 * Sorts steps topologically, and renumbers their connections and the editor's comment frames.
 * @throws `workflows/bad-step` for a cycle or a missing source step
 */
export function sortStepsTopologically(
  given: readonly NumberedWorkflowStep[],
  comments: readonly JsonValue[],
): { steps: WorkflowStep[]; comments: JsonValue[]; indexOf: StepRenumbering } {
  const known = new Map(given.map((one, place) => [one.key, { ...one, place }]));
  const moved = new Map<number, number | 'visiting'>();
  const steps: WorkflowStep[] = [];
  // The recursion is as deep as the longest chain of steps, which `WORKFLOW_STEPS_MAX` limits.
  const add = (key: number, place: number, step: WorkflowStep) => {
    moved.set(key, 'visiting');
    for (const { input, from } of step.connections) {
      const source = known.get(from.step);
      if (source === undefined) {
        throw createBadStepError(
          place,
          step,
          `has its input "${input}" connected to step ${from.step + 1}, which does not exist`,
        );
      }
      const now = moved.get(from.step);
      if (now === 'visiting')
        throw createBadStepError(
          place,
          step,
          `has its input "${input}" connected to a step that depends on it, which forms a cycle`,
        );
      if (now === undefined) add(source.key, source.place, source.step);
    }
    moved.set(key, steps.length);
    const connections = step.connections.map(({ input, from, inner }) => ({
      input: portName(known.get(key), input),
      from: { step: from.step, output: portName(known.get(from.step), from.output) },
      ...(inner === undefined ? {} : { inner: known.get(key)?.within?.(inner) ?? inner }),
    }));
    const outputs = step.outputs.map((one) => ({ ...one, output: portName(known.get(key), one.output) }));
    const owner = known.get(key);
    const actions = step.actions.map((one) => ({ ...one, output: portName(owner, one.output) }));
    const { in: defaults } = step.rest;
    const renamed = isObject(defaults) && Object.entries(defaults).map(([name, one]) => [portName(owner, name), one]);
    const rest = renamed ? { ...step.rest, in: Object.fromEntries(renamed) } : step.rest;
    steps.push({ ...step, connections, outputs, actions, rest });
  };
  for (const [place, { key, step }] of given.entries()) if (!moved.has(key)) add(key, place, step);
  const to = (key: number) => (moved.get(key) as number | undefined) ?? key;
  return {
    steps: steps.map((step) => ({
      ...step,
      connections: step.connections.map((one) => ({ ...one, from: { ...one.from, step: to(one.from.step) } })),
    })),
    indexOf: to,
    comments: comments.map((comment) => withChildren(comment, to)),
  };
}

/**
 * Renumbers an unlabelled input or output of a subworkflow, whose name contains its step number, as in `3:out_file1`.
 */
function portName(owner: NumberedWorkflowStep | undefined, name: string): string {
  const number = /^\d+(?=:|$)/.exec(name)?.[0];
  if (number === undefined || owner?.within === undefined) return name;
  const index = owner.within(Number(number));
  if (index === Number(number)) return name;
  const isLabel = owner.step.subworkflow?.steps.some(
    ({ label, outputs }) => label === name || outputs.some((one) => one.label === name),
  );
  return isLabel ? name : `${index}${name.slice(number.length)}`;
}

/** Renumbers the child steps of a frame comment on the editor's canvas. */
function withChildren(comment: JsonValue, to: (key: number) => number): JsonValue {
  if (typeof comment !== 'object' || comment === null || Array.isArray(comment)) return comment;
  const { child_steps: children } = comment;
  if (!Array.isArray(children)) return comment;
  return { ...comment, child_steps: children.map((one) => (typeof one === 'number' ? to(one) : one)) };
}
