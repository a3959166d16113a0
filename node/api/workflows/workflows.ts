/**
 * This folder has the routes for workflows and their invocations.
 *
 * Routes for listing, downloading, updating and versioning workflows. Creation is in workflow-imports.ts.
 */

import type { FastifyReply, FastifyRequest } from 'fastify';
import { z } from 'zod';
import type { AccountView } from '../../../protocol/account/records.js';
import { assertJsonWithinBudget } from '../../../protocol/runtime/input/json.js';
import { applyOffsetAndLimit } from '../../data/histories/query.js';
import { unescapeActiveMarkup } from '../../formats/markup/inert-text.js';
import { createToolParameterDataLookup } from '../../jobs/submit/tool-context.js';
import { stripToolIdVersion } from '../../toolbox/tool-address.js';
import type { WorkflowDefinition } from '../../workflows/definition.js';
import { prepareWorkflowForExport } from '../../workflows/editing/exported.js';
import { toFormat2, toFormat2Yaml } from '../../workflows/format2-write.js';
import {
  createSubworkflowResolver,
  getLatestWorkflowVersion,
  isWorkflowEditorPayload,
  resolveWorkflowDefinition,
  restoreNonEditorFields,
} from '../../workflows/from-editor.js';
import { serializeGaWorkflow } from '../../workflows/ga.js';
import { findMissingShedRepositories } from '../../workflows/missing.js';
import { renderWorkflowSvg } from '../../workflows/picture.js';
import { createWorkflowSizeBudget, readWorkflow } from '../../workflows/read.js';
import { applyRefactorActions, workflowRefactorActionSchema } from '../../workflows/refactor.js';
import {
  findMissingWorkflowTools,
  getDefaultStepTitle,
  type WorkflowEditorStepModelDeps,
} from '../../workflows/step-model.js';
import type { WorkflowUpdateFields, WorkflowWithVersions } from '../../workflows/workflows.js';
import { requireSignedInUser } from '../http/auth.js';
import type { ApiCaller, ApiDeps, ApiRouteRegistrar } from '../http/context.js';
import { apiErrors } from '../http/errors.js';
import { failBackIfToolsMissing, listWorkflowToolRefs } from '../http/seek-tools.js';
import { createSearchPredicate, getSearchableFields, listVisibleShareables } from '../http/shareable-lists.js';
import { normalizedTagListSchema } from '../http/tag-texts.js';
import { sendTextAsQuotedJson } from '../http/text.js';
import { booleanParam, entityId, integerParam, parseRequestInput } from '../http/validation.js';
import { getInvocationApiState } from '../serializers/invocation.js';
import { formatGalaxyTime } from '../serializers/time.js';
import {
  getWorkflowUpdateTime,
  serializeWorkflowDetails,
  serializeWorkflowForEditor,
  serializeWorkflowSummary,
  withImportSource,
} from '../serializers/workflow.js';
import { buildWorkflowRunForm, previewWorkflow } from '../serializers/workflow-run.js';

export type WorkflowDepKeys =
  | 'workflows'
  | 'invocations'
  | 'toolbox'
  | 'userTools'
  | 'datatypes'
  | 'histories'
  | 'blobs'
  | 'tables'
  | 'clock'
  | 'options';

const listQuery = z.object({
  show_deleted: booleanParam.nullish(),
  show_hidden: booleanParam.nullish(),
  show_published: booleanParam.nullish(),
  show_shared: booleanParam.nullish(),
  missing_tools: booleanParam.nullish(),
  skip_step_counts: booleanParam.nullish(),
  search: z.string().max(1000).nullish(),
  sort_by: z.enum(['create_time', 'update_time', 'name']).nullish(),
  sort_desc: booleanParam.nullish(),
  limit: integerParam({ min: 0, max: 10_000 }).nullish(),
  offset: integerParam({ min: 0, max: 1_000_000 }).nullish(),
});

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
});

