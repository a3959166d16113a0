/**
 * This folder has the routes for histories, their contents and their archives.
 *
 * Routes for listing, creating, updating and deleting histories: /api/histories.
 */

import type { FastifyRequest } from 'fastify';
import { z } from 'zod';
import type { AccountView, HistoryRecord } from '../../../protocol/account/records.js';
import type { HistoryChange, HistoryListQuery } from '../../data/histories/histories.js';
import { isQueryBySize, listCandidateHistories } from '../../data/histories/selection.js';
import type { HistoryWithOwner } from '../../data/sharing/owners.js';
import { unescapeActiveMarkup } from '../../formats/markup/inert-text.js';
import { archiveWithExport } from '../exports/archive-history.js';
import { serializeArchiveExport } from '../exports/export-records.js';
import type { ApiDeps, ApiRouteRegistrar } from '../http/context.js';
import { apiErrors } from '../http/errors.js';
import { readForm } from '../http/form-body.js';
import { withholdFromProxy } from '../http/incomplete.js';
import { fieldSelectionParams, listFilterQuerySchemas, pagingQuerySchemas, purgeFlagSchema } from '../http/queries.js';
import { requireAdmin, requireSignedInUser, requireUserOrAnonymousAccount } from '../http/required-caller.js';
import { reads, rules } from '../http/route-rules.js';
import { normalizedTagListSchema } from '../http/tag-texts.js';
import { booleanParam, entityId, entityIdParam, parseRequestInput } from '../http/validation.js';
import {
  serializeHistoryDetailed,
  serializeHistorySummary,
  serializeHistoryWithoutStateIds,
} from '../serializers/history.js';
import { wantsHistoryStateIdsField } from '../serializers/history-response.js';
import { type ResponseFieldSelection, selectResponseFields } from '../serializers/keys.js';
import { acceptHistoryImport } from './history-import.js';
import { createHistoryHttpResponder } from './history-reply.js';
import type { HistoryImportDepKeys } from './store-source.js';

const listQuery = z.object({
  ...listFilterQuerySchemas,
  ...pagingQuerySchemas,
  ...fieldSelectionParams,
  all: booleanParam.optional(),
  deleted: booleanParam.optional(),
  search: z.string().max(1000).optional(),
  sort_by: z.enum(['create_time', 'name', 'update_time', 'username']).optional(),
  sort_desc: booleanParam.optional(),
  show_own: booleanParam.optional(),
  show_published: booleanParam.optional(),
  show_shared: booleanParam.optional(),
  show_archived: booleanParam.optional(),
});

const name = z.string().overwrite(unescapeActiveMarkup).trim().max(255);
const annotation = z.string().overwrite(unescapeActiveMarkup).max(65_535).nullable();

const creation = z.object({
  name: name.nullish(),
  history_id: entityId.nullish(),
  all_datasets: booleanParam.nullish(),
});

const change = z.object({
  name: name.min(1).optional(),
  annotation: annotation.optional(),
  tags: normalizedTagListSchema.nullish(),
  deleted: booleanParam.optional(),
  purged: booleanParam.optional(),
  published: booleanParam.optional(),
  importable: booleanParam.optional(),
  archived: booleanParam.optional(),
  genome_build: z.string().max(255).optional(),
});

const archiving = z.object({ purge_history: booleanParam.nullish(), archive_export_id: entityId.nullish() });
const restoring = z.object({ force: booleanParam.nullish() });
const batch = z.object({ ids: z.array(entityId).min(1).max(1000), purge: booleanParam.optional() });

