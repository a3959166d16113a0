/** Validates POST /api/workflows/{id}/invocations and converts it into runnable invocations. */

import type { FastifyRequest } from 'fastify';
import { z } from 'zod';
import type { DraftLogEntry, JsonObject, JsonValue } from '../../../protocol/account/entry.js';
import type { AccountView, InvocationInput } from '../../../protocol/account/records.js';
import { EventLoopYielder } from '../../../protocol/runtime/event-loop-yielder.js';
import { assertJsonWithinBudget } from '../../../protocol/runtime/input/json.js';
import { UntrustedInputLimitTracker } from '../../../protocol/runtime/input/limits.js';
import { deriveEntityId } from '../../../protocol/wire/ids.js';
import { createToolParameterDataLookup } from '../../jobs/submit/tool-context.js';
import { parseDataReferences } from '../../toolbox/parameters/data-reference.js';
import { buildToolInstallHint } from '../../toolbox/shed/names.js';
import { parseShedToolId } from '../../toolbox/tool-address.js';
import { blankForeignStepIds } from '../../workflows/authorship.js';
import { qualifySharedDefaults } from '../../workflows/default-sources.js';
import { flattenWorkflowSteps, type WorkflowDefinition } from '../../workflows/definition.js';
import { hasMarkedOutputs } from '../../workflows/intermediates/kept-outputs.js';
import { rejectBlankedStepData } from '../../workflows/invocations/chosen-data.js';
import { shouldDeleteIntermediates } from '../../workflows/invocations/cleanup.js';
import { applyDefaultInputData } from '../../workflows/invocations/default-data.js';
import { listElementInputs, resolveElementInputs } from '../../workflows/invocations/element-inputs.js';
import { invocationErrors } from '../../workflows/invocations/errors.js';
import { rejectForeignTargets } from '../../workflows/invocations/export-targets.js';
import type { WorkflowVersionRefWithDrafts } from '../../workflows/invocations/import.js';
import { checkSheetColumns } from '../../workflows/invocations/input-rules.js';
import type { NewInvocation } from '../../workflows/invocations/invocations.js';
import { expandInvocationRequest, type NormalizedInvocationRequest } from '../../workflows/invocations/request.js';
import { findStepTool } from '../../workflows/invocations/step-tool.js';
import { generateParameterValidation, getStepStatesBeforeRun } from '../../workflows/invocations/validate-steps.js';
import { UNNAMED_EMBEDDED_TOOL } from '../../workflows/step-model.js';
import { assertStepsSupported } from '../../workflows/unsupported.js';
import { buildWorkflowVersionDrafts, findVersionNumber, loadWorkflowDefinition } from '../../workflows/versions.js';
import { prepareCompletionExports } from '../exports/export-requests.js';
import type { ApiDeps } from '../http/context.js';
import { apiErrors } from '../http/errors.js';
import { requirePassableTool } from '../http/page-pass.js';
import { requireSignedInUser } from '../http/required-caller.js';
import { failBackIfToolsMissing, listWorkflowToolRefs } from '../http/seek-tools.js';
import { acceptJsonString, booleanParam, entityId, parseRequestInput } from '../http/validation.js';
import { copyOutsideInputs, findOutsideElements } from '../tools/outside-inputs.js';
import { planFetchTargets } from '../uploads/fetch-request.js';
import { toFetchTargets } from '../uploads/landing-files.js';
import type { UploadDepKeys } from '../uploads/uploads.js';
import { parseUrlInput, planUrlInput, startUrlInput } from '../uploads/url-inputs.js';
import { rejectForeignDefaults, rejectWithheldLinks } from './foreign-defaults.js';

const object = acceptJsonString(z.record(z.string(), z.json()).nullable());

