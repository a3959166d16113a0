/** Routes that export single datasets and collections as archives, and import archives into an existing history. */

import type { FastifyReply, FastifyRequest } from 'fastify';
import { z } from 'zod';
import type { AccountView } from '../../../protocol/account/records.js';
import { EventLoopYielder } from '../../../protocol/runtime/event-loop-yielder.js';
import type { HistoryItemRef } from '../../data/datasets/bulk.js';
import type { ComputedHistoryItemState } from '../../data/datasets/item-info.js';
import { type FilteredHistoryExportOptions, planArchiveMembers } from '../../data/model-store/export.js';
import type { ArchiveExportRequest } from '../../data/model-store/exports.js';
import { serializeExportRecords } from '../exports/export-records.js';
import { acceptWriteStore } from '../exports/export-requests.js';
import type { ApiDeps, ApiRouteRegistrar } from '../http/context.js';
import { LazyJsonList } from '../http/long-json.js';
import { fieldSelectionParams } from '../http/queries.js';
import { requireSignedInUser, requireUserOrAnonymousAccount } from '../http/required-caller.js';
import { reads } from '../http/route-rules.js';
import { entityIdParam, integerParam, parseRequestInput } from '../http/validation.js';
import { serializeHistoryItem } from './contents.js';
import { type PreparedDownloadDeps, prepareDownload, serializeOwnDownloads } from './prepared-downloads.js';
import {
  type ArchivePlanDeps,
  type ArchivePlanOptions,
  addRoCrateMetadata,
  type ExportArchive,
  parseArchiveExportRequest,
  sendModelStore,
  toPreparedDownload,
} from './store-download.js';
import { type HistoryImportDepKeys, loadModelStoreFromBody, modelStoreImportRequestSchema } from './store-source.js';

type Uses = HistoryImportDepKeys | keyof PreparedDownloadDeps | 'datatypes' | 'archiveExports';
type Item = ArchiveExportRequest & { of: 'item' };

const exportsQuery = z.object({
  limit: integerParam({ min: 1, max: 10_000 }).nullish(),
  days: integerParam({ min: 0, max: 10_000 }).nullish(),
});

const DAY_MS = 24 * 3_600_000;
const RECENT_DAYS = 30;

const KINDS = { datasets: 'dataset', dataset_collections: 'collection' } as const;

export const historyItemImportExportRoutes: ApiRouteRegistrar<Uses> = (app, deps) => {
  const { histories, datasets, collections } = deps;

  app.post('/api/histories/:history/contents_from_store', async (request, reply) => {
    const caller = requireUserOrAnonymousAccount(request);
    const history = await histories.target(caller.view, entityIdParam(request.params, 'history'));
    const body = parseRequestInput(modelStoreImportRequestSchema, request.body);
    const wanted = parseRequestInput(z.object(fieldSelectionParams), request.query);
    const store = await loadModelStoreFromBody(deps, reply, caller.account, body);
    const imported = await histories.imports.into(caller.account, history.id, store, {
      node: deps.identity.peerId,
      discarded: body.discarded_data ?? undefined,
    });
    const items: HistoryItemRef[] = [];
    await new EventLoopYielder('listing items').each(imported.datasets, (id) => {
      if (caller.view.get('dataset', id)?.visible !== false) items.push({ kind: 'dataset', id });
    });
    for (const id of imported.collections) items.push({ kind: 'collection', id });
    return new LazyJsonList(items, ({ kind, id }) => {
      const item = (kind === 'dataset' ? datasets : collections).get(caller.view, id);
      return serializeHistoryItem(deps, caller.view, item, wanted, true);
    });
  });

  app.get('/api/exports', reads(), async (request) => {
    const { view } = requireSignedInUser(request);
    const { limit, days } = parseRequestInput(exportsQuery, request.query);
    const since = deps.clock.now() - (days ?? RECENT_DAYS) * DAY_MS;
    const recent = [...view.list('export')].filter(
      ({ of, createdAt }) => (of === 'history' || of === 'invocation') && createdAt >= since,
    );
    const downloads = deps.archiveExports.downloads.list(view.account).filter(({ createdAt }) => createdAt >= since);
    const records = [
      ...(await serializeOwnDownloads(deps, view, downloads.reverse().slice(0, limit ?? undefined))),
      ...(await serializeExportRecords(deps, view, recent.reverse().slice(0, limit ?? undefined))),
    ];
    return records.sort((a, b) => b.create_time.localeCompare(a.create_time)).slice(0, limit ?? undefined);
  });

  for (const [path, kind] of Object.entries(KINDS)) {
    const one = `/api/histories/:history/contents/${path}/:id`;
    const own = (request: FastifyRequest) => {
      const { view } = requireUserOrAnonymousAccount(request);
      // As in Galaxy, the item may be in another history.
      histories.own(view, entityIdParam(request.params, 'history'));
      const id = entityIdParam(request.params);
      const item = kind === 'dataset' ? datasets.get(view, id) : collections.get(view, id);
      histories.own(view, item.record.history);
      return item;
    };

    app.post(`${one}/prepare_store_download`, async (request) => {
      const { id } = own(request);
      const source = { view: requireUserOrAnonymousAccount(request).view, mayRead: undefined };
      const wanted = { of: 'item', kind, id, ...parseArchiveExportRequest(request.body) } as const;
      return toPreparedDownload(await prepareDownload(deps, source, wanted));
    });

    app.post(`${one}/write_store`, async (request) => {
      const { id: item } = own(request);
      return acceptWriteStore(deps, request, requireSignedInUser(request).view, { of: kind, item });
    });
  }
};

/**
 * Sends one dataset or collection as an export archive.
 * @throws the errors of `datasets.get` and `collections.get`
 */
export async function sendHistoryItemArchive(
  deps: Pick<ApiDeps, 'histories' | 'datasets' | 'collections' | 'datatypes' | 'clock' | 'fileSourceCatalog'>,
  reply: FastifyReply,
  view: AccountView,
  wanted: Item & FilteredHistoryExportOptions,
): Promise<unknown> {
  const item = wanted.kind === 'dataset' ? deps.datasets.get(view, wanted.id) : deps.collections.get(view, wanted.id);
  const history = wanted.kind === 'collection' ? item.record.history : undefined;
  return sendModelStore(deps, reply, { view, history }, () => planItemArchive(deps, view, item, wanted));
}

export async function planItemArchive(
  deps: ArchivePlanDeps & Pick<ApiDeps, 'histories'>,
  view: AccountView,
  item: ComputedHistoryItemState,
  wanted: ArchivePlanOptions,
): Promise<ExportArchive> {
  const history = deps.histories.own(view, item.record.history);
  // An item requested by id is exported even if it is hidden or deleted.
  const options = { ...wanted, includeDeleted: true, includeHidden: true, places: deps.fileSourceCatalog.places };
  const members = await planArchiveMembers(
    deps.datasets,
    view,
    history,
    [item],
    (id) => deps.datasets.get(view, id),
    options,
  );
  const { name } = item.record;
  const description = `The Galaxy ${item.kind} "${name}"`;
  return addRoCrateMetadata(deps, view, { name, description, format: wanted.format, members });
}
