/**
 * Ensures that a workflow exports datasets only to a folder that the user chose: one that the request names, or that the
 * user wrote into the workflow. Another author could otherwise preset a folder that they can read.
 */
import type { JsonValue } from '../../../protocol/account/entry.js';
import type { AccountView } from '../../../protocol/account/records.js';
import { mapSelectedTexts } from '../../../protocol/account/url-secrets.js';
import { isFileSourceUri } from '../../data/file-sources/file-sources.js';
import type { Toolbox } from '../../toolbox/tool.js';
import { type AuthoredWorkflow, findOwnSelectors, listSelectors } from '../authorship.js';
import { flattenWorkflowSteps, mapWorkflowSteps, type WorkflowDefinition, type WorkflowStep } from '../definition.js';
import { isConnectedOrRuntimeValue } from '../step-parameters.js';
import { loadWorkflowDefinition } from '../versions.js';
import { invocationErrors } from './errors.js';
import type { ResolvedWorkflowInvocation } from './progress.js';
import type { NormalizedInvocationRequest } from './request.js';
import { findStepTool } from './step-tool.js';
import { getStepStatesBeforeRun } from './validate-steps.js';

type Workflow = AuthoredWorkflow & { isShared?: boolean };
type Value = JsonValue | undefined;

const isExportStep = ({ tool }: WorkflowStep) => tool?.id === 'export_remote';
const hasExportStep = ({ definition }: Workflow) => flattenWorkflowSteps(definition).some(isExportStep);
const listUris = (value: unknown) => (typeof value === 'string' ? listSelectors(value).filter(isFileSourceUri) : []);

async function listOwnUris(view: AccountView, workflow: Workflow): Promise<string[]> {
  return workflow.isShared ? [] : [...(await findOwnSelectors(view, workflow))].filter(isFileSourceUri);
}

/** A step may compute a subfolder of a chosen folder. A target that is no URI fails the tool's own validation. */
function requireChosenTarget(target: Value, chosen: readonly string[]): void {
  const [uri] = listUris(target);
  if (uri === undefined || chosen.some((one) => `${uri}/`.startsWith(one.endsWith('/') ? one : `${one}/`))) return;
  throw invocationErrors('foreign-target', { uri: uri.slice(0, 200) });
}

/** Returns the check for the planned jobs of an export step. It throws `invocations/foreign-target`. */
export async function createTargetCheck(
  { view, record }: ResolvedWorkflowInvocation,
  requested: Value,
): Promise<(target: Value) => void> {
  // The inputs of a subworkflow may come from the defaults of its parent.
  const findRoot = (inner: typeof record): typeof record => {
    const outer = inner.parent && view.get('invocation', inner.parent.invocation);
    return outer ? findRoot(outer) : inner;
  };
  const root = findRoot(record);
  const inputs = Object.values(root.inputs).map((input) => (input.kind === 'value' ? input.value : undefined));
  const own = await listOwnUris(view, { ...root, definition: loadWorkflowDefinition(view, root.version) });
  const chosen = [...own, ...[requested, ...inputs].flatMap(listUris)];
  return (target) => requireChosenTarget(target, chosen);
}

/**
 * Rejects a request before anything is written, if the target of a step that is sure to run is already known.
 * @throws `invocations/foreign-target`
 */
export async function rejectForeignTargets(
  toolbox: Toolbox,
  view: AccountView,
  workflow: Workflow,
  runs: readonly NormalizedInvocationRequest[],
): Promise<void> {
  if (!hasExportStep(workflow)) return;
  const { definition } = workflow;
  const own = await listOwnUris(view, workflow);
  for (const run of runs) {
    const given = [run.inputs, ...Object.values(run.parameters)].flatMap(Object.values).flatMap(listUris);
    const inputs = Object.entries(run.inputs).map(([index, value]) => [index, { kind: 'value', value }]);
    for (const { step, stateFor } of getStepStatesBeforeRun(definition, {
      ...run,
      inputs: Object.fromEntries(inputs),
    })) {
      const isCertain = isExportStep(step) && step.when === undefined && definition.steps.includes(step);
      const tool = isCertain && step.tool && findStepTool(toolbox, view, step.tool);
      if (tool) requireChosenTarget(stateFor(tool).d_uri, [...own, ...given]);
    }
  }
}

/** Removes another author's targets for the run form, which sends its values back as the user's own. */
export async function blankForeignTargets(view: AccountView, workflow: Workflow): Promise<WorkflowDefinition> {
  if (!hasExportStep(workflow)) return workflow.definition;
  const own = new Set(await listOwnUris(view, workflow));
  const blank = (text: string) => (listUris(text).every((uri) => own.has(uri)) ? text : '');
  return mapWorkflowSteps(workflow.definition, (step) => {
    if (step.type === 'parameter_input') return { ...step, state: mapSelectedTexts(step.state, true, blank) };
    const { d_uri: target, ...others } = step.state;
    const isOwn = own.has(listUris(target)[0] ?? '');
    return !isExportStep(step) || isOwn || isConnectedOrRuntimeValue(target) ? step : { ...step, state: others };
  });
}
