/**
 * Routes for landing requests: an external site stores a prepared run (`POST /api/…_landings`), which a user claims
 * after signing in. The creating routes are unauthenticated and allow any origin, because the site's pages call them.
 */

import type { FastifyRequest } from 'fastify';
import { z } from 'zod';
import type { JsonObject } from '../../../protocol/account/entry.js';
import type { LandingRequestContent } from '../../../protocol/account/kinds/landing.js';
import type { LandingRequestKind } from '../../data/landings/landings.js';
import { findToolStateProblem } from '../../data/landings/tool-state.js';
import { mapDataReferences } from '../../data/provenance/job-references.js';
import { findHistoryItem } from '../../data/provenance/lineage.js';
import { blankPlantedIds, listMentionedIds } from '../../data/sharing/planted-ids.js';
import { createDisconnectSignal } from '../datasets/display.js';
import type { ApiDeps, ApiRouteRegistrar } from '../http/context.js';
import { apiErrors } from '../http/errors.js';
import { requireSignedInUser } from '../http/required-caller.js';
import { reads, withRules } from '../http/route-rules.js';
import { booleanParam, entityId, parseRequestInput } from '../http/validation.js';
import { findTool } from '../tools/run-tool.js';
import { findOrImportWorkflow } from '../workflows/workflow-imports.js';
import type { WorkflowDepKeys } from '../workflows/workflows.js';
import { planFetchTargets } from './fetch-request.js';
import { toFetchTargets, urlDataInputListSchema, withUrlFieldAliases } from './landing-files.js';

type Uses = WorkflowDepKeys | 'uploads' | 'sheds' | 'landings';

const FETCH_TOOL = '__DATA_FETCH__';
/** Maximum number of a landing's ids that are looked up in the network. Further ones are blanked. */
const PUBLIC_INPUTS_MAX = 100;

const state = z.record(z.string().max(1024), z.json()).nullish();
const webAddress = z.url({ protocol: /^https?$/ }).max(4096);
const fileAddress = z.url({ protocol: /^(https?|ftp)$/ }).max(4096);
const common = {
  client_secret: z.string().max(1024).nullish(),
  public: booleanParam.nullish(),
  origin: webAddress.nullish(),
};
const toolBody = z.strictObject({
  ...common,
  tool_id: z.string().min(1).max(1000),
  tool_version: z.string().max(255).nullish(),
  request_state: state,
});
const workflowBody = z.strictObject({
  ...common,
  workflow_id: z.string().min(1).max(4096),
  workflow_target_type: z.enum(['stored_workflow', 'workflow', 'trs_url', 'url']),
  request_state: state,
});
const dataBody = z.strictObject({ ...common, request_state: z.strictObject({ targets: z.array(z.json()) }) });
const filesBody = z.strictObject({ ...common, request_state: urlDataInputListSchema });
const fetchState = z.looseObject({ request_json: z.looseObject({ targets: z.array(z.json()) }) });
const claimBody = z.object({ client_secret: z.string().max(1024).nullish() });

