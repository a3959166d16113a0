/** Routes that export histories in Galaxy's archive format, and the download route for all prepared archives. */

import type { FastifyReply, FastifyRequest } from 'fastify';
import { z } from 'zod';
import { isAccountReadOnly } from '../../../protocol/account/read-only.js';
import type { AccountView, HistoryRecord } from '../../../protocol/account/records.js';
import { isDomainError } from '../../../protocol/runtime/errors.js';
import { requirePopulated } from '../../data/collections/new-collection.js';
import { sanitizePathSegment } from '../../data/datasets/archive-paths.js';
import { ArchiveOmissions, requireUnpurged } from '../../data/exports/omissions.js';
import { historyErrors } from '../../data/histories/errors.js';
import { planArchiveMembers } from '../../data/model-store/export.js';
import { isRequested } from '../../data/model-store/export-selection.js';
import { type ArchiveExportRequest, decodeExportId, encodeExportId } from '../../data/model-store/exports.js';
import type { PreparedContents } from '../../data/model-store/prepared-contents.js';
import { getSharingLinkKey, type UserRequestingDataAccess } from '../../data/sharing/access.js';
import { getOwnerView } from '../../data/sharing/owner-view.js';
import { listItemExports, serializeExportRecords } from '../exports/export-records.js';
import { acceptWriteStore, requestExport } from '../exports/export-requests.js';
import type { ApiDeps, ApiRouteRegistrar } from '../http/context.js';
import { toGalaxyErrorResponse } from '../http/errors.js';
import { pagingQuerySchemas } from '../http/queries.js';
import { getRequestBaseUrl } from '../http/request-address.js';
import { requireUserOrAnonymousAccount } from '../http/required-caller.js';
import { reads } from '../http/route-rules.js';
import { booleanParam, entityIdParam, parseRequestInput } from '../http/validation.js';
import { isBrowserNavigation, isWebClient } from '../http/web-client.js';
import { isVisitorPageRequest } from '../site/visitor-pages.js';
import {
  findSharedInvocationHolder,
  type InvocationArchiveDepKeys,
  sendInvocationExport,
} from '../workflows/invocation-archives.js';
import { loadAndSendCollectionZip } from './archives.js';
import { sendHistoryItemArchive } from './content-stores.js';
import {
  catchDownloadProblem,
  checkDownload,
  type DownloadSource,
  prepareDownload,
  serializeOwnDownloads,
} from './prepared-downloads.js';
import {
  type ArchivePlanDeps,
  type ArchivePlanOptions,
  addRoCrateMetadata,
  type ExportArchive,
  parseArchiveExportRequest,
  sendModelStore,
  toExportOptions,
  toPreparedDownload,
} from './store-download.js';

const exportBody = z.object({
  gzip: booleanParam.nullish(),
  include_hidden: booleanParam.nullish(),
  include_deleted: booleanParam.nullish(),
  force: booleanParam.nullish(),
  directory_uri: z.string().max(3500).nullish(),
  file_name: z.string().max(255).nullish(),
});

const OMITTED_ITEMS_WARNING =
  'The archive lists the names and jobs of hidden and deleted datasets, even where it omits their content.';

/** The media type by which clients ask for the exports to file sources. */
const EXPORT_RECORDS_TYPE = 'application/vnd.galaxy.task.export+json';

const [SHORT_TERM, PERMANENT] = [{ isShortTerm: true }, { isShortTerm: false }];

const requestId = z.object({ id: z.string().regex(/^[0-9a-f]{8}(-?[0-9a-f]{4}){4}[0-9a-f]{8}$/i, 'must be a UUID') });
const linkQuery = z.object({ slug: z.string().max(1024).optional() });
const exportParams = z.object({ export: z.string().min(1).max(64) });

export const historyExportRoutes: ApiRouteRegistrar<
  InvocationArchiveDepKeys | 'options' | 'identity' | 'archiveExports'
