/** Routes for the storage dashboard (/api/storage), where users see what takes space and purge items to free it. */

import type { components } from '@galaxyproject/galaxy-api-client';
import type { FastifyRequest } from 'fastify';
import { z } from 'zod';
import type { ImportedIdKind } from '../../../protocol/account/imported-ids.js';
import type { AccountView } from '../../../protocol/account/records.js';
import { EventLoopYielder } from '../../../protocol/runtime/event-loop-yielder.js';
import { BULK_CHANGE_HISTORY_ITEMS_MAX } from '../../data/bulk/plan.js';
import { measureChoices } from '../../data/storage/freed-bytes.js';
import { divideUsage, getTotalUsage } from '../../data/storage/usage-shares.js';
import { invocationErrors } from '../../workflows/invocations/errors.js';
import type { IntermediatesObstacle, StorageOffer, StorageOffers } from '../../workflows/storage/offers.js';
import type { StoragePurge } from '../../workflows/storage/storage-cleaner.js';
import type { ApiRouteRegistrar } from '../http/context.js';
import { requireSignedInUser } from '../http/required-caller.js';
import { reads, rules, withRules } from '../http/route-rules.js';
import { entityId, entityIdParam, integerParam, parseRequestInput } from '../http/validation.js';
import { formatGalaxyTime } from '../serializers/time.js';

type CleanupResult = components['schemas']['StorageItemsCleanupResult'];
type Uses = 'storageCleaner' | 'invocations';

const listQuery = z.object({
  offset: integerParam({ min: 0, max: 10_000_000 }).optional(),
  // The client's "select all" asks for the whole list.
  limit: integerParam({ min: 1, max: BULK_CHANGE_HISTORY_ITEMS_MAX }).optional(),
  order: z.enum(['name-asc', 'name-dsc', 'size-asc', 'size-dsc', 'update_time-asc', 'update_time-dsc']).optional(),
});
const cleanupBody = z.object({ item_ids: z.array(entityId).max(BULK_CHANGE_HISTORY_ITEMS_MAX) });

const LISTING_TASK = 'listing what can be freed';
const STILL_NEEDED = 'a collection, an unfinished job or run, or a page still needs';

const OBSTACLE_REASONS: Record<IntermediatesObstacle, string> = {
  subworkflow: 'it is part of another run, whose intermediates include its own',
  no_marked_outputs: 'its workflow marks no outputs, so the results cannot be told from the rest',
  history_unavailable: 'its history is deleted or archived',
  shared: 'its history is shared',
  unfinished: 'it has not finished',
  failed: 'it has not succeeded',
};

