/**
 * Ensures that a step reads only data that the user chose: what is connected to it, what the request names, and the
 * fixed ids that the user wrote. The planned jobs are checked, because a workflow can also compute an id while it runs.
 */

import type { JsonObject, JsonValue } from '../../../protocol/account/entry.js';
import type { AccountView } from '../../../protocol/account/records.js';
import { EventLoopYielder } from '../../../protocol/runtime/event-loop-yielder.js';
import { findCollectionElementById } from '../../data/collections/lookup.js';
import { iterateNestedCollections } from '../../data/collections/traversal.js';
import { mapDataReferences } from '../../data/provenance/job-references.js';
import { BLANK_ID } from '../../data/sharing/planted-ids.js';
import { parseDataReferences } from '../../toolbox/parameters/data-reference.js';
import { createParameterFinder } from '../../toolbox/parameters/finder.js';
import { createToolRequestInterpreterBudget } from '../../toolbox/parameters/scope.js';
import type { ExpandedJobParameters, Tool, Toolbox, ToolParameterDataLookup } from '../../toolbox/tool.js';
import { findOwnSelectors } from '../authorship.js';
import type { WorkflowStep } from '../definition.js';
import { loadWorkflowDefinition } from '../versions.js';
import { findWithheldLink } from '../withheld-links.js';
import { invocationErrors } from './errors.js';
import type { StepInputsForCollectionElement } from './mapping.js';
import type { ResolvedWorkflowInvocation } from './progress.js';
import { isDataParameter } from './step-state.js';

type Inputs = StepInputsForCollectionElement['inputs'];

export class ChosenStepData {
  private readonly chosen = new Set<string>();
  /** The further sources of chosen ids, cheapest first. Most jobs need none of them. */
  private readonly pending: (() => Iterable<string> | Promise<Iterable<string>>)[];

  constructor(
    private readonly invocation: ResolvedWorkflowInvocation,
    private readonly tool: Tool,
    connected: Inputs,
    requested: JsonObject,
  ) {
    const { view, record } = invocation;
    this.pending = [
      () => listDataIds(connected),
      () => listRequestedIds(tool, requested),
      () => findOwnSelectors(view, { ...record, definition: loadWorkflowDefinition(view, record.version) }),
    ];
  }

  /**
   * Checks a job that was planned from `inputs`. A condition can read the references in any of its parameters.
   * @throws `invocations/foreign-data`
   */
  async check({ inputs: read, state }: ExpandedJobParameters, inputs: Inputs, hasCondition: boolean): Promise<void> {
    const given = new Set(listDataIds(inputs));
    const used = Object.entries(read).flatMap(([path, items]) => items.map(({ id }) => ({ path, id })));
    for (const { path, id } of hasCondition ? [...used, ...listReferences(state)] : used) {
      while (!given.has(id) && !this.chosen.has(id)) {
        const next = this.pending.shift();
        if (next === undefined) throw invocationErrors('foreign-data', { place: `"${path}" of ${this.tool.name}` });
        await new EventLoopYielder('finding the data of a step').each(await next(), (one) => this.choose(one));
      }
    }
  }

  private choose(id: string): void {
    for (const part of listParts(this.invocation.view, id)) this.chosen.add(part);
  }
}

function listDataIds(inputs: Inputs): string[] {
  return [...inputs.values()].flat().flatMap((one) => (one.kind === 'value' ? [] : [one.id]));
}

function listReferences(state: JsonObject): { path: string; id: string }[] {
  const found: { path: string; id: string }[] = [];
  mapDataReferences(state, (reference, path) => found.push({ path, id: String(reference.id) }));
  return found;
}

/** The run form sends stored text values back, so a bare id counts only as the value of a data parameter. */
function listRequestedIds({ inputs }: Tool, requested: JsonObject): string[] {
  const finder = createParameterFinder(inputs);
  const bare = Object.entries(requested).flatMap(([path, value]) => {
    const isData = finder(path).length > 0 && finder(path).every(isDataParameter);
    const read = parseDataReferences(isData ? value : null);
    return 'references' in read ? read.references : [];
  });
  return [...bare, ...listReferences(requested)].map(({ id }) => id);
}

/** Returns an id with those of all that it contains, if it names a collection or an element. */
function listParts(view: AccountView, id: string): string[] {
  if (view.get('dataset', id)) return [id];
  const whole = view.get('collection', id);
  const { dataset, collection = whole } = (whole ? undefined : findCollectionElementById(view, id))?.place ?? {};
  const nested = collection ? [...iterateNestedCollections(view, collection)] : [];
  return [id, dataset?.id ?? collection?.id ?? id, ...nested.flatMap(({ elements }) => elements.map((one) => one.id))];
}

/**
 * Rejects a request before anything is written, if a step would read an id that `blankForeignStepIds` has blanked.
 * @throws `invocations/foreign-data`
 */
export function rejectBlankedStepData(
  toolbox: Pick<Toolbox, 'expand'>,
  context: ToolParameterDataLookup,
  steps: readonly { step: WorkflowStep; stateFor(tool: Tool): JsonObject }[],
  toolOf: (step: WorkflowStep) => Tool | undefined,
): void {
  const options = { effort: createToolRequestInterpreterBudget(), isWorkflowStep: true, keepsInvalid: true };
  for (const { step, stateFor } of steps) {
    const tool = JSON.stringify(step.state).includes(BLANK_ID) ? toolOf(step) : undefined;
    if (tool === undefined) continue;
    const finder = createParameterFinder(tool.inputs);
    for (const [path, error] of Object.entries(toolbox.expand(tool, stateFor(tool), context, options).errors)) {
      if (error.includes(BLANK_ID) && finder(path).some(isDataParameter))
        throw invocationErrors('foreign-data', { place: `"${path}" of ${tool.name}` });
    }
  }
}

/** @throws `invocations/withheld-link` if the value has a link that its author's workflow withheld */
export function rejectWithheldLink(value: JsonValue | undefined, place: string): void {
  const link = findWithheldLink(value);
  if (link !== undefined) throw invocationErrors('withheld-link', { place, link });
}
