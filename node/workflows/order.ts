/**
 * Steps stand so that each comes after those that it takes something from. Files that Galaxy wrote are so already, and
 * keep their order; an editor's or a person's may not be.
 */
import type { JsonValue } from '../../protocol/account/entry.js';
import { badStep } from './check.js';
import type { WorkflowStep } from './definition.js';

/** `key`: the number by which connections name a step as it came. */
export interface Numbered {
  key: number;
  step: WorkflowStep;
  /** How the steps of its subworkflow were renumbered. */
  within?: Renumbering | undefined;
}

/** Gives the new index of a step from the number under which it came. */
export type Renumbering = (key: number) => number;

/** Errors: `workflows/bad-step`. */
export function inOrder(
  given: readonly Numbered[],
  comments: readonly JsonValue[],
): { steps: WorkflowStep[]; comments: JsonValue[]; indexOf: Renumbering } {
  const known = new Map(given.map((one, place) => [one.key, { ...one, place }]));
  const moved = new Map<number, number | 'under way'>();
  const steps: WorkflowStep[] = [];
  // As deep as the longest chain of steps, which `STEPS_MAX` bounds.
  const add = (key: number, place: number, step: WorkflowStep) => {
    moved.set(key, 'under way');
    for (const { input, from } of step.connections) {
      const source = known.get(from.step);
      if (source === undefined) {
        throw badStep(place, step, `takes "${input}" from step ${from.step + 1}, which is not there`);
      }
      const now = moved.get(from.step);
      if (now === 'under way') throw badStep(place, step, `takes "${input}" from a step that waits for it: a circle`);
      if (now === undefined) add(source.key, source.place, source.step);
    }
    moved.set(key, steps.length);
    const connections = step.connections.map(({ input, from, inner }) => ({
      input: portName(known.get(key), input),
      from: { step: from.step, output: portName(known.get(from.step), from.output) },
      ...(inner === undefined ? {} : { inner: known.get(key)?.within?.(inner) ?? inner }),
    }));
    const outputs = step.outputs.map((one) => ({ ...one, output: portName(known.get(key), one.output) }));
    steps.push({ ...step, connections, outputs });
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

/** An unlabelled input or output of a subworkflow has its step's number in its name, as in `3:out_file1`. */
function portName(owner: Numbered | undefined, name: string): string {
  const number = /^\d+(?=:|$)/.exec(name)?.[0];
  if (number === undefined || owner?.within === undefined) return name;
  const index = owner.within(Number(number));
  if (index === Number(number)) return name;
  const isLabel = owner.step.subworkflow?.steps.some(
    ({ label, outputs }) => label === name || outputs.some((one) => one.label === name),
  );
  return isLabel ? name : `${index}${name.slice(number.length)}`;
}

/** A frame on the canvas names the steps in it. */
function withChildren(comment: JsonValue, to: (key: number) => number): JsonValue {
  if (typeof comment !== 'object' || comment === null || Array.isArray(comment)) return comment;
  const { child_steps: children } = comment;
  if (!Array.isArray(children)) return comment;
  return { ...comment, child_steps: children.map((one) => (typeof one === 'number' ? to(one) : one)) };
}