> = (app, deps) => {
  const { histories } = deps;

  const toSource = (reader: UserRequestingDataAccess, view: AccountView): DownloadSource => ({
    view,
    mayRead: view.account === reader.view?.account ? undefined : histories.items.readableBy(reader, view),
  });

  /** Finds the account to export from. Shared histories, their collections and shared runs can be exported; other items only by their owner. */
  const findSource = async (request: FastifyRequest, wanted: ArchiveExportRequest): Promise<DownloadSource> => {
    if (wanted.of === 'invocation' && isVisitorPageRequest(request, deps.options)) {
      const shared = await findSharedInvocationHolder(deps, request.caller, wanted.invocation);
      if (shared) return { view: shared, mayRead: histories.items.readableBy(request.caller, shared) };
    }
    const reader = { ...requireUserOrAnonymousAccount(request), admin: false };
    let { view } = reader;
    if (wanted.of === 'history') ({ view } = await histories.readableOrNotFound(reader, wanted.history));
    else if (wanted.of === 'invocation') {
      view = (await findSharedInvocationHolder(deps, reader, wanted.invocation)) ?? view;
      deps.invocations.get(view, wanted.invocation);
    } else if (wanted.of === 'collection') {
      view = (await histories.items.holderIfReadable(reader, 'collection', wanted.collection)) ?? view;
      deps.collections.record(view, wanted.collection);
    } else if (wanted.kind === 'collection') requirePopulated(view, deps.collections.record(view, wanted.id));
    else deps.datasets.get(view, wanted.id);
    return toSource(reader, view);
  };

  /** A user who leaves items out of an export may not expect it to name them. */
  const warnOfOmittedItems = async (view: AccountView, name: string) => {
    const wanted = decodeExportId(name);
    if (wanted.of !== 'history') return {};
    const history = histories.own(view, wanted.history);
    await histories.catchUp(view, [history]);
    const { deleted, hidden } = histories.stats(view, history);
    const omitsItems = (deleted > 0 && !wanted.includeDeleted) || (hidden > 0 && !wanted.includeHidden);
    return omitsItems ? { warning: OMITTED_ITEMS_WARNING } : {};
  };

  app.post('/api/histories/:id/prepare_store_download', async (request) => {
    const id = entityIdParam(request.params);
    const reader = requireUserOrAnonymousAccount(request);
    const { view } = await histories.readableOrNotFound(reader, id);
    const wanted = { of: 'history', history: id, ...parseArchiveExportRequest(request.body) } as const;
    const name = await prepareDownload(deps, toSource({ ...reader, admin: false }, view), wanted);
    if (view.account === request.caller.account)
      deps.archiveExports.downloads.add(view.account, { id: name, item: id, createdAt: deps.clock.now() });
    return { ...toPreparedDownload(name), ...(await warnOfOmittedItems(view, name)) };
  });

  app.post('/api/histories/:id/write_store', async (request) => {
    const item = entityIdParam(request.params);
    const { view } = await histories.readableOrNotFound(
      { ...requireUserOrAnonymousAccount(request), admin: false },
      item,
    );
    requireUnpurged(view, item);
    return acceptWriteStore(deps, request, view, { of: 'history', item });
  });

  app.post('/api/dataset_collections/:id/prepare_download', async (request) => {
    const wanted = { of: 'collection', collection: entityIdParam(request.params) } as const;
    return toPreparedDownload(await prepareDownload(deps, await findSource(request, wanted), wanted));
  });

  app.get('/api/short_term_storage/:id/ready', reads({ ids: { id: null } }), async (request) => {
    const { id } = parseRequestInput(requestId, request.params);
    await checkDownload(deps, await findSource(request, decodeExportId(id)), id, SHORT_TERM);
    return true;
  });

  app.get('/api/short_term_storage/:id', reads({ ids: { id: null } }), async (request, reply) => {
    const { id } = parseRequestInput(requestId, request.params);
    const wanted = decodeExportId(id);
    const source = await findSource(request, wanted);
    return explainToBrowser(reply, async () =>
      send(deps, reply, source, wanted, await checkDownload(deps, source, id, SHORT_TERM)),
    );
  });

  const serializeExport = (request: FastifyRequest, history: HistoryRecord, name: string, job: string | null) => {
    const path = `/api/histories/${history.id}/exports`;
    const address = getRequestBaseUrl(request, deps.options.publicUrl) + path;
    // An id alone grants no access, so the export URL of a history that is shared by link includes the link's slug.
    const query = history.importable && !history.published ? `?slug=${encodeURIComponent(history.slug ?? '')}` : '';
    return {
      id: name,
      job_id: job,
      ready: true,
      preparing: false,
      up_to_date: true,
      // As in Galaxy, `download_url` is relative: scripts prepend the server's address.
      download_url: `${path}/${name}`,
      external_download_latest_url: `${address}/latest${query}`,
      external_download_permanent_url: `${address}/${name}${query}`,
    };
  };

  /** Offers the present contents, unless the last export has lost some of its own: then the user must export again. */
  const offerExport = async (request: FastifyRequest, history: HistoryRecord, source: DownloadSource) => {
    const last = source.mayRead ? undefined : histories.exports.last(source.view, history.id);
    const wanted = last ? decodeExportId(last.name) : toExportRequest(history.id, {});
    const renew = async () => {
      if (last) await checkDownload(deps, source, last.name, PERMANENT);
      return prepareDownload(deps, source, wanted);
    };
    const { result: name, problem } = await catchDownloadProblem(renew());
    const offer = serializeExport(request, history, name ?? encodeExportId(wanted), last?.job ?? null);
    return problem === undefined ? offer : { ...offer, ready: false, up_to_date: false, error: problem };
  };

  // Clients poll this route, without a body, until the export is ready. On this node it is ready immediately.
  app.put('/api/histories/:id/exports', async (request, reply) => {
    const { view } = requireUserOrAnonymousAccount(request);
    const history = histories.own(view, entityIdParam(request.params));
    const body = parseRequestInput(exportBody, {
      ...(request.query as object),
      ...((request.body as object | null) ?? {}),
    });
    if (body.directory_uri) {
      const format = (body.gzip ?? true) ? 'tar.gz' : 'tar';
      const file = sanitizePathSegment(body.file_name || `Galaxy-History-${history.name}`);
      const uri = `${body.directory_uri}/${file}${file.endsWith(`.${format}`) ? '' : `.${format}`}`;
      const wanted = { of: 'history', item: history.id, uri, format, ...toExportOptions(body) } as const;
      return { job_id: await requestExport(deps, request, view, wanted) };
    }
    const last = histories.exports.last(view, history.id);
    const isPoll = last?.isCurrent && request.body == null && Object.keys(body).length === 0;
    const wanted = isPoll ? decodeExportId(last.name) : toExportRequest(history.id, body);
    const name = await prepareDownload(deps, { view, mayRead: undefined }, wanted);
    // A read-only account can be exported too, since the archive is built during the download.
    const job = isAccountReadOnly(view)
      ? null
      : await histories.exports.record(view.account, history.id, name, deps.identity.peerId);
    const isNew = job !== null && (Boolean(body.force) || !last?.isCurrent || last.name !== name);
    // Galaxy's clients may take an immediate 200 for the job of an export to a file source.
    if (isNew) reply.code(202);
    return { ...serializeExport(request, history, name, job), ...(await warnOfOmittedItems(view, name)) };
  });

  // Archives are generated on download, so there is an export to offer even if the user has not requested one.
  app.get('/api/histories/:id/exports', reads(), async (request) => {
    const id = entityIdParam(request.params);
    const wantsRecords = request.headers.accept?.includes(EXPORT_RECORDS_TYPE);
    // The client offers its export page to every reader of a history.
    if (isWebClient(request) && !request.caller.view?.get('history', id)) {
      const reader = { ...request.caller, admin: false };
      const { view, record } = await histories.readableOrNotFound(reader, id);
      return wantsRecords ? [] : [await offerExport(request, record, toSource(reader, view))];
    }
    const { view } = requireUserOrAnonymousAccount(request);
    const history = histories.own(view, id);
    if (wantsRecords) {
      const last = deps.archiveExports.downloads
        .list(view.account)
        .filter(({ item }) => item === history.id)
        .slice(-1);
      const { limit, offset = 0 } = parseRequestInput(z.object(pagingQuerySchemas), request.query);
      const records = [
        ...(await serializeExportRecords(deps, view, listItemExports(view, history.id))),
        ...(await serializeOwnDownloads(deps, view, last)),
      ].reverse();
      records.sort((a, b) => b.create_time.localeCompare(a.create_time));
      return records.slice(offset).slice(0, limit);
    }
    return [await offerExport(request, history, { view, mayRead: undefined })];
  });

  app.get('/api/histories/:id/exports/:export', reads({ ids: { export: null } }), async (request, reply) => {
    const id = entityIdParam(request.params);
    const { slug } = parseRequestInput(linkQuery, request.query);
    const links = new Set([...(request.caller.links ?? []), ...(slug ? [getSharingLinkKey({ id, slug })] : [])]);
    const reader: UserRequestingDataAccess = { ...request.caller, admin: false, links, request: request.id };
    const { view } = await histories.readableOrNotFound(reader, id);
    const { export: name } = parseRequestInput(exportParams, request.params);
    const source = toSource(reader, view);
    return explainToBrowser(reply, async () => {
      const recorded = name === 'latest' ? histories.exports.last(getOwnerView(view), id)?.name : name;
      const download = recorded ?? (await prepareDownload(deps, source, toExportRequest(id, {})));
      const wanted = decodeExportId(download);
      if (wanted.of !== 'history' || wanted.history !== id) throw historyErrors('no-export', { id: name });
      const prepared = await checkDownload(deps, source, download, PERMANENT);
      // Scripts fetch `latest` to get the additions too.
      return send(deps, reply, source, wanted, name === 'latest' ? undefined : prepared);
    });
  });
};

