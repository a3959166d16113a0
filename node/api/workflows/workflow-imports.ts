/** Routes that create workflows: from a file, text, URL, registry or shared workflow, or empty. */

import { readFile } from 'node:fs/promises';
import type { FastifyRequest } from 'fastify';
import { z } from 'zod';
import { INLINE_BASE64_URL_SCHEME } from '../../data/datasets/origin-uri.js';
import { markAsForeign } from '../../workflows/authorship.js';
import { applySourceInstitution, qualifySharedDefaults } from '../../workflows/default-sources.js';
import { mapWorkflowSteps, type WorkflowDefinition } from '../../workflows/definition.js';
import { createSubworkflowResolver } from '../../workflows/from-editor.js';
import { assertInputStepsValid } from '../../workflows/input-check.js';
import { getVersionSubstitutions } from '../../workflows/missing.js';
import { createWorkflowSizeBudget, readUploadedWorkflow, readWorkflow } from '../../workflows/read.js';
import { findMissingWorkflowTools } from '../../workflows/step-model.js';
import { listUnsupportedSteps } from '../../workflows/unsupported.js';
import { exceedsRecordLimits, type WorkflowWithVersions } from '../../workflows/workflows.js';
import { createDisconnectSignal } from '../datasets/display.js';
import type { ApiDeps, ApiRouteRegistrar } from '../http/context.js';
import { apiErrors } from '../http/errors.js';
import { type FormBody, parseJsonField, readForm, releaseUploadedFiles } from '../http/form-body.js';
import { getCallerFairShare } from '../http/request-share.js';
import { requireAdmin, requireSignedInUser } from '../http/required-caller.js';
import { rules, withRules } from '../http/route-rules.js';
import { buildMissingToolAdvice } from '../http/seek-tools.js';
import { booleanParam, entityId, parseRequestInput } from '../http/validation.js';
import { serializeWorkflowSummary } from '../serializers/workflow.js';
import { copyEmbeddedUserTools, nameOwnTools } from './own-tools.js';
import { readWithLinkedSubworkflows } from './subworkflow-links.js';
import { extractWorkflowByHids, extractWorkflowByHidsSchema } from './workflow-extraction.js';
import { fetchFromRegistry, fetchLinkedWorkflow, registeredWorkflowSchema } from './workflow-sources.js';
import { addEmbeddedTools, installMissingTools } from './workflow-tools.js';
import { createEditorStepModelDeps, type WorkflowDepKeys, withDefaultToolVersion } from './workflows.js';

type Uses = WorkflowDepKeys | 'uploads' | 'sheds';

/** `installErrors` is set if tools of the workflow could not be installed. */
type ImportedWorkflow = WorkflowWithVersions & { installErrors?: Record<string, string> | undefined };

const SOURCE_FIELDS = [
  'archive_source',
  'archive_file',
  'from_path',
  'from_history_id',
  'shared_workflow_id',
  'workflow',
] as const;

const importFlags = z.looseObject({
  publish: booleanParam.nullish(),
  importable: booleanParam.nullish(),
  hidden: booleanParam.nullish(),
  import_tools: booleanParam.nullish(),
});
const created = z.object({
  workflow_name: z.string().max(1024).nullish(),
  workflow_annotation: z.string().max(65_535).nullish(),
});

export const workflowImportRoutes: ApiRouteRegistrar<Uses> = (parent, deps) => {
  const app = withRules(parent, { readsTables: true });
  const { workflows } = deps;

  app.post('/api/workflows', async (request, reply) => {
    requireSignedInUser(request);
    const form =
      request.body || request.isMultipart() ? await readForm(request, deps.uploads) : { fields: {}, files: new Map() };
    try {
      return await createFromRequest(deps, request, form, createDisconnectSignal(reply));
    } finally {
      await releaseUploadedFiles(form.files.values());
    }
  });

  // Legacy route with which older clients and BioBlend upload a workflow file's content.
  app.post('/api/workflows/upload', async (request) => {
    const body = parseRequestInput(z.looseObject({ workflow: z.unknown() }), request.body);
    return summary(request, await add(deps, request, parseJsonField(body.workflow, 'workflow'), body));
  });
  app.post('/api/workflows/import', async (request) => {
    const { workflow_id: id } = parseRequestInput(z.object({ workflow_id: entityId }), request.body);
    return summary(request, await copy(deps, request, id));
  });

  // Backs the "Import" link of a shared workflow.
  app.get(
    '/workflow/imp',
    rules({ changesState: 'by-link', createsItem: true, ids: { id: 'stored_workflow' } }),
    async (request, reply) => {
      const { id } = parseRequestInput(z.object({ id: entityId }), request.query);
      await copy(deps, request, id);
      return reply.redirect('/workflows/list', 302);
    },
  );

  app.put('/workflow/create', async (request) => {
    const { account } = requireSignedInUser(request);
    const { workflow_name: name, workflow_annotation: annotation } = parseRequestInput(created, request.body);
    if (!name?.trim()) throw apiErrors('bad-parameter', { parameter: 'workflow_name', reason: 'is missing' });
    const definition = readWorkflow({ name, annotation: annotation ?? '', steps: {} });
    const { record } = await workflows.create(account, { ...definition, uuid: workflows.newUuid() });
    return { id: record.id, message: `Workflow ${record.name} has been created.` };
  });
};