const body = z.object({
  inputs: object.optional(),
  inputs_by: z.string().max(200).nullish(),
  ds_map: object.optional(),
  parameters: object.optional(),
  step_parameters: object.optional(),
  parameters_normalized: booleanParam.nullish(),
  history: z.string().max(1024).nullish(),
  history_id: z.string().max(64).nullish(),
  new_history_name: z.string().max(1024).nullish(),
  replacement_params: object.optional(),
  use_cached_job: booleanParam.nullish(),
  keep_only_marked_outputs: booleanParam.nullish(),
  batch: booleanParam.nullish(),
  require_exact_tool_versions: booleanParam.nullish(),
  allow_tool_state_corrections: booleanParam.nullish(),
  no_add_to_history: z.unknown().optional(),
  instance: booleanParam.nullish(),
  version: z.coerce.number().int().nonnegative().nullish(),
  scheduler: z.string().max(255).nullish(),
  effective_outputs: z.unknown().optional(),
  on_complete: z.array(z.record(z.string(), z.unknown())).max(100).nullish(),
});
type Body = z.output<typeof body>;

export type InvocationRequestDepKeys =
  | UploadDepKeys
  | ('workflows' | 'histories' | 'datasets' | 'collections' | 'libraries')
  | ('toolbox' | 'userTools' | 'blobs' | 'tables' | 'workflowNeeds' | 'options' | 'archiveExports' | 'releaseGate');

export interface PreparedInvocations {
  invocations: NewInvocation[];
  /** Log entries that must be written to the caller's account before the invocations. */
  drafts: DraftLogEntry[];
  isBatch: boolean;
}

/** Validates a run request and prepares its invocations. Creates histories and input data, but not the invocations. */
export async function prepareInvocations(
  deps: Pick<ApiDeps, InvocationRequestDepKeys>,
  request: FastifyRequest,
  id: string,
): Promise<PreparedInvocations> {
  const caller = requireSignedInUser(request);
  const payload = parseRequestInput(body, request.body);
  const { name, definition, workflow, version, drafts, isShared } = await resolveInvokedVersion(
    deps,
    request,
    id,
    payload,
  );
  await failBackIfToolsMissing(deps, request, listWorkflowToolRefs(definition));
  const requested = runsIn(payload, definition);
  const elements = requested.flatMap(listElementInputs).map((one) => one.id);
  const shared = await findOutsideElements(deps, caller, elements);
  const runs = requested.map((run) => resolveElementInputs(caller.view, run, shared));
  if (runs.length === 0) {
    throw invocationErrors('cannot-run', { reason: 'a batch input has no values' });
  }
  if (!payload.batch && runs.length !== 1) {
    throw apiErrors('bad-parameter', { parameter: 'batch', reason: 'must be specified to use batch parameters' });
  }
  assertStepsSupported(definition);
  if (payload.keep_only_marked_outputs && !hasMarkedOutputs(definition)) throw invocationErrors('no-marked-outputs');
  const uuids = flattenWorkflowSteps(definition).flatMap(({ tool }) => tool?.uuid ?? []);
  deps.userTools.assertMayRun(caller.view, caller, uuids);
  requireTools(deps, caller.view, definition, payload.require_exact_tool_versions ?? true);
  for (const { tool } of flattenWorkflowSteps(definition))
    requirePassableTool(request, tool && findStepTool(deps.toolbox, caller.view, tool));
  const replacements = replacementsIn(payload);
  const isTold = wantsNotice(payload);
  const exported = { workflow: name, runs: runs.length };
  const alongside = await prepareCompletionExports(deps, caller.view, payload.on_complete ?? [], exported);
  // Validate all runs before creating anything for any of them.
  const context = createToolParameterDataLookup(caller.view, '', deps);
  const authored = { workflow, version, definition };
  const blanked = await blankForeignStepIds(caller.view, authored, isShared);
  // A batch multiplies its runs by the workflow's steps.
  const slices = new EventLoopYielder('preparing the runs of a workflow');
  for (const run of runs) await checkDataInputs(deps, caller, definition, run);
  await deps.datasets.refreshMetadata(
    caller.view,
    runs.map(({ inputs }) => inputs),
  );
  for (const run of runs) {
    if (blanked !== definition) {
      const inputs = Object.entries(run.inputs).map(([index, value]) => [index, { kind: 'value', value }]);
      const steps = getStepStatesBeforeRun(blanked, { ...run, inputs: Object.fromEntries(inputs) });
      rejectBlankedStepData(
        deps.toolbox,
        context,
        steps,
        ({ tool }) => tool && findStepTool(deps.toolbox, caller.view, tool),
      );
    }
    const options = { inputs: run.inputs, isCorrected: payload.allow_tool_state_corrections ?? false };
    await slices.run(
      generateParameterValidation(deps.toolbox, caller.view, context, definition, run.parameters, options),
    );
  }
  const complete: typeof runs = [];
  for (const run of runs) {
    complete.push(applyDefaultInputData(definition, run));
    if (slices.isDue(definition.steps.length)) await slices.pause();
  }
  await slices.each(complete, (run) => rejectWithheldLinks(deps, caller.view, definition, run));
  await rejectForeignDefaults(deps, caller.view, { ...authored, isShared }, runs, complete);
  await rejectForeignTargets(deps.toolbox, caller.view, { ...authored, isShared }, runs);
  await checkRemoteData(deps, caller, complete);
  // Release 0.6.0 would replicate the intermediates, and report them as lost.
  if (payload.keep_only_marked_outputs) await deps.releaseGate.require('Keeping only the marked outputs');
  const invocations: NewInvocation[] = [];
  for (const run of complete) {
    const history = await historyFor(deps, caller, payload, name, run);
    const invocation: NewInvocation = {
      workflow,
      history,
      replacements,
      version,
      ...(await resolveRunData(deps, request, definition, run, {
        history,
        isCopied: !('no_add_to_history' in (request.body as object)),
      })),
      useCached: payload.use_cached_job ?? false,
      isCorrected: payload.allow_tool_state_corrections ?? false,
      isTidy: shouldDeleteIntermediates(definition),
      ...(payload.keep_only_marked_outputs && { keepsOnlyMarked: true }),
      isTold,
      alongside,
    };
    const needs = await deps.workflowNeeds?.pin(caller.view, definition, invocation);
    invocations.push({ ...invocation, ...(needs && { needs }) });
    if (slices.isDue(definition.steps.length)) await slices.pause();
  }
  return { invocations, drafts, isBatch: payload.batch ?? false };
}

