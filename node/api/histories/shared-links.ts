/**
 * Sharing links from "Share or publish". /u/NAME/h/…, /p/…, /v/… and /w/… redirect to the item's page in the client.
 */

import type { FastifyReply, FastifyRequest } from 'fastify';
import { z } from 'zod';
import type { SharingFields } from '../../../protocol/account/records.js';
import { getSharingLinkKey } from '../../data/sharing/access.js';
import { serializeWorkflowForDownload } from '../../workflows/unsupported.js';
import { rememberSharingLink } from '../http/auth.js';
import type { ApiCaller, ApiRouteRegistrar } from '../http/context.js';
import { renderInterstitialPage } from '../http/entry-page.js';
import { apiErrors } from '../http/errors.js';
import { createIdTranslator } from '../http/id-translator.js';
import { isAnonymousCaller } from '../http/required-caller.js';
import { reads, withRules } from '../http/route-rules.js';
import { parseRequestInput } from '../http/validation.js';
import { isBrowserNavigation } from '../http/web-client.js';
import { hasNoAccount } from '../site/boot.js';
import { admitsVisitorsToPages, sendUnavailableItemPage } from '../site/visitor-pages.js';

const link = z.object({ user: z.string().max(255), slug: z.string().max(255) });
/** Galaxy's slugs have no limit. */
const importedLink = link.extend({ slug: z.string() });

type Uses = 'histories' | 'pages' | 'savedVisualizations' | 'workflows' | 'accounts' | 'options' | 'importedIds';

export const sharedLinkRoutes: ApiRouteRegistrar<Uses> = (parent, deps) => {
  const app = withRules(parent, { ids: { user: null, slug: null } });
  const open = async <T extends { record: { id: string } }>(
    request: FastifyRequest,
    items: { byLink(reader: ApiCaller, user: string, slug: string): Promise<T | undefined> },
  ) => {
    const { user, slug } = parseRequestInput(deps.importedIds?.hasServers ? importedLink : link, request.params);
    const byLink = (name: string, part: string) => items.byLink(request.caller, name, part);
    const translator = createIdTranslator(deps.importedIds, request);
    return { user, slug, found: await (translator ? translator.openLink(user, slug, byLink) : byLink(user, slug)) };
  };

  for (const { letter, things, what, page, list } of [
    { letter: 'h', things: () => deps.histories, what: 'history', page: 'history', list: 'histories' },
    { letter: 'p', things: () => deps.pages.shown, what: 'page', page: 'page', list: 'pages' },
    {
      letter: 'v',
      things: () => deps.savedVisualizations.shown,
      what: 'visualisation',
      page: 'visualization',
      list: 'visualizations',
    },
    { letter: 'w', things: () => deps.workflows.shown, what: 'workflow', page: 'workflow', list: 'workflows' },
  ]) {
    const openLink = async (request: FastifyRequest, reply: FastifyReply) => {
      const { user, slug, found } = await open<{ record: SharingFields & { id: string } }>(request, things());
      // Signing in can lead to another node, so the link itself is opened again afterwards.
      const signIn = `/login/start?redirect=${encodeURIComponent(request.url)}`;
      if (found) {
        rememberSharingLink(request, reply, deps, getSharingLinkKey(found.record));
        const mustSignIn =
          hasNoAccount(request) && isBrowserNavigation(request) && !admitsVisitorsToPages(deps.options);
        return reply.redirect(mustSignIn ? signIn : `/published/${page}?id=${found.record.id}`, 302);
      }
      const isAnonymous = isAnonymousCaller(request.caller);
      reply.code(404).type('text/html; charset=utf-8');
      return renderInterstitialPage({
        title: `Shared ${what} not found`,
        text: [
          `There is no shared ${what} at /u/${user}/${letter}/${slug}.`,
          ...(isAnonymous ? ['If it is shared with you or your institution, you must sign in to see it.'] : []),
          'Ask the owner whether it is still shared, and for the current link.',
        ],
        link: isAnonymous
          ? { url: signIn, text: 'Sign in' }
          : { url: `/${list}/list_published`, text: 'Browse published items' },
      });
    };
    app.get(`/u/:user/${letter}/:slug`, reads(), (request, reply) =>
      openLink(request, reply).catch((error: unknown) => sendUnavailableItemPage(request, reply, error)),
    );
  }

  // Serves a shared workflow as JSON. The client's "Export" page shows this URL for importing into another Galaxy.
  app.get('/u/:user/w/:slug/json', reads(), async (request) => {
    const { user, slug, found } = await open(request, deps.workflows.shown);
    if (found === undefined) throw apiErrors('not-found', { what: 'shared workflow', id: `/u/${user}/w/${slug}` });
    return serializeWorkflowForDownload(deps.workflows.definition(found.view, found.record.id).definition);
  });
};