async function createFromRequest(
  deps: Pick<ApiDeps, Uses>,
  request: FastifyRequest,
  { fields, files }: FormBody,
  signal: AbortSignal,
) {
  const sourceFields = SOURCE_FIELDS.filter((sourceField) => fields[sourceField] || files.has(sourceField));
  const [sourceField] = sourceFields;
  if (sourceField === undefined) {
    throw apiErrors('missing-parameter', { parameter: 'workflow', advice: `Send one of ${SOURCE_FIELDS.join(', ')}.` });
  }
  // The client's import form has a field for a URL and one for a file, and the file wins.
  if (sourceFields.length > 1 && sourceFields.join() !== 'archive_source,archive_file') {
    throw apiErrors('bad-parameter', {
      parameter: sourceFields.join(' and '),
      reason: 'cannot be combined: send one of them',
    });
  }
  const isFileUrl = typeof fields.archive_source === 'string' && fields.archive_source.startsWith('file://');
  if (sourceField === 'from_path' || isFileUrl) {
    requireAdmin(request);
    throw apiErrors('bad-parameter', {
      parameter: sourceField,
      reason: 'cannot refer to a file on the server: upload the file instead',
    });
  }
  if (sourceField === 'from_history_id') {
    const { from_history_id: id, dataset_ids, dataset_collection_ids, ...params } = fields;
    const history = deps.histories.own(requireSignedInUser(request).view, parseRequestInput(entityId, id)).id;
    // Despite their names, `dataset_ids` and `dataset_collection_ids` hold history item numbers (hids).
    const numbers = { dataset_hids: dataset_ids, dataset_collection_hids: dataset_collection_ids };
    return summary(
      request,
      await extractWorkflowByHids(
        deps,
        request,
        history,
        parseRequestInput(extractWorkflowByHidsSchema, { ...params, ...numbers }),
      ),
    );
  }
  if (sourceField === 'shared_workflow_id')
    return summary(request, await copy(deps, request, parseRequestInput(entityId, fields[sourceField])));
  if (sourceField === 'workflow') {
    return summary(request, await add(deps, request, parseJsonField(fields.workflow, 'workflow'), fields));
  }
  const file = files.get('archive_file');
  createWorkflowSizeBudget().check('bytes', file?.size ?? 0);
  await getCallerFairShare(request).reserve('document');
  if (file)
    return buildImportResponse(
      deps,
      request,
      await add(deps, request, await readFile(file.path, 'utf8'), fields, 'file'),
    );
  if (typeof fields.archive_source === 'string' && fields.archive_source.startsWith(INLINE_BASE64_URL_SCHEME)) {
    const text = Buffer.from(fields.archive_source.slice(INLINE_BASE64_URL_SCHEME.length), 'base64').toString('utf8');
    return buildImportResponse(deps, request, await add(deps, request, text, fields, 'file'));
  }
  const url = parseRequestInput(z.string().max(4096), fields.archive_source);
  if (url === 'trs_tool') {
    const { text, source } = await fetchFromRegistry(deps, parseRequestInput(registeredWorkflowSchema, fields), signal);
    return buildImportResponse(deps, request, await add(deps, request, text, { ...fields, source }, 'file'));
  }
  const text = await fetchLinkedWorkflow(deps, url, signal);
  return buildImportResponse(deps, request, await add(deps, request, text, { ...fields, source: url }, 'file'));
}

/** Returns the latest version id of the caller's workflow from `address`, importing it first if necessary. */
export async function findOrImportWorkflow(
  deps: Pick<ApiDeps, Uses>,
  request: FastifyRequest,
  by: 'trs_url' | 'url',
  address: string,
  signal: AbortSignal,
): Promise<string> {
  const { view } = requireSignedInUser(request);
  const known = [...view.list('workflow')].find(({ source, deleted }) => source === address && !deleted);
  if (known) return newestId(deps.workflows.get(view, known.id));
  await getCallerFairShare(request).reserve('document');
  const { text, source } =
    by === 'trs_url'
      ? await fetchFromRegistry(deps, { trs_url: address }, signal)
      : { text: await fetchLinkedWorkflow(deps, address, signal), source: address };
  return newestId(await add(deps, request, text, { source }, 'file'));
}

function newestId({ record, versions }: WorkflowWithVersions): string {
  return versions.at(-1)?.id ?? record.id;
}