function toExportRequest(history: string, options: z.output<typeof exportBody>): ArchiveExportRequest {
  return {
    of: 'history',
    history,
    format: (options.gzip ?? true) ? 'tar.gz' : 'tar',
    includeFiles: true,
    includeDeleted: options.include_deleted ?? false,
    includeHidden: options.include_hidden ?? false,
  };
}

/** The client opens a download's address in its tab, where an error should be a sentence instead of JSON. */
async function explainToBrowser(reply: FastifyReply, respond: () => Promise<unknown>): Promise<unknown> {
  try {
    return await respond();
  } catch (error) {
    if (!isDomainError(error) || !error.code.startsWith('exports/') || !isBrowserNavigation(reply.request)) throw error;
    const { status, body } = toGalaxyErrorResponse(error);
    reply.code(status).type('text/plain; charset=utf-8').header('x-content-type-options', 'nosniff');
    return `${body.err_msg}\n`;
  }
}

async function send(
  deps: Pick<ApiDeps, InvocationArchiveDepKeys>,
  reply: FastifyReply,
  { view, mayRead }: DownloadSource,
  wanted: ArchiveExportRequest,
  prepared: PreparedContents | undefined,
): Promise<unknown> {
  if (wanted.of === 'collection') return loadAndSendCollectionZip(deps, reply.request, reply, view, wanted.collection);
  const omissions = ArchiveOmissions.forDownload(prepared);
  if (wanted.of === 'invocation') return sendInvocationExport(deps, reply, view, { ...wanted, omissions }, mayRead);
  if (wanted.of === 'item') return sendHistoryItemArchive(deps, reply, view, { ...wanted, omissions });
  const history = deps.histories.own(view, wanted.history);
  return sendModelStore(deps, reply, { view, history: history.id }, () =>
    planHistoryArchive(deps, view, history, { ...wanted, mayRead, omissions }, prepared),
  );
}

export async function planHistoryArchive(
  deps: ArchivePlanDeps,
  view: AccountView,
  history: HistoryRecord,
  wanted: ArchivePlanOptions,
  prepared?: PreparedContents,
): Promise<ExportArchive> {
  const { datasets } = deps;
  const all = await datasets.allItems(view, history.id);
  const items = all.filter(({ id }) => !prepared?.later.has(id)).sort((a, b) => a.hid - b.hid);
  if (items.length < all.length)
    wanted.omissions?.addRemark(`Items that were added after the download was prepared: ${all.length - items.length}`);
  const members = await planArchiveMembers(datasets, view, history, items, (id) => datasets.get(view, id), {
    ...wanted,
    // An item that is closed to the reader was never prepared, but the note must still account for it.
    isWanted: (item) => prepared?.items.has(item.id) || isRequested(item, wanted),
    places: deps.fileSourceCatalog.places,
  });
  const { name, annotation } = history;
  const description = annotation || `The Galaxy history "${name}" with its datasets`;
  return addRoCrateMetadata(deps, view, { name, description, format: wanted.format, members });
}
