/** /api/entry_points: the web servers of a user's own interactive tools. */

import type { FastifyRequest } from 'fastify';
import { z } from 'zod';
import { UNCOMPRESSED } from '../../../protocol/runtime/http/response-compression.js';
import { interactiveToolErrors } from '../../jobs/interactive/errors.js';
import type { InteractiveEntryPoint, InteractiveTools } from '../../jobs/interactive/interactive-tools.js';
import type { ApiRouteRegistrar } from '../http/context.js';
import { apiErrors } from '../http/errors.js';
import { requireUserOrAnonymousAccount } from '../http/required-caller.js';
import { reads, withRules } from '../http/route-rules.js';
import { booleanParam, entityId, entityIdParam, parseRequestInput } from '../http/validation.js';
import { formatGalaxyTime } from '../serializers/time.js';

const listQuery = z.object({ running: booleanParam.optional(), job_id: entityId.optional() });

export const interactiveEntryPointRoutes: ApiRouteRegistrar<'interactive'> = (parent, { interactive }) => {
  const app = withRules(parent, { ids: { id: null } });
  const requireEntryPoint = (request: FastifyRequest) => {
    const { account, view } = requireUserOrAnonymousAccount(request);
    const id = entityIdParam(request.params);
    const entry = interactive?.open(view).find((one) => one.id === id);
    if (interactive === undefined || entry === undefined) throw interactiveToolErrors('unknown');
    return { account, entry, tools: interactive };
  };

  app.get('/api/entry_points', reads(UNCOMPRESSED), async (request) => {
    const { view } = request.caller;
    // The client requests this list on every page, even when the user is not signed in.
    if (interactive === undefined || view === undefined) return [];
    const { running = false, job_id: job } = parseRequestInput(listQuery, request.query);
    if (running === (job !== undefined)) {
      throw apiErrors('bad-parameter', {
        parameter: 'Exactly one of job_id and running=true',
        reason: 'is required',
      });
    }
    const record = job === undefined ? undefined : view.get('job', job);
    if (job !== undefined && record === undefined) throw apiErrors('not-found', { what: 'job', id: job });
    const entries = record === undefined ? interactive.open(view) : interactive.of(record);
    return Promise.all(entries.map((entry) => serializeEntryPoint(interactive, entry)));
  });

  app.get('/api/entry_points/:id/access', reads(UNCOMPRESSED), async (request) => {
    const { entry, tools } = requireEntryPoint(request);
    return { target: await tools.target(entry) };
  });

  app.delete('/api/entry_points/:id', async (request, reply) => {
    const { account, entry, tools } = requireEntryPoint(request);
    await tools.finish(account, entry);
    return reply.type('application/json').send('null');
  });
};

async function serializeEntryPoint(tools: InteractiveTools, entry: InteractiveEntryPoint) {
  const { id, job, point, record } = entry;
  // Report only that the entry point is inactive. The /access route gives the reason.
  const target = await tools.target(entry).catch(() => undefined);
  const startedAt = Object.values(record.attempts).at(-1)?.startedAt;
  return {
    model_class: 'InteractiveToolEntryPoint',
    id,
    job_id: job,
    name: point.name,
    label: point.label ?? null,
    active: target !== undefined,
    created_time: formatGalaxyTime(record.createdAt),
    modified_time: formatGalaxyTime(record.outcome?.endedAt ?? startedAt ?? record.createdAt),
    output_datasets_ids: Object.values(record.outputs),
    ...(target === undefined ? {} : { target }),
  };
}
