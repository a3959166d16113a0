/**
 * This folder has the routes that list, install and run tools.
 *
 * Routes for listing tools, building their forms and running them: /api/tools. Tool ids may contain spaces and slashes.
 */

import { createHash } from 'node:crypto';
import type { FastifyReply, FastifyRequest } from 'fastify';
import { z } from 'zod';
import type { JsonObject } from '../../../protocol/account/entry.js';
import type { AccountView } from '../../../protocol/account/records.js';
import type { ToolRunResult } from '../../jobs/submit/run-tool.js';
import { createToolParameterDataLookup, preloadToolFormDataOptions } from '../../jobs/submit/tool-context.js';
import { buildConverterState, CONVERTER_TOOL_IDS } from '../../toolbox/conversions.js';
import { choicePagesSchema } from '../../toolbox/parameters/choice-pages.js';
import { buildParameterSchema } from '../../toolbox/parameters/parameter-schema.js';
import { getVersionlessToolId } from '../../toolbox/shed-tools.js';
import type { Tool } from '../../toolbox/tool.js';
import { shortToolId, stripToolIdVersion } from '../../toolbox/tool-address.js';
import { hasYamlExtension } from '../../toolbox/wrapper/wrapper-file.js';
import type { ApiDeps, ApiRouteRegistrar } from '../http/context.js';
import { apiErrors } from '../http/errors.js';
import { parseJsonField, readForm, releaseUploadedFiles } from '../http/form-body.js';
import { limitList } from '../http/incomplete.js';
import { LazyJsonList } from '../http/long-json.js';
import { matchesIfNoneMatch } from '../http/ranges.js';
import { requireAdmin, requireAuthenticated, requireUserOrAnonymousAccount } from '../http/required-caller.js';
import { reads, rules, withRules } from '../http/route-rules.js';
import { TAGS_PER_ITEM_MAX, tagListOrTextSchema } from '../http/tag-texts.js';
import { sendTextAsQuotedJson } from '../http/text.js';
import { acceptJsonString, booleanParam, entityId, parseRequestInput } from '../http/validation.js';
import { isWebClient } from '../http/web-client.js';
import { serializeCitations } from '../serializers/citation.js';
import { serializeDatasetDetails, withOutputName } from '../serializers/dataset.js';
import { serializeJobSummary } from '../serializers/job.js';
import { serializeCollectionLazily } from '../serializers/long-collection.js';
import { serializeDependencyStatus, serializeToolPackageRequirements } from '../serializers/requirement.js';
import {
  createBundledTwinMarker,
  getHiddenSectionToolIds,
  isToolListed,
  serializeToolPanelSections,
} from '../serializers/tool-panel.js';
import { parseLegacyUploadTags, planUploadForm } from '../uploads/upload-form.js';
import { loadLegacyUploadSources, resolveUploadItems, submitUpload } from '../uploads/uploads.js';
import { searchFavoriteTools } from '../users/favorites.js';
import { credentialsContextParam } from '../users/tool-credentials.js';
import { findTool, findToolToRun, runTool } from './run-tool.js';
import { runDataSource, withAbsoluteReturnUrls } from './tool-runner.js';
import { findToolTestFile, listToolTests, sendToolTestFile, summarizeToolTests } from './tool-test-data.js';

/** Request body for converting a dataset, or all datasets of a collection. */
const conversionBody = z.object({
  src: z.enum(['hda', 'hdca']),
  id: entityId,
  history_id: entityId.nullish(),
  target_type: z.string().max(200).catch(''),
});

type Uses =
  | 'sheds'
  | 'options'
  | 'identity'
  | 'toolbox'
  | 'userTools'
  | 'histories'
  | 'datasets'
  | 'collections'
  | 'datatypes'
  | 'jobs'
  | 'landings'
  | 'libraries'
  | 'uploads'
  | 'blobs'
  | 'tables'
  | 'mail'
  | 'notices'
  | 'fileSourceCatalog';

const listQuery = z.object({
  in_panel: booleanParam.optional(),
  q: z.string().max(1000).optional(),
  tool_id: z.string().max(1000).optional(),
  trackster: booleanParam.optional(),
  view: z.string().max(100).optional(),
});

const showQuery = z.object({
  io_details: booleanParam.optional(),
  link_details: booleanParam.optional(),
  tool_version: z.string().max(255).optional(),
  version: z.string().max(255).optional(),
  tool_uuid: z.string().max(64).optional(),
});

