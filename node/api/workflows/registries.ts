/** /api/trs_consume and /api/trs_search query registries of workflows. Importing is in workflow-imports.ts. */
import type { FastifyReply, FastifyRequest } from 'fastify';
import { z } from 'zod';
import {
  buildTrsSearchUrl,
  buildTrsToolUrl,
  buildTrsVersionUrl,
  getWorkflowRegistry,
  trsToolVersionsSchema,
} from '../../workflows/registries.js';
import { createDisconnectSignal } from '../datasets/display.js';
import type { ApiRouteRegistrar } from '../http/context.js';
import { parseJsonField } from '../http/form-body.js';
import { getCallerFairShare } from '../http/request-share.js';
import { requireSignedInUser } from '../http/required-caller.js';
import { reads, withRules } from '../http/route-rules.js';
import { booleanParam, parseRequestInput } from '../http/validation.js';
import { fetchWorkflowText } from './workflow-sources.js';

const search = z.object({ trs_server: z.string().max(255), query: z.string().max(1000).default('') });
const place = z.object({ server: z.string().max(255), tool: z.string().max(2000) });

export const workflowRegistryRoutes: ApiRouteRegistrar<'options' | 'clock'> = (parent, deps) => {
  const app = withRules(parent, { ids: { server: null, tool: null, version: null } });
  const known = () => deps.options['workflows.registries'];

  app.get('/api/trs_consume/servers', reads(), async () =>
    known().map(({ id, label, api, link }) => ({ id, label, api_url: api, link_url: link, doc: label })),
  );

  const fetchJson = async (url: string, reply: FastifyReply) => {
    await getCallerFairShare(reply.request).reserve('document');
    const text = await fetchWorkflowText(deps, url, createDisconnectSignal(reply), 'trs_server');
    await getCallerFairShare(reply.request).turn();
    return parseJsonField(text, 'The registry’s response');
  };
  const namedTool = (request: FastifyRequest) => {
    requireSignedInUser(request);
    const { server, tool } = parseRequestInput(place, request.params);
    const { tool_id_b64_encoded: isCoded } = parseRequestInput(
      z.object({ tool_id_b64_encoded: booleanParam.nullish() }),
      request.query,
    );
    return {
      api: getWorkflowRegistry(known(), server).api,
      tool: isCoded ? Buffer.from(tool, 'base64').toString('utf8') : tool,
    };
  };
  const describeTool = async (request: FastifyRequest, reply: FastifyReply) => {
    const { api, tool } = namedTool(request);
    return parseRequestInput(trsToolVersionsSchema, await fetchJson(buildTrsToolUrl({ api }, tool), reply));
  };

  app.get('/api/trs_consume/:server/tools/:tool', reads(), describeTool);
  app.get('/api/trs_consume/:server/tools/:tool/versions', reads(), async (request, reply) => {
    return (await describeTool(request, reply)).versions ?? [];
  });
  app.get('/api/trs_consume/:server/tools/:tool/versions/:version', reads(), async (request, reply) => {
    const { version } = parseRequestInput(z.object({ version: z.string().max(255) }), request.params);
    return parseRequestInput(
      z.looseObject({}),
      await fetchJson(buildTrsVersionUrl({ ...namedTool(request), version }), reply),
    );
  });

  app.get('/api/trs_search', reads(), async (request, reply) => {
    requireSignedInUser(request);
    const { trs_server: server, query } = parseRequestInput(search, request.query);
    return parseRequestInput(
      z.array(trsToolVersionsSchema),
      await fetchJson(buildTrsSearchUrl(getWorkflowRegistry(known(), server), query), reply),
    );
  });
};
