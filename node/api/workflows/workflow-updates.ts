/** Routes that update, refactor, delete and restore a workflow. */

import type { FastifyRequest } from 'fastify';
import { z } from 'zod';
import type { AccountView } from '../../../protocol/account/records.js';
import { assertJsonWithinBudget } from '../../../protocol/runtime/input/json.js';
import { unescapeActiveMarkup } from '../../formats/markup/inert-text.js';
import { findNewestTool } from '../../toolbox/parameters/former.js';
import { stripToolIdVersion } from '../../toolbox/tool-address.js';
import { applySourceInstitution } from '../../workflows/default-sources.js';
import { flattenWorkflowSteps, type WorkflowDefinition } from '../../workflows/definition.js';
import { prepareWorkflowForExport } from '../../workflows/editing/exported.js';
import { toFormat2 } from '../../workflows/format2-write.js';
import {
  createSubworkflowResolver,
  getLatestWorkflowVersion,
  isWorkflowEditorPayload,
  resolveWorkflowDefinition,
  restoreNonEditorFields,
} from '../../workflows/from-editor.js';
import { serializeGaWorkflow } from '../../workflows/ga.js';
import { assertInputStepsValid } from '../../workflows/input-check.js';
import { createWorkflowSizeBudget, readWorkflow } from '../../workflows/read.js';
import { generateRefactoredFile, workflowRefactorActionSchema } from '../../workflows/refactor.js';
import { findMissingWorkflowTools, runFormsInSlices } from '../../workflows/step-model.js';
import type { WorkflowUpdateFields } from '../../workflows/workflows.js';
import type { ApiDeps, ApiRouteRegistrar } from '../http/context.js';
import { apiErrors } from '../http/errors.js';
import { requireSignedInUser } from '../http/required-caller.js';
import { withRules } from '../http/route-rules.js';
import { normalizedTagListSchema } from '../http/tag-texts.js';
import { sendTextAsQuotedJson } from '../http/text.js';
import { acceptJsonString, booleanParam, integerParam, parseRequestInput } from '../http/validation.js';
import { generateWorkflowForEditor, serializeWorkflowDetails } from '../serializers/workflow.js';
import { findEmbeddedUserTools, nameOwnTools } from './own-tools.js';
import { readWithLinkedSubworkflows } from './subworkflow-links.js';
import {
  createEditorStepModelDeps,
  createWorkflowExportDeps,
  loadRequestedWorkflow,
  parseWorkflowIdParam,
  requireOwnWorkflow,
  type WorkflowDepKeys,
  withDefaultToolVersion,
} from './workflows.js';

const changeBody = z.looseObject({
  workflow: acceptJsonString(z.record(z.string(), z.unknown()).nullable()).optional(),
  name: z.string().max(1024).nullish(),
  annotation: z.string().overwrite(unescapeActiveMarkup).max(65_535).nullish(),
  tags: normalizedTagListSchema.nullish(),
  hidden: booleanParam.nullish(),
  published: booleanParam.nullish(),
  importable: booleanParam.nullish(),
  menu_entry: booleanParam.nullish(),
  show_in_tool_panel: booleanParam.nullish(),
});

const saveOptions = z.object({ dry_run: booleanParam.nullish(), allow_missing_tools: booleanParam.nullish() });

const refactorBody = z.object({
  actions: z.array(workflowRefactorActionSchema).max(1000),
  dry_run: booleanParam.nullish(),
  style: z.string().max(100).nullish(),
  version: integerParam({ min: 0, max: 1_000_000 }).nullish(),
});

