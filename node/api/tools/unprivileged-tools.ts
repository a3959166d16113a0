/** /api/unprivileged_tools: tools that users write for themselves. */
import type { components } from '@galaxyproject/galaxy-api-client';
import type { FastifyRequest } from 'fastify';
import { z } from 'zod';
import type { JsonObject } from '../../../protocol/account/entry.js';
import { createToolParameterDataLookup } from '../../jobs/submit/tool-context.js';
import { buildUserToolAutocompleteSchema } from '../../toolbox/parameters/parameter-schema.js';
import type { UserTool } from '../../toolbox/user-tool/user-tools.js';
import type { ApiRouteRegistrar } from '../http/context.js';
import { requireSignedInUser } from '../http/required-caller.js';
import { reads, rules, withRules } from '../http/route-rules.js';
import { booleanParam, entityId, parseRequestInput } from '../http/validation.js';
import { formatGalaxyTime } from '../serializers/time.js';

type ToolResponse = components['schemas']['UnprivilegedToolResponse'];
type Uses = 'userTools' | 'toolbox' | 'histories' | 'datatypes' | 'blobs' | 'tables';

const listQuery = z.object({ active: booleanParam.optional() });
const buildQuery = z.object({ history_id: entityId.optional() });
const representation = z.record(z.string(), z.json());
const createBody = z.object({
  src: z.literal('representation').default('representation'),
  representation,
  active: z.boolean().nullish(),
  hidden: z.boolean().nullish(),
});

export const unprivilegedToolRoutes: ApiRouteRegistrar<Uses> = (parent, deps) => {
  const app = withRules(parent, { ids: { uuid: null } });
  const { userTools, toolbox, histories } = deps;
  const uuidIn = (request: FastifyRequest) => (request.params as { uuid: string }).uuid.toLowerCase();

  app.get('/api/unprivileged_tools', reads(), async (request): Promise<ToolResponse[]> => {
    const { active } = parseRequestInput(listQuery, request.query);
    const { view } = request.caller;
    return view === undefined ? [] : userTools.list(view, active ?? true).map(serializeTool);
  });

  app.get('/api/unprivileged_tools/:uuid', reads(), async (request): Promise<ToolResponse> => {
    const { view } = requireSignedInUser(request);
    return serializeTool(userTools.get(view, uuidIn(request)));
  });

  app.post('/api/unprivileged_tools', async (request): Promise<ToolResponse> => {
    const { account } = requireSignedInUser(request);
    const body = parseRequestInput(createBody, request.body);
    const given = {
      representation: body.representation as JsonObject,
      active: body.active ?? true,
      hidden: body.hidden ?? false,
    };
    return serializeTool(await userTools.create(account, request.caller, given));
  });

  app.delete('/api/unprivileged_tools/:uuid', async (request) => {
    const { account } = requireSignedInUser(request);
    await userTools.deactivate(account, uuidIn(request));
    return null;
  });

  // Builds a form preview for a user-defined tool that has not been saved yet.
  app.post('/api/unprivileged_tools/build', rules({ readsTables: true }), async (request) => {
    const { view } = requireSignedInUser(request);
    const { history_id } = parseRequestInput(buildQuery, request.query);
    const body = parseRequestInput(createBody, request.body);
    const tool = await userTools.read(request.caller, body.representation as JsonObject);
    const history = history_id === undefined ? histories.pickCurrent(view) : histories.own(view, history_id);
    if (history) await histories.catchUp(view, [history]);
    return toolbox.form(tool, createToolParameterDataLookup(view, history?.id ?? '', deps, request.caller), {});
  });

  app.post('/api/unprivileged_tools/runtime_model', async (request) => {
    requireSignedInUser(request);
    const body = parseRequestInput(createBody, request.body);
    const tool = await userTools.read(request.caller, body.representation as JsonObject);
    return buildUserToolAutocompleteSchema(toolbox.definitions?.(tool) ?? []);
  });
};

function serializeTool({ uuid, record }: UserTool): ToolResponse {
  const { representation: written, active, hidden, createdAt, id } = record;
  const text = (value: unknown) => (typeof value === 'string' ? value : null);
  return {
    id,
    uuid,
    active,
    hidden,
    tool_id: text(written.id) ?? uuid,
    tool_format: text(written.class),
    create_time: formatGalaxyTime(createdAt),
    representation: { ...written },
    representation_status: 'ok',
    representation_errors: [],
  };
}