async function add(
  deps: Pick<ApiDeps, Uses>,
  request: FastifyRequest,
  given: unknown,
  fields: Record<string, unknown>,
  origin: 'request' | 'file' = 'request',
): Promise<ImportedWorkflow> {
  const caller = requireSignedInUser(request);
  const { account, view } = caller;
  const { publish, importable, hidden, import_tools: installsTools } = parseRequestInput(importFlags, fields);
  if (installsTools) requireAdmin(request);
  if (publish && importable === false) {
    throw apiErrors('bad-parameter', { parameter: 'importable', reason: 'must be true for a published workflow' });
  }
  await getCallerFairShare(request).turn();
  // Anybody may have written a file, so it cannot embed one of the caller's workflows by its id.
  const whole = await readWithLinkedSubworkflows(
    deps,
    (find) => readUploadedWorkflow(given, find),
    origin === 'file' ? undefined : createSubworkflowResolver(view),
  );
  assertInputStepsValid(whole);
  const parsed = nameOwnTools(deps, view, origin === 'file' ? markAsForeign(whole) : whole);
  const read = await copyEmbeddedUserTools(
    deps,
    caller,
    applySourceInstitution(parsed, await deps.fileSourceCatalog.places?.findImporterInstitution(account)),
  );
  const failures = new Map<string, string>();
  if (installsTools) await installMissingTools(deps, read, fields, failures);
  // Following a link can import a workflow from a URL, so such a file adds its tools only on explicit request.
  const addsTools = installsTools || (request.caller.admin && fields.source === undefined);
  const definition = addsTools ? await addEmbeddedTools(deps, view, read, failures) : read;
  const created = await deps.workflows.create(
    account,
    mapWorkflowSteps(definition, (step) => withDefaultToolVersion(deps, step)),
    {
      ...(publish ? { published: true } : {}),
      ...(importable ? { importable } : {}),
      ...(hidden ? { hidden } : {}),
      ...(typeof fields.source === 'string' ? { source: fields.source } : {}),
    },
  );
  if (exceedsRecordLimits(definition)) request.caller.markIncomplete?.('limit');
  return failures.size > 0 ? { ...created, installErrors: Object.fromEntries(failures) } : created;
}

/** Copies a workflow that the caller may read into the caller's account. */
async function copy(deps: Pick<ApiDeps, Uses>, request: FastifyRequest, id: string): Promise<WorkflowWithVersions> {
  const caller = requireSignedInUser(request);
  const { account } = caller;
  const { view, record } = await deps.workflows.readable(request.caller, id);
  const { definition: original } = deps.workflows.definition(view, record.id);
  const users = { owner: view.account, reader: account };
  const qualified = await qualifySharedDefaults(deps.fileSourceCatalog.places, original, users);
  const definition = view.account === account ? qualified : await copyEmbeddedUserTools(deps, caller, qualified);
  // The subworkflows of the copy are its own: they must not refer to versions in the account of the original.
  const detached = ({ steps }: WorkflowDefinition): WorkflowDefinition['steps'] =>
    steps.map((step) => {
      if (step.subworkflow === undefined || view.account === account) return step;
      const { workflow_id: _origin, ...rest } = step.rest;
      return {
        ...step,
        rest,
        subworkflow: { ...step.subworkflow, uuid: deps.workflows.newUuid(), steps: detached(step.subworkflow) },
      };
    });
  return deps.workflows.create(account, {
    ...(view.account === account ? definition : markAsForeign(definition)),
    steps: detached(definition),
    name: `imported: ${definition.name}`,
  });
}

function summary(request: FastifyRequest, workflow: ImportedWorkflow) {
  return {
    ...serializeWorkflowSummary(requireSignedInUser(request).view, workflow),
    tool_install_errors: workflow.installErrors,
  };
}

/** Builds the import response. It reports missing tools as an error, although the workflow has been saved. */
function buildImportResponse(
  deps: Pick<ApiDeps, Uses>,
  request: FastifyRequest,
  { record, installErrors = {} }: ImportedWorkflow,
) {
  const failures = Object.entries(installErrors).map(([id, reason]) => `${id}: ${reason}`);
  if (failures.length > 0) {
    const message = `Workflow '${record.name}' was imported, but installing its tools failed. ${failures.join(' ')}`;
    return { id: record.id, status: 'error', message, tool_install_errors: installErrors };
  }
  const { view } = requireSignedInUser(request);
  const { definition } = deps.workflows.definition(view, record.id);
  const tools = createEditorStepModelDeps(deps, request.caller);
  const missing = findMissingWorkflowTools(definition, tools);
  const named = missing.map(({ id, version }) => (version ? `${id} (${version})` : id)).join(', ');
  if (missing.length > 0) {
    const advice = buildMissingToolAdvice(
      deps,
      missing.map(({ id }) => id),
    );
    const message = `Workflow '${record.name}' was imported, but these tools are not installed here: ${named}. ${advice}`;
    return { id: record.id, status: 'error', message };
  }
  const [problem] = listUnsupportedSteps(definition);
  if (problem !== undefined)
    return { id: record.id, status: 'error', message: `Workflow '${record.name}' was imported, but ${problem}.` };
  if (definition.steps.length === 0) {
    return { id: record.id, status: 'error', message: `Workflow '${record.name}' was imported, but it has no steps.` };
  }
  const words = [`Workflow '${record.name}' imported successfully.`, ...getVersionSubstitutions(definition, tools)];
  return { id: record.id, status: 'success', message: words.join(' ') };
}