export const workflowUpdateRoutes: ApiRouteRegistrar<WorkflowDepKeys> = (parent, deps) => {
  const app = withRules(parent, { readsTables: true });
  const { workflows } = deps;

  app.put('/api/workflows/:id', async (request) => {
    const { view, workflow: stored, found } = await loadOwnWorkflow(deps, request);
    const { workflow, dry_run, allow_missing_tools, ...beside } = parseRequestInput(changeBody, request.body);
    const options = parseRequestInput(saveOptions, { dry_run, allow_missing_tools });
    const sent = parseRequestInput(changeBody, { ...beside, ...workflow });
    const hasContent = ['steps', 'comments', 'yaml_content', '$graph'].some((name) => sent[name] !== undefined);
    const isEmpty = workflow && Object.keys(workflow).length === 0;
    if (!hasContent && !isEmpty && !Object.keys(changeBody.shape).some((name) => Object.hasOwn(sent, name))) {
      throw apiErrors('bad-parameter', { parameter: 'workflow', reason: 'is missing: send the fields to update' });
    }
    const institution = await deps.fileSourceCatalog.places?.findImporterInstitution(view.account);
    const definition = hasContent
      ? applySourceInstitution(await buildUpdatedDefinition(deps, view, found.definition, sent), institution)
      : undefined;
    const embedded =
      definition && (await findEmbeddedUserTools(deps, requireSignedInUser(request), definition, found.definition));
    if (definition && !options.allow_missing_tools) {
      const steps = flattenWorkflowSteps(definition).filter((step) => step.tool && !embedded?.has(step));
      const missing = findMissingWorkflowTools({ steps }, createEditorStepModelDeps(deps, request.caller));
      const reason = `uses tools that are not installed: ${missing.map(({ id }) => id).join(', ')}. Replace them, or set allow_missing_tools`;
      if (missing.length > 0) throw apiErrors('bad-parameter', { parameter: 'The workflow', reason });
    }
    if (options.dry_run) return serializeWorkflowDetails(view, stored, found);
    const { account, id } = await requireOwnWorkflow(deps, request);
    const changed = await workflows.update(account, id, changeOf(sent), await embedded?.copy());
    return serializeWorkflowDetails(view, changed, workflows.definition(view, id));
  });

  app.put('/api/workflows/:id/refactor', async (request) => {
    requireSignedInUser(request);
    const { version: number } = parseRequestInput(refactorBody.pick({ version: true }), request.body);
    const { view, found } = await loadOwnWorkflow(deps, request, number ?? undefined);
    const { actions, dry_run: isDryRun, style } = parseRequestInput(refactorBody, request.body);
    const before = found.definition;
    // One action may upgrade every step, so charge each upgrade against the workflow size limit as it happens.
    const budget = createWorkflowSizeBudget();
    const counted = <T>(found: T): T => {
      assertJsonWithinBudget(found, budget);
      return found;
    };
    const executions: object[] = [];
    const refactoring = generateRefactoredFile(serializeGaWorkflow(before), before, actions, {
      tools: createEditorStepModelDeps(deps, request.caller),
      count: counted,
      report: (action, messages) => executions.push({ action, messages }),
      namedWorkflow: (one) =>
        counted(
          view.get('workflowVersion', one)
            ? { id: one, definition: resolveWorkflowDefinition(view, one) }
            : getLatestWorkflowVersion(view, one),
        ),
      findOrigin: (inner) => workflows.findVersion(view, inner)?.id,
      newestVersion: (tool) => counted(findNewestTool(deps.toolbox, stripToolIdVersion(counted(tool)))?.version),
      newestWorkflow: (one) => counted(getLatestWorkflowVersion(view, one)),
    });
    const file = await runFormsInSlices(refactoring);
    const definition = readWorkflow({ ...file, uuid: workflows.newUuid() }, createSubworkflowResolver(view, before));
    let changed = { ...found, definition };
    if (!isDryRun) {
      const { name, annotation } = definition;
      const { account, id } = await requireOwnWorkflow(deps, request);
      await workflows.update(account, id, { name, annotation }, definition);
      changed = workflows.definition(view, id);
    }
    const exported = () => prepareWorkflowForExport(changed.definition, createWorkflowExportDeps(deps, request.caller));
    return {
      action_executions: executions,
      workflow:
        style === 'editor'
          ? await runFormsInSlices(generateWorkflowForEditor(changed, createEditorStepModelDeps(deps, request.caller)))
          : { ...(style === 'format2' ? toFormat2 : serializeGaWorkflow)(exported()), version: changed.version },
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

/** Reads the caller's workflow without storing anything, so that a dry run or a rejected request has no effect. */
async function loadOwnWorkflow(deps: Pick<ApiDeps, 'workflows'>, request: FastifyRequest, version?: number) {
  const caller = requireSignedInUser(request);
  const { id } = await deps.workflows.shown.changeable(
    caller,
    deps.workflows.idOf(caller.view, parseWorkflowIdParam(request)),
  );
  const loaded = await loadRequestedWorkflow(deps, request, version);
  // As in Galaxy, a change starts from the latest version, even if the path has the id of an older one.
  return loaded.isInner ? loaded : { ...loaded, found: deps.workflows.definition(caller.view, id, version) };
}

/** Builds the definition to save from an update request. Tools without a version get the installed one. */
async function buildUpdatedDefinition(
  deps: Pick<ApiDeps, 'toolbox' | 'clock' | 'options'>,
  view: AccountView,
  before: WorkflowDefinition,
  sent: Record<string, unknown>,
): Promise<WorkflowDefinition> {
  // A request may update the workflow's comments without sending its steps, which then come from the stored version.
  const base = sent.steps === undefined ? serializeGaWorkflow(before) : { name: before.name };
  const read = await readWithLinkedSubworkflows(
    deps,
    (find) => readWorkflow({ ...base, ...sent, uuid: undefined }, find),
    createSubworkflowResolver(view, before),
    { isUpdate: true },
  );
  const isFromEditor = isWorkflowEditorPayload(sent);
  // The editor marks a faulty input, and must be able to save unfinished work.
  if (sent.steps !== undefined && !isFromEditor) assertInputStepsValid(read);
  const definition = nameOwnTools(deps, view, isFromEditor ? restoreNonEditorFields(read, before) : read, before);
  return { ...definition, steps: definition.steps.map((step) => withDefaultToolVersion(deps, step)) };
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