/** Returns the workflow version to run, with the entries that store it in the caller's account if it is not there. */
async function resolveInvokedVersion(
  { workflows, fileSourceCatalog }: Pick<ApiDeps, 'workflows' | 'fileSourceCatalog'>,
  request: FastifyRequest,
  named: string,
  payload: Body,
): Promise<WorkflowVersionRefWithDrafts & { name: string; definition: WorkflowDefinition; isShared: boolean }> {
  const caller = requireSignedInUser(request);
  const { view, record } = await workflows.readable(request.caller, named);
  const qualify = (definition: WorkflowDefinition) =>
    qualifySharedDefaults(fileSourceCatalog.places, definition, { owner: view.account, reader: caller.account });
  const embedded = workflows.inner(view, record.id, named);
  const inner = embedded && (await qualify(embedded));
  const isShared = view.account !== caller.account;
  if (inner)
    return { name: inner.name, definition: inner, isShared, ...workflows.kept(caller.view, inner, { hidden: true }) };
  const { versions } = workflows.get(view, record.id);
  const chosen = versions.at(payload.version ?? findVersionNumber(view, versions, named, payload.instance) ?? -1);
  if (chosen === undefined || chosen.isWithheld)
    throw apiErrors('not-found', { what: 'workflow version', id: String(payload.version) });
  // A stored version can have an annotation or tags that its owner has since replaced.
  const stored = view.unfiltered
    ? workflows.definition(view, record.id, versions.indexOf(chosen)).definition
    : loadWorkflowDefinition(view, chosen.id);
  const definition = await qualify(stored);
  // When running another user's workflow, the caller stores a copy of that version.
  const id = isShared ? deriveEntityId(caller.account, chosen.id) : chosen.id;
  const drafts = caller.view.get('workflowVersion', id)
    ? []
    : buildWorkflowVersionDrafts({ ...chosen, id }, definition);
  return { name: record.name, definition, workflow: record.id, version: id, drafts, isShared };
}

