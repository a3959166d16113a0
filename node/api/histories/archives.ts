/** Routes that download a collection or a history's contents as a zip archive. */

import { Readable } from 'node:stream';
import type { FastifyReply, FastifyRequest } from 'fastify';
import { z } from 'zod';
import type { AccountView } from '../../../protocol/account/records.js';
import { EventLoopYielder } from '../../../protocol/runtime/event-loop-yielder.js';
import { requirePopulated } from '../../data/collections/new-collection.js';
import {
  type DatasetWithArchivePath,
  getCollectionArchivePaths,
  hasReadableContent,
  iterateHistoryArchivePaths,
} from '../../data/datasets/archive-paths.js';
import type { HistoryContentsQuery } from '../../data/datasets/contents.js';
import type { ComputedHistoryItemState } from '../../data/datasets/item-info.js';
import { preloadCollectionElements } from '../../data/datasets/long-lists.js';
import { explainUnrequested, labelHistoryItem, requireNotLost, requireUnpurged } from '../../data/exports/omissions.js';
import { isCopyOpen } from '../../data/sharing/copy-control.js';
import { coalesceChunks } from '../../formats/archives/coalesce.js';
import { streamZipArchive, type ZipEntryToWrite } from '../../formats/archives/zip-writer.js';
import { getReadableCollection } from '../datasets/collections.js';
import { createDisconnectSignal, formatContentDisposition } from '../datasets/display.js';
import { listExtraZipEntries, listIndexZipEntries } from '../datasets/extra-files.js';
import type { ApiDeps, ApiRouteRegistrar } from '../http/context.js';
import { apiErrors } from '../http/errors.js';
import { listFilterQuerySchemas, pagingQuerySchemas } from '../http/queries.js';
import { reads } from '../http/route-rules.js';
import { booleanParam, entityIdParam, parseRequestInput } from '../http/validation.js';
import { buildZipNote, countWithheld, listIncomplete, type OmittedZipFile } from './zip-note.js';

type Uses = 'histories' | 'datasets' | 'collections';

const archiveQuery = z.object({
  ...listFilterQuerySchemas,
  ...pagingQuerySchemas,
  filename: z.string().max(255).optional(),
  format: z.enum(['zip', 'tgz']).optional(),
  dry_run: booleanParam.optional(),
});

export const zipDownloadRoutes: ApiRouteRegistrar<Uses> = (app, deps) => {
  const { histories, datasets } = deps;

  const download = async (request: FastifyRequest, reply: FastifyReply) => {
    const { view, facts } = await getReadableCollection(deps, request);
    return loadAndSendCollectionZip(deps, request, reply, view, facts.id);
  };

  app.get('/api/dataset_collections/:id/download', reads(), download);
  for (const path of ['dataset_collections', 'contents/dataset_collections']) {
    app.get(`/api/histories/:history/${path}/:id/download`, reads(), async (request, reply) => {
      // As in Galaxy, the collection may be in another history.
      await histories.readable(request.caller, entityIdParam(request.params, 'history'));
      return download(request, reply);
    });
  }

  for (const path of ['', '/:filename.:format']) {
    app.get(
      `/api/histories/:history/contents/archive${path}`,
      reads({ ids: { filename: null } }),
      async (request, reply) => {
        const { view, record } = await histories.readable(request.caller, entityIdParam(request.params, 'history'));
        const query = parseRequestInput(archiveQuery, { ...(request.query as object), ...namesIn(request) });
        if (query.format === 'tgz') throw apiErrors('bad-parameter', { parameter: 'format', reason: 'must be zip' });
        await histories.catchUp(view, [record]);
        const yielder = new EventLoopYielder('listing an archive');
        const items: ComputedHistoryItemState[] = [];
        const page = await datasets.longPage(view, record.id, toContentsQuery(query));
        await yielder.each(page.items, (item) => void items.push(item));
        const name = query.filename || record.name;
        const files: DatasetWithArchivePath[] = [];
        const isDryRun = query.dry_run ?? true;
        const isListed = isDryRun ? hasReadableContent : () => true;
        const paths = iterateHistoryArchivePaths(view, items, (id) => datasets.get(view, id), name, isListed);
        let listed = 0;
        await yielder.each(paths, (some) => {
          listed += some.length;
          for (const file of filterReadable(deps, request, view, some)) files.push(file);
        });
        if (isDryRun) return files.map(({ path: at }) => at);
        requireUnpurged(view, record.id);
        const remarks = [...listIncomplete(items), ...countWithheld(listed - files.length)];
        // A caller who filters has chosen the items. Any other expects the whole history.
        if (!query.q?.length && query.limit === undefined && query.offset === undefined) {
          const named = new Set([...items, ...files].map(({ id }) => id));
          const mayRead = histories.items.readableBy(request.caller, view);
          await yielder.each(await datasets.allItems(view, record.id), (item) => {
            if (!named.has(item.id) && (item.deleted || !item.visible) && mayRead(item.kind, item.id))
              remarks.push(`${labelHistoryItem(item)}: ${explainUnrequested(item)}`);
          });
        }
        return sendZip(deps, reply, view, files, name, remarks);
      },
    );
  }
};

