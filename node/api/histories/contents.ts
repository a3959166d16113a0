/** Routes for the datasets and collections in a history: /api/histories/{id}/contents. */

import type { FastifyRequest } from 'fastify';
import { z } from 'zod';
import { BULK_CHANGE_HISTORY_ITEMS_MAX } from '../../data/bulk/plan.js';
import type { HistoryItemBulkOperation, HistoryItemRef } from '../../data/datasets/bulk.js';
import { type HistoryContentsQuery, UPDATE_TIME_FILTER_MARGIN_MS } from '../../data/datasets/contents.js';
import { datasetErrors } from '../../data/datasets/errors.js';
import type { ComputedHistoryItemState } from '../../data/datasets/item-info.js';
import { withLargeMetadata } from '../../data/datasets/large-metadata.js';
import { parseTimestampToMs } from '../../data/histories/query.js';
import type { HistoryWithOwner } from '../../data/sharing/owners.js';
import { escapeActiveMarkup } from '../../formats/markup/inert-text.js';
import { createCollection, newCollectionSchema, updateCollection } from '../datasets/collections.js';
import { datasetUpdateSchema, updateDataset } from '../datasets/datasets.js';
import type { ApiDeps, ApiRouteRegistrar } from '../http/context.js';
import { apiErrors } from '../http/errors.js';
import { LazyJsonList } from '../http/long-json.js';
import { commaListSchema, fieldSelectionParams, listFilterQuerySchemas, pagingQuerySchemas } from '../http/queries.js';
import { requireUserOrAnonymousAccount } from '../http/required-caller.js';
import { reads } from '../http/route-rules.js';
import { normalizedTagListSchema } from '../http/tag-texts.js';
import {
  booleanParam,
  entityId,
  entityIdParam,
  parseRequestInput,
  validateListParamItems,
} from '../http/validation.js';
import { isWebClient } from '../http/web-client.js';
import { parseLibraryFolderId } from '../libraries/library-folders.js';
import { serializeDatasetDetails, serializeRestrictedDataset } from '../serializers/dataset.js';
import { listDatasetExtraFiles } from '../serializers/dataset-details.js';
import { serializeCollectionForCaller, serializeItemForCaller } from '../serializers/item-for-caller.js';
import { selectHistoryItemFields } from '../serializers/item-keys.js';
import type { ResponseFieldSelection } from '../serializers/keys.js';
import { serializeCollectionLazily } from '../serializers/long-collection.js';
import { serializeDatasetProvenance } from '../serializers/provenance.js';
import { withToolReport } from '../serializers/tool-report.js';
import { AMBIGUOUS_TAGS_WARNING, findAmbiguousTags } from './ambiguous-tags.js';

type Uses = 'libraries' | 'histories' | 'datasets' | 'collections' | 'datatypes' | 'jobs' | 'clock' | 'blobs';
type ContentType = 'dataset' | 'dataset_collection';

const contentType = z
  .string()
  .regex(/^dataset(_collection)?s?$/, 'must be dataset or dataset_collection')
  .transform((type): ContentType => (type.startsWith('dataset_collection') ? 'dataset_collection' : 'dataset'));

const listQuery = z.object({
  ...listFilterQuerySchemas,
  ...pagingQuerySchemas,
  ...fieldSelectionParams,
  v: z.string().max(10).optional(),
  details: z
    .union([z.string(), z.array(z.string())])
    .transform((value) => [value].flat().join(','))
    .optional(),
  ids: commaListSchema.optional(),
  types: z.union([z.string(), z.array(z.string()).max(10)]).optional(),
  type: z.union([z.string(), z.array(z.string()).max(10)]).optional(),
  deleted: booleanParam.optional(),
  visible: booleanParam.optional(),
});

const itemDeletion = z.object({
  stop_job: booleanParam.optional(),
  purge: booleanParam.optional(),
  recursive: booleanParam.optional(),
});

const creation = z.object({
  type: contentType.optional(),
  source: z.enum(['hda', 'ldda', 'library', 'library_folder', 'new_collection', 'hdca']).optional(),
  content: z.string().max(255).nullish(),
  copy_elements: booleanParam.nullish(),
  dbkey: z.string().min(1).max(255).nullish(),
});