const buildBody = z.object({
  tool_uuid: z.string().max(64).nullish(),
  inputs: z.unknown().optional(),
  tool_version: z.string().max(255).nullish(),
  version: z.string().max(255).nullish(),
  history_id: entityId.nullish(),
  job_id: entityId.nullish(),
  /** UUID of a landing request whose values prefill the form. */
  landing_uuid: z.uuid().nullish(),
  options_pagination: acceptJsonString(choicePagesSchema.nullable()).optional(),
});

const runBody = z.object({
  tool_id: z.string().min(1).max(1000).nullish(),
  /** UUID of one of the caller's user-defined tools. */
  tool_uuid: z.string().max(64).nullish(),
  tool_version: z.string().max(255).nullish(),
  history_id: entityId.nullish(),
  data_manager_mode: z.string().max(100).nullish(),
  input_format: z.enum(['legacy', '21.01']).optional(),
  /** Whether to reuse the outputs of an earlier job with the same inputs. */
  use_cached_job: booleanParam.nullish(),
  credentials_context: credentialsContextParam.nullish(),
  /** The form's "Output Tags". The limit leaves space for the inputs' name tags. */
  __tags: acceptJsonString(
    tagListOrTextSchema.pipe(z.array(z.string()).max(TAGS_PER_ITEM_MAX / 2)).nullable(),
  ).optional(),
});

/** Maximum number of tool search results. */
const HITS_MAX = 200;

/** The rules of the routes that build one tool's form. */
const ONE_TOOL = { namesTool: true, hasToolFields: true };

