/**
 * Routes for data source tools (/tool_runner), whose data is selected on an external site. `data_source_redirect` sends
 * the user there with a return URL, and the site's response becomes an ordinary URL upload.
 * Any website could send a browser to this route, so the return URL carries a session-bound token; without it the user
 * must confirm. Browsers omit the session cookie from a cross-site POST, so a POST is redirected to a GET.
 * `rerun` leads from a dataset or job of any tool to the form that runs it again.
 */
import { createHash } from 'node:crypto';
import type { FastifyReply, FastifyRequest } from 'fastify';
import { z } from 'zod';
import type { JsonObject } from '../../../protocol/account/entry.js';
import { buildContentSecurityPolicy, CSP_HEADER } from '../../../protocol/runtime/http/content-policy.js';
import { createToolParameterDataLookup } from '../../jobs/submit/tool-context.js';
import { getBareHostname, parseDownloadUrl } from '../../remote/allowed-hosts.js';
import {
  buildDataSourceUrl,
  type DataSourceToolCallbackParams,
  translateDataSourceResponse,
} from '../../toolbox/data-source.js';
import type { DataSourceToolConfig, Tool } from '../../toolbox/tool.js';
import type { ApiDeps, ApiRouteRegistrar } from '../http/context.js';
import { renderInterstitialPage } from '../http/entry-page.js';
import { apiErrors } from '../http/errors.js';
import { getRequestBaseUrl } from '../http/request-address.js';
import { isAnonymousCaller, requireSignedInUser } from '../http/required-caller.js';
import { reads, rules } from '../http/route-rules.js';
import { entityId, parseRequestInput } from '../http/validation.js';
import { parseUrlUploadSource } from '../uploads/upload-source.js';
import { resolveUploadItems, submitUpload, type UploadDepKeys } from '../uploads/uploads.js';

type Uses = Exclude<UploadDepKeys, 'clock'> | 'toolbox' | 'blobs' | 'tables';

const PATH = '/tool_runner';
/** Query parameter that carries the session-bound CSRF token in the return URL. */
const TOKEN_PARAM = 'galaxy_visit';
/** Maximum size of the external site's form, which must fit in a redirect URL. */
const FORM_CHARS_MAX = 12_000;

const toolQuery = z.object({ tool_id: z.string().min(1).max(1000) });
const rerunQuery = z.object({ id: entityId.optional(), job_id: entityId.optional() });
/** Schema of the parameters from the external site. The last value of a repeated parameter wins. */
const siteParamsSchema = z.record(
  z.string().max(200),
  z.union([z.string(), z.array(z.string()).transform((all) => all.at(-1) ?? '')]),
);
const scriptParamsSchema = z.record(
  z.string().max(200),
  z.union([z.string().max(FORM_CHARS_MAX), z.number(), z.boolean()]).transform(String),
);

export const dataSourceToolRoutes: ApiRouteRegistrar<Uses> = (app, deps) => {
  const { toolbox } = deps;
  const sourceTool = (id: unknown) => {
    const tool = typeof id === 'string' ? toolbox.tool(id) : undefined;
    return tool?.dataSource && { tool, source: tool.dataSource };
  };

  app.get(`${PATH}/data_source_redirect`, reads(), async (request, reply) => {
    const { tool_id: id } = parseRequestInput(toolQuery, request.query);
    const found = sourceTool(id);
    if (found === undefined) throw apiErrors('no-such', { what: 'data source', id });
    if (isAnonymousCaller(request.caller)) return signInFirst(request, reply);
    const back = (path: string) => getReturnUrl(deps, request, id, path);
    return reply.header('cache-control', 'no-store').redirect(buildDataSourceUrl(found.source, back), 302);
  });

  app.get(`${PATH}/rerun`, reads({ ids: { id: 'history_dataset_association' } }), async (request, reply) => {
    const { id, job_id } = parseRequestInput(rerunQuery, request.query);
    if (isAnonymousCaller(request.caller)) return signInFirst(request, reply);
    // The form checks the access to the job.
    const job = job_id ?? (await getCreatingJobId(deps, request, id));
    return reply.header('cache-control', 'no-store').redirect(`/root?job_id=${job}`, 302);
  });

  app.post(PATH, { config: { public: true } }, async (request, reply) => {
    const siteParams = {
      ...parseRequestInput(siteParamsSchema, request.query),
      ...parseRequestInput(siteParamsSchema, request.body),
    };
    const query = new URLSearchParams(siteParams).toString();
    if (query.length > FORM_CHARS_MAX) {
      throw apiErrors('bad-parameter', {
        parameter: 'The form',
        reason: `is longer than ${FORM_CHARS_MAX} characters`,
      });
    }
    return reply.redirect(`${PATH}?${query}`, 303);
  });

  app.get(PATH, rules({ changesState: 'by-link', createsItem: true, hasToolFields: true }), async (request, reply) => {
    const found = sourceTool((request.query as Record<string, unknown>).tool_id);
    // For tools that are not data sources, fall through to the web client's page.
    if (found === undefined) return reply.callNotFound();
    const { tool, source } = found;
    const { [TOKEN_PARAM]: visit, key: _, ...siteParams } = parseRequestInput(siteParamsSchema, request.query);
    const translated = translateDataSourceResponse(source, siteParams);
    if (!translated.URL)
      return reply.redirect(`${PATH}/data_source_redirect?tool_id=${encodeURIComponent(tool.id)}`, 302);
    if (isAnonymousCaller(request.caller)) return signInFirst(request, reply);
    if (request.caller.via === 'session' && visit !== getReturnToken(request, tool.id))
      return sendConfirmationPage(request, reply, tool, translated);
    await importFromSite(deps, request, tool, { siteParams, translated });
    return reply.redirect('/', 303);
  });
};

