/** Histories as files that any Galaxy opens, and the address where every prepared archive is fetched. */

import type { FastifyReply, FastifyRequest } from 'fastify';
import { z } from 'zod';
import type { AccountView } from '../../../protocol/account/records.js';
import { Slices } from '../../../protocol/runtime/slices.js';
import { historyErrors } from '../../data/histories/errors.js';
import { historyMemberSteps } from '../../data/model-store/export.js';
import { exportName, type Wanted, wantedBy } from '../../data/model-store/exports.js';
import { requireHistory } from '../http/auth.js';
import type { ApiDeps, Routes } from '../http/context.js';
import { entityIdParam, flag, parse } from '../http/validation.js';
import { type InvocationArchiveUses, sendInvocation } from '../workflows/invocation-archives.js';
import { sendCollection } from './archives.js';
import { sendItem } from './content-stores.js';
import { archiveAsked, prepared, refuseWriting, reserveExport, sendArchive } from './store-download.js';

const exportBody = z.object({
  gzip: flag.nullish(),
  include_hidden: flag.nullish(),
  include_deleted: flag.nullish(),
  force: flag.nullish(),
});

const requestId = z.object({ id: z.string().min(1).max(64) });
const exportParams = z.object({ export: z.string().min(1).max(64) });

export const historyArchiveRoutes: Routes<InvocationArchiveUses> = (app, deps) => {
  const { histories } = deps;

  app.post('/api/histories/:id/prepare_store_download', async (request) => {
    const { view } = requireHistory(request);
    const { id } = histories.own(view, entityIdParam(request.params));
    return prepared(exportName({ of: 'history', history: id, ...archiveAsked(request.body) }));
  });

  app.post('/api/histories/:id/write_store', async (request) => {
    histories.own(requireHistory(request).view, entityIdParam(request.params));
    return refuseWriting(request.body);
  });

  app.post('/api/dataset_collections/:id/prepare_download', async (request) => {
    const { view } = requireHistory(request);
    const { id } = deps.collections.record(view, entityIdParam(request.params));
    return prepared(exportName({ of: 'collection', collection: id }));
  });

  app.get('/api/short_term_storage/:id/ready', async (request) => {
    const { view } = requireHistory(request);
    const wanted = wantedBy(parse(requestId, request.params).id);
    if (wanted.of === 'history') histories.own(view, wanted.history);
    else if (wanted.of === 'invocation') deps.invocations.get(view, wanted.invocation);
    else if (wanted.of === 'collection') deps.collections.record(view, wanted.collection);
    else if (wanted.kind === 'collection') deps.collections.record(view, wanted.id);
    else deps.datasets.get(view, wanted.id);
    return true;
  });

  app.get('/api/short_term_storage/:id', async (request, reply) => {
    const { view } = requireHistory(request);
    return send(deps, request, reply, view, wantedBy(parse(requestId, request.params).id));
  });

  // The older way: asked for again until it says where the file is, which it does at once.
  app.put('/api/histories/:id/exports', async (request) => {
    const { view } = requireHistory(request);
    const { id } = histories.own(view, entityIdParam(request.params));
    const body = parse(exportBody, { ...(request.query as object), ...((request.body as object | null) ?? {}) });
    return exportOf(id, body);
  });

  // Each is made for who asks, when it is fetched: so the usual one is always ready, and the client's page offers it.
  app.get('/api/histories/:id/exports', async (request) => {
    const { id } = histories.own(requireHistory(request).view, entityIdParam(request.params));
    return [exportOf(id, {})];
  });

  app.get('/api/histories/:id/exports/:export', async (request, reply) => {
    const { view } = requireHistory(request);
    const { id } = histories.own(view, entityIdParam(request.params));
    const { export: name } = parse(exportParams, request.params);
    const wanted = wantedBy(name);
    if (wanted.of !== 'history' || wanted.history !== id) throw historyErrors('no-export', { id: name });
    return send(deps, request, reply, view, wanted);
  });
};

function exportOf(history: string, asked: z.output<typeof exportBody>): object {
  const made = exportName({
    of: 'history',
    history,
    format: (asked.gzip ?? true) ? 'tar.gz' : 'tar',
    includeFiles: true,
    includeDeleted: asked.include_deleted ?? false,
    includeHidden: asked.include_hidden ?? false,
  });
  const url = `/api/histories/${history}/exports/${made}`;
  return {
    id: made,
    job_id: null,
    ready: true,
    preparing: false,
    up_to_date: true,
    download_url: url,
    external_download_latest_url: url,
    external_download_permanent_url: url,
  };
}

async function send(
  deps: Pick<ApiDeps, InvocationArchiveUses>,
  request: FastifyRequest,
  reply: FastifyReply,
  view: AccountView,
  wanted: Wanted,
): Promise<unknown> {
  const { histories, datasets } = deps;
  if (wanted.of === 'collection') return sendCollection(deps, request, reply, view, wanted.collection);
  if (wanted.of === 'invocation') return sendInvocation(deps, reply, view, wanted);
  if (wanted.of === 'item') return sendItem(deps, reply, view, wanted);
  const history = histories.own(view, wanted.history);
  await reserveExport(reply, view, history.id);
  const items = (await datasets.allItems(view, history.id)).sort((a, b) => a.hid - b.hid);
  const members = await new Slices('exporting a history').run(
    historyMemberSteps(view, history, items, (id) => datasets.get(view, id), wanted),
  );
  const { name, annotation } = history;
  const description = annotation || `The Galaxy history "${name}" with its datasets`;
  return sendArchive(deps, reply, view, { name, description, format: wanted.format, members });
}