export const toolRoutes: ApiRouteRegistrar<Uses> = (parent, deps) => {
  const app = withRules(parent, { readsTables: true, skipsActor: true, ids: { '*': null } });
  const { toolbox, histories, datasets, collections } = deps;

  app.get('/api/tools', reads({ administration: true }), async (request) => {
    const query = parseRequestInput(listQuery, request.query);
    if (query.q !== undefined)
      return (
        searchFavoriteTools(request.caller, query.q) ??
        limitList(request.caller, search(deps, query.q, request.caller.admin), HITS_MAX)
      );
    const describe = (tool: Tool) => toolbox.describe(tool, { ioDetails: false, linkDetails: true });
    if (query.tool_id !== undefined) {
      const wanted = [shortToolId(query.tool_id), stripToolIdVersion(query.tool_id)];
      const isShort = wanted[0] === query.tool_id;
      return toolbox
        .tools()
        .filter(
          (tool) => wanted.includes(getVersionlessToolId(tool)) || (isShort && shortToolId(tool.id) === wanted[0]),
        )
        .map(describe);
    }
    if (query.in_panel ?? true) return serializeToolPanelSections(toolbox, request.caller.admin, !isWebClient(request));
    // The web client shows this flat list to users, so omit the test tools for non-administrators.
    const { via, admin } = request.caller;
    const unseen =
      (via === 'session' || via === 'visitor') && !admin ? getHiddenSectionToolIds(toolbox) : new Set<string>();
    // Galaxy lists converters although they are not in its panel, and scripts look them up here.
    const listsConverters = via !== 'session' && via !== 'visitor' && !isWebClient(request);
    const markTwin = isWebClient(request) ? createBundledTwinMarker(toolbox) : undefined;
    return toolbox
      .tools()
      .filter((tool) => isToolListed(tool, admin) || (listsConverters && CONVERTER_TOOL_IDS.has(tool.id)))
      .filter((tool) => !unseen.has(getVersionlessToolId(tool)))
      .map((tool) => markTwin?.(tool, describe(tool)) ?? describe(tool));
  });

  app.get('/api/tools/tests_summary', reads({ administration: true }), async () => summarizeToolTests(toolbox.tools()));
  app.get('/api/tools/all_requirements', reads({ administration: true }), async () =>
    toolbox.tools().flatMap(serializeToolPackageRequirements),
  );

  app.post('/api/tools', rules({ submitsJobs: true, namesTool: true }), async (request, reply) => {
    const caller = requireUserOrAnonymousAccount(request);
    const { fields, files } = await readForm(request, deps.uploads);
    try {
      const body = parseRequestInput(runBody, fields);
      if (!body.tool_id && !body.tool_uuid) {
        throw apiErrors('bad-parameter', { parameter: 'tool_id', reason: 'is missing' });
      }
      const history = await histories.target(caller.view, body.history_id ?? undefined);
      const inputs = inputsOf(fields);
      if (body.tool_id === 'upload1') {
        const tags = parseLegacyUploadTags(inputs);
        const sources = await loadLegacyUploadSources(deps, caller);
        const planned = planUploadForm(inputs, files.keys(), sources).map((item) => ({ ...item, tags }));
        const items = await resolveUploadItems(deps, caller, planned, inputs, files);
        return await submitUpload(deps, caller, { history: history.id, tool: 'upload1', items }, files);
      }
      const tool = await findToolToRun(deps, request, body.tool_uuid ?? body.tool_id ?? '', body.tool_version);
      if (tool.dataSource) return await runDataSource(deps, request, tool, history.id, inputs);
      if (tool.dataManager && (body.data_manager_mode ?? 'populate') !== 'populate') {
        throw apiErrors('bad-parameter', {
          parameter: 'data_manager_mode',
          reason: 'can only be populate on this node',
        });
      }
      const submitted = await runTool(reply, deps, caller, history.id, tool, inputs, {
        reuses: body.use_cached_job,
        credentials: body.credentials_context,
        tags: body.__tags ?? undefined,
      });
      if (submitted === undefined) return reply;
      return serializeToolRun(deps, caller.account, caller.view, submitted);
    } finally {
      await releaseUploadedFiles(files.values());
    }
  });

  // Use one wildcard route, because tool ids may contain slashes. The last path segment selects the sub-resource.
  app.get('/api/tools/*', reads({ administration: true, ...ONE_TOOL }), async (request, reply) => {
    const { id, part } = splitToolIdAndSubresource(toolPath(request));
    const query = parseRequestInput(showQuery, request.query);
    // A link to a form may name no version. The form then sends the version that it shows.
    const version = query.tool_version ?? query.version ?? (isWebClient(request) ? 'latest' : undefined);
    if (part === undefined) {
      return toolbox.describe(await findToolToRun(deps, request, query.tool_uuid ?? id, version), {
        ioDetails: query.io_details ?? false,
        linkDetails: query.link_details ?? false,
      });
    }
    const tool = await findToolToRun(deps, request, query.tool_uuid ?? id, version);
    switch (part) {
      case 'build':
        return buildForm(deps, request, tool, readBuildRequest(request));
      case 'citations':
        return serializeCitations(tool.citations);
      case 'raw_tool_source':
        (isToolSourcePublic(tool) ? requireAuthenticated : requireAdmin)(request);
        return reply
          .type('text/plain; charset=utf-8')
          .header('language', hasYamlExtension(tool.file) ? 'yaml' : 'xml')
          .send(hasYamlExtension(tool.file) ? tool.source : tool.source.trim());
      case 'requirements':
        return toolbox.packages?.(tool).map(serializeDependencyStatus) ?? serializeToolPackageRequirements(tool);
      case 'inputs':
        return toolbox.definitions?.(tool) ?? [];
      case 'parameter_request_schema':
      case 'parameter_landing_request_schema':
      case 'parameter_test_case_xml_schema':
        return buildParameterSchema(toolbox.definitions?.(tool) ?? [], SCHEMAS[part]);
      case 'icon':
        return sendIcon(request, reply, tool.id, await toolbox.icon?.(tool));
      case 'test_data':
        return listToolTests(toolbox, tool, { allVersions: query.tool_version === '*' });
      case 'test_data_download':
        return sendToolTestFile(reply, await findToolTestFile(toolbox, tool, request));
      case 'test_data_path':
        requireAdmin(request);
        return sendTextAsQuotedJson(reply, await findToolTestFile(toolbox, tool, request));
      case 'xrefs':
        return tool.xrefs;
      default:
        throw apiErrors('not-found', { what: `${part} of a tool`, id });
    }
  });

  app.put('/api/tools/*', rules({ administration: true }), async (request) => {
    const { id, part } = splitToolIdAndSubresource(toolPath(request));
    if (part !== 'reload') throw apiErrors('no-endpoint', { method: 'PUT', path: '/api/tools/…' });
    requireAdmin(request);
    findTool(deps, request, id, undefined);
    // Unchanged wrappers are cached, so reloading the whole toolbox costs little more than reloading one tool.
    await toolbox.reload();
    const { name, version } = findTool(deps, request, id, undefined);
    return { message: { id, name, version } };
  });

  app.post('/api/tools/*', rules({ administration: installsDependencies, ...ONE_TOOL }), async (request, reply) => {
    const { id, part } = splitToolIdAndSubresource(toolPath(request));
    if (part === 'convert') {
      const caller = requireUserOrAnonymousAccount(request);
      const { src, id: source, history_id: wanted, target_type: to } = parseRequestInput(conversionBody, request.body);
      const tool = findTool(deps, request, id, undefined);
      const from = src === 'hda' ? datasets.get(caller.view, source).record : collections.record(caller.view, source);
      const history = await histories.target(caller.view, wanted ?? from.history);
      const values = { batch: src === 'hdca', values: [{ src, id: source }] };
      // A converter's label would name the collection after its first dataset.
      const collectionName = `${from.name} ${to ? `as ${to}` : 'converted'}`;
      const inputs = buildConverterState(tool.id, values, to);
      const result = await runTool(reply, deps, caller, history.id, tool, inputs, { collectionName });
      return result === undefined ? reply : serializeToolRun(deps, caller.account, caller.view, result);
    }
    if (installsDependencies(request)) {
      requireAdmin(request);
      const tool = findTool(deps, request, id, undefined);
      const error = await deps.sheds.installPrograms?.([tool.id]);
      return (toolbox.packages?.(tool) ?? []).map((one) => ({
        ...serializeDependencyStatus(one),
        ...(error && !one.exact && { error_message: error }),
      }));
    }
    if (part !== 'build') throw apiErrors('no-endpoint', { method: 'POST', path: '/api/tools/…' });
    const body = readBuildRequest(request);
    const tool = await findToolToRun(deps, request, body.tool_uuid ?? id, body.tool_version ?? body.version);
    return buildForm(deps, request, tool, body);
  });
};

