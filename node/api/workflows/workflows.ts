/**
 * This folder has the routes for workflows and their invocations.
 *
 * This file has the routes that show and download one workflow.
 */

import type { FastifyReply, FastifyRequest } from 'fastify';
import { z } from 'zod';
import type { AccountView } from '../../../protocol/account/records.js';
import { createToolParameterDataLookup, preloadToolFormDataOptions } from '../../jobs/submit/tool-context.js';
import { blankForeignStepIds, markAsForeign } from '../../workflows/authorship.js';
import { markSourceInstitution, qualifySharedDefaults } from '../../workflows/default-sources.js';
import { flattenWorkflowSteps, type WorkflowDefinition, type WorkflowStep } from '../../workflows/definition.js';
import { prepareWorkflowForExport, type WorkflowExportDeps } from '../../workflows/editing/exported.js';
import { workflowErrors } from '../../workflows/errors.js';
import { toFormat2, toFormat2Yaml } from '../../workflows/format2-write.js';
import { createInvocationStateReader } from '../../workflows/invocations/completion.js';
import { blankForeignTargets } from '../../workflows/invocations/export-targets.js';
import { renderWorkflowSvg } from '../../workflows/picture.js';
import {
  getDefaultStepTitle,
  resolveStepTool,
  runFormsInSlices,
  type WorkflowEditorStepModelDeps,
} from '../../workflows/step-model.js';
import { restoreSubworkflowLinks } from '../../workflows/subworkflow-links.js';
import { findUnreadableOriginal, serializeWorkflowForDownload } from '../../workflows/unsupported.js';
import { findVersionNumber } from '../../workflows/versions.js';
import type { WorkflowWithVersions } from '../../workflows/workflows.js';
import type { ApiCaller, ApiDeps, ApiRouteRegistrar } from '../http/context.js';
import { stringifyIndented } from '../http/long-json.js';
import { requireSignedInUser } from '../http/required-caller.js';
import { reads, withRules } from '../http/route-rules.js';
import { buildMissingToolAdvice, failBackIfToolsMissing, listWorkflowToolRefs } from '../http/seek-tools.js';
import { booleanParam, entityId, integerParam, parseRequestInput } from '../http/validation.js';
import { isWebClient } from '../http/web-client.js';
import { formatGalaxyTime } from '../serializers/time.js';
import { generateWorkflowForEditor, serializeWorkflowDetails, withImportSource } from '../serializers/workflow.js';
import { generateWorkflowPreview, generateWorkflowRunForm } from '../serializers/workflow-run.js';

export type WorkflowDepKeys =
  | 'workflows'
  | 'fileSourceCatalog'
  | 'invocations'
  | 'toolbox'
  | 'userTools'
  | 'dynamicTools'
  | 'datatypes'
  | 'histories'
  | 'datasets'
  | 'blobs'
  | 'tables'
  | 'clock'
  | 'identity'
  | 'options';

/** Schema of a workflow version number. "NaN" counts as unset, because the editor sends it for a new workflow. */
const versionNumber = z
  .union([z.enum(['', 'NaN']).transform(() => undefined), integerParam({ min: 0, max: 1_000_000 })])
  .nullish()
  .transform((value) => value ?? undefined);
const showQuery = z.object({
  version: versionNumber,
  legacy: booleanParam.nullish(),
  instance: booleanParam.nullish(),
});
const downloadQuery = z.object({
  ...showQuery.shape,
  style: z
    .enum(['export', 'ga', 'editor', 'legacy', 'run', 'instance', 'preview', 'format2', 'format2_wrapped_yaml'])
    .nullish(),
  format: z.string().max(100).nullish(),
  history_id: entityId.nullish(),
  preserve_external_subworkflow_links: booleanParam.nullish(),
});

/** A workflow is named by its id, by that of one of its versions, or by the UUID in one. */
const idParam = z.object({
  id: z.string().regex(/^([0-9a-f]{16}|[0-9a-f]{8}(-[0-9a-f]{4}){3}-[0-9a-f]{12})$/i, 'malformed-id'),
});

const pictureQuery = z.object({ ...idParam.shape, version: versionNumber });

export function parseWorkflowIdParam(request: FastifyRequest): string {
  return parseRequestInput(idParam, request.params).id;
}

