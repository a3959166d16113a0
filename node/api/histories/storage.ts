/** Routes for the storage dashboard (/api/storage), where users purge deleted and archived items to free space. */

import type { components } from '@galaxyproject/galaxy-api-client';
import { z } from 'zod';
import type { ImportedIdKind } from '../../../protocol/account/imported-ids.js';
import { loadRecordGroup, type RecordGrouping } from '../../../protocol/account/record-groups.js';
import { type AccountView, getLastChangeTime, listUnpurged } from '../../../protocol/account/records.js';
import { describeError, isDomainError } from '../../../protocol/runtime/errors.js';
import { EventLoopYielder } from '../../../protocol/runtime/event-loop-yielder.js';
import { BULK_CHANGE_HISTORY_ITEMS_MAX } from '../../data/bulk/plan.js';
import type { ApiDeps, ApiRouteRegistrar } from '../http/context.js';
import { requireSignedInUser } from '../http/required-caller.js';
import { reads, rules, withRules } from '../http/route-rules.js';
import { entityId, integerParam, parseRequestInput } from '../http/validation.js';
import { formatGalaxyTime } from '../serializers/time.js';

type Item = components['schemas']['StoredItem'];
type Uses = 'histories' | 'datasets';

const listQuery = z.object({
  offset: integerParam({ min: 0, max: 10_000_000 }).optional(),
  limit: integerParam({ min: 1, max: 1000 }).optional(),
  order: z.enum(['name-asc', 'name-dsc', 'size-asc', 'size-dsc', 'update_time-asc', 'update_time-dsc']).optional(),
});
const cleanupBody = z.object({ item_ids: z.array(entityId).max(BULK_CHANGE_HISTORY_ITEMS_MAX) });

const LISTING_TASK = 'listing deleted and archived items';

export const storageDashboardRoutes: ApiRouteRegistrar<Uses> = (parent, deps) => {
  const app = withRules(parent, { historyUse: 'none' });
  const lists: [path: string, items: (view: AccountView) => Promise<Item[]>][] = [
    ['datasets/discarded', (view) => discardedDatasets(deps, view)],
    ['histories/discarded', (view) => storedHistories(deps, view, 'deleted')],
    ['histories/archived', (view) => storedHistories(deps, view, 'archived')],
  ];
  for (const [path, items] of lists) {
    app.get(`/api/storage/${path}`, reads(), async (request) => {
      const { offset = 0, limit = 100, order = 'update_time-dsc' } = parseRequestInput(listQuery, request.query);
      const [field, direction] = order.split('-') as ['name' | 'size' | 'update_time', string];
      const compare = (a: Item, b: Item) => (a[field] < b[field] ? -1 : Number(a[field] > b[field]));
      const found = await new EventLoopYielder(LISTING_TASK).sorted(
        await items(requireSignedInUser(request).view),
        compare,
      );
      return (direction === 'dsc' ? found.reverse() : found).slice(offset, offset + limit);
    });
    app.get(`/api/storage/${path}/summary`, reads(), async (request) => {
      const found = await items(requireSignedInUser(request).view);
      return { total_items: found.length, total_size: found.reduce((sum, { size }) => sum + size, 0) };
    });
  }

  const cleanups: [path: string, kind: ImportedIdKind, items: (view: AccountView) => Promise<Item[]>, purge: Purge][] =
    [
      [
        '/api/storage/datasets',
        'history_dataset_association',
        (view) => discardedDatasets(deps, view),
        async (account, ids) => (await deps.datasets.deleteAll(account, ids, { purge: true })).errors,
      ],
      [
        '/api/storage/histories',
        'history',
        (view) => storedHistories(deps, view, 'deleted', 'archived'),
        (account, ids) => deps.histories.deleteAll(account, ids, { purge: true }).then(() => []),
      ],
    ];
  for (const [path, kind, items, purge] of cleanups) {
    app.delete(path, rules({ ids: { item_ids: kind } }), async (request) => {
      const { account, view } = requireSignedInUser(request);
      const wanted = new Set(parseRequestInput(cleanupBody, request.body).item_ids);
      const known = new Map((await items(view)).map((item) => [item.id, item]));
      const result = {
        total_item_count: wanted.size,
        success_item_count: 0,
        total_free_bytes: 0,
        errors: [] as CleanupError[],
      };
      const purgeable = [...wanted].filter((id) => known.has(id));
      const failures = await purgeTogether(purge, account, purgeable);
      for (const id of wanted) {
        const item = known.get(id);
        const failure = item
          ? failures.get(id)
          : 'This item cannot be purged: it has not been deleted or archived, or does not belong to you.';
        if (failure !== undefined) result.errors.push({ item_id: id, error: failure });
        else {
          result.success_item_count += 1;
          result.total_free_bytes += item?.size ?? 0;
        }
      }
      return result;
    });
  }
};

type Purge = (account: string, ids: readonly string[]) => Promise<{ item: { id: string }; message: string }[]>;
type CleanupError = components['schemas']['StorageItemCleanupError'];

/** Returns why items failed, by id. It makes one change, because each one searches the account for conversions. */
async function purgeTogether(purge: Purge, account: string, ids: readonly string[]): Promise<Map<string, string>> {
  try {
    return new Map((await purge(account, ids)).map(({ item, message }) => [item.id, message]));
  } catch (error) {
    if (!isDomainError(error)) throw error;
    return new Map(ids.map((id) => [id, describeError(error)]));
  }
}

const DISCARDED: RecordGrouping<'dataset'> = {
  kind: 'dataset',
  keyOf: ({ deleted, purged }) => (deleted && !purged ? '' : undefined),
  keyOfEntry: ({ purged, traits }) => {
    if (purged || traits?.purged || traits?.deleted === false) return undefined;
    return traits === undefined ? null : '';
  },
};

async function discardedDatasets({ datasets }: Pick<ApiDeps, Uses>, view: AccountView): Promise<Item[]> {
  const items: Item[] = [];
  const slices = new EventLoopYielder(LISTING_TASK);
  await slices.each(await loadRecordGroup(view, DISCARDED, '', slices), (record) => {
    const { size } = datasets.facts(view, record);
    items.push({
      id: record.id,
      name: record.name,
      type: 'dataset',
      size,
      update_time: formatGalaxyTime(getLastChangeTime(record)),
    });
  });
  return items;
}

async function storedHistories(
  { histories }: Pick<ApiDeps, Uses>,
  view: AccountView,
  ...flags: ('deleted' | 'archived')[]
): Promise<Item[]> {
  const records = [...listUnpurged(view, 'history')].filter((record) => flags.some((mark) => record[mark]));
  await histories.catchUp(view, records);
  return records.map((record) => ({
    id: record.id,
    name: record.name,
    type: 'history',
    size: histories.stats(view, record).size,
    update_time: formatGalaxyTime(getLastChangeTime(record)),
  }));
}
