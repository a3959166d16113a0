/** Checks the default data of a workflow, which is fetched or copied with the rights of the user who runs it. */
import type { JsonObject } from '../../../protocol/account/entry.js';
import type { AccountView } from '../../../protocol/account/records.js';
import { findUriSource, isFileSourceUri } from '../../data/file-sources/file-sources.js';
import { toBareUri } from '../../data/file-sources/institution-uris.js';
import { isObject } from '../../toolbox/parameters/data-reference.js';
import type { Toolbox } from '../../toolbox/tool.js';
import { type AuthoredWorkflow, findOwnSelectors, listSelectors } from '../../workflows/authorship.js';
import { flattenWorkflowSteps, type WorkflowDefinition } from '../../workflows/definition.js';
import { rejectWithheldLink } from '../../workflows/invocations/chosen-data.js';
import { invocationErrors } from '../../workflows/invocations/errors.js';
import type { NormalizedInvocationRequest } from '../../workflows/invocations/request.js';
import { findStepTool } from '../../workflows/invocations/step-tool.js';
import { getStepStatesBeforeRun } from '../../workflows/invocations/validate-steps.js';
import { findWithheldLink } from '../../workflows/withheld-links.js';
import { type FileSourceAccessDeps, loadCallerFileSources } from '../uploads/allowed-sources.js';

/**
 * Rejects a default that another author wrote, if it names stored data or a restricted file source. `completed` has the
 * `requested` runs with their defaults.
 * @throws `invocations/foreign-data`
 */
export async function rejectForeignDefaults(
  deps: FileSourceAccessDeps,
  view: AccountView,
  workflow: AuthoredWorkflow & { isShared: boolean },
  requested: readonly NormalizedInvocationRequest[],
  completed: readonly NormalizedInvocationRequest[],
): Promise<void> {
  const defaults = new Map<JsonObject, string>();
  const addDefaults = (values: JsonObject, given: JsonObject | undefined, stepOf: (key: string) => string) => {
    for (const [key, value] of Object.entries(values))
      if (isObject(value) && value !== given?.[key]) defaults.set(value, stepOf(key));
  };
  for (const [index, { inputs, parameters }] of completed.entries()) {
    const given = requested[index];
    addDefaults(inputs, given?.inputs, (step) => step);
    for (const [step, values] of Object.entries(parameters)) addDefaults(values, given?.parameters[step], () => step);
  }
  const open = await loadCallerFileSources(deps, {});
  let own: ReadonlySet<string> | undefined;
  for (const [value, step] of defaults) {
    // Without a `src` other than `url`, the default is a download, and an id in it is only a part of a name.
    const isStored = value.src !== undefined && value.src !== 'url';
    const selectors = listSelectors(value).filter((one) =>
      isFileSourceUri(one) ? findUriSource(open, toBareUri(one)) === undefined : isStored,
    );
    if (selectors.length === 0) continue;
    own ??= workflow.isShared ? new Set() : await findOwnSelectors(view, workflow);
    if (!selectors.every((one) => own?.has(one)))
      throw invocationErrors('foreign-data', { place: `the default data of step ${Number(step) + 1}` });
  }
}

const linkCache = new WeakMap<WorkflowDefinition, boolean>();

/**
 * Rejects a run, with its default data, that needs a link which the workflow's author withheld. The scheduler checks
 * the steps that may be skipped.
 * @throws `invocations/withheld-link`
 */
export function rejectWithheldLinks(
  { toolbox }: { toolbox: Toolbox },
  view: AccountView,
  definition: WorkflowDefinition,
  run: NormalizedInvocationRequest,
): void {
  for (const [step, value] of [run.inputs, run.parameters].flatMap(Object.entries))
    rejectWithheldLink(value, `step ${Number(step) + 1}`);
  const hasLink =
    linkCache.get(definition) ??
    findWithheldLink(flattenWorkflowSteps(definition).map(({ state }) => state)) !== undefined;
  linkCache.set(definition, hasLink);
  if (!hasLink) return;
  const inputs = Object.entries(run.inputs).map(([index, value]) => [index, { kind: 'value', value }]);
  for (const { step, stateFor } of getStepStatesBeforeRun(definition, { ...run, inputs: Object.fromEntries(inputs) })) {
    const isCertain = step.when === undefined && definition.steps.includes(step);
    const tool = isCertain && step.tool && findStepTool(toolbox, view, step.tool);
    if (tool) rejectWithheldLink(stateFor(tool), tool.name);
  }
}