export const workflowRoutes: ApiRouteRegistrar<WorkflowDepKeys | 'jobs'> = (parent, deps) => {
  const app = withRules(parent, { readsTables: true });
  const { workflows } = deps;

  app.get('/api/workflows/:id', reads(), async (request) => {
    const { version } = parseRequestInput(showQuery, request.query);
    const { view, workflow, found, isInner } = await loadRequestedWorkflow(deps, request, version);
    // For a subworkflow, echo the requested id, so that the client's later requests find the same subworkflow.
    return {
      ...serializeWorkflowDetails(view, workflow, found),
      ...(isInner ? { id: parseWorkflowIdParam(request), hidden: true } : {}),
    };
  });

  // Counts the caller's invocations of the workflow by state.
  app.get('/api/workflows/:id/counts', reads(), async (request) => {
    const { record } = await workflows.readable(request.caller, parseWorkflowIdParam(request));
    const { view } = request.caller;
    const counts: { [state: string]: number } = {};
    if (view === undefined) return counts;
    const readState = createInvocationStateReader(deps.jobs);
    for (const one of deps.invocations.listOfWorkflow(view, record.id)) {
      const state = readState(view, one);
      counts[state] = (counts[state] ?? 0) + 1;
    }
    return counts;
  });

  app.get('/api/workflows/:id/versions', reads(), async (request) => {
    const { workflow, found, isInner } = await loadRequestedWorkflow(deps, request, undefined);
    const only = { createdAt: workflow.record.createdAt, steps: found.definition.steps.length };
    return (isInner ? [only] : workflow.versions).flatMap((one, version) =>
      'isWithheld' in one ? [] : [{ version, update_time: formatGalaxyTime(one.createdAt), steps: one.steps }],
    );
  });

  const download = async (request: FastifyRequest, reply: FastifyReply) => {
    const query = parseRequestInput(downloadQuery, request.query);
    const { view, workflow, found } = await loadRequestedWorkflow(deps, request, query.version);
    const { record } = workflow;
    const users = { owner: view.account, reader: request.caller.account };
    found.definition = await qualifySharedDefaults(deps.fileSourceCatalog.places, found.definition, users);
    const { definition } = found;
    if (query.style?.startsWith('format2') && findUnreadableOriginal(definition)) throw workflowErrors('no-format2');
    const isShared = view.account !== request.caller.account;
    const marked = await markSourceInstitution(deps.fileSourceCatalog.places, definition, view.account);
    const exported = () => {
      const whole = prepareWorkflowForExport(
        withImportSource(isShared ? markAsForeign(marked) : marked, record),
        createWorkflowExportDeps(deps, request.caller),
      );
      return query.preserve_external_subworkflow_links ? restoreSubworkflowLinks(whole) : whole;
    };
    const attach = (extension: string) => {
      const name = definition.name.replace(/[^\w.,^ @()-]/g, '_').slice(0, 150);
      return reply.header('content-disposition', `attachment; filename="Galaxy-Workflow-${name}.${extension}"`);
    };
    if (query.style === 'editor' || query.style === 'run')
      await loadRemoteChoices(deps, flattenWorkflowSteps(definition));
    const advise = (ids: string[]) => buildMissingToolAdvice(deps, ids);
    switch (query.style ?? 'export') {
      case 'editor':
        return runFormsInSlices(
          generateWorkflowForEditor(
            { ...found, definition: withImportSource(definition, record) },
            { ...createEditorStepModelDeps(deps, request.caller), ...(isWebClient(request) && { advise }) },
          ),
        );
      case 'instance':
      case 'legacy':
        return serializeWorkflowDetails(view, workflow, found);
      case 'run': {
        await failBackIfToolsMissing(deps, request, listWorkflowToolRefs(definition));
        const history = await runHistory(deps, request.caller, query.history_id ?? undefined);
        // The form sends its values back, which would make another author's ids the user's own choice.
        const authored = { workflow: record.id, version: workflow.versions[found.version]?.id ?? '', definition };
        if (request.caller.view) {
          const blanked = await blankForeignStepIds(request.caller.view, authored, isShared);
          found.definition = await blankForeignTargets(request.caller.view, {
            ...authored,
            definition: blanked,
            isShared,
          });
        }
        const tools = createEditorStepModelDeps(deps, request.caller, history);
        const options = { isForClient: isWebClient(request) };
        return runFormsInSlices(generateWorkflowRunForm(view, workflow, found, { ...tools, advise }, options));
      }
      case 'preview':
        return {
          ...(await runFormsInSlices(
            generateWorkflowPreview(definition, createEditorStepModelDeps(deps, request.caller)),
          )),
          version: found.version,
        };
      case 'format2':
        if (query.format === 'json-download') return attach('gxwf.json').send(toFormat2(exported()));
        return reply.type('text/yaml; charset=utf-8').send(toFormat2Yaml(exported()));
      case 'format2_wrapped_yaml':
        return { yaml_content: toFormat2Yaml(exported()), version: found.version };
      default: {
        if (query.format === 'json-download') attach('ga').type('application/galaxy-archive');
        else reply.type('application/json; charset=utf-8');
        const file = serializeWorkflowForDownload(exported());
        return reply.send(stringifyIndented({ ...file, version: found.version }));
      }
    }
  };
  app.get('/api/workflows/:id/download', reads(), download);
  // BioBlend uses this alternative download path.
  app.get('/api/workflows/download/:id', reads({ ids: { id: 'stored_workflow' } }), download);

  // Renders the workflow as an SVG image for reports, pages and the "Export" page.
  app.get('/workflow/gen_image', reads({ ids: { id: 'stored_workflow' } }), async (request, reply) => {
    const { id, version } = parseRequestInput(pictureQuery, request.query);
    const { found } = await loadRequestedWorkflow(deps, request, version, id);
    const tools = createEditorStepModelDeps(deps, request.caller);
    const picture = renderWorkflowSvg(found.definition, (step) => getDefaultStepTitle(step, tools));
    return reply.type('image/svg+xml').header('cache-control', 'private, no-cache').send(picture);
  });
};

