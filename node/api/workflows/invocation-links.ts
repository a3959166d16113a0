/** Routes that share a workflow run by link, and that open such a link. */

import type { FastifyRequest } from 'fastify';
import { z } from 'zod';
import { randomHex } from '../../../protocol/runtime/random.js';
import { invocationErrors } from '../../workflows/invocations/errors.js';
import type { ResolvedWorkflowInvocation } from '../../workflows/invocations/progress.js';
import { rememberSharingLink } from '../http/auth.js';
import type { ApiDeps, ApiRouteRegistrar } from '../http/context.js';
import { renderInterstitialPage } from '../http/entry-page.js';
import { isAnonymousCaller, requireAuthenticated, requireSignedInUser } from '../http/required-caller.js';
import { reads } from '../http/route-rules.js';
import { entityId, entityIdParam, parseRequestInput } from '../http/validation.js';
import { admitsVisitorsToPages } from '../site/visitor-pages.js';

/** The paths of one invocation. Older clients look for it below its workflow. */
export const INVOCATION_PATHS = [
  '/api/invocations/:invocation',
  '/api/workflows/:workflow/invocations/:invocation',
  '/api/workflows/:workflow/usage/:invocation',
];

const SECRET_BYTES = 16;
const link = z.object({ invocation: entityId, secret: z.string().max(255) });

type Uses = 'invocations' | 'histories' | 'accounts' | 'options' | 'random';

export const invocationLinkRoutes: ApiRouteRegistrar<Uses> = (app, deps) => {
  app.put('/api/invocations/:invocation/enable_link_access', async (request) => {
    const { account } = requireSignedInUser(request);
    const id = entityIdParam(request.params, 'invocation');
    const secret = await deps.invocations.share(account, id, () => randomHex(deps.random, SECRET_BYTES));
    return { id, url: `/workflows/invocations/${id}/link/${secret}` };
  });

  app.get(
    '/workflows/invocations/:invocation/link/:secret',
    reads({ ids: { secret: null } }),
    async (request, reply) => {
      const { invocation: id, secret } = parseRequestInput(link, request.params);
      const { caller } = request;
      // Signing in can lead to another node, so the link itself is opened again afterwards.
      const signIn = `/login/start?redirect=${encodeURIComponent(request.url)}`;
      const links = await deps.histories.items.findRunLinks(id, secret);
      if (links && (await deps.histories.items.invocationHolder({ ...caller, links: new Set(links) }, id))) {
        rememberSharingLink(request, reply, deps, links[0], links);
        const mustSignIn =
          caller.via === 'anonymous' && !deps.accounts.visitors.mayCome && !admitsVisitorsToPages(deps.options);
        return reply.redirect(mustSignIn ? signIn : `/workflows/invocations/${id}`, 302);
      }
      if (links && isAnonymousCaller(caller)) return reply.redirect(signIn, 302);
      reply.code(404).type('text/html; charset=utf-8');
      return renderInterstitialPage({
        title: 'Shared workflow run not found',
        text: [
          'This link does not lead to a workflow run that you may read.',
          'Ask the owner whether it is still shared, and for the current link.',
        ],
        link: { url: '/', text: 'Return to Galaxy' },
      });
    },
  );
};

/**
 * Loads the invocation in the request path as the caller may see it. Anonymous users need its link.
 * @throws `api/sign-in-needed`, `invocations/not-found`
 */
export async function loadReadableInvocation(
  { histories, invocations }: Pick<ApiDeps, 'histories' | 'invocations'>,
  request: FastifyRequest,
): Promise<ResolvedWorkflowInvocation> {
  const id = entityIdParam(request.params, 'invocation');
  const view = await histories.items.invocationHolder(
    request.caller.links ? request.caller : requireAuthenticated(request),
    id,
  );
  if (view) return invocations.get(view, id);
  requireAuthenticated(request);
  throw invocationErrors('not-found', { what: 'invocation', id });
}