export const historyRoutes: ApiRouteRegistrar<HistoryImportDepKeys | 'datasets' | 'archiveExports'> = (app, deps) => {
  const { histories } = deps;
  const respond = createHistoryHttpResponder(histories);
  const serializeAll = async (found: readonly HistoryWithOwner[], wanted: ResponseFieldSelection) => {
    await histories.catchUpAll(found);
    const detailed = wantsHistoryStateIdsField(wanted, 'summary')
      ? serializeHistoryDetailed
      : serializeHistoryWithoutStateIds;
    return found.map(({ view, record: { id } }) => {
      const record = histories.own(view, id);
      const stats = histories.stats(view, record);
      const summary = { ...serializeHistorySummary(record, stats), username: ownerName(view) };
      return selectResponseFields(summary, () => detailed(view, record, stats), wanted, 'summary');
    });
  };
  const allDetailed = (view: AccountView, records: readonly HistoryRecord[]) =>
    serializeAll(
      records.map((record) => ({ account: view.account, view, record })),
      { view: 'detailed' },
    );

  const listFor = async (request: FastifyRequest, query: z.output<typeof listQuery>, wanted: HistoryListQuery) => {
    if (query.all) {
      requireAdmin(request);
      return histories.everyones(wanted, (account) => withholdFromProxy(request.caller, account));
    }
    const show = chooseListSources(query);
    const { view } = request.caller;
    // As in Galaxy, an anonymous user has only one history.
    if (view && request.caller.via === 'visitor' && !show.published) {
      const record = histories.pickCurrent(view);
      return record ? { histories: [{ account: view.account, view, record }], total: 1 } : { histories: [], total: 0 };
    }
    // Archiving takes a history off its owner's list only.
    return histories.visibleTo(request.caller, show, { ...wanted, includesArchived: query.show_archived || !show.own });
  };

  app.get('/api/histories', reads({ historyUse: 'none' }), async (request, reply) => {
    const query = parseRequestInput(listQuery, request.query);
    const wanted = coreQuery(query);
    const found = await listFor(request, query, wanted);
    reply.header('total_matches', found.total);
    return serializeAll(found.histories, query);
  });

  app.get('/api/histories/published', reads(), async (request, reply) => {
    const query = parseRequestInput(listQuery, request.query);
    const found = await histories.published({ ...coreQuery(query), includesArchived: true }, request.caller);
    reply.header('total_matches', found.total);
    return serializeAll(found.histories, query);
  });

  app.get('/api/histories/shared_with_me', reads(), async (request, reply) => {
    const { account } = requireSignedInUser(request);
    const query = parseRequestInput(listQuery, request.query);
    const { markIncomplete } = request.caller;
    const found = await histories.sharedWith(account, { ...coreQuery(query), includesArchived: true }, markIncomplete);
    reply.header('total_matches', found.total);
    return serializeAll(found.histories, query);
  });

  app.get('/api/histories/deleted', reads({ historyUse: 'none' }), async (request) => {
    const { view } = requireSignedInUser(request);
    const query = parseRequestInput(listQuery, request.query);
    const found = await listOwnHistories(histories, view, { ...coreQuery(query), deleted: true });
    return serializeAll(found.histories, query);
  });

  app.get('/api/histories/archived', reads({ historyUse: 'none' }), async (request, reply) => {
    const { view } = requireSignedInUser(request);
    const query = parseRequestInput(listQuery, request.query);
    const wanted = coreQuery(query);
    const archivedOnly = { ...wanted, q: [...(wanted.q ?? []), 'archived'], qv: [...(wanted.qv ?? []), 'true'] };
    const found = await listOwnHistories(histories, view, { ...archivedOnly, includesExported: true });
    reply.header('total_matches', found.total);
    const shown = await serializeAll(found.histories, query);
    return found.histories.map(({ record }, index) => ({
      ...shown[index],
      ...serializeArchiveExport(deps, view, record),
    }));
  });

  // The client also requests this count on its sign-in page, so it must work without an account.
  app.get('/api/histories/count', reads(), async ({ caller }) =>
    caller.view === undefined ? 0 : histories.count(caller.view),
  );

  app.get('/api/histories/most_recently_used', reads(), async (request, reply) => {
    const { view } = request.caller;
    const record = view && histories.mostRecent(view);
    if (!view || !record) throw apiErrors('no-history');
    return respond(reply, view, record);
  });

  app.post('/api/histories', async (request, reply) => {
    const caller = requireUserOrAnonymousAccount(request);
    const form = request.isMultipart() ? await readForm(request, deps.uploads) : undefined;
    const fields = form?.fields ?? ((request.body ?? {}) as Record<string, unknown>);
    if (form?.files.size || fields.archive_source || fields.archive_file)
      return acceptHistoryImport(deps, reply, { fields, files: form?.files ?? new Map() });
    const body = parseRequestInput(creation, fields);
    if (!body.history_id) requireSignedInUser(request);
    const record = body.history_id
      ? await histories.copy(caller.account, await histories.readable(caller, body.history_id), {
          reader: caller,
          name: body.name ?? undefined,
          includeDeleted: body.all_datasets ?? true,
        })
      : await histories.create(caller.account, { name: body.name ?? undefined });
    if (caller.via === 'visitor') await histories.setCurrent(caller.account, record.id);
    return respond(reply, caller.view, record);
  });

  app.put('/api/histories/batch/delete', rules({ historyUse: 'none', ids: { ids: 'history' } }), async (request) => {
    const { account, view } = requireSignedInUser(request);
    const { ids, purge = parseRequestInput(purgeFlagSchema, request.query).purge } = parseRequestInput(
      batch,
      request.body,
    );
    const records = await histories.deleteAll(account, ids, { purge: purge ?? false });
    return allDetailed(view, records);
  });

  app.put('/api/histories/batch/undelete', rules({ historyUse: 'none', ids: { ids: 'history' } }), async (request) => {
    const { account, view } = requireSignedInUser(request);
    const records = await histories.undeleteAll(account, parseRequestInput(batch, request.body).ids);
    return allDetailed(view, records);
  });

  app.post('/api/histories/deleted/:id/undelete', rules({ historyUse: 'none' }), async (request, reply) => {
    const caller = requireSignedInUser(request);
    const { id } = await histories.changeable(caller, entityIdParam(request.params));
    return respond(reply, caller.view, await histories.undelete(caller.account, id));
  });

  app.get('/api/histories/:id', reads(), async (request, reply) => {
    const query = parseRequestInput(z.object(fieldSelectionParams), request.query);
    const { view, record } = await histories.readable(request.caller, entityIdParam(request.params));
    return respond(reply, view, record, query);
  });

  app.put('/api/histories/:id', async (request, reply) => {
    const caller = requireUserOrAnonymousAccount(request);
    const { id } = await histories.changeable(caller, entityIdParam(request.params));
    const body = parseRequestInput(change, request.body);
    // Sharing requires a registered account, because sharing links contain the owner's public name.
    if (body.published || body.importable) requireSignedInUser(request);
    const record = body.purged
      ? await histories.delete(caller.account, id, { purge: true })
      : await histories.update(caller.account, id, coreChange(body));
    return respond(reply, caller.view, record);
  });

  app.delete('/api/histories/:id', async (request, reply) => {
    const caller = requireUserOrAnonymousAccount(request);
    const { id } = await histories.changeable(caller, entityIdParam(request.params));
    const purge =
      parseRequestInput(purgeFlagSchema, request.query).purge ??
      parseRequestInput(purgeFlagSchema, request.body).purge ??
      false;
    return respond(reply, caller.view, await histories.delete(caller.account, id, { purge }));
  });

  app.post('/api/histories/:id/archive', async (request, reply) => {
    const caller = requireSignedInUser(request);
    const history = await histories.changeable(caller, entityIdParam(request.params));
    const { purge_history: purge, archive_export_id: exportId } = parseRequestInput(archiving, request.body);
    if (exportId) {
      const record = await archiveWithExport(deps, caller.view, history, { exportId, purge: purge ?? false });
      const [shown] = await allDetailed(caller.view, [record]);
      return { ...shown, ...serializeArchiveExport(deps, caller.view, record) };
    }
    if (purge) {
      const reason = 'needs archive_export_id, the id of a finished export of the history to a file source';
      throw apiErrors('bad-parameter', { parameter: 'purge_history', reason });
    }
    return respond(reply, caller.view, await histories.archive(caller.account, history.id));
  });

  app.put('/api/histories/:id/archive/restore', async (request, reply) => {
    const caller = requireSignedInUser(request);
    const { id, purged, archiveExport } = await histories.changeable(caller, entityIdParam(request.params));
    if (purged && archiveExport && !parseRequestInput(restoring, request.query).force) {
      const reason = 'is needed to unarchive a purged history, which stays empty. Import its export instead';
      throw apiErrors('bad-parameter', { parameter: 'force', reason });
    }
    return respond(reply, caller.view, await histories.restoreArchived(caller.account, id));
  });

  app.put('/api/histories/:id/set_as_current', async (request, reply) => {
    const { account, view } = requireUserOrAnonymousAccount(request);
    return respond(reply, view, await histories.setCurrent(account, entityIdParam(request.params)));
  });
};