const itemRef = z.object({ id: entityId, history_content_type: contentType });

const bulkBody = z.object({
  operation: z.enum([
    'hide',
    'unhide',
    'delete',
    'undelete',
    'purge',
    'change_datatype',
    'change_dbkey',
    'add_tags',
    'remove_tags',
  ]),
  items: z.array(z.unknown()).max(BULK_CHANGE_HISTORY_ITEMS_MAX).nullish(),
  params: z
    .object({
      datatype: z.string().max(255).optional(),
      dbkey: z.string().max(255).optional(),
      tags: normalizedTagListSchema.optional(),
    })
    .nullish(),
});

export const historyContentsRoutes: ApiRouteRegistrar<Uses> = (app, deps) => {
  const { histories, datasets, collections, libraries } = deps;

  const readable = (request: FastifyRequest) =>
    histories.readable(request.caller, entityIdParam(request.params, 'history'));

  /** Returns the item in the request path. As in Galaxy, its own permissions decide, and it may be in another history. */
  const openItem = async (request: FastifyRequest, type: ContentType) => {
    const [history, id] = [entityIdParam(request.params, 'history'), entityIdParam(request.params)];
    const holder = await (type === 'dataset'
      ? histories.holderOf(request.caller, id)
      : histories.items.collectionHolder(request.caller, id));
    if (holder?.get(kindOf(type), id)?.history !== history) await readable(request);
    if (holder === undefined) throw datasetErrors(type === 'dataset' ? 'not-found' : 'collection-not-found', { id });
    return { view: holder, id };
  };

  const list = async (request: FastifyRequest, only: ContentType | undefined) => {
    const query = parseRequestInput(listQuery, request.query);
    const { view, record } = await readable(request);
    await histories.catchUp(view, [record]);
    const page = query.v === 'dev' && isWebClient(request) ? request.caller.account : undefined;
    const asked =
      query.q?.join() === 'update_time-ge' && !query.order ? parseTimestampToMs(query.qv?.join() ?? '') : undefined;
    const from = page !== undefined && asked !== undefined ? histories.polls.takeLimit(page, asked) : undefined;
    const polled = from === undefined ? query : { ...query, qv: [String(from / 1000)], order: 'hid-dsc' };
    const found = await datasets.longPage(view, record.id, coreQuery(polled, only));
    const select = from === undefined ? 'list' : 'poll';
    const items = page ? { [Symbol.iterator]: () => histories.polls[select](page, found.items) } : found.items;
    // The web client gets more than it asks for; see `needsDetailsForClient`.
    const isScript = !isWebClient(request);
    const named = new Set(query.details ? query.details.split(',') : []);
    if (isScript && !named.has('all')) parseRequestInput(z.array(entityId), [...named]);
    const recent = query.v === 'dev' && !isScript ? deps.clock.now() - 2 * UPDATE_TIME_FILTER_MARGIN_MS : Infinity;
    // For this route Galaxy returns the summary fields plus those named in `keys`, whereas other routes return only the
    // named fields.
    const wanted = query.keys === undefined ? query : { view: query.view ?? 'summary', keys: query.keys };
    const responses = new LazyJsonList(items, (listed) => {
      const item = withToolReport(request, listed);
      const isRestricted = item.kind === 'dataset' && !histories.items.mayRead(request.caller, view, item.record);
      if (isRestricted) return serializeRestrictedDataset(item);
      const isNamed = named.has('all') || named.has(item.id);
      // With `v=dev`, Galaxy applies `details` only to datasets.
      if (isNamed && (item.kind === 'dataset' || query.v !== 'dev')) {
        return serializeItemForCaller(deps, request.caller, view, item, { view: 'detailed', keys: query.keys });
      }
      const response = serializeHistoryItem(
        deps,
        view,
        item,
        wanted,
        (isNamed && !isScript) || needsDetailsForClient(item, recent),
      );
      // The client offers to purge or restore a selection only if one of its items says that it is not purged.
      if (page !== undefined && item.kind === 'collection') return { purged: false, ...response };
      // A summary erases the client's other fields. When `file_ext` returns, the dataset's open form is reset.
      if (page !== undefined && item.kind === 'dataset')
        return { file_ext: escapeActiveMarkup(item.extension), ...response };
      if (!isScript || item.kind !== 'dataset' || (query.view ?? 'summary') !== 'summary') return response;
      // Galaxy's summary has the quota source, and names the library original only on request.
      const omitted = query.keys?.includes('copied_from_ldda_id') ? {} : { copied_from_ldda_id: undefined };
      return { ...response, ...omitted, quota_source_label: null };
    });
    return { found, answers: responses };
  };

  for (const [path, only] of [
    ['', undefined],
    ['/datasets', 'dataset'],
    ['/dataset_collections', 'dataset_collection'],
  ] as const) {
    app.get(`/api/histories/:history/contents${path}`, reads(), async (request, reply) => {
      const { found, answers } = await list(request, only);
      reply.header('total_matches', found.total);
      if (!request.headers.accept?.includes('vnd.galaxy.history.contents.stats+json')) return answers;
      reply.type('application/vnd.galaxy.history.contents.stats+json');
      const stats = { total_matches: found.total, total_size: found.size };
      return { stats, contents: answers };
    });

    app.post(`/api/histories/:history/contents${path}`, async (request) => {
      const caller = requireUserOrAnonymousAccount(request);
      const history = await histories.target(caller.view, entityIdParam(request.params, 'history'));
      const body = parseRequestInput(creation, request.body);
      if ((only ?? body.type) === 'dataset_collection' && body.source !== 'hdca') {
        const collection = parseRequestInput(newCollectionSchema, request.body);
        return createCollection(deps, caller, { ...collection, history_id: history.id });
      }
      if ((only ?? body.type) === 'dataset_collection' && body.content) {
        const original = parseRequestInput(entityId, body.content);
        if (body.dbkey && body.copy_elements === false) {
          throw apiErrors('bad-parameter', { parameter: 'copy_elements', reason: 'must be true to change dbkey' });
        }
        const view = (await histories.items.collectionHolder(caller, original)) ?? caller.view;
        await collections.waitUntilPopulated([{ view, id: original }]);
        const facts = await collections.copy(caller.account, original, {
          from: { view, mayRead: histories.items.readableBy(caller, view) },
          history: history.id,
          copyElements: body.copy_elements ?? true,
          genomeBuild: body.dbkey ?? undefined,
        });
        return serializeCollectionForCaller(deps, caller, caller.view, facts);
      }
      if (body.source === undefined || !body.content) {
        const parameter = body.source === undefined ? 'source' : 'content';
        throw apiErrors('bad-parameter', { parameter, reason: 'is missing' });
      }
      if (body.source === 'library_folder') {
        const folder = await libraries.folder(caller, parseLibraryFolderId(body.content));
        const copies = await libraries.copyOut(caller, folder, history.id);
        return new LazyJsonList(copies, (record) =>
          serializeDatasetDetails(datasets.facts(caller.view, record), deps.datatypes, caller.account),
        );
      }
      if (body.source === 'library' || body.source === 'ldda') {
        const place = await libraries.dataset(caller, parseRequestInput(entityId, body.content));
        const [record] = await libraries.copyDatasets(caller, place, [place.dataset], history.id);
        const copy = datasets.get(caller.view, record?.id ?? '');
        return serializeDatasetDetails(copy, deps.datatypes, caller.account);
      }
      if (body.source !== 'hda') {
        throw apiErrors('not-implemented', { method: 'POST', path: `contents from ${body.source}` });
      }
      const id = parseRequestInput(entityId, body.content);
      const source = datasets.held(await histories.holderOf(caller, id), id);
      const copy = await datasets.copy(
        caller.account,
        source,
        id,
        history.id,
        histories.items.readableBy(caller, source),
      );
      return serializeDatasetDetails(copy, deps.datatypes, caller.account);
    });
  }

  app.put('/api/histories/:history/contents/bulk', async (request) => {
    const caller = requireUserOrAnonymousAccount(request);
    const history = await histories.changeable(caller, entityIdParam(request.params, 'history'));
    const body = parseRequestInput(bulkBody, request.body);
    const named = await validateListParamItems(itemRef, body.items ?? [], 'items');
    let items: HistoryItemRef[] = named.map(({ id, history_content_type: type }) => ({ kind: kindOf(type), id }));
    let ambiguous: string[] = [];
    if (items.length === 0) {
      await histories.catchUp(caller.view, [history]);
      const query = coreQuery(parseRequestInput(listQuery, request.query), undefined);
      const select = async (one: HistoryContentsQuery) =>
        (await datasets.longPage(caller.view, history.id, one)).refs();
      items = await select(query);
      ambiguous = await findAmbiguousTags(query, items, select);
    }
    if (ambiguous.length > 0 && body.operation === 'purge') {
      throw apiErrors('ambiguous-purge', { tags: ambiguous.join('", "') });
    }
    const result = await datasets.bulk(caller.account, history.id, items, bulkOperation(body));
    return {
      success_count: result.successes,
      ...(ambiguous.length > 0 && { warning: AMBIGUOUS_TAGS_WARNING }),
      errors: result.errors.map(({ item, message }) => ({
        error: message,
        item: { id: item.id, history_content_type: item.kind === 'dataset' ? 'dataset' : 'dataset_collection' },
      })),
    };
  });

  for (const [path, fixed] of ITEM_PATHS) {
    const base = `/api/histories/:history/contents${path}/:id`;
    const typeIn = (request: FastifyRequest): ContentType =>
      fixed ?? parseRequestInput(z.object({ type: contentType.optional() }), request.query).type ?? 'dataset';

    app.get(base, reads(), async (request) => {
      const { view, id } = await openItem(request, typeIn(request));
      const wanted = parseRequestInput(z.object(fieldSelectionParams), request.query);
      const item = typeIn(request) === 'dataset' ? datasets.get(view, id) : await collections.read(view, id);
      const whole = item.kind === 'dataset' ? withLargeMetadata(deps.blobs, item) : item;
      return serializeItemForCaller(deps, request.caller, view, withToolReport(request, whole), wanted);
    });

    app.put(base, async (request) => {
      const caller = requireUserOrAnonymousAccount(request);
      const history = await histories.changeable(caller, entityIdParam(request.params, 'history'));
      const id = entityIdParam(request.params);
      if (typeIn(request) === 'dataset') {
        const current = datasets.get(caller.view, id, history.id);
        return updateDataset(deps, caller.account, id, parseRequestInput(datasetUpdateSchema, request.body), current);
      }
      await collections.read(caller.view, id, history.id);
      return updateCollection(deps, caller, id, request.body);
    });

    app.delete(base, async (request) => {
      const caller = requireUserOrAnonymousAccount(request);
      const history = await histories.changeable(caller, entityIdParam(request.params, 'history'));
      const id = entityIdParam(request.params);
      const wanted = {
        ...parseRequestInput(itemDeletion, request.query),
        ...parseRequestInput(itemDeletion, request.body),
      };
      const purge = wanted.purge ?? false;
      // Galaxy ignores the history in the path. Purging cannot be undone, so it still needs the item's own history.
      const isInHistory = caller.view.get('history', caller.view.get(kindOf(typeIn(request)), id)?.history ?? '');
      const within = purge || !isInHistory ? history.id : undefined;
      if (typeIn(request) === 'dataset') {
        datasets.get(caller.view, id, within);
        const facts = await datasets.delete(caller.account, id, { purge, stopsJob: wanted.stop_job });
        return serializeDatasetDetails(facts, deps.datatypes, caller.account);
      }
      await collections.read(caller.view, id, within);
      const facts = await collections.delete(caller.account, id, {
        purge,
        recursive: wanted.recursive ?? false,
        stopsJob: wanted.stop_job,
        // As in Galaxy, deleting only the collection leaves its hidden datasets, which can still be read by their ids.
        keepsElements: !(wanted.stop_job ?? (purge || wanted.recursive)),
      });
      return serializeCollectionLazily(collections, caller.view, facts);
    });
  }

  app.put('/api/histories/:history/contents/:id/validate', async (request) => {
    const caller = requireUserOrAnonymousAccount(request);
    const { id: history } = await histories.changeable(caller, entityIdParam(request.params, 'history'));
    const { id } = datasets.get(caller.view, entityIdParam(request.params), history);
    await datasets.detectMetadata(caller.account, id, { validates: true });
    return {};
  });

  app.get('/api/histories/:history/contents/:id/provenance', reads(), async (request) => {
    const { view, id } = await openItem(request, 'dataset');
    const { follow } = parseRequestInput(z.object({ follow: booleanParam.optional() }), request.query);
    const dataset = datasets.get(view, id).record;
    await histories.readable(request.caller, dataset.history);
    return serializeDatasetProvenance(
      await histories.items.provenanceFor(request.caller, view, dataset),
      id,
      follow ?? false,
      request.caller.markIncomplete,
    );
  });

  app.get('/api/histories/:history/contents/:id/extra_files', reads(), async (request) => {
    const { view, id } = await openItem(request, 'dataset');
    return listDatasetExtraFiles(datasets.get(view, id));
  });
};