const changeBody = z.looseObject({
  workflow: z.record(z.string(), z.unknown()).nullish(),
  name: z.string().max(1024).nullish(),
  annotation: z.string().overwrite(unescapeActiveMarkup).max(65_535).nullish(),
  tags: normalizedTagListSchema.nullish(),
  hidden: booleanParam.nullish(),
  published: booleanParam.nullish(),
  importable: booleanParam.nullish(),
  menu_entry: booleanParam.nullish(),
  show_in_tool_panel: booleanParam.nullish(),
});

const refactorBody = z.object({
  actions: z.array(workflowRefactorActionSchema).max(1000),
  dry_run: booleanParam.nullish(),
  style: z.string().max(100).nullish(),
});

/** A workflow is named by its id, by that of one of its versions, or by the UUID in one. */
const idParam = z.object({
  id: z.string().regex(/^([0-9a-f]{16}|[0-9a-f]{8}(-[0-9a-f]{4}){3}-[0-9a-f]{12})$/i, 'malformed-id'),
});

const pictureQuery = z.object({ ...idParam.shape, version: versionNumber });

export function parseWorkflowIdParam(request: FastifyRequest): string {
  return parseRequestInput(idParam, request.params).id;
}

export const workflowRoutes: ApiRouteRegistrar<WorkflowDepKeys> = (app, deps) => {
  const { workflows } = deps;

  app.get('/api/workflows', async (request, reply) => {
    const query = parseRequestInput(listQuery, request.query);
    const found = await listWorkflows(deps, request.caller, query);
    reply.header('total_matches', found.length);
    const shown = applyOffsetAndLimit(found, query.offset ?? undefined, query.limit ?? undefined);
    if (!query.missing_tools) return shown.map(({ view, workflow }) => serializeWorkflowSummary(view, workflow));
    const tools = createEditorStepModelDeps(deps, request.caller);
    return findMissingShedRepositories(
      shown.map(({ view, workflow: { record } }) => {
        const { definition } = workflows.definition(view, record.id);
        return { name: record.name, missing: findMissingWorkflowTools(definition, tools).map((one) => one.id) };
      }),
    );
  });

  app.get('/api/workflows/menu', async (request) => {
    const { view } = requireSignedInUser(request);
    const own = workflows.list(view).filter(({ record }) => !record.deleted && !record.hidden);
    return {
      ids_in_menu: own.filter(({ record }) => record.showInToolPanel).map(({ record }) => record.id),
      workflows: own.map((one) => serializeWorkflowSummary(view, one)),
    };
  });

  app.put('/api/workflows/menu', async (request) => {
    const { account, view } = requireSignedInUser(request);
    const { workflow_ids: ids } = parseRequestInput(
      z.object({ workflow_ids: z.array(entityId).max(1000).nullish() }),
      request.body,
    );
    const shown = new Set(ids ?? []);
    for (const { record } of workflows.list(view)) {
      const showInToolPanel = shown.has(record.id);
      if ((record.showInToolPanel ?? false) !== showInToolPanel) {
        await workflows.update(account, record.id, { showInToolPanel });
      }
    }
    return { message: 'The workflows in the tool panel have been updated.', status: 'done' };
  });

  app.get('/api/workflows/:id', async (request) => {
    const { version } = parseRequestInput(showQuery, request.query);
    const { view, workflow, found, isInner } = await loadRequestedWorkflow(deps, request, version);
    // For a subworkflow, echo the requested id, so that the client's later requests find the same subworkflow.
    return {
      ...serializeWorkflowDetails(view, workflow, found),
      ...(isInner ? { id: parseWorkflowIdParam(request), hidden: true } : {}),
    };
  });

  // Counts the caller's invocations of the workflow by state.
  app.get('/api/workflows/:id/counts', async (request) => {
    const { record } = await workflows.readable(request.caller, parseWorkflowIdParam(request));
    const { view } = request.caller;
    const counts: { [state: string]: number } = {};
    if (view === undefined) return counts;
    for (const one of deps.invocations.list(view)) {
      if (one.workflow !== record.id) continue;
      const state = getInvocationApiState(one);
      counts[state] = (counts[state] ?? 0) + 1;
    }
    return counts;
  });

  app.get('/api/workflows/:id/versions', async (request) => {
    const { view, record } = await workflows.readable(request.caller, parseWorkflowIdParam(request));
    return workflows.get(view, record.id).versions.map(({ createdAt, steps }, version) => ({
      version,
      update_time: formatGalaxyTime(createdAt),
      steps,
    }));
  });

  const download = async (request: FastifyRequest, reply: FastifyReply) => {
    const query = parseRequestInput(downloadQuery, request.query);
    const { view, workflow, found } = await loadRequestedWorkflow(deps, request, query.version);
    const { record } = workflow;
    const { definition } = found;
    switch (query.style ?? 'export') {
      case 'editor':
        return serializeWorkflowForEditor(
          { ...found, definition: withImportSource(definition, record) },
          createEditorStepModelDeps(deps, request.caller),
        );
      case 'instance':
      case 'legacy':
        return serializeWorkflowDetails(view, workflow, found);
      case 'run': {
        await failBackIfToolsMissing(deps, request, listWorkflowToolRefs(definition));
        const history = await runHistory(deps, request.caller, query.history_id ?? undefined);
        return buildWorkflowRunForm(view, workflow, found, createEditorStepModelDeps(deps, request.caller, history));
      }
      case 'preview':
        return previewWorkflow(definition, createEditorStepModelDeps(deps, request.caller));
      case 'format2':
        if (query.format === 'json-download') return toFormat2(definition);
        return reply.type('text/yaml; charset=utf-8').send(toFormat2Yaml(definition));
      case 'format2_wrapped_yaml':
        return { yaml_content: toFormat2Yaml(definition) };
      default: {
        if (query.format === 'json-download') {
          const name = record.name.replace(/[^\w.,^ @()-]/g, '_').slice(0, 150);
          reply.header('content-disposition', `attachment; filename="Galaxy-Workflow-${name}.ga"`);
          reply.type('application/galaxy-archive');
        } else reply.type('application/json; charset=utf-8');
        const file = serializeGaWorkflow(
          prepareWorkflowForExport(withImportSource(definition, record), {
            toolbox: deps.toolbox,
            ownTool: () => undefined,
          }),
        );
        return reply.send(JSON.stringify({ ...file, version: found.version }, null, 4));
      }
    }
  };
  app.get('/api/workflows/:id/download', download);
  // BioBlend uses this alternative download path.
  app.get('/api/workflows/download/:id', download);

  // Renders the workflow as an SVG image for reports, pages and the "Export" page.
  app.get('/workflow/gen_image', async (request, reply) => {
    const { id, version } = parseRequestInput(pictureQuery, request.query);
    const { found } = await loadRequestedWorkflow(deps, request, version, id);
    const tools = createEditorStepModelDeps(deps, request.caller);
    const picture = renderWorkflowSvg(found.definition, (step) => getDefaultStepTitle(step, tools));
    return reply.type('image/svg+xml').header('cache-control', 'private, no-cache').send(picture);
  });

  app.put('/api/workflows/:id', async (request) => {
    const { account, view, id } = await requireOwnWorkflow(deps, request);
    const { workflow, ...beside } = parseRequestInput(changeBody, request.body);
    const sent = parseRequestInput(changeBody, { ...beside, ...workflow });
    const hasContent = ['steps', 'comments', 'yaml_content', '$graph'].some((name) => sent[name] !== undefined);
    const isEmpty = workflow && Object.keys(workflow).length === 0;
    if (!hasContent && !isEmpty && !Object.keys(changeBody.shape).some((name) => Object.hasOwn(sent, name))) {
      throw apiErrors('bad-parameter', { parameter: 'workflow', reason: 'is missing: send the fields to update' });
    }
    const definition = hasContent ? buildUpdatedDefinition(deps, view, id, sent) : undefined;
    const changed = await workflows.update(account, id, changeOf(sent), definition);
    return serializeWorkflowDetails(view, changed, workflows.definition(view, id));
  });

  app.put('/api/workflows/:id/refactor', async (request) => {
    const { account, view, id } = await requireOwnWorkflow(deps, request);
    const { actions, dry_run: isDryRun, style } = parseRequestInput(refactorBody, request.body);
    const { version, definition: before } = workflows.definition(view, id);
    // One action may upgrade every step, so charge each upgrade against the workflow size limit as it happens.
    const budget = createWorkflowSizeBudget();
    const counted = <T>(found: T): T => {
      assertJsonWithinBudget(found, budget);
      return found;
    };
    const executions: object[] = [];
    const file = applyRefactorActions(serializeGaWorkflow(before), before, actions, {
      tools: createEditorStepModelDeps(deps, request.caller),
      count: counted,
      report: (action, messages) => executions.push({ action, messages }),
      namedWorkflow: (one) =>
        counted(
          view.get('workflowVersion', one)
            ? { id: one, definition: resolveWorkflowDefinition(view, one) }
            : getLatestWorkflowVersion(view, one),
        ),
      newestVersion: (tool) => counted(deps.toolbox.tool(stripToolIdVersion(counted(tool)))?.version),
      newestWorkflow: (one) => counted(getLatestWorkflowVersion(view, one)),
    });
    const definition = readWorkflow(file, createSubworkflowResolver(view, before));
    if (!isDryRun) {
      const { name, annotation } = definition;
      await workflows.update(account, id, { name, annotation }, definition);
    }
    const changed = isDryRun ? { version, definition } : workflows.definition(view, id);
    return {
      action_executions: executions,
      workflow:
        style === 'editor'
          ? serializeWorkflowForEditor(changed, createEditorStepModelDeps(deps, request.caller))
          : { ...serializeGaWorkflow(changed.definition), version: changed.version },
      dry_run: isDryRun ?? false,
    };
  });

  app.delete('/api/workflows/:id', async (request, reply) => {
    const { account, id } = await requireOwnWorkflow(deps, request);
    const { record } = await workflows.update(account, id, { deleted: true });
    // BioBlend 1.0 sends the JSON content type with every request, and fails unless the response has a body.
    if (request.headers['content-type'] === 'application/json') {
      return sendTextAsQuotedJson(reply, `Workflow '${record.name}' successfully deleted`);
    }
    return reply.code(204).send();
  });
  app.post('/api/workflows/:id/undelete', async (request, reply) => {
    const { account, id } = await requireOwnWorkflow(deps, request);
    await workflows.update(account, id, { deleted: false });
    return reply.code(204).send();
  });
};