/** Chooses whose histories to list. As in Galaxy, a search includes published ones by default. */
function chooseListSources(query: z.output<typeof listQuery>) {
  const terms = query.search?.toLowerCase().split(/\s+/);
  if (terms?.includes('is:shared_with_me')) return { own: false, published: false, shared: true };
  const shared = query.show_shared ?? false;
  const isSearch = terms !== undefined;
  const published = query.show_published ?? (isSearch || (query.show_own === false && !shared));
  return { own: (query.show_own ?? isSearch) || !(published || shared), published, shared };
}

async function listOwnHistories(
  histories: ApiDeps['histories'],
  view: AccountView,
  query: HistoryListQuery,
): Promise<{ histories: HistoryWithOwner[]; total: number }> {
  if (isQueryBySize(query)) await histories.catchUp(view, listCandidateHistories(view, query));
  const { histories: records, total } = histories.list(view, query);
  return { histories: records.map((record) => ({ account: view.account, view, record })), total };
}

function ownerName(view: AccountView): string | null {
  return view.get('account', view.account)?.username || null;
}

function coreQuery(query: z.output<typeof listQuery>): HistoryListQuery {
  const { q, qv, deleted, limit, offset, search, sort_by, sort_desc } = query;
  const sorted = sort_by === undefined ? undefined : `${sort_by}-${(sort_desc ?? true) ? 'dsc' : 'asc'}`;
  const order = query.order ?? sorted;
  return {
    ...(q ? { q } : {}),
    ...(qv ? { qv } : {}),
    ...(deleted === undefined ? {} : { deleted }),
    ...(limit === undefined ? {} : { limit }),
    ...(offset === undefined ? {} : { offset }),
    ...(search === undefined ? {} : { search }),
    ...(order === undefined ? {} : { order }),
  };
}

function coreChange(body: z.output<typeof change>): HistoryChange {
  const { purged: _, genome_build: genomeBuild, tags: given, ...rest } = body;
  return { ...rest, ...(given ? { tags: given } : {}), ...(genomeBuild === undefined ? {} : { genomeBuild }) };
}
