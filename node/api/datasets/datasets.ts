/**
 * This folder has the routes for datasets, collections, datatypes and genomes.
 *
 * Routes for listing, reading, updating and deleting datasets: /api/datasets.
 */

import type { FastifyRequest } from 'fastify';
import { z } from 'zod';
import { GALAXY_HASH_ALGORITHM_NAMES } from '../../../protocol/account/entries.js';
import { computeMetadataAttributeChange, getEditableAttributes } from '../../data/datasets/attributes.js';
import type { ChecksumAlgorithm } from '../../data/datasets/checksums.js';
import { type HistoryContentsQuery, listSearchedHistories } from '../../data/datasets/contents.js';
import type { DatasetChange } from '../../data/datasets/datasets.js';
import { findDatasetsInUse } from '../../data/datasets/in-use.js';
import { type ComputedDatasetState, getShownState } from '../../data/datasets/item-info.js';
import { withLargeMetadata } from '../../data/datasets/large-metadata.js';
import { DatasetRowReader } from '../../data/datasets/row-reader.js';
import { getBaseExtension } from '../../formats/datatypes/datatypes.js';
import { isBamDatatype } from '../../formats/datatypes/preview-kind.js';
import { readBamPreview } from '../../formats/datatypes/text-preview.js';
import { unescapeActiveMarkup } from '../../formats/markup/inert-text.js';
import type { ApiDeps, ApiRouteRegistrar } from '../http/context.js';
import { apiErrors } from '../http/errors.js';
import { LazyJsonList } from '../http/long-json.js';
import { fieldSelectionParams, listFilterQuerySchemas, pagingQuerySchemas } from '../http/queries.js';
import { getCallerFairShare } from '../http/request-share.js';
import { requireUserOrAnonymousAccount } from '../http/required-caller.js';
import { reads } from '../http/route-rules.js';
import { normalizedTagListSchema } from '../http/tag-texts.js';
import { sendTextAsQuotedJson } from '../http/text.js';
import { booleanParam, entityId, entityIdParam, parseRequestInput } from '../http/validation.js';
import { isWebClient } from '../http/web-client.js';
import { getDatatypeClassName } from '../libraries/library-datasets.js';
import { serializeDatasetDetails, serializeRestrictedDataset } from '../serializers/dataset.js';
import {
  getDatasetCopyChain,
  listDatasetExtraFiles,
  serializeDatasetHashes,
  serializeDatasetStorageDetails,
} from '../serializers/dataset-details.js';
import { serializeItemForCaller } from '../serializers/item-for-caller.js';
import { buildJobParametersDisplay } from '../serializers/job.js';
import { serializeJobMetrics } from '../serializers/job-metrics.js';
import { serializeLibraryAssociation } from '../serializers/library.js';
import { serializeCollectionLazily } from '../serializers/long-collection.js';
import { listUserToolOutputLabels } from '../serializers/output-labels.js';
import { withToolReport } from '../serializers/tool-report.js';
import { readRawDatasetRows } from './raw-data.js';

const listQuery = z.object({
  ...listFilterQuerySchemas,
  ...pagingQuerySchemas,
  ...fieldSelectionParams,
  history_id: entityId.optional(),
});

const showQuery = z.object({
  ...fieldSelectionParams,
  hda_ldda: z.enum(['hda', 'ldda']).optional(),
  data_type: z.string().max(100).optional(),
});

/** Schema of a dataset update, accepting all of Galaxy's aliases for each field. */
export const datasetUpdateSchema = z.object({
  name: z.string().overwrite(unescapeActiveMarkup).min(1).max(1024).nullish(),
  annotation: z.string().overwrite(unescapeActiveMarkup).max(65_535).nullish(),
  info: z.string().overwrite(unescapeActiveMarkup).max(4096).nullish(),
  misc_info: z.string().overwrite(unescapeActiveMarkup).max(4096).nullish(),
  tags: normalizedTagListSchema.nullish(),
  deleted: booleanParam.optional(),
  purged: booleanParam.optional(),
  visible: booleanParam.optional(),
  genome_build: z.string().max(255).nullish(),
  dbkey: z.string().max(255).nullish(),
  metadata_dbkey: z.string().max(255).nullish(),
  datatype: z.string().max(255).nullish(),
  file_ext: z.string().max(255).nullish(),
  extension: z.string().max(255).nullish(),
  metadata: z.looseObject({ dbkey: z.string().max(255).nullish() }).nullish(),
});

