/**
 * Route that downloads one library dataset, or several datasets and folders as a zip: /api/libraries/datasets/download.
 */
import { Readable } from 'node:stream';
import type { FastifyReply, FastifyRequest } from 'fastify';
import { z } from 'zod';
import type { AccountView, DatasetRecord } from '../../../protocol/account/records.js';
import {
  type DatasetWithArchivePath,
  hasReadableContent,
  sanitizePathSegment,
  UniquePathAllocator,
} from '../../data/datasets/archive-paths.js';
import { createDisconnectSignal, formatContentDisposition } from '../datasets/display.js';
import { sendZip } from '../histories/archives.js';
import type { ApiRouteRegistrar } from '../http/context.js';
import { apiErrors } from '../http/errors.js';
import { reads } from '../http/route-rules.js';
import { entityId, parseRequestInput, stringListParam } from '../http/validation.js';
import { parseLibraryFolderId } from './library-folders.js';

const DATASETS_MAX = 100_000;

const ids = stringListParam
  .transform((all) => all.flatMap((text) => text.split(',')).filter((id) => id !== ''))
  .pipe(z.array(z.string().max(64)).max(1000));
const query = z.object({
  ld_ids: ids.optional(),
  'ld_ids[]': ids.optional(),
  /** Alias of `ld_ids[]`, because BioBlend URL-encodes the brackets twice. */
  'ld_ids%5B%5D': ids.optional(),
  folder_ids: ids.optional(),
  'folder_ids[]': ids.optional(),
});
const format = z.object({ format: z.enum(['zip', 'uncompressed']) });

export const libraryDownloadRoutes: ApiRouteRegistrar<'libraries' | 'datasets'> = (app, deps) => {
  const { libraries, datasets } = deps;

  const handler = async (request: FastifyRequest, reply: FastifyReply) => {
    const { caller } = request;
    const params = parseRequestInput(format, request.params);
    const selection = parseRequestInput(query, { ...(request.query as object), ...(request.body as object) });
    const found: { view: AccountView; dataset: DatasetRecord; folders: string[] }[] = [];
    for (const id of selection.ld_ids ?? selection['ld_ids[]'] ?? selection['ld_ids%5B%5D'] ?? []) {
      const { view, dataset } = await libraries.dataset(caller, parseRequestInput(entityId, id));
      found.push({ view, dataset, folders: [] });
    }
    for (const id of new Set(
      (selection.folder_ids ?? selection['folder_ids[]'] ?? []).map((id) => parseLibraryFolderId(id)),
    )) {
      const place = await libraries.folder(caller, id);
      const view = libraries.viewFor(caller, place.view);
      for (const one of await libraries.listReadable(caller, place, DATASETS_MAX)) found.push({ view, ...one });
      if (found.length > DATASETS_MAX) break;
    }
    const isCut = found.splice(DATASETS_MAX).length > 0;
    if (isCut) caller.markIncomplete?.('limit');
    const [first] = found;
    if (first === undefined)
      throw apiErrors('bad-parameter', { parameter: 'ld_ids', reason: 'must name at least one dataset' });
    if (params.format === 'uncompressed') {
      if (found.length > 1) {
        throw apiErrors('bad-parameter', { parameter: 'format', reason: 'must be zip for several datasets' });
      }
      const open = await datasets.open(first.view, first.dataset.id, { signal: createDisconnectSignal(reply) });
      reply.type('application/octet-stream').header('content-length', open.size);
      reply
        .header('content-disposition', formatContentDisposition(first.dataset.name))
        .header('x-content-type-options', 'nosniff');
      return reply.send(Readable.from(open.stream(), { objectMode: false }));
    }
    // A dataset that is only named must not take the path of one that has a file.
    const [paths, omittedPaths] = [new UniquePathAllocator(), new UniquePathAllocator()];
    const files = found.map(({ view, dataset, folders }): DatasetWithArchivePath & { view: AccountView } => {
      const facts = datasets.facts(view, dataset);
      const above = folders.map((name) => `${sanitizePathSegment(name)}/`).join('');
      const ending = `.${sanitizePathSegment(facts.extension)}`;
      const name = sanitizePathSegment(dataset.name);
      const allocator = hasReadableContent(facts) ? paths : omittedPaths;
      return { view, id: dataset.id, path: allocator.free(above, name, name.endsWith(ending) ? '' : ending) };
    });
    // A browser does not show the header, but it shows the name.
    const remarks = isCut ? [`All datasets after the first ${DATASETS_MAX}: download fewer folders at a time`] : [];
    return sendZip(deps, reply, first.view, files, isCut ? 'library-incomplete' : 'library', remarks);
  };
  app.route({
    method: ['GET', 'POST'],
    url: '/api/libraries/datasets/download/:format',
    ...reads({ administration: true, ids: { format: null } }),
    handler,
  });
};
