/** /api/trs_consume: registries of workflows, and what one says of a workflow. Importing is in workflow-imports.ts. */
import type { FastifyRequest } from 'fastify';
import { z } from 'zod';
import { registered, registryOf, toolUrl } from '../../workflows/registries.js';
import { closedSignal } from '../datasets/display.js';
import { requireAccount } from '../http/auth.js';
import type { Routes } from '../http/context.js';
import { jsonField } from '../http/form-body.js';
import { flag, parse } from '../http/validation.js';
import { textAt } from './workflow-imports.js';

const place = z.object({ server: z.string().max(255), tool: z.string().max(2000) });

export const registryRoutes: Routes<'options' | 'clock'> = (app, deps) => {
  const known = () => deps.options['workflows.registries'];

  app.get('/api/trs_consume/servers', async () =>
    known().map(({ id, label, api, link }) => ({ id, label, api_url: api, link_url: link, doc: label })),
  );

  const ask = async (request: FastifyRequest, signal: AbortSignal) => {
    requireAccount(request);
    const { server, tool } = parse(place, request.params);
    const { tool_id_b64_encoded: isCoded } = parse(z.object({ tool_id_b64_encoded: flag.nullish() }), request.query);
    const id = isCoded ? Buffer.from(tool, 'base64').toString('utf8') : tool;
    return parse(
      registered,
      jsonField(await textAt(deps, toolUrl(registryOf(known(), server), id), signal), 'The answer'),
    );
  };
  app.get('/api/trs_consume/:server/tools/:tool', (request, reply) => ask(request, closedSignal(reply)));
  app.get('/api/trs_consume/:server/tools/:tool/versions', async (request, reply) => {
    return (await ask(request, closedSignal(reply))).versions ?? [];
  });
};