export const storageDashboardRoutes: ApiRouteRegistrar<Uses> = (parent, { storageCleaner: cleaner, invocations }) => {
  const app = withRules(parent, { historyUse: 'none' });
  const lists: [path: string, find: (offers: StorageOffers) => Promise<StorageOffer[]>][] = [
    ['datasets/discarded', (offers) => offers.ofDatasets()],
    ['histories/discarded', (offers) => offers.ofHistories('deleted')],
    ['histories/archived', (offers) => offers.ofHistories('archived')],
    ['intermediates', (offers) => offers.ofRuns()],
  ];
  for (const [path, find] of lists) {
    app.get(`/api/storage/${path}`, reads(), async (request) => {
      const query = parseRequestInput(listQuery, request.query);
      const { view } = requireSignedInUser(request);
      return serializeOffers(view, await find(cleaner.offers(view)), query);
    });
    app.get(`/api/storage/${path}/summary`, reads(), async (request) => {
      const { view } = requireSignedInUser(request);
      const offers = await find(cleaner.offers(view));
      return { total_items: offers.length, total_size: await measureTotal(view, offers) };
    });
  }

  type Purge = (view: AccountView, ids: ReadonlySet<string>) => Promise<StoragePurge>;
  const cleanups: [path: string, kind: ImportedIdKind, purge: Purge, refusal: string][] = [
    [
      'datasets',
      'history_dataset_association',
      (view, ids) => cleaner.purgeDatasets(view, ids),
      `This dataset was not purged: it is not one of your discarded datasets, its history is archived, or ${STILL_NEEDED} it.`,
    ],
    [
      'histories',
      'history',
      (view, ids) => cleaner.purgeHistories(view, ids),
      `This history was not purged: it is not one of your deleted or archived histories, or ${STILL_NEEDED} one of its datasets.`,
    ],
    [
      'intermediates',
      'workflow_invocation',
      (view, ids) => cleaner.purgeIntermediates(view, ids),
      'Nothing was purged: this is not one of your successful runs, or it has no unused intermediates left.',
    ],
  ];
  for (const [path, kind, purge, error] of cleanups) {
    app.delete(`/api/storage/${path}`, rules({ ids: { item_ids: kind } }), async (request): Promise<CleanupResult> => {
      const { view } = requireSignedInUser(request);
      const wanted = new Set(parseRequestInput(cleanupBody, request.body).item_ids);
      const { purged, freedBytes } = await purge(view, wanted);
      const refused = wanted.difference(new Set(purged.map(({ id }) => id)));
      return {
        total_item_count: wanted.size,
        success_item_count: purged.length,
        total_free_bytes: freedBytes,
        errors: Array.from(refused, (item_id) => ({ item_id, error })),
      };
    });
  }

  app.get('/api/storage/usage', reads(), async (request) => {
    const { view } = requireSignedInUser(request);
    const shares = await divideUsage(view, new EventLoopYielder(LISTING_TASK));
    return {
      total_size: getTotalUsage(view),
      histories: shares.map(({ history: { id, name, deleted = false, archived = false }, bytes, discardedBytes }) => {
        return { id, name, deleted, archived, size: bytes, discarded_size: discardedBytes };
      }),
    };
  });

  const loadOwnRun = (request: FastifyRequest) =>
    invocations.get(requireSignedInUser(request).view, entityIdParam(request.params, 'invocation'));

  app.get('/api/invocations/:invocation/intermediates', reads(), async (request) => {
    const run = loadOwnRun(request);
    const offers = cleaner.offers(run.view);
    const obstacle = (await offers.findObstacle(run)) ?? null;
    const found = obstacle ? [] : await offers.ofRuns([run.record.id]);
    return { total_items: found[0]?.datasets.length ?? 0, total_size: await measureTotal(run.view, found), obstacle };
  });

  app.delete('/api/invocations/:invocation/intermediates', async (request): Promise<CleanupResult> => {
    const run = loadOwnRun(request);
    const obstacle = await cleaner.offers(run.view).findObstacle(run);
    if (obstacle) throw invocationErrors('cannot-free', { reason: OBSTACLE_REASONS[obstacle] });
    const { purged, freedBytes } = await cleaner.purgeIntermediates(run.view, new Set([run.record.id]));
    const count = purged[0]?.datasets.length ?? 0;
    return { total_item_count: count, success_item_count: count, total_free_bytes: freedBytes, errors: [] };
  });
};

async function measureTotal(view: AccountView, offers: readonly StorageOffer[]): Promise<number> {
  return (await new EventLoopYielder(LISTING_TASK).run(measureChoices(view, offers))).bytes;
}

/** Returns a page of offers. `size` never promises too much, and the order by size includes `shared_size`. */
async function serializeOffers(
  view: AccountView,
  offers: readonly StorageOffer[],
  { offset = 0, limit = 100, order = 'update_time-dsc' }: z.output<typeof listQuery>,
) {
  const slices = new EventLoopYielder(LISTING_TASK);
  const { sizes } = await slices.run(measureChoices(view, offers));
  const sizeOf = ({ id }: StorageOffer) => sizes.get(id) ?? { bytes: 0, sharedBytes: 0 };
  const [field, direction] = order.split('-') as ['name' | 'size' | 'update_time', string];
  const keyOf = {
    name: (offer: StorageOffer) => offer.name,
    size: (offer: StorageOffer) => sizeOf(offer).bytes + sizeOf(offer).sharedBytes,
    update_time: (offer: StorageOffer) => offer.updatedAt,
  }[field];
  const sorted = await slices.sorted(offers, (a, b) => (keyOf(a) < keyOf(b) ? -1 : Number(keyOf(a) > keyOf(b))));
  const items: object[] = [];
  await slices.each((direction === 'dsc' ? sorted.reverse() : sorted).slice(offset, offset + limit), (offer) => {
    const { id, name, type, updatedAt } = offer;
    const { bytes, sharedBytes } = sizeOf(offer);
    items.push({ id, name, type, size: bytes, shared_size: sharedBytes, update_time: formatGalaxyTime(updatedAt) });
  });
  return items;
}
