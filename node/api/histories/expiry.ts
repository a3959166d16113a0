/** Lets requests count as use of a history, and users keep the histories that a clean-up rule would delete. */

import type { FastifyInstance, FastifyRequest } from 'fastify';
import type { HistoryRecord } from '../../../protocol/account/records.js';
import { escapeHtml } from '../../../protocol/runtime/text/text.js';
import { type HistoryUse, isUseTracked, listExpiringHistories } from '../../accounts/cleanup/history-use.js';
import { KEEP_PATH } from '../../accounts/cleanup/notices.js';
import { findPossibleIds } from '../../data/histories/referrers.js';
import { renderFormPage, sendFormPage } from '../http/form-page.js';
import { isPageLoad } from '../http/moved.js';
import { isAnonymousCaller, requireSignedInUser } from '../http/required-caller.js';
import type { ApiRouteModuleInstaller } from '../http/route-file.js';
import { getRouteRules, reads, rules } from '../http/route-rules.js';
import { booleanParam, entityIdParam } from '../http/validation.js';
import { isBrowserNavigation, isWebClient } from '../http/web-client.js';

const VALUES_MAX = 200;
const VALUE_CHARS_MAX = 200;
const HISTORY_ROUTE = '/api/histories/:id';

/**
 * Every successful request uses those of the caller's own items that it names, so a new route for reading data needs no
 * code of its own. The access checks report reads of other users' items. An expired history is restored before the
 * request is handled, so that the request finds it as it was.
 */
export function installHistoryUseTracking(app: FastifyInstance, use: HistoryUse): void {
  app.addHook('preHandler', (request, _reply, done) => {
    const view = request.caller?.view;
    // Histories stay expired after the rule is switched off, so this does not depend on whether use is tracked.
    if (!view?.get('cleanupClock', view.account) || !isRestoringUse(request)) return done();
    use.restore(view, listNamedIds(request)).then(() => done(), done);
  });
  app.addHook('onSend', (request, reply, _payload, done) => {
    // `caller` is unset if an earlier hook has already sent the response.
    const { caller } = request;
    if (caller?.view && isUseTracked(caller.view) && reply.statusCode < 400 && !request.is404)
      use.note(caller.view, listNamedIds(request), { isByOwner: isRestoringUse(request) });
    done();
  });
}

/** Whether a request uses the histories that it names, as opposed to listing, polling or deleting them. */
function isRestoringUse(request: FastifyRequest): boolean {
  const { method, body, query } = request;
  const route = request.routeOptions.url;
  // The client's own pages match no route. Opening one that names a history is a use.
  if (route === undefined) return method === 'GET' && isBrowserNavigation(request);
  const { historyUse } = getRouteRules(request);
  if (historyUse === 'none') return false;
  if (method !== 'GET' && method !== 'HEAD') {
    const { deleted, purged } = (body ?? {}) as { deleted?: unknown; purged?: unknown };
    const setsDeletion = method === 'DELETE' || deleted !== undefined || booleanParam.safeParse(purged).data === true;
    return route !== HISTORY_ROUTE || !setsDeletion;
  }
  if (!isWebClient(request) || isBrowserNavigation(request)) return true;
  const { q, keys } = query as { q?: unknown; keys?: unknown };
  // The client asks for a few fields of every history that one of its lists mentions.
  const isListRow = route === HISTORY_ROUTE && keys !== undefined;
  const isPoll = [q].flat().includes('update_time-ge');
  return !isListRow && !isPoll && historyUse !== 'progress';
}

function listNamedIds({ params, caller, query, body }: FastifyRequest): string[] {
  const values: unknown[] = [params, caller.viewerGrant, query, body];
  const ids = new Set<string>();
  for (const value of values) {
    if (typeof value === 'string') for (const id of findPossibleIds(value.slice(0, VALUE_CHARS_MAX))) ids.add(id);
    else if (typeof value === 'object' && value !== null && !ArrayBuffer.isView(value) && !('pipe' in value))
      values.push(...(Array.isArray(value) ? value : Object.values(value)).slice(0, VALUES_MAX - values.length));
  }
  return [...ids];
}

export const historyExpiryRoutes: ApiRouteModuleInstaller = (app, { historyUse, cleanup }) => {
  app.get('/api/cleanup/notices', reads(), async (request) => {
    const { view } = requireSignedInUser(request);
    return [...view.list('cleanupNotice')].flatMap(({ id }) => {
      const histories = listExpiringHistories(view, id).map((history) => ({ id: history.id, name: history.name }));
      const { seenAt, deleted = false } = view.get('notification', id) ?? {};
      if (histories.length === 0) return [];
      const remainingMs = cleanup?.getNoticeRemainingMs(view, id);
      return {
        id,
        seen: seenAt != null || deleted,
        histories,
        seconds_left: remainingMs === undefined ? null : Math.floor(remainingMs / 1000),
        keep_url: `${KEEP_PATH}/${id}`,
      };
    });
  });

  // A link in an e-mail can only be a GET from another site. Like opening the history, it can only keep data.
  app.get(
    `${KEEP_PATH}/:id`,
    rules({ changesState: 'by-link', historyUse: 'none', ids: { id: null } }),
    async (request, reply) => {
      const id = entityIdParam(request.params);
      if (isAnonymousCaller(request.caller) && isPageLoad(request))
        return reply.redirect(`/login/start?redirect=${encodeURIComponent(`${KEEP_PATH}/${id}`)}`, 303);
      const histories = (await historyUse?.keep(requireSignedInUser(request).account, id)) ?? [];
      return sendFormPage(reply.code(histories.length > 0 ? 200 : 404), renderKeptPage(histories));
    },
  );
};

function renderKeptPage(histories: readonly HistoryRecord[]): string {
  const back = '<p><a href="/">Continue to Galaxy</a></p>';
  if (histories.length === 0) {
    const text = 'This link is not for a history of yours. Sign in as the user who got it, and open it again.';
    return renderFormPage('Nothing was kept', `<p>${text}</p>\n${back}`);
  }
  const rows = histories.map(({ id, name, deleted, purged }) => {
    if (purged) return `<li>${escapeHtml(name)} has already been removed for good.</li>`;
    const outcome = deleted ? 'stays deleted, because you deleted it yourself' : 'is kept, and counts as used today';
    return `<li><a href="/histories/view?id=${id}">${escapeHtml(name)}</a> ${outcome}.</li>`;
  });
  const kept = histories.filter(({ deleted, purged }) => !deleted && !purged).length;
  const list = `<ul>${rows.join('\n')}</ul>`;
  if (kept === 0) return renderFormPage('Nothing was kept', `${list}\n${back}`);
  const title = kept === 1 ? 'Your history is kept' : `${kept} histories are kept`;
  return renderFormPage(title, `${list}\n<p>To keep a history for good, archive it.</p>\n${back}`);
}
