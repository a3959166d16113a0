/** Routes for the client's interactive tours, which need no sign-in: /api/tours. */
import type { components } from '@galaxyproject/galaxy-api-client';
import type { FastifyRequest } from 'fastify';
import { z } from 'zod';
import type { ApiRouteRegistrar } from '../http/context.js';
import { requireAdmin } from '../http/required-caller.js';
import { reads, withRules } from '../http/route-rules.js';
import { parseRequestInput } from '../http/validation.js';

type Schemas = components['schemas'];

const params = z.object({ id: z.string().max(255) });

export const tourRoutes: ApiRouteRegistrar<'tours'> = (parent, { tours }) => {
  const app = withRules(parent, { administration: true, ids: { id: null } });
  const idIn = (request: FastifyRequest) => parseRequestInput(params, request.params).id;

  app.get(
    '/api/tours',
    reads(),
    async (): Promise<Schemas['TourList']> =>
      tours.list().map(({ id, tour: { name, description, tags, requirements } }) => ({
        id,
        name,
        description,
        tags,
        requirements,
      })),
  );

  app.get('/api/tours/:id', reads(), async (request): Promise<Schemas['TourDetails']> => tours.get(idIn(request)));

  app.post('/api/tours/:id', async (request): Promise<Schemas['TourDetails']> => {
    requireAdmin(request);
    return tours.reload(idIn(request));
  });
};
