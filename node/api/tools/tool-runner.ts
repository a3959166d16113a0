/**
 * /tool_runner for tools whose data is chosen at another site. The user leaves by `data_source_redirect`, with the address
 * that the site is to send her back to; what she comes back with becomes an upload by URL, under the rules of these.
 *
 * Any page of the web can send a browser here as well. So the address that she left with holds a word of her own session;
 * who comes without it is asked first. A site answers with a form (POST), to which browsers add no session: it is read as
 * the same words in an address.
 */
import { createHash } from 'node:crypto';
import type { FastifyReply, FastifyRequest } from 'fastify';
import { z } from 'zod';
import { contentPolicy, POLICY_HEADER } from '../../../protocol/runtime/http/content-policy.js';
import { toolContext } from '../../jobs/submit/tool-context.js';
import { fileUrl, hostOf } from '../../remote/reach.js';
import { inOwnWords, type SiteAnswer, siteAddress } from '../../toolbox/data-source.js';
import type { Tool } from '../../toolbox/tool.js';
import { isNobody, requireAccount } from '../http/auth.js';
import type { ApiDeps, Routes } from '../http/context.js';
import { entryPage } from '../http/entry-page.js';
import { apiErrors } from '../http/errors.js';
import { requestAddress } from '../http/request-address.js';
import { parse } from '../http/validation.js';
import { urlSource } from '../uploads/upload-source.js';
import { resolveItems, submitUpload, type UploadUses } from '../uploads/uploads.js';

type Uses = UploadUses | 'toolbox' | 'blobs' | 'tables';

const PATH = '/tool_runner';
/** The word of her session. */
const VISIT = 'galaxy_visit';
/** An address must hold all of it. */
const ANSWER_CHARS_MAX = 12_000;

const asked = z.object({ tool_id: z.string().min(1).max(1000) });
/** When a site says something twice, the last counts. */
const answer = z.record(
  z.string().max(200),
  z.union([z.string(), z.array(z.string()).transform((all) => all.at(-1) ?? '')]),
);

export const toolRunnerRoutes: Routes<Uses> = (app, deps) => {
  const { toolbox, options } = deps;
  const sourceTool = (id: unknown) => {
    const tool = typeof id === 'string' ? toolbox.tool(id) : undefined;
    return tool?.dataSource && { tool, source: tool.dataSource };
  };

  app.get(`${PATH}/data_source_redirect`, async (request, reply) => {
    const { tool_id: id } = parse(asked, request.query);
    const found = sourceTool(id);
    if (found === undefined) throw apiErrors('no-such', { what: 'data source', id });
    if (isNobody(request.caller)) return signInFirst(request, reply);
    const back = (path: string) => {
      const url = new URL(path, requestAddress(request, options.publicUrl));
      url.searchParams.set('tool_id', id);
      url.searchParams.set(VISIT, visitOf(request, id));
      return url.href;
    };
    return reply.header('cache-control', 'no-store').redirect(siteAddress(found.source, back), 302);
  });

  app.post(PATH, { config: { public: true } }, async (request, reply) => {
    const said = { ...parse(answer, request.query), ...parse(answer, request.body) };
    const query = new URLSearchParams(said).toString();
    if (query.length > ANSWER_CHARS_MAX) {
      throw apiErrors('bad-parameter', {
        parameter: 'The form',
        reason: `is longer than ${ANSWER_CHARS_MAX} characters`,
      });
    }
    return reply.redirect(`${PATH}?${query}`, 303);
  });

  app.get(PATH, async (request, reply) => {
    const found = sourceTool((request.query as Record<string, unknown>).tool_id);
    // The client's own page for any other tool.
    if (found === undefined) return reply.callNotFound();
    const { tool, source } = found;
    const { [VISIT]: visit, key: _, ...said } = parse(answer, request.query);
    const own = inOwnWords(source, said);
    if (!own.URL) return reply.redirect(`${PATH}/data_source_redirect?tool_id=${encodeURIComponent(tool.id)}`, 302);
    if (isNobody(request.caller)) return signInFirst(request, reply);
    if (request.caller.via === 'session' && visit !== visitOf(request, tool.id))
      return askFirst(request, reply, tool, own);
    await take(deps, request, tool, said, own);
    return reply.redirect('/', 303);
  });
};

/** Errors: those of an upload by URL. */
async function take(
  deps: Pick<ApiDeps, Uses>,
  request: FastifyRequest,
  tool: Tool,
  said: SiteAnswer,
  own: SiteAnswer,
): Promise<void> {
  const caller = requireAccount(request);
  const history = await deps.histories.target(caller.view, undefined);
  const context = toolContext(caller.view, history.id, deps);
  const [output] = deps.toolbox.outputPlan(tool, { state: { ...own }, inputs: {} }, context).outputs;
  const type = own.data_type || output?.extension || 'auto';
  const source = urlSource(own.URL ?? '');
  // What the site asked for it gets back, with the query that it made of it.
  const isForm = source.kind === 'url' && own.URL_method === 'post';
  const form = new URLSearchParams({ ...said, ...own }).toString();
  const planned = {
    name: own.name || output?.label || tool.name,
    extension: deps.datatypes.get(type) === undefined ? 'auto' : type,
    genomeBuild: own.dbkey || '?',
    toPosixLines: true,
    spaceToTab: false,
    autoDecompress: true,
    ...(own.info ? { info: own.info.slice(0, 2048) } : {}),
    tags: [],
    source: isForm ? { ...source, form } : source,
  };
  const files = new Map();
  const items = await resolveItems(deps, caller, [planned], {}, files);
  await submitUpload(deps, caller, { history: history.id, tool: '__DATA_FETCH__', items }, files);
}

function signInFirst(request: FastifyRequest, reply: FastifyReply): FastifyReply {
  return reply.redirect(`/login/start?redirect=${encodeURIComponent(request.url)}`, 302);
}

function askFirst(request: FastifyRequest, reply: FastifyReply, tool: Tool, own: SiteAnswer): FastifyReply {
  const url = new URL(request.url, 'http://node');
  url.searchParams.set(VISIT, visitOf(request, tool.id));
  const from = fileUrl(own.URL ?? '');
  return reply
    .header('cache-control', 'no-store')
    .header(POLICY_HEADER, contentPolicy({ 'frame-ancestors': "'none'" }))
    .header('x-frame-options', 'DENY')
    .type('text/html; charset=utf-8')
    .send(
      entryPage({
        title: `Data from ${tool.name}`,
        text: [
          `A site sent you here with data from ${from ? hostOf(from) : 'an address that cannot be read'}.`,
          'If you did not ask for it, close this page.',
        ],
        link: { url: `${url.pathname}${url.search}`, text: 'Put it into my history' },
      }),
    );
}

function visitOf({ session }: FastifyRequest, tool: string): string {
  return createHash('sha256')
    .update(`data source ${tool} ${session?.csrf ?? ''}`)
    .digest('hex')
    .slice(0, 32);
}