/** Returns the `creating_job` that the caller would get from `/api/datasets/ID`. */
async function getCreatingJobId(
  { datasets, histories }: Pick<ApiDeps, Uses>,
  { caller }: FastifyRequest,
  id: string | undefined,
): Promise<string> {
  if (id === undefined) throw apiErrors('bad-parameter', { parameter: 'id', reason: 'is missing' });
  const { job, record } = datasets.get(datasets.held(await histories.holderOf(caller, id), id), id);
  const found = job?.id ?? record.job;
  if (found) return found;
  throw apiErrors('bad-parameter', { parameter: 'id', reason: 'names a dataset that has no job to run again' });
}

/** Runs a data source for a script, which passes the parameters that the external site would send. */
export function runDataSource(
  deps: Pick<ApiDeps, Uses>,
  request: FastifyRequest,
  tool: Tool,
  history: string,
  inputs: JsonObject,
) {
  const siteParams = parseRequestInput(scriptParamsSchema, inputs);
  // A script may also use Galaxy's name of a parameter, such as `dbkey`, instead of the site's.
  const source = tool.dataSource as DataSourceToolConfig;
  const words = source.words.filter(({ name, from }) => from in siteParams || !(name in siteParams));
  const translated = translateDataSourceResponse({ ...source, words }, siteParams);
  if (translated.URL) return importFromSite(deps, request, tool, { siteParams, translated }, history);
  throw apiErrors('bad-parameter', {
    parameter: 'URL',
    reason: `is missing: ${tool.name} imports data that you select on an external website. Open the tool in a browser`,
  });
}

/** Completes the addresses in a data source's form, to which the external site sends the user back. */
export function withAbsoluteReturnUrls(
  deps: Pick<ApiDeps, 'options'>,
  request: FastifyRequest,
  tool: Tool,
  form: JsonObject,
): JsonObject {
  const base = getRequestBaseUrl(request, deps.options.publicUrl);
  const inputs = (form.inputs as JsonObject[]).map((input) =>
    input.type === 'baseurl' && String(input.value).startsWith('/') ? { ...input, value: base + input.value } : input,
  );
  return { ...form, inputs, action: tool.dataSource?.url ?? null };
}

function getReturnUrl(
  { options }: Pick<ApiDeps, 'options'>,
  request: FastifyRequest,
  tool: string,
  path: string,
): string {
  const url = new URL(path, getRequestBaseUrl(request, options.publicUrl));
  url.searchParams.set('tool_id', tool);
  url.searchParams.set(TOKEN_PARAM, getReturnToken(request, tool));
  return url.href;
}

/**
 * Submits a URL upload for the data selected on the external site.
 * @throws the errors of a URL upload
 */
async function importFromSite(
  deps: Pick<ApiDeps, Uses>,
  request: FastifyRequest,
  tool: Tool,
  { siteParams, translated }: Record<'siteParams' | 'translated', DataSourceToolCallbackParams>,
  target?: string,
) {
  const caller = requireSignedInUser(request);
  const history = await deps.histories.target(caller.view, target);
  const context = createToolParameterDataLookup(caller.view, history.id, deps);
  const [output] = deps.toolbox.outputPlan(tool, { state: { ...translated }, inputs: {} }, context).outputs;
  const type = translated.data_type || output?.extension || 'auto';
  const source = parseUrlUploadSource(translated.URL ?? '');
  // With `URL_method=post`, send the site's parameters back to it together with the translated ones.
  const isForm = source.kind === 'url' && translated.URL_method === 'post';
  const form = new URLSearchParams({ ...siteParams, ...translated }).toString();
  const planned = {
    name: translated.name || output?.label || tool.name,
    extension: deps.datatypes.get(type) === undefined ? 'auto' : type,
    genomeBuild: translated.dbkey || '?',
    toPosixLines: true,
    spaceToTab: false,
    autoDecompress: true,
    ...(translated.info ? { info: translated.info.slice(0, 2048) } : {}),
    tags: [],
    source: isForm ? { ...source, form } : source,
  };
  const files = new Map();
  const items = await resolveUploadItems(deps, caller, [planned], {}, files);
  return submitUpload(deps, caller, { history: history.id, tool: '__DATA_FETCH__', items }, files);
}

function signInFirst(request: FastifyRequest, reply: FastifyReply): FastifyReply {
  return reply.redirect(`/login/start?redirect=${encodeURIComponent(request.url)}`, 302);
}

function sendConfirmationPage(
  request: FastifyRequest,
  reply: FastifyReply,
  tool: Tool,
  translated: DataSourceToolCallbackParams,
): FastifyReply {
  const url = new URL(request.url, 'http://node');
  url.searchParams.set(TOKEN_PARAM, getReturnToken(request, tool.id));
  const from = parseDownloadUrl(translated.URL ?? '');
  return reply
    .header('cache-control', 'no-store')
    .header(CSP_HEADER, buildContentSecurityPolicy({ 'frame-ancestors': "'none'" }))
    .header('x-frame-options', 'DENY')
    .type('text/html; charset=utf-8')
    .send(
      renderInterstitialPage({
        title: `Data from ${tool.name}`,
        text: [
          `Another website wants to import data into your history from ${from ? getBareHostname(from) : 'an invalid address'}.`,
          'If you did not request this data, close this page.',
        ],
        link: { url: `${url.pathname}${url.search}`, text: 'Import into my history' },
      }),
    );
}

function getReturnToken({ session }: FastifyRequest, tool: string): string {
  return createHash('sha256')
    .update(`data source ${tool} ${session?.csrf ?? ''}`)
    .digest('hex')
    .slice(0, 32);
}