const ITEM_PATHS: readonly [string, ContentType | undefined][] = [
  ['', undefined],
  ['/datasets', 'dataset'],
  ['/dataset_collections', 'dataset_collection'],
];

export function serializeHistoryItem(
  deps: Pick<ApiDeps, 'collections' | 'datatypes'>,
  view: HistoryWithOwner['view'],
  item: ComputedHistoryItemState,
  wanted: ResponseFieldSelection,
  full: boolean,
) {
  const detailed = () =>
    item.kind === 'dataset'
      ? serializeDatasetDetails(item, deps.datatypes, view.account)
      : serializeCollectionLazily(deps.collections, view, item);
  if (full && wanted.keys === undefined && wanted.view === undefined) return detailed();
  return selectHistoryItemFields(item, detailed, wanted, 'summary');
}

/**
 * Whether to list an item in detail without being asked. The web client (`v=dev`) shares one object between an
 * item's list and detail views, and a summary erases the details. On page load it requests details of recent changes
 * and then a summary list, so recently changed items must be detailed in both responses.
 */
function needsDetailsForClient(item: ComputedHistoryItemState, changedSince: number): boolean {
  return item.updatedAt >= changedSince && datasetCount(item) <= RECENT_ELEMENTS_MAX;
}

/** Largest recently changed collection to list in detail. Details include all elements, which the client can page. */
const RECENT_ELEMENTS_MAX = 100;