export async function requireOwnWorkflow({ workflows }: Pick<ApiDeps, 'workflows'>, request: FastifyRequest) {
  const caller = requireSignedInUser(request);
  const { id } = await workflows.shown.changeable(caller, workflows.idOf(caller.view, parseWorkflowIdParam(request)));
  return { ...caller, id };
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
    context: view ? createToolParameterDataLookup(view, history, deps) : NO_CONTEXT,
    ownTool: (uuid) => view && userTools.tool(view, caller, uuid),
  };
}

/** Empty tool context for a caller without an account. */
const NO_CONTEXT = { dataset: () => undefined, collection: () => undefined, choices: () => [], historyId: '' };

async function runHistory(
  { histories }: Pick<ApiDeps, 'histories'>,
  { view }: ApiCaller,
  requested: string | undefined,
) {
  if (view === undefined) return '';
  const history = requested ? histories.own(view, requested) : histories.pickCurrent(view);
  if (history) await histories.catchUp(view, [history]);
  return history?.id ?? '';
}

async function loadRequestedWorkflow(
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
  const found = inner
    ? { version: 0, definition: inner }
    : workflows.definition(view, record.id, resolveVersion(workflow, number, named));
  return { view, workflow, found, isInner: inner !== undefined };
}

/** Returns the requested version number, or the version whose id is `named`. Undefined means the newest. */
function resolveVersion(
  { versions }: WorkflowWithVersions,
  number: number | undefined,
  named: string,
): number | undefined {
  const own = versions.findIndex(({ id }) => id === named);
  return number ?? (own < 0 ? undefined : own);
}