function runsIn(payload: Body, definition: WorkflowDefinition): NormalizedInvocationRequest[] {
  if (payload.parameters && payload.step_parameters) {
    throw apiErrors('bad-parameter', { parameter: 'step_parameters', reason: 'cannot be combined with parameters' });
  }
  if ([payload.inputs, payload.ds_map].every((given) => Object.keys(given ?? {}).length > 0)) {
    throw apiErrors('bad-parameter', { parameter: 'ds_map', reason: 'cannot be combined with inputs' });
  }
  if (payload.effective_outputs) {
    throw apiErrors('bad-parameter', { parameter: 'effective_outputs', reason: 'is not supported' });
  }
  if (payload.scheduler && payload.scheduler !== 'default') {
    throw apiErrors('bad-parameter', {
      parameter: 'scheduler',
      reason: `"${payload.scheduler}" is unknown`,
    });
  }
  return expandInvocationRequest(definition, {
    inputs: { ...payload.inputs, ...payload.ds_map } as JsonObject,
    inputsBy: payload.inputs_by || undefined,
    parameters: (payload.parameters ?? payload.step_parameters ?? {}) as JsonObject,
    isNormalized: payload.parameters_normalized ?? false,
  });
}

/** Whether `on_complete` requests a notification. Throws for an unknown action. */
function wantsNotice({ on_complete: actions }: Body): boolean {
  const names = (actions ?? []).flatMap((action) => Object.keys(action));
  const unknown = names.find((name) => name !== 'send_notification' && name !== 'export_to_file_source');
  if (unknown !== undefined) {
    const reason = `contains the unknown action "${unknown.slice(0, 100)}"; use send_notification or export_to_file_source`;
    throw apiErrors('bad-parameter', { parameter: 'on_complete', reason });
  }
  return names.includes('send_notification');
}

function replacementsIn({ replacement_params: given }: Body): Record<string, string> {
  const entries = Object.entries(given ?? {});
  const wrong = entries.find(([, value]) => typeof value !== 'string');
  if (wrong) {
    throw apiErrors('bad-parameter', {
      parameter: `The replacement parameter "${wrong[0]}"`,
      reason: 'must be a string',
    });
  }
  return Object.fromEntries(entries) as Record<string, string>;
}

/**
 * Checks that the workflow's tools are installed. As in Galaxy, `isExact` applies only to full Tool Shed ids; any
 * version satisfies a short id.
 * @throws `invocations/tools-missing`, listing all missing tools
 */
function requireTools(
  { toolbox }: Pick<ApiDeps, 'toolbox'>,
  view: AccountView,
  definition: WorkflowDefinition,
  isExact: boolean,
): void {
  const missing = new Map<string, string>();
  const visit = ({ steps }: WorkflowDefinition) => {
    for (const { tool, subworkflow } of steps) {
      if (subworkflow) visit(subworkflow);
      if (tool === undefined) continue;
      const found = findStepTool(toolbox, view, tool);
      const address = isExact ? parseShedToolId(tool.id) : undefined;
      const isOther = address !== undefined && found?.version !== (tool.version || address.version);
      if (found === undefined || isOther)
        missing.set(
          isExact && tool.id && tool.version
            ? `${tool.id} (version ${tool.version})`
            : tool.id || UNNAMED_EMBEDDED_TOOL,
          tool.id,
        );
    }
  };
  visit(definition);
  if (missing.size === 0) return;
  const tools = [...missing.keys()].join(', ');
  throw invocationErrors('tools-missing', { tools, install: buildToolInstallHint(missing.values()) });
}

async function historyFor(
  { histories }: Pick<ApiDeps, 'histories'>,
  { account, view }: { account: string; view: AccountView },
  payload: Body,
  workflow: string,
  { chosen }: NormalizedInvocationRequest,
): Promise<string> {
  const { history, history_id: id, new_history_name: name } = payload;
  if ([history, id, name].filter((one) => one != null).length > 1) {
    const reason = 'is specified more than once: send only one of history, history_id and new_history_name';
    throw apiErrors('bad-parameter', { parameter: 'The history', reason });
  }
  const existing = id || (history?.startsWith('hist_id=') ? history.slice('hist_id='.length) : undefined);
  if (existing) return (await histories.target(view, parseRequestInput(entityId, existing))).id;
  const names = chosen.flatMap((value) => {
    const read = parseDataReferences(value);
    const [first] = 'references' in read ? read.references : [];
    return first ? (view.get(first.src === 'hdca' ? 'collection' : 'dataset', first.id)?.name ?? []) : [];
  });
  const base = name || history || `History from ${workflow} workflow`;
  const last = names.pop();
  const on = names.length > 0 ? `${names.join(', ')} and ${last}` : last;
  const created = await histories.create(account, { name: on === undefined ? base : `${base} on ${on}` });
  return created.id;
}