/**
 * Whether every user who may run a tool may read its source. A wrapper from the site's own folders can hold secrets. A
 * confined tool was added through the API, and travels with the workflows that use it.
 */
function isToolSourcePublic({ bundled, repository, confine }: Tool): boolean {
  return bundled === true || repository !== undefined || confine !== undefined;
}

const SCHEMAS = {
  parameter_request_schema: 'request',
  parameter_landing_request_schema: 'landing_request',
  parameter_test_case_xml_schema: 'test_case_xml',
} as const;

const PARTS = new Set([
  ...Object.keys(SCHEMAS),
  'build',
  'convert',
  'citations',
  'raw_tool_source',
  'reload',
  'requirements',
  'test_data',
  'test_data_download',
  'test_data_path',
  'icon',
  'inputs',
  'install_dependencies',
  'dependencies',
  'diagnostics',
  'xrefs',
]);

/** Splits a path such as `a/b/build` into the tool id `a/b` and the sub-resource `build`. */
export function splitToolIdAndSubresource(path: string): { id: string; part: string | undefined } {
  const cut = path.lastIndexOf('/');
  const last = path.slice(cut + 1);
  return cut > 0 && PARTS.has(last) ? { id: path.slice(0, cut), part: last } : { id: path, part: undefined };
}

function installsDependencies(request: FastifyRequest): boolean {
  const { part } = splitToolIdAndSubresource(toolPath(request));
  return part === 'install_dependencies' || part === 'dependencies';
}

function toolPath(request: FastifyRequest): string {
  return (request.params as { '*': string })['*'].replace(/(?<!\/)\/+$/, '');
}

/** Sends a tool's icon, which browsers cache for a day and then revalidate by ETag. */
function sendIcon(
  request: FastifyRequest,
  reply: FastifyReply,
  id: string,
  icon: Uint8Array | undefined,
): FastifyReply {
  if (icon === undefined) throw apiErrors('no-such', { what: 'icon for the tool', id });
  const etag = `"${createHash('sha256').update(icon).digest('base64url')}"`;
  reply.header('etag', etag).header('cache-control', 'private, max-age=86400');
  if (matchesIfNoneMatch(request.headers['if-none-match'], etag)) return reply.code(304).send();
  return reply.type('image/png').send(icon);
}

/** Reads a form request from its query and body. Without `inputs`, the other fields are the values, as in Galaxy. */
function readBuildRequest({ query, body }: FastifyRequest): z.output<typeof buildBody> {
  const { key: _key, ...fields } = { ...(query as JsonObject), ...parseRequestInput(inputsSchema, body ?? {}) };
  const values = Object.entries(fields).filter(([name]) => !Object.hasOwn(buildBody.shape, name) && name !== 'id');
  return parseRequestInput(buildBody, { inputs: Object.fromEntries(values), ...fields });
}