/** Returns the caller with the id of the workflow to change. A subworkflow is first stored as a workflow of its own. */
export async function requireOwnWorkflow({ workflows }: Pick<ApiDeps, 'workflows'>, request: FastifyRequest) {
  const caller = requireSignedInUser(request);
  const named = parseWorkflowIdParam(request);
  const { id } = await workflows.shown.changeable(caller, workflows.idOf(caller.view, named));
  const inner = workflows.inner(caller.view, id, named);
  return { ...caller, id: inner ? (await workflows.storeSubworkflow(caller.account, inner)).workflow : id };
}

export function createEditorStepModelDeps(
  deps: Pick<ApiDeps, 'toolbox' | 'userTools' | 'datatypes' | 'blobs' | 'tables'>,
  caller: ApiCaller,
  history = '',
): WorkflowEditorStepModelDeps & Pick<ApiDeps, 'datatypes'> {
  const { toolbox, datatypes, userTools } = deps;
  const { view } = caller;
  return {
    toolbox,
    datatypes,
    context: view ? createToolParameterDataLookup(view, history, deps, caller) : NO_CONTEXT,
    ownTool: (uuid) => view && userTools.tool(view, caller, uuid),
  };
}

/** Fetches the select options that the steps' tools read from URLs. Await it before building their forms. */
export async function loadRemoteChoices(
  { toolbox }: Pick<ApiDeps, 'toolbox'>,
  steps: readonly Pick<WorkflowStep, 'tool'>[],
): Promise<void> {
  const tools = new Set(
    steps.flatMap((step) => resolveStepTool(step, { toolbox, ownTool: () => undefined }).tool ?? []),
  );
  await Promise.all(Array.from(tools, (tool) => toolbox.loadChoices?.(tool)));
}

/** An export embeds administrators' tools, which are public, and only the caller's own user-defined tools. */
export function createWorkflowExportDeps(
  { toolbox, dynamicTools, userTools }: Pick<ApiDeps, 'toolbox' | 'dynamicTools' | 'userTools'>,
  { view }: Pick<ApiCaller, 'view'>,
): WorkflowExportDeps {
  // Editing a tool deactivates it, but a workflow goes on running that definition.
  const listOwnTools = () => (view ? [true, false].flatMap((active) => userTools.list(view, active)) : []);
  return {
    toolbox,
    ownTool: () => undefined,
    representationOf: (uuid) =>
      dynamicTools.list().find((one) => one.uuid === uuid)?.representation ??
      listOwnTools().find((one) => one.uuid === uuid)?.record.representation,
  };
}

/** Empty tool context for a caller without an account. */
const NO_CONTEXT = { dataset: () => undefined, collection: () => undefined, choices: () => [], historyId: '' };

async function runHistory(
  { histories, datasets }: Pick<ApiDeps, 'histories' | 'datasets'>,
  { view }: ApiCaller,
  requested: string | undefined,
) {
  if (view === undefined) return '';
  const history = requested ? histories.own(view, requested) : histories.pickCurrent(view);
  if (history) await preloadToolFormDataOptions(view, history, { histories, datasets });
  return history?.id ?? '';
}

export async function loadRequestedWorkflow(
  { workflows }: Pick<ApiDeps, 'workflows'>,
  request: FastifyRequest,
  number: number | undefined,
  named = parseWorkflowIdParam(request),
): Promise<{
  view: AccountView;
  workflow: WorkflowWithVersions;
  found: { version: number; definition: WorkflowDefinition };
  isInner: boolean;
}> {
  const { view, record } = await workflows.readable(request.caller, named);
  const workflow = workflows.get(view, record.id);
  const inner = workflows.inner(view, record.id, named);
  const { instance } = parseRequestInput(showQuery.pick({ instance: true }), request.query);
  const found = inner
    ? { version: 0, definition: inner }
    : workflows.definition(view, record.id, number ?? findVersionNumber(view, workflow.versions, named, instance));
  return { view, workflow, found, isInner: inner !== undefined };
}

export function withDefaultToolVersion(
  { toolbox }: Pick<ApiDeps, 'toolbox'>,
  step: WorkflowDefinition['steps'][number],
): WorkflowDefinition['steps'][number] {
  if (step.tool === undefined || step.tool.version !== '' || step.tool.uuid !== undefined) return step;
  return { ...step, tool: { ...step.tool, version: toolbox.tool(step.tool.id)?.version ?? '' } };
}
