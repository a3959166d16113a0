/** Routes that report the node's status and the replication state of a user's datasets, for the /node page. */
import { z } from 'zod';
import { accountErrors } from '../../accounts/errors.js';
import type { NodeStatusReporter } from '../../status/node-status.js';
import { apiErrors } from '../http/errors.js';
import { isAnonymousCaller, requireAuthenticated, requireSignedInUser } from '../http/required-caller.js';
import type { ApiRouteModuleInstaller } from '../http/route-file.js';
import { reads } from '../http/route-rules.js';
import { entityId, entityIdParam, parseRequestInput } from '../http/validation.js';

const listQuery = z.object({ history: entityId.optional() });

export function nodeStatusRoutes({ status }: { status: NodeStatusReporter }): ApiRouteModuleInstaller {
  return (app) => {
    app.get('/api/node/status', reads({ administration: true }), async (request, reply) => {
      // Most administrators can no longer sign in at such a node, but its page must tell them why.
      if (request.departure && isAnonymousCaller(request.caller)) throw accountErrors('outdated-node');
      const caller = requireAuthenticated(request);
      reply.header('cache-control', 'no-store');
      const { admin, account, view } = caller;
      return { ...status.report({ admin, account, view }), isAdmin: admin };
    });

    app.get('/api/node/datasets', reads({ ids: { history: 'history' } }), async (request, reply) => {
      const { view } = requireSignedInUser(request);
      const { history } = parseRequestInput(listQuery, request.query);
      reply.header('cache-control', 'no-store');
      return status.datasets(view, history);
    });

    app.get('/api/node/datasets/:id', reads(), async (request, reply) => {
      const { view } = requireSignedInUser(request);
      const id = entityIdParam(request.params);
      const copies = await status.dataset(view, id);
      if (copies === undefined) throw apiErrors('not-found', { what: 'dataset', id });
      reply.header('cache-control', 'no-store');
      return copies;
    });
  };
}
