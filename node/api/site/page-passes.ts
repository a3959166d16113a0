/** Issues the pass with which an open page goes on working after its user has moved. Scripts and impersonators get none. */
import { requireSignedInUser } from '../http/required-caller.js';
import type { ApiRouteModuleInstaller } from '../http/route-file.js';

const ORIGIN_CHARS_MAX = 512;

export const pagePassRoutes: ApiRouteModuleInstaller = (app, { accounts }) => {
  app.post('/api/node/page-pass', { compress: false }, async (request, reply) => {
    const { isActing } = requireSignedInUser(request);
    // Authentication has checked that the origin is this node's, or else that of the request's pass.
    const { session, pagePass, headers } = request;
    const { origin = '' } = headers;
    const mayHave = session !== undefined && !isActing && origin !== '' && origin.length <= ORIGIN_CHARS_MAX;
    const pass = (mayHave && (await accounts.passes.issue(session, origin, pagePass))) || null;
    return reply.header('cache-control', 'no-store').send({ pass, lifetimeMs: accounts.sessions.lifeMs });
  });
};
