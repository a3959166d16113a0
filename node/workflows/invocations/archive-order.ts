/**
 * An archive numbers a workflow's steps as Galaxy will (galaxy-order.ts). Its .ga file also records the numbers that
 * they had on the node, so that a node gets the same workflow back. Pure.
 */
import { mapWorkflowSteps, type WorkflowDefinition } from '../definition.js';
import { type ReorderedWorkflow, reorderWorkflow } from '../order.js';

const OWN_INDEX = 'index_on_node';

/** Returns the reordered workflow, in which each step that has moved has its former number. */
export function markOwnOrder({ definition, indexOf, inner }: ReorderedWorkflow): WorkflowDefinition {
  const steps = [...definition.steps];
  for (const own of definition.steps.keys()) {
    const index = indexOf(own);
    const [step, within] = [steps[index], inner.get(own)];
    if (step === undefined) continue;
    const rest = index === own ? step.rest : { ...step.rest, [OWN_INDEX]: own };
    steps[index] = { ...step, rest, ...(within && { subworkflow: markOwnOrder(within) }) };
  }
  return { ...definition, steps };
}

/** Undoes `markOwnOrder`. A workflow from Galaxy stays as it is. */
export function restoreOwnOrder(archived: WorkflowDefinition): ReorderedWorkflow {
  const restored = reorderWorkflow(archived, ({ steps }) => {
    const ranks = steps.map(({ rest }, index) => (typeof rest[OWN_INDEX] === 'number' ? rest[OWN_INDEX] : index));
    return [...steps.keys()].sort((a, b) => (ranks[a] ?? a) - (ranks[b] ?? b));
  });
  const definition = mapWorkflowSteps(restored.definition, (step) => {
    const { [OWN_INDEX]: _, ...rest } = step.rest;
    return { ...step, rest };
  });
  return { ...restored, definition };
}