/** Checks that each data input refers to an existing dataset or collection of the right kind. */
async function checkDataInputs(
  deps: Pick<ApiDeps, 'histories'>,
  caller: ReturnType<typeof requireSignedInUser>,
  { steps }: WorkflowDefinition,
  { inputs }: NormalizedInvocationRequest,
): Promise<void> {
  for (const [index, value] of Object.entries(inputs)) {
    const step = steps[Number(index)];
    if (step?.type === 'parameter_input' || value === null) continue;
    const parameter = `The input ${step?.label ?? Number(index) + 1}`;
    const remote = parseUrlInput(value);
    if (remote?.class === 'File' && step?.type === 'data_collection_input') {
      throw apiErrors('bad-parameter', { parameter, reason: 'requires a collection, but a file was given' });
    }
    const requireFit = (collection: Parameters<typeof checkSheetColumns>[1]) => {
      const reason = checkSheetColumns(step, collection);
      if (reason !== undefined) throw apiErrors('bad-parameter', { parameter, reason });
    };
    if (remote?.class === 'Collection') {
      const [planned] = planFetchTargets({ targets: toFetchTargets([remote]) }).collections;
      const elements = remote.elements.map(({ identifier, name }) => ({ identifier: identifier ?? name ?? '' }));
      requireFit(planned && { ...planned, elements });
    }
    if (remote || libraryDataset(value) !== undefined) continue;
    const read = parseDataReferences(value);
    if ('wrong' in read)
      throw apiErrors('bad-parameter', { parameter, reason: `cannot be read: ${read.wrong.replace(/\.$/, '')}` });
    if (read.references.length > 1) throw apiErrors('bad-parameter', { parameter, reason: 'accepts only one dataset' });
    for (const { src, id } of read.references) {
      const reason = wrongKind(caller.view, { src, id: parseRequestInput(entityId, id) }, step?.type);
      if (reason !== undefined) throw apiErrors('bad-parameter', { parameter, reason });
      const { items } = deps.histories;
      const holder = await (src === 'hdca' ? items.collectionHolder(caller, id) : items.holderOf(caller, id));
      if (holder === undefined) {
        const what = `${src === 'hdca' ? 'collection' : 'dataset'} for ${parameter.replace('The', 'the')}`;
        throw invocationErrors('not-found', { what, id });
      }
      if (src === 'hdca') requireFit(holder.get('collection', id));
    }
  }
}

/** Returns an error text if `src` mislabels the item, or if a dataset is given for a collection input. */
function wrongKind(
  view: AccountView,
  { src, id }: { src: string; id: string },
  type: WorkflowDefinition['steps'][number]['type'] | undefined,
): string | undefined {
  if (src === 'hdca') {
    return view.get('dataset', id) ? `refers to the dataset ${id} as a collection: set src to hda` : undefined;
  }
  if (view.get('collection', id)) return `refers to the collection ${id} as a dataset: set src to hdca`;
  return type === 'data_collection_input' && src === 'hda'
    ? 'requires a collection, but a dataset was given'
    : undefined;
}

/** Validates the URLs and datatypes of remote inputs before anything is fetched. */
async function checkRemoteData(
  deps: Pick<ApiDeps, InvocationRequestDepKeys>,
  caller: ReturnType<typeof requireSignedInUser>,
  runs: readonly NormalizedInvocationRequest[],
): Promise<void> {
  // Share one size budget across all runs, because a batch repeats the workflow's default data for each.
  const budget = new UntrustedInputLimitTracker('request', 'The data to fetch');
  for (const { inputs, parameters } of runs) {
    for (const value of [inputs, ...Object.values(parameters)].flatMap(Object.values)) {
      const remote = parseUrlInput(value);
      if (remote === undefined) continue;
      assertJsonWithinBudget(remote, budget);
      await planUrlInput(deps, caller, remote);
    }
  }
}

