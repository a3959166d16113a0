/** /api/dynamic_tools: tools that administrators add for everybody on this node. */
import type { FastifyRequest } from 'fastify';
import { z } from 'zod';
import type { JsonObject } from '../../../protocol/account/entry.js';
import { type DynamicTool, getDynamicToolId } from '../../toolbox/user-tool/dynamic-tools.js';
import type { ApiRouteRegistrar } from '../http/context.js';
import { parseJsonField } from '../http/form-body.js';
import { requireAdmin } from '../http/required-caller.js';
import { reads, withRules } from '../http/route-rules.js';
import { booleanParam, parseRequestInput } from '../http/validation.js';
import { formatGalaxyTime } from '../serializers/time.js';

const params = z.object({ id: z.string().max(64) });
const createBody = z.object({
  src: z.literal('representation').default('representation'),
  representation: z.preprocess((value) => parseJsonField(value, 'representation'), z.record(z.string(), z.json())),
  uuid: z.uuid().nullish(),
  active: booleanParam.nullish(),
  hidden: booleanParam.nullish(),
});

export const dynamicToolRoutes: ApiRouteRegistrar<'dynamicTools'> = (parent, { dynamicTools }) => {
  const app = withRules(parent, { administration: true, ids: { id: null } });
  const idIn = (request: FastifyRequest) => parseRequestInput(params, request.params).id;

  app.get('/api/dynamic_tools', reads(), async () => dynamicTools.list().map(serializeTool));

  app.get('/api/dynamic_tools/:id', reads(), async (request) => serializeTool(dynamicTools.get(idIn(request))));

  app.post('/api/dynamic_tools', async (request) => {
    requireAdmin(request);
    const { representation, uuid, active, hidden } = parseRequestInput(createBody, request.body);
    return serializeTool(
      await dynamicTools.create({
        representation: representation as JsonObject,
        uuid: uuid ?? undefined,
        active: active ?? true,
        hidden: hidden ?? false,
      }),
    );
  });

  app.delete('/api/dynamic_tools/:id', async (request) => {
    requireAdmin(request);
    return serializeTool(await dynamicTools.deactivate(idIn(request)));
  });
};

function serializeTool(tool: DynamicTool) {
  const { id, uuid, active, hidden, createdAt, representation } = tool;
  const text = (value: unknown) => (typeof value === 'string' || typeof value === 'number' ? String(value) : null);
  return {
    id,
    uuid,
    active,
    hidden,
    representation,
    create_time: formatGalaxyTime(createdAt),
    tool_id: getDynamicToolId(tool),
    tool_version: text(representation.version),
    tool_format: text(representation.class),
  };
}
