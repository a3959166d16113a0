/** Routes that copy items between histories: the /dataset/copy_datasets page and its API equivalent. */
import type { FastifyReply } from 'fastify';
import { z } from 'zod';
import type { HistoryRecord } from '../../../protocol/account/records.js';
import { describeError, isDomainError } from '../../../protocol/runtime/errors.js';
import type { HistoryItemRef } from '../../data/datasets/bulk.js';
import { requireSignedInUser } from '../http/auth.js';
import type { ApiDeps, ApiRouteRegistrar } from '../http/context.js';
import { apiErrors } from '../http/errors.js';
import { createRepeatedFormFieldSchema, sendFormPage } from '../http/form-page.js';
import { reads } from '../http/route-rules.js';
import { entityId, entityIdParam, parseRequestInput } from '../http/validation.js';
import { type CopyDatasetsPageData, renderCopyDatasetsPage } from './copy-datasets-page.js';

type Uses = 'histories' | 'datasets' | 'collections';
type Caller = ReturnType<typeof requireSignedInUser>;

/** Maximum number of items that the copy page lists, newest first, and that one request may copy. */
const SHOWN_MAX = 1000;
const TARGETS_MAX = 100;

const shownQuery = z.object({ source_history: entityId.optional() });
const form = z.object({
  source_history: entityId,
  source_content_ids: createRepeatedFormFieldSchema(
    z.string().regex(/^(dataset|collection)\|[0-9a-f]{16}$/, 'must be dataset|ID or collection|ID'),
    SHOWN_MAX,
  ),
  target_history_ids: createRepeatedFormFieldSchema(entityId, TARGETS_MAX),
  new_history_name: z.string().trim().max(255).optional(),
});

const copyBody = z.object({
  source_content: z
    .array(z.object({ id: entityId, type: z.enum(['dataset', 'hda', 'dataset_collection', 'hdca', 'collection']) }))
    .max(SHOWN_MAX),
  target_history_ids: z.array(entityId).max(TARGETS_MAX).nullish(),
  target_history_name: z.string().trim().max(255).nullish(),
});

export const copyDatasetsRoutes: ApiRouteRegistrar<Uses> = (app, deps) => {
  app.get('/dataset/copy_datasets', reads(), async (request, reply) => {
    const caller = requireSignedInUser(request);
    return show(deps, caller, reply, parseRequestInput(shownQuery, request.query).source_history);
  });

  app.post('/dataset/copy_datasets', async (request, reply) => {
    const caller = requireSignedInUser(request);
    const body = parseRequestInput(form, request.body);
    return show(deps, caller, reply, body.source_history, await copyAll(deps, caller, body));
  });

  app.post('/api/histories/:id/copy_contents', async (request) => {
    const caller = requireSignedInUser(request);
    const { id: source } = await deps.histories.changeable(caller, entityIdParam(request.params));
    const body = parseRequestInput(copyBody, request.body);
    const items = body.source_content.map(({ id, type }): HistoryItemRef => {
      const kind = /collection|hdca/.test(type) ? 'collection' : 'dataset';
      return { kind, id: (kind === 'dataset' ? deps.datasets : deps.collections).get(caller.view, id, source).id };
    });
    const targets = body.target_history_ids ?? [];
    const copied = await copyItems(deps, caller, { items, targets, name: body.target_history_name });
    return { history_ids: copied.map(({ id }) => id) };
  });
};

async function copyAll(
  deps: Pick<ApiDeps, Uses>,
  caller: Caller,
  body: z.output<typeof form>,
): Promise<NonNullable<CopyDatasetsPageData['message']>> {
  const { source_content_ids: chosen, target_history_ids: targets, new_history_name: name } = body;
  if (chosen.length === 0) return { text: 'Select the datasets or collections to copy.', isError: true };
  if (targets.length === 0 && !name) return { text: 'Choose a history to copy into.', isError: true };
  const items = chosen.map((text): HistoryItemRef => {
    const [kind, id = ''] = text.split('|');
    return { kind: kind === 'dataset' ? 'dataset' : 'collection', id };
  });
  const progress = { copied: 0 };
  try {
    const histories = await copyItems(deps, caller, { items, targets, name }, progress);
    return { text: `Copied into: ${histories.map((target) => target.name).join(', ')}.`, isError: false };
  } catch (error) {
    if (!isDomainError(error)) throw error;
    return {
      text: `Copying stopped after ${progress.copied} ${progress.copied === 1 ? 'item' : 'items'}. ${describeError(error)}`,
      isError: true,
    };
  }
}

interface CopyRequest {
  items: readonly HistoryItemRef[];
  targets: readonly string[];
  /** Name of a new history to create as an additional target. */
  name?: string | null | undefined;
}

/**
 * Copies items into each target history and returns those histories.
 * @throws `api/bad-parameter` and errors from reading, creating and copying
 */
async function copyItems(
  { histories, datasets, collections }: Pick<ApiDeps, Uses>,
  { account, view }: Pick<Caller, 'account' | 'view'>,
  { items, targets: chosen, name }: CopyRequest,
  progress = { copied: 0 },
): Promise<HistoryRecord[]> {
  if (items.length === 0)
    throw apiErrors('bad-parameter', { parameter: 'The list of items to copy', reason: 'is missing' });
  if (chosen.length === 0 && !name) {
    throw apiErrors('bad-parameter', { parameter: 'The history to copy into', reason: 'is missing' });
  }
  // Check that all items exist before copying any.
  for (const { kind, id } of items) kind === 'dataset' ? datasets.get(view, id) : collections.record(view, id);
  const targets = await Promise.all(chosen.map((id) => histories.target(view, id)));
  if (name) targets.push(await histories.create(account, { name }));
  for (const { id: history } of targets) {
    for (const { kind, id } of items) {
      if (kind === 'dataset') await datasets.copy(account, view, id, history);
      else await collections.copy(account, id, { history, copyElements: true });
      progress.copied += 1;
    }
  }
  return targets;
}

async function show(
  { histories, datasets }: Pick<ApiDeps, Uses>,
  { view }: Caller,
  reply: FastifyReply,
  source: string | undefined,
  message?: CopyDatasetsPageData['message'],
): Promise<unknown> {
  const history = source === undefined ? await histories.current(view.account) : histories.own(view, source);
  const { id } = history;
  await histories.catchUp(view, [history]);
  const query = { deleted: false, visible: true, order: 'hid-dsc' };
  const { items, total } = datasets.list(view, id, { ...query, limit: SHOWN_MAX });
  const page = renderCopyDatasetsPage({
    source: id,
    histories: histories.list(view, {}).histories,
    items: items.map(({ kind, id: item, hid, record }) => ({
      value: `${kind}|${item}`,
      hid,
      name: record.name,
      isCollection: kind === 'collection',
    })),
    isCut: total > items.length,
    ...(message ? { message } : {}),
  });
  return sendFormPage(reply, page);
}