/** Builds the definition to save from an update request. Tools without a version get the installed one. */
function buildUpdatedDefinition(
  deps: Pick<ApiDeps, 'workflows' | 'toolbox'>,
  view: AccountView,
  id: string,
  sent: Record<string, unknown>,
): WorkflowDefinition {
  const { definition: before } = deps.workflows.definition(view, id);
  // A request may update the workflow's comments without sending its steps, which then come from the stored version.
  const base = sent.steps === undefined ? serializeGaWorkflow(before) : { name: before.name };
  const read = readWorkflow({ ...base, ...sent, uuid: undefined }, createSubworkflowResolver(view, before));
  const definition = isWorkflowEditorPayload(sent) ? restoreNonEditorFields(read, before) : read;
  return { ...definition, steps: definition.steps.map((step) => withDefaultToolVersion(deps, step)) };
}

export function withDefaultToolVersion(
  { toolbox }: Pick<ApiDeps, 'toolbox'>,
  step: WorkflowDefinition['steps'][number],
): WorkflowDefinition['steps'][number] {
  if (step.tool === undefined || step.tool.version !== '' || step.tool.uuid !== undefined) return step;
  return { ...step, tool: { ...step.tool, version: toolbox.tool(step.tool.id)?.version ?? '' } };
}

function changeOf(sent: z.output<typeof changeBody>): WorkflowUpdateFields {
  const { name, annotation, tags, hidden, published, importable } = sent;
  const panel = sent.show_in_tool_panel ?? sent.menu_entry;
  const change = {
    name,
    annotation,
    tags,
    hidden,
    published,
    importable,
    showInToolPanel: panel,
  };
  return Object.fromEntries(Object.entries(change).filter(([, value]) => value != null)) as WorkflowUpdateFields;
}

