/**
 * Routes behind "Impersonate User" in the client's user list. During impersonation the client shows a banner with a
 * link back to the administrator's account (configuration.ts).
 */
import { z } from 'zod';
import { setSessionCookie } from '../http/cookies.js';
import { apiErrors } from '../http/errors.js';
import { requireAdmin } from '../http/required-caller.js';
import type { ApiRouteModuleInstaller } from '../http/route-file.js';
import { rules, withRules } from '../http/route-rules.js';
import { entityId, parseRequestInput } from '../http/validation.js';

export const END_IMPERSONATION_PATH = '/admin/own_account';

export const impersonationRoutes: ApiRouteModuleInstaller = (parent, context) => {
  const app = withRules(parent, { administration: true });
  const { options, impersonations } = context;

  const actsAsUser = rules({ changesState: true, revealsUser: true, ids: { id: 'galaxy_user' } });
  app.get('/admin/impersonate', { ...actsAsUser, exposeHeadRoute: false }, async (request, reply) => {
    requireAdmin(request);
    if (!options.allowUserImpersonation) throw apiErrors('no-impersonation');
    // Impersonation needs a browser session. Callers with an API key use the `run-as` header instead.
    if (request.session === undefined) throw apiErrors('sign-in-needed');
    const { id } = parseRequestInput(z.object({ id: entityId }), request.query);
    setSessionCookie(request, reply, await impersonations.begin(request.session, id), context);
    return reply.header('cache-control', 'no-store').redirect('/', 303);
  });

  app.get(
    END_IMPERSONATION_PATH,
    { ...rules({ changesState: true }), exposeHeadRoute: false },
    async (request, reply) => {
      const token = request.session && (await impersonations.end(request.session));
      if (token !== undefined) setSessionCookie(request, reply, token, context);
      return reply.header('cache-control', 'no-store').redirect(token === undefined ? '/' : '/admin/users', 303);
    },
  );
};