function datasetCount(item: ComputedHistoryItemState): number {
  return item.kind === 'dataset' ? 1 : Object.values(item.states).reduce((sum, count) => sum + count, 0);
}

function coreQuery(query: z.output<typeof listQuery>, only: ContentType | undefined): HistoryContentsQuery {
  const { q, qv, order, limit, offset, ids, deleted, visible } = query;
  const named = [query.types ?? query.type ?? []].flat().flatMap((value) => value.split(','));
  const types = only
    ? [only]
    : named.length > 0
      ? named.map((type) => parseRequestInput(contentType, type))
      : undefined;
  return {
    ...(q ? { q } : {}),
    ...(qv ? { qv } : {}),
    ...(order ? { order } : {}),
    ...(limit === undefined ? {} : { limit }),
    ...(offset === undefined ? {} : { offset }),
    ...(ids ? { ids } : {}),
    ...(types ? { types } : {}),
    ...(deleted === undefined ? {} : { deleted }),
    ...(visible === undefined ? {} : { visible }),
  };
}

function kindOf(type: ContentType): HistoryItemRef['kind'] {
  return type === 'dataset' ? 'dataset' : 'collection';
}

function bulkOperation({ operation, params }: z.output<typeof bulkBody>): HistoryItemBulkOperation {
  const missing = (parameter: string) =>
    apiErrors('bad-parameter', { parameter, reason: `is required for the ${operation} operation` });
  switch (operation) {
    case 'change_datatype':
      if (!params?.datatype) throw missing('params.datatype');
      return { operation, datatype: params.datatype };
    case 'change_dbkey':
      if (!params?.dbkey) throw missing('params.dbkey');
      return { operation, dbkey: params.dbkey };
    case 'add_tags':
    case 'remove_tags':
      if (!params?.tags) throw missing('params.tags');
      return { operation, tags: params.tags };
    default:
      return { operation };
  }
}