const deletion = z.object({ purge: booleanParam.optional(), stop_job: booleanParam.optional() });
const batchDeletion = z.object({
  datasets: z.array(z.object({ id: entityId, src: z.enum(['hda', 'ldda']) })).max(1000),
  purge: booleanParam.optional(),
});

const hashRequest = z.object({
  hash_function: z
    .enum(['MD5', 'SHA-1', 'SHA-256', 'SHA-512'])
    .transform((name) =>
      (Object.keys(GALAXY_HASH_ALGORITHM_NAMES) as ChecksumAlgorithm[]).find(
        (one) => GALAXY_HASH_ALGORITHM_NAMES[one] === name,
      ),
    )
    .nullish(),
  extra_files_path: z.string().max(4096).nullish(),
});

const TEXT_BYTES_MAX = 1_000_000;
/** How long a hash request waits for the checksum. For larger files the client polls /api/tasks. */
const CHECKSUM_WAIT_MS = 2_000;

type Uses = 'histories' | 'libraries' | 'checksums' | 'jobs' | 'datasets' | 'collections' | 'datatypes' | 'toolbox';

export const datasetRoutes: ApiRouteRegistrar<Uses | 'userCopies' | 'accounts' | 'blobs' | 'options'> = (app, deps) => {
  const { histories, libraries, datasets, collections, datatypes } = deps;
  const rows = new DatasetRowReader();

  const facts = async (request: FastifyRequest) => {
    const id = entityIdParam(request.params);
    const view = datasets.held(await histories.holderOf(request.caller, id), id);
    return { view, facts: datasets.get(view, id) };
  };

  app.get('/api/datasets', reads(), async (request, reply) => {
    const caller = requireUserOrAnonymousAccount(request);
    const query = parseRequestInput(listQuery, request.query);
    const wanted: HistoryContentsQuery = {
      ...(query.q ? { q: query.q } : {}),
      ...(query.qv ? { qv: query.qv } : {}),
      limit: query.limit ?? 500,
      offset: query.offset ?? 0,
      order: query.order ?? 'create_time-dsc',
    };
    const { view, record: history } =
      query.history_id === undefined
        ? { view: caller.view, record: undefined }
        : await histories.readableOrNotFound(caller, query.history_id);
    await histories.catchUp(view, history ? [history] : listSearchedHistories(view, wanted));
    const found = await datasets.longPage(view, history?.id, wanted);
    reply.header('total_matches', found.total);
    const fields = query.keys ? { view: query.view, keys: ['id', ...query.keys] } : { view: query.view ?? 'summary' };
    return new LazyJsonList(found.items, (item) =>
      item.kind === 'dataset' && !histories.items.mayRead(caller, view, item.record)
        ? serializeRestrictedDataset(item)
        : serializeItemForCaller(deps, caller, view, item, fields),
    );
  });

  app.delete('/api/datasets', async (request) => {
    const { account } = requireUserOrAnonymousAccount(request);
    const body = parseRequestInput(batchDeletion, request.body);
    const own = body.datasets.filter(({ src }) => src === 'hda').map(({ id }) => id);
    const result = await datasets.deleteAll(account, own, { purge: body.purge ?? false });
    // Never treat a library dataset's id as a history dataset's id, even if the two are equal.
    const others = body.datasets.filter(({ src }) => src !== 'hda');
    return {
      success_count: result.successes,
      errors: [
        ...result.errors.map(({ item, message }) => ({ dataset: { id: item.id, src: 'hda' }, error_message: message })),
        ...others.map((dataset) => ({
          dataset,
          error_message: 'Library datasets cannot be deleted through this endpoint.',
        })),
      ],
    };
  });

  app.get('/api/datasets/:id', reads(), async (request, reply) => {
    const query = parseRequestInput(showQuery, request.query);
    if (query.hda_ldda === 'ldda') {
      const place = await libraries.dataset(request.caller, entityIdParam(request.params));
      const found = datasets.facts(place.view, place.dataset);
      return serializeLibraryAssociation(place, found, getDatatypeClassName(deps, found));
    }
    const { view, facts: found } = await facts(request);
    if (query.data_type === 'raw_data')
      return readRawDatasetRows(deps, rows, view, withLargeMetadata(deps.blobs, found), request);
    if (query.data_type === 'state') return sendTextAsQuotedJson(reply, dataState(getShownState(found)));
    if (query.data_type === 'in_use_state') return findDatasetsInUse(view).has(found.id);
    if (query.data_type !== undefined) {
      throw apiErrors('not-implemented', { method: 'GET', path: `datasets with data_type=${query.data_type}` });
    }
    return serializeItemForCaller(
      deps,
      request.caller,
      view,
      withToolReport(request, withLargeMetadata(deps.blobs, found)),
      query,
    );
  });

  app.put('/api/datasets/:id', async (request) => {
    const { account, view } = requireUserOrAnonymousAccount(request);
    const id = entityIdParam(request.params);
    return updateDataset(
      deps,
      account,
      id,
      parseRequestInput(datasetUpdateSchema, request.body),
      datasets.get(view, id),
    );
  });

  app.delete('/api/datasets/:id', async (request, reply) => {
    const { account } = requireUserOrAnonymousAccount(request);
    const { purge = false, stop_job: stopsJob } = {
      ...parseRequestInput(deletion, request.body),
      ...parseRequestInput(deletion, request.query),
    };
    const removed = await datasets.delete(account, entityIdParam(request.params), { purge, stopsJob });
    return reply.code(200).send(serializeDatasetDetails(removed, datatypes, account));
  });

  app.get('/api/datasets/:id/storage', reads(), async (request) => {
    const { view, facts: dataset } = await facts(request);
    // Report whether the reader has a quota, because the client's storage panel shows the reader's own.
    const hasQuota =
      request.caller.view !== undefined && deps.accounts.usage.limitOf(request.caller.view) !== undefined;
    return serializeDatasetStorageDetails(dataset, await deps.userCopies?.storage(view, dataset.record), hasQuota);
  });

  app.get('/api/datasets/:id/metrics', reads(), async (request) => {
    const { job } = (await facts(request)).facts;
    return job === undefined ? [] : serializeJobMetrics(job);
  });

  app.get('/api/datasets/:id/parameters_display', reads(), async (request) => {
    const { view, facts: found } = await facts(request);
    const visible = histories.items.visibleTo(request.caller, view);
    const job = found.job && visible.get('job', found.job.id);
    return buildJobParametersDisplay(
      visible,
      job && (await histories.items.shownJob(request.caller, view, job)),
      deps.toolbox,
      listUserToolOutputLabels(deps.toolbox, request.caller.account, view, job),
    );
  });

  app.get('/api/datasets/:id/inheritance_chain', reads(), async (request) => {
    const { view, facts: found } = await facts(request);
    return getDatasetCopyChain(histories.items.visibleTo(request.caller, view), found, request.caller.markIncomplete);
  });

  app.get('/api/datasets/:id/get_content_as_text', reads(), async (request) => {
    const { view, facts: found } = await facts(request);
    const url = `/datasets/${found.id}/display`;
    // Pages and reports embed this text.
    if (isWebClient(request) && isBamDatatype(getBaseExtension(deps.datatypes, found.extension))) {
      await getCallerFairShare(request).turn();
      const { text, cut } = await readBamPreview(await datasets.open(view, found.id));
      return { item_data: text, truncated: cut !== undefined, item_url: url };
    }
    const { text, truncated } = await datasets.text(view, found.id, TEXT_BYTES_MAX);
    return { item_data: text, truncated, item_url: url };
  });

  app.get('/api/datasets/:id/extra_files', reads(), async (request) =>
    listDatasetExtraFiles((await facts(request)).facts),
  );

  app.get('/api/datasets/:id/hash', reads(), async (request) => {
    const { facts: found } = await facts(request);
    const files = found.content?.files ?? [];
    return [
      ...files.map(({ path, blob }) => ({ hash_function: 'CID', hash_value: blob, extra_files_path: path || null })),
      ...serializeDatasetHashes(found),
    ];
  });

  app.put('/api/datasets/:id/hash', async (request) => {
    requireUserOrAnonymousAccount(request);
    const { hash_function: name, extra_files_path: path } = parseRequestInput(hashRequest, request.body);
    const { view, facts: found } = await facts(request);
    const hashOptions = { algorithm: name ?? 'md5', ...(path ? { path } : {}) };
    const task = await deps.checksums.ask(view, found, hashOptions, CHECKSUM_WAIT_MS);
    return { id: task.id, ignored: false, name: 'compute_dataset_hash', queue: '' };
  });

  // Lists the collections that contain the dataset. Galaxy's client uses this to navigate from an element.
  app.get('/api/datasets/:id/collections', reads(), async (request) => {
    const { view, facts: found } = await facts(request);
    const holding = await collections.holding(view, found.id);
    // Access to one dataset does not grant access to the other elements of its collections.
    const shown = holding.filter(({ record }) => histories.items.mayReadAround(request.caller, view, record));
    return new LazyJsonList(shown, (collection) => serializeCollectionLazily(collections, view, collection));
  });
};