export const landingRequestRoutes: ApiRouteRegistrar<Uses> = (parent, deps) => {
  const app = withRules(parent, { ids: { uuid: null } });
  const { landings } = deps;

  const create = async (
    request: FastifyRequest,
    content: LandingRequestContent,
    options: { client_secret?: string | null | undefined; public?: boolean | null | undefined },
  ) => {
    const { account: author } = request.caller;
    const uuid = await landings.create(
      { ...content, ...(author && { author }) },
      {
        secret: options.client_secret ?? undefined,
        isPublic: options.public ?? false,
        from: request.clientAddress,
      },
    );
    return serializeLanding(uuid, content, false);
  };
  const createUpload = (request: FastifyRequest, targets: unknown[], options: z.output<z.ZodObject<typeof common>>) => {
    planFetchTargets({ targets });
    const requestState = { request_version: '1', request_json: { targets }, file_count: '0' } as JsonObject;
    return create(request, { runs: 'tool', target: FETCH_TOOL, state: requestState, ...originOf(options) }, options);
  };

  const creators: Record<string, (request: FastifyRequest) => Promise<unknown>> = {
    async tool_landings(request) {
      const body = parseRequestInput(toolBody, request.body);
      const { tool_id: id, tool_version: version } = body;
      const requestState = (body.request_state ?? {}) as JsonObject;
      if (id === FETCH_TOOL)
        return createUpload(request, parseRequestInput(fetchState, requestState).request_json.targets, body);
      const tool = findTool(deps, request, id, version);
      const wrong = findToolStateProblem(tool.inputs, requestState);
      if (wrong) throw apiErrors('bad-parameter', { ...wrong });
      const content = { runs: 'tool', target: id, ...(version ? { version } : {}), state: requestState } as const;
      return create(request, { ...content, ...originOf(body) }, body);
    },
    async workflow_landings(request) {
      const body = parseRequestInput(workflowBody, request.body);
      const { workflow_target_type: targetType } = body;
      const isAddress = targetType === 'trs_url' || targetType === 'url';
      const { workflow_id: target } = parseRequestInput(
        z.looseObject({ workflow_id: isAddress ? fileAddress : entityId }),
        request.body,
      );
      const values = Object.entries((body.request_state ?? {}) as JsonObject);
      const requestState = Object.fromEntries(values.map(([name, value]) => [name, withUrlFieldAliases(value)]));
      return create(request, { runs: 'workflow', target, targetType, state: requestState, ...originOf(body) }, body);
    },
    async data_landings(request) {
      const body = parseRequestInput(dataBody, request.body);
      return createUpload(request, body.request_state.targets, body);
    },
    async file_landings(request) {
      const body = parseRequestInput(filesBody, request.body);
      return createUpload(request, toFetchTargets(body.request_state), body);
    },
  };
  for (const [name, handler] of Object.entries(creators)) {
    app.options(`/api/${name}`, { config: { public: true } }, async (_request, reply) =>
      reply
        .code(200)
        .headers({
          'access-control-allow-origin': '*',
          'access-control-allow-methods': 'POST',
          'access-control-allow-headers': 'content-type',
          'access-control-max-age': '600',
        })
        .send(),
    );
    // Set the CORS header first, so that the calling page can also read error responses.
    const onRequest = async (_request: unknown, reply: { header(name: string, value: string): unknown }) => {
      reply.header('access-control-allow-origin', '*');
    };
    app.post(`/api/${name}`, { onRequest }, handler);
  }

  const kinds: Record<LandingRequestKind, string> = { tool: 'tool_landings', workflow: 'workflow_landings' };
  for (const [runs, name] of Object.entries(kinds) as [LandingRequestKind, string][]) {
    app.get(`/api/${name}/:uuid`, reads(), async (request, reply) => {
      // Only a user can run a workflow.
      if (runs === 'workflow') requireSignedInUser(request);
      const uuid = uuidIn(request);
      const { content, isClaimed } = await landings.get(request.caller, runs, uuid);
      return serializeLanding(
        uuid,
        await prepareForCaller(deps, request, content, createDisconnectSignal(reply)),
        isClaimed,
      );
    });
    app.post(`/api/${name}/:uuid/claim`, async (request, reply) => {
      const caller = requireSignedInUser(request);
      const uuid = uuidIn(request);
      const { client_secret: secret } = parseRequestInput(claimBody, request.body);
      const signal = createDisconnectSignal(reply);
      // The client sends a claim on every page load, so a reload must return the existing claim.
      if (caller.via === 'session') {
        const own = landings.own(caller.view, runs, uuid);
        if (own) return serializeLanding(uuid, await prepareForCaller(deps, request, own, signal), true);
      }
      const content = await landings.claim(caller, runs, uuid, secret ?? undefined);
      const runnable = await prepareForCaller(deps, request, content, signal);
      await landings.keep(caller.account, uuid, content);
      return serializeLanding(uuid, runnable, true);
    });
  }
};

/**
 * Resolves a landing's workflow, and blanks the ids of data that is not public unless the caller created the landing.
 * Anybody can create one, so it must not preselect data with the caller's rights.
 */
async function prepareForCaller(
  deps: Pick<ApiDeps, Uses>,
  request: FastifyRequest,
  landing: LandingRequestContent,
  signal: AbortSignal,
): Promise<LandingRequestContent> {
  const content = await resolveWorkflow(deps, request, landing, signal);
  const { view } = request.caller;
  if (view === undefined || view.account === content.author) return content;
  const referenced = new Set<unknown>();
  mapDataReferences(content.state, ({ id }) => referenced.add(id).size);
  const named = listMentionedIds(JSON.stringify(content.state));
  const planted = new Set(named.filter((id) => referenced.has(id) || findHistoryItem(view, id)));
  const visitor = { view: undefined, admin: false };
  for (const id of [...planted].slice(0, PUBLIC_INPUTS_MAX)) {
    const isPublic = (kind: 'dataset' | 'collection') => deps.histories.items.holderIfReadable(visitor, kind, id);
    if ((await isPublic('dataset')) || (await isPublic('collection'))) planted.delete(id);
  }
  return { ...content, state: blankPlantedIds(content.state, (id) => planted.has(id)) };
}

/** Resolves a landing's workflow URL by importing the workflow into the caller's account, unless already imported. */
async function resolveWorkflow(
  deps: Pick<ApiDeps, Uses>,
  request: FastifyRequest,
  content: LandingRequestContent,
  signal: AbortSignal,
): Promise<LandingRequestContent> {
  const { targetType, target } = content;
  if (targetType !== 'trs_url' && targetType !== 'url') return content;
  return {
    ...content,
    targetType: 'workflow',
    target: await findOrImportWorkflow(deps, request, targetType, target, signal),
  };
}

function serializeLanding(uuid: string, content: LandingRequestContent, isClaimed: boolean) {
  const { target, targetType, version, state: request_state, origin = null } = content;
  const common = { uuid, request_state, state: isClaimed ? 'claimed' : 'unclaimed', origin };
  return content.runs === 'tool'
    ? { tool_id: target, tool_version: version ?? null, ...common }
    : { workflow_id: target, workflow_target_type: targetType, ...common };
}

function originOf({ origin }: { origin?: string | null | undefined }): { origin?: string } {
  return origin ? { origin: new URL(origin).href } : {};
}

function uuidIn({ params }: FastifyRequest): string {
  const { uuid } = parseRequestInput(z.object({ uuid: z.uuid() }), params);
  return uuid.toLowerCase();
}