/** Resolves a run's inputs and parameters, copying or fetching their data into the target history. */
async function resolveRunData(
  deps: Pick<ApiDeps, InvocationRequestDepKeys>,
  request: FastifyRequest,
  { steps }: WorkflowDefinition,
  run: NormalizedInvocationRequest,
  to: { history: string; isCopied: boolean },
): Promise<Pick<NewInvocation, 'inputs' | 'parameters' | 'fetched'>> {
  const fetched: NewInvocation['fetched'] = [];
  const inputs: NewInvocation['inputs'] = {};
  for (const [index, value] of Object.entries(run.inputs)) {
    const isValue = steps[Number(index)]?.type === 'parameter_input' || value === null;
    inputs[index] = isValue ? { kind: 'value', value } : await resolveDataInput(deps, request, value, to);
    if (parseUrlInput(value)) fetched.push({ step: Number(index), data: inputs[index] });
  }
  const caller = requireSignedInUser(request);
  const { inputs: copied } = await copyOutsideInputs(deps, caller, to.history, run.parameters);
  const parameters = structuredClone(copied) as typeof run.parameters;
  for (const [index, values] of Object.entries(parameters)) {
    for (const [path, value] of Object.entries(values)) {
      const data = parseUrlInput(value) && (await resolveDataInput(deps, request, value, to));
      if (data === undefined || data.kind === 'value') continue;
      values[path] = { src: data.kind === 'dataset' ? 'hda' : 'hdca', id: data.id };
      fetched.push({ step: Number(index), data });
    }
  }
  return { inputs, parameters, ...(fetched.length > 0 ? { fetched } : {}) };
}

/** Resolves one data input. As in Galaxy, data from another history is copied into the invocation's history. */
async function resolveDataInput(
  deps: Pick<ApiDeps, InvocationRequestDepKeys>,
  request: FastifyRequest,
  value: JsonValue,
  { history, isCopied }: { history: string; isCopied: boolean },
): Promise<InvocationInput> {
  const { histories, datasets, collections, libraries } = deps;
  const caller = requireSignedInUser(request);
  const remote = parseUrlInput(value);
  if (remote) return startUrlInput(deps, caller, history, remote);
  const place = libraryDataset(value);
  if (place !== undefined) {
    const found = await libraries.dataset(caller, parseRequestInput(entityId, place));
    const [copy] = await libraries.copyDatasets(caller, found, [found.dataset], history);
    return { kind: 'dataset', id: copy?.id ?? '' };
  }
  const read = parseDataReferences(value);
  const [named] = 'references' in read ? read.references : [];
  if (named === undefined) return { kind: 'value', value: null };
  const id = parseRequestInput(entityId, named.id);
  if (named.src === 'hdca') {
    const view = (await histories.items.collectionHolder(caller, id)) ?? caller.view;
    const record = collections.record(view, id);
    const isOwn = view.account === caller.account;
    if (isOwn && (!isCopied || record.history === history)) return { kind: 'collection', id };
    const from = isOwn ? {} : { from: { view, mayRead: histories.items.readableBy(caller, view) } };
    if (!isOwn) await collections.waitUntilPopulated([{ view, id }]);
    const copy = await collections.copy(caller.account, id, { history, copyElements: true, ...from });
    return { kind: 'collection', id: copy.id };
  }
  const source = datasets.held(await histories.holderOf(caller, id), id);
  const isHere = source.account === caller.account && (!isCopied || source.get('dataset', id)?.history === history);
  return {
    kind: 'dataset',
    id: isHere
      ? id
      : (await datasets.copy(caller.account, source, id, history, histories.items.readableBy(caller, source))).id,
  };
}

function libraryDataset(value: JsonValue): string | undefined {
  if (typeof value !== 'object' || value === null || Array.isArray(value)) return undefined;
  return (value.src === 'ld' || value.src === 'ldda') && typeof value.id === 'string' ? value.id : undefined;
}
