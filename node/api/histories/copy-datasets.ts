/** The route that copies items between histories. */
import { z } from 'zod';
import type { HistoryRecord } from '../../../protocol/account/records.js';
import type { HistoryItemRef } from '../../data/datasets/bulk.js';
import type { ApiDeps, ApiRouteRegistrar } from '../http/context.js';
import { apiErrors } from '../http/errors.js';
import { requireSignedInUser } from '../http/required-caller.js';
import { entityId, entityIdParam, parseRequestInput } from '../http/validation.js';

type Uses = 'histories' | 'datasets' | 'collections';
type Caller = ReturnType<typeof requireSignedInUser>;

const ITEMS_MAX = 1000;
const TARGETS_MAX = 100;

const copyBody = z.object({
  source_content: z
    .array(z.object({ id: entityId, type: z.enum(['dataset', 'hda', 'dataset_collection', 'hdca', 'collection']) }))
    .max(ITEMS_MAX),
  target_history_ids: z.array(entityId).max(TARGETS_MAX).nullish(),
  target_history_name: z.string().trim().max(255).nullish(),
});

export const copyDatasetsRoutes: ApiRouteRegistrar<Uses> = (app, deps) => {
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
    }
  }
  return targets;
}