interface Listed {
  view: AccountView;
  workflow: WorkflowWithVersions;
}

const ORDERS: Record<
  'create_time' | 'update_time' | 'name',
  (a: WorkflowWithVersions, b: WorkflowWithVersions) => number
> = {
  create_time: (a, b) => a.record.createdAt - b.record.createdAt,
  update_time: (a, b) => getWorkflowUpdateTime(a) - getWorkflowUpdateTime(b),
  name: (a, b) => a.record.name.localeCompare(b.record.name),
};

/** Lists the matching workflows in order, without loading their definitions, which is slow. */
async function listWorkflows(
  { workflows }: Pick<ApiDeps, 'workflows'>,
  caller: ApiCaller,
  query: z.output<typeof listQuery>,
): Promise<Listed[]> {
  const isSearched = createSearchPredicate(query.search);
  const deleted = query.show_deleted ?? /\bis:deleted\b/.test(query.search ?? '');
  const hidden = query.show_hidden ?? false;
  if (query.show_shared && (query.show_deleted || hidden)) {
    const reason = 'cannot be combined with show_deleted or show_hidden';
    throw apiErrors('bad-parameter', { parameter: 'show_shared', reason });
  }
  const shown = await listVisibleShareables(caller, workflows.shown, {
    show_own: true,
    show_published: query.show_published ?? caller.view === undefined,
    show_shared: query.show_shared ?? !(deleted || hidden),
  });
  const found = shown.flatMap(({ view, ids }) =>
    workflows
      .list(view, ids)
      .filter(({ record }) => (record.deleted ?? false) === deleted && (record.hidden ?? false) === hidden)
      .filter(({ record }) => isSearched(getSearchableFields(view, record, caller)))
      .map((workflow) => ({ view, workflow, isOwn: view.account === caller.account })),
  );
  const by = query.sort_by ?? 'update_time';
  const direction = (query.sort_desc ?? by !== 'name') ? -1 : 1;
  found.sort((a, b) => {
    // Without an explicit sort order, the caller's own workflows come first.
    if (query.sort_by == null && a.isOwn !== b.isOwn) return a.isOwn ? -1 : 1;
    return direction * ORDERS[by](a.workflow, b.workflow);
  });
  return found;
}
