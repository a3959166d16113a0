/**
 * Routes for choosing a preferred home node. The account moves there when that node is healthy and, unless `now` is
 * set, the user is idle.
 */
import { z } from 'zod';
import { peerId } from '../../../protocol/calls/shapes.js';
import type { NetworkAccountsClient } from '../../network/network-client.js';
import { requireSignedInUser } from '../http/required-caller.js';
import type { ApiRouteModuleInstaller } from '../http/route-file.js';
import { reads } from '../http/route-rules.js';
import { parseRequestInput } from '../http/validation.js';

const choice = z.object({ node: peerId, now: z.boolean().optional() });

export function preferredNodeRoutes({ prefer }: Pick<NetworkAccountsClient, 'prefer'>): ApiRouteModuleInstaller {
  return (app) => {
    app.get('/api/node/preferred', reads(), async (request, reply) => {
      reply.header('cache-control', 'no-store');
      return prefer(requireSignedInUser(request).account);
    });

    app.put('/api/node/preferred', async (request) => {
      const { account } = requireSignedInUser(request);
      const { node, now } = parseRequestInput(choice, request.body);
      return prefer(account, node, now);
    });
  };
}
