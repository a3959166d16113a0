/**
 * POST /api/jobs and /api/tool_requests, with which newer clients run tools. Jobs are created before the response is
 * sent, so every stored request is `submitted` and an invalid one is rejected immediately.
 */

import { z } from 'zod';
import type { JsonObject } from '../../../protocol/account/entry.js';
import type { ToolRequestRecord } from '../../../protocol/account/records.js';
import { findStrictRequestErrors } from '../../toolbox/parameters/strict-request.js';
import type { ApiRouteRegistrar } from '../http/context.js';
import { apiErrors } from '../http/errors.js';
import { requireUserOrAnonymousAccount } from '../http/required-caller.js';
import { reads, rules } from '../http/route-rules.js';
import { TAGS_PER_ITEM_MAX, tagListOrTextSchema } from '../http/tag-texts.js';
import { sendTextAsQuotedJson } from '../http/text.js';
import { booleanParam, entityId, entityIdParam, parseRequestInput } from '../http/validation.js';
import { credentialsContextParam } from '../users/tool-credentials.js';
import { findToolToRun, runTool, sendParameterErrors } from './run-tool.js';

type Uses =
  | 'toolbox'
  | 'userTools'
  | 'collections'
  | 'histories'
  | 'datasets'
  | 'jobs'
  | 'libraries'
  | 'datatypes'
  | 'blobs'
  | 'tables'
  | 'toolRequests'
  | 'mail'
  | 'notices'
  | 'options'
  | 'uploads'
  | 'fileSourceCatalog'
  | 'identity';

const jobBody = z.object({
  tool_id: z.string().min(1).max(1000).nullish(),
  tool_uuid: z.string().max(64).nullish(),
  tool_version: z.string().max(255).nullish(),
  history_id: entityId.nullish(),
  inputs: z.record(z.string(), z.json()).nullish(),
  strict: booleanParam.nullish(),
  tags: tagListOrTextSchema.pipe(z.array(z.string()).max(TAGS_PER_ITEM_MAX / 2)).nullish(),
  send_email_notification: booleanParam.nullish(),
  rerun_remap_job_id: entityId.nullish(),
  use_cached_jobs: booleanParam.nullish(),
  credentials_context: credentialsContextParam.nullish(),
});

export const toolRequestRoutes: ApiRouteRegistrar<Uses> = (app, deps) => {
  const { histories, toolRequests } = deps;

  app.post('/api/jobs', rules({ submitsJobs: true, namesTool: true, readsTables: true }), async (request, reply) => {
    const caller = requireUserOrAnonymousAccount(request);
    const body = parseRequestInput(jobBody, request.body);
    const name = body.tool_uuid ?? body.tool_id;
    if (!name) throw apiErrors('bad-parameter', { parameter: 'tool_id', reason: 'is missing' });
    const tool = await findToolToRun(deps, request, name, body.tool_version);
    const history = await histories.target(caller.view, body.history_id ?? undefined);
    const { rerun_remap_job_id: failed } = body;
    const given = (body.inputs ?? {}) as JsonObject;
    const errors = body.strict === false ? {} : findStrictRequestErrors(tool.inputs, given);
    if (Object.keys(errors).length > 0) return sendParameterErrors(reply, errors);
    const settings: JsonObject = {
      ...(failed ? { rerun_remap_job_id: failed } : {}),
      ...(body.send_email_notification ? { send_email_notification: true } : {}),
    };
    const submitted = await runTool(
      reply,
      deps,
      caller,
      history.id,
      tool,
      { ...given, ...settings },
      {
        tags: body.tags ?? undefined,
        reuses: body.use_cached_jobs,
        credentials: body.credentials_context,
      },
    );
    if (submitted === undefined) return reply;
    const toolRequest = {
      tool_id: tool.id,
      tool_version: tool.version,
      history_id: history.id,
      // The data that was fetched stands in place of its URL, which may hold a secret.
      inputs: Object.fromEntries(Object.entries(submitted.inputs).filter(([name]) => name in given)),
    };
    const id = await toolRequests.note(caller.account, history.id, toolRequest as JsonObject, submitted);
    return { tool_request_id: id, task_result: { id, name: null, ignored: true, queue: null } };
  });

  app.get('/api/tool_requests/:id', reads({ ids: { id: null } }), async (request) => {
    const { view } = requireUserOrAnonymousAccount(request);
    const record = toolRequests.get(view, entityIdParam(request.params));
    return {
      ...serializeRequest(record),
      jobs: (record.jobs ?? []).map((id) => ({ src: 'job', id })),
      implicit_collections: Object.entries(record.implicit ?? {}).map(([output_name, id]) => ({
        src: 'hdca',
        id,
        output_name,
      })),
    };
  });

  app.get('/api/tool_requests/:id/state', reads({ ids: { id: null } }), async (request, reply) => {
    const { view } = requireUserOrAnonymousAccount(request);
    toolRequests.get(view, entityIdParam(request.params));
    return sendTextAsQuotedJson(reply, 'submitted');
  });

  app.get('/api/histories/:id/tool_requests', reads(), async (request) => {
    const { view } = requireUserOrAnonymousAccount(request);
    const { id } = histories.own(view, entityIdParam(request.params));
    return toolRequests.ofHistory(view, id).map(serializeRequest);
  });
};

function serializeRequest({ id, request }: ToolRequestRecord) {
  return { id, request, state: 'submitted', state_message: null };
}
