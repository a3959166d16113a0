/**
 * Sharing links from "Share or publish". /u/NAME/h/…, /p/…, /v/… and /w/… redirect to the item's page in the client.
 */

import { z } from 'zod';
import { getSharingLinkKey } from '../../data/sharing/access.js';
import { serializeGaWorkflow } from '../../workflows/ga.js';
import { rememberSharingLink } from '../http/auth.js';
import type { ApiRouteRegistrar } from '../http/context.js';
import { renderInterstitialPage } from '../http/entry-page.js';
import { apiErrors } from '../http/errors.js';
import { parseRequestInput } from '../http/validation.js';

const link = z.object({ user: z.string().max(255), slug: z.string().max(255) });

type Uses = 'histories' | 'pages' | 'savedVisualizations' | 'workflows' | 'accounts' | 'options';

export const sharedLinkRoutes: ApiRouteRegistrar<Uses> = (app, deps) => {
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
    app.get(`/u/:user/${letter}/:slug`, async (request, reply) => {
      const { user, slug } = parseRequestInput(link, request.params);
      const found = await things().byLink(request.caller, user, slug);
      if (found) {
        rememberSharingLink(request, reply, deps, getSharingLinkKey(found.record));
        return reply.redirect(`/published/${page}?id=${found.record.id}`, 302);
      }
      reply.code(404).type('text/html; charset=utf-8');
      return renderInterstitialPage({
        title: `Shared ${what} not found`,
        text: [
          `There is no shared ${what} at /u/${user}/${letter}/${slug}.`,
          'Ask the owner whether it is still shared, and for the current link.',
        ],
        link: { url: `/${list}/list_published`, text: 'Browse published items' },
      });
    });
  }

  // Serves a shared workflow as JSON. The client's "Export" page shows this URL for importing into another Galaxy.
  app.get('/u/:user/w/:slug/json', async (request) => {
    const { user, slug } = parseRequestInput(link, request.params);
    const found = await deps.workflows.shown.byLink(request.caller, user, slug);
    if (found === undefined) throw apiErrors('not-found', { what: 'shared workflow', id: `/u/${user}/w/${slug}` });
    return serializeGaWorkflow(deps.workflows.definition(found.view, found.record.id).definition);
  });
};