/** Like `sendCollectionZip`, but first reads the elements in batches, so that a long list does not block the node. */
export async function loadAndSendCollectionZip(
  ...[deps, request, reply, view, id, history]: Parameters<typeof sendCollectionZip>
): Promise<unknown> {
  const record = deps.collections.record(view, id, history);
  await preloadCollectionElements(view, record, new EventLoopYielder('listing an archive'));
  return sendCollectionZip(deps, request, reply, view, id, history);
}

/**
 * Sends the readable datasets of a collection as a zip archive.
 * @throws the errors of `DatasetCollectionService.get`
 */
export function sendCollectionZip(
  deps: Pick<ApiDeps, Uses>,
  request: FastifyRequest,
  reply: FastifyReply,
  view: AccountView,
  id: string,
  history?: string,
): unknown {
  const item = deps.collections.get(view, id, history);
  // The files that a failed job did write can still be downloaded, but an empty archive would look like a result.
  if (item.population.is === 'new' || item.record.elements.length === 0) requirePopulated(view, item.record);
  const facts = (dataset: string) => deps.datasets.get(view, dataset);
  const listed = getCollectionArchivePaths(view, item, facts, undefined, '', () => true);
  const files = filterReadable(deps, request, view, listed);
  const remarks = [...listIncomplete([item]), ...countWithheld(listed.length - files.length)];
  return sendZip(deps, reply, view, files, `${item.hid} ${item.record.name}`, remarks);
}

/** Filters out datasets that the caller may not read. Access to a history does not cover its restricted datasets. */
function filterReadable(
  { histories, datasets }: Pick<ApiDeps, Uses>,
  { caller }: Pick<FastifyRequest, 'caller'>,
  view: AccountView,
  files: readonly DatasetWithArchivePath[],
): DatasetWithArchivePath[] {
  return files.filter(({ id }) => {
    const { record } = datasets.get(view, id);
    // The archive has a note in place of a closed copy.
    return !isCopyOpen(view, record) || histories.items.mayRead(caller, view, record);
  });
}

function namesIn({ params }: FastifyRequest): object {
  const { filename, format } = params as { filename?: string; format?: string };
  return { ...(filename === undefined ? {} : { filename }), ...(format === undefined ? {} : { format }) };
}

/** Builds the contents query for an archive. Deleted and hidden items are excluded unless a filter mentions them. */
function toContentsQuery({
  q = [],
  qv = [],
  order,
  limit,
  offset,
}: z.output<typeof archiveQuery>): HistoryContentsQuery {
  const hasFilter = (field: string) => q.some((name) => name === field || name.startsWith(`${field}-`));
  return {
    q,
    qv,
    ...(hasFilter('deleted') ? {} : { deleted: false }),
    ...(hasFilter('visible') ? {} : { visible: true }),
    ...(order ? { order } : {}),
    ...(limit === undefined ? {} : { limit }),
    ...(offset === undefined ? {} : { offset }),
  };
}

/**
 * Streams datasets as a zip archive, with a note that has the `remarks` and names the datasets without a file. The
 * response has no Content-Length.
 * @throws `exports/no-data`
 */
export async function sendZip(
  { datasets }: Pick<ApiDeps, 'datasets'>,
  reply: FastifyReply,
  view: AccountView,
  listed: readonly (DatasetWithArchivePath & { view?: AccountView })[],
  name: string,
  remarks: readonly string[] = [],
): Promise<unknown> {
  const omitted: OmittedZipFile[] = [];
  const all = listed.map((file) => ({ ...file, dataset: datasets.get(file.view ?? view, file.id) }));
  const gone = await datasets.findGoneIntermediates(all.map(({ dataset }) => dataset));
  const files = all.filter(({ id, path, dataset }) => {
    const isOmitted = !hasReadableContent(dataset) || gone.has(id);
    if (isOmitted) omitted.push({ path, dataset });
    else requireNotLost([dataset]);
    return !isOmitted;
  });
  const used = new Set(files.map(({ path }) => path.toLowerCase()));
  const signal = createDisconnectSignal(reply);
  const reach = datasets.fetchAhead(
    files.map((file) => ({ view: file.view ?? view, dataset: file.id })),
    signal,
  );
  const members = files.flatMap(({ id, path, view: holder = view }, index): ZipEntryToWrite[] => [
    {
      path,
      size: datasets.get(holder, id).size,
      open: async () => {
        reach(index);
        return (await datasets.open(holder, id, { signal, isInArchive: true })).stream();
      },
    },
    ...listIndexZipEntries({ datasets }, holder, id, path, signal).filter((one) => !used.has(one.path.toLowerCase())),
    ...listExtraZipEntries({ datasets }, holder, id, `${path.replace(/\.[^./]*$/, '')}/`, signal),
  ]);
  if (omitted.length + remarks.length > 0) members.push(buildZipNote(omitted, remarks, used));
  reply.type('application/zip').header('content-disposition', formatContentDisposition(`${name}.zip`));
  reply.header('x-content-type-options', 'nosniff').header('cache-control', 'private, no-cache');
  return reply.send(
    Readable.from(coalesceChunks(streamZipArchive(members)), { objectMode: false, highWaterMark: 256 * 1024 }),
  );
}