async function buildForm(
  deps: Pick<ApiDeps, Uses>,
  request: FastifyRequest,
  tool: Tool,
  body: z.output<typeof buildBody>,
): Promise<JsonObject> {
  const { toolbox, histories } = deps;
  const { view } = requireUserOrAnonymousAccount(request);
  const history = body.history_id ? histories.own(view, body.history_id) : histories.pickCurrent(view);
  const landing = body.landing_uuid && (await deps.landings.get(request.caller, 'tool', body.landing_uuid)).content;
  const inputs = landing ? landing.state : parseJsonField(body.inputs ?? {}, 'inputs');
  if (history) await preloadToolFormDataOptions(view, history, deps, tool);
  await toolbox.loadChoices?.(tool);
  const state = parseRequestInput(inputsSchema, inputs);
  const lookUp = () => createToolParameterDataLookup(view, history?.id ?? '', deps, request.caller);
  const build = () => toolbox.form(tool, { ...lookUp(), choicePages: body.options_pagination ?? undefined }, state);
  let form = build();
  if (await deps.datasets.refreshMetadata(view, form.inputs ?? null)) form = build();
  return tool.dataSource ? withAbsoluteReturnUrls(deps, request, tool, form) : form;
}

const inputsSchema = z.record(z.string(), z.json());

/**
 * Collects tool inputs from the `inputs` field (object or JSON string) and from legacy top-level `param|name` fields.
 */
function inputsOf(fields: Record<string, unknown>): JsonObject {
  const inner = parseRequestInput(inputsSchema, parseJsonField(fields.inputs ?? {}, 'inputs'));
  const legacy: Record<string, unknown> = {};
  for (const [name, value] of Object.entries(fields)) {
    if (name.slice(1, -1).includes('|')) legacy[name] = parseJsonField(value, name);
  }
  return { ...parseRequestInput(inputsSchema, legacy), ...inner } as JsonObject;
}

function serializeToolRun(
  { datasets, collections, datatypes, jobs, toolbox }: Pick<ApiDeps, Uses>,
  account: string,
  view: AccountView,
  { jobs: submitted, implicit }: ToolRunResult,
) {
  const first = submitted[0] && view.get('job', submitted[0].job);
  const collectionsOf = (named: Record<string, string> | undefined) =>
    Object.entries(named ?? {}).flatMap(([name, id]) => {
      // Skip a mapped job's collection, which is reported as part of its parent implicit collection.
      if (implicit && view.get('collection', id)?.parent !== undefined) return [];
      return [{ name, id }];
    });
  const shaped = (named: { name: string; id: string }[]) =>
    new LazyJsonList(named, ({ name, id }) =>
      withOutputName(serializeCollectionLazily(collections, view, collections.get(view, id)), name),
    );
  const outputs = submitted.flatMap((one) => Object.entries(one.outputs));
  const records = submitted.flatMap(({ job }) => view.get('job', job) ?? []);
  return {
    outputs: new LazyJsonList(outputs, ([name, id]) =>
      withOutputName(serializeDatasetDetails(datasets.get(view, id), datatypes, account), name),
    ),
    output_collections: shaped(submitted.flatMap((one) => collectionsOf(one.collections))),
    jobs: new LazyJsonList(records, (record) => serializeJobSummary({ view, record, local: jobs.local(record.id) })),
    implicit_collections: shaped(collectionsOf(implicit)),
    produces_entry_points:
      first !== undefined && toolbox.tool(first.tool, first.toolVersion)?.entryPoints !== undefined,
    errors: [],
  };
}

/** Returns the ids of tools that match every word of the query. Matches in the id or name rank first. */
function search({ toolbox }: Pick<ApiDeps, 'toolbox'>, query: string, isAdmin: boolean): string[] {
  const words = query.toLowerCase().split(/\s+/).filter(Boolean);
  const scored = toolbox
    .tools()
    .filter((tool) => isToolListed(tool, isAdmin))
    .map((tool) => {
      const name = `${shortToolId(tool.id)} ${tool.name}`.toLowerCase();
      const all = `${name} ${tool.description} ${tool.section.name} ${tool.help}`.toLowerCase();
      if (!words.every((word) => all.includes(word))) return { id: tool.id, score: 0 };
      return { id: tool.id, score: 1 + words.filter((word) => name.includes(word)).length };
    })
    .filter(({ score }) => score > 0);
  return [...new Set(scored.sort((a, b) => b.score - a.score).map(({ id }) => id))];
}