/** Maps a dataset state to the data availability value that visualisations expect. */
function dataState(state: ComputedDatasetState['state']): string {
  if (state === 'ok') return 'data';
  if (state === 'error' || state === 'failed_metadata') return 'error';
  return ['empty', 'discarded'].includes(state) ? 'no data' : 'pending';
}

/** Applies an update request to a dataset. Its `metadata` is validated against the dataset's `current` state. */
export async function updateDataset(
  { datasets, datatypes }: Pick<ApiDeps, 'datasets' | 'datatypes'>,
  account: string,
  id: string,
  change: z.output<typeof datasetUpdateSchema>,
  current?: ComputedDatasetState,
) {
  const fields = toDatasetChange(change);
  if (change.metadata && current) {
    const attributes = getEditableAttributes(fields.extension ?? current.extension, datatypes);
    const { change: metadata, problem } = computeMetadataAttributeChange(current, attributes, change.metadata);
    if (problem) throw apiErrors('bad-parameter', { parameter: `metadata.${problem.name}`, reason: problem.reason });
    if (Object.keys(metadata).length > 0) fields.metadata = metadata;
  }
  const updated = change.purged
    ? await datasets.delete(account, id, { purge: true })
    : await datasets.update(account, id, fields);
  return serializeDatasetDetails(updated, datatypes, account);
}

export function toDatasetChange(change: z.output<typeof datasetUpdateSchema>): DatasetChange {
  const extension = change.datatype ?? change.file_ext ?? change.extension;
  const genomeBuild = change.genome_build ?? change.dbkey ?? change.metadata_dbkey ?? change.metadata?.dbkey;
  const info = change.info ?? change.misc_info;
  return {
    ...(change.name ? { name: change.name } : {}),
    ...(change.annotation === undefined ? {} : { annotation: change.annotation }),
    ...(change.tags ? { tags: change.tags } : {}),
    ...(change.deleted === undefined ? {} : { deleted: change.deleted }),
    ...(change.visible === undefined ? {} : { visible: change.visible }),
    ...(info == null ? {} : { info }),
    ...(genomeBuild == null ? {} : { genomeBuild }),
    ...(extension == null ? {} : { extension }),
  };
}
