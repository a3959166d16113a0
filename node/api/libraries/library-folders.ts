/** Routes for library folders and their direct contents: /api/folders. */
import type { FastifyRequest } from 'fastify';
import { z } from 'zod';
import { EventLoopYielder } from '../../../protocol/runtime/event-loop-yielder.js';
import { iterateCollectionDatasets } from '../../data/collections/traversal.js';
import { datasetErrors } from '../../data/datasets/errors.js';
import { isUploadJob } from '../../data/datasets/job-state.js';
import type { DatasetCopySource } from '../../data/libraries/dataset-copies.js';
import { listSubfolders, preloadFolderDatasets } from '../../data/libraries/folder-tree.js';
import {
  getLibraryFolderPath,
  type ItemWithPermissions,
  type LibraryFolderWithAccountView,
} from '../../data/libraries/libraries.js';
import { escapeActiveMarkup, unescapeActiveMarkup } from '../../formats/markup/inert-text.js';
import type { ApiCaller, ApiDeps, ApiRouteRegistrar } from '../http/context.js';
import { apiErrors } from '../http/errors.js';
import { requireAuthenticated, requireSignedInUser } from '../http/required-caller.js';
import { reads, withRules } from '../http/route-rules.js';
import { booleanParam, entityId, integerParam, parseRequestInput } from '../http/validation.js';
import {
  type LibraryFolderItem,
  serializeLibraryAssociation,
  serializeLibraryFileRow,
  serializeLibraryFolderDetails,
  serializeLibraryFolderRow,
  toApiLibraryFolderId,
} from '../serializers/library.js';
import { getLibraryItemRights, undeleteFlagSchema } from './libraries.js';
import { parseLibraryPermissions, serializeRoleLists, showLibraryPermissions } from './library-roles.js';

const text = z.string().overwrite(unescapeActiveMarkup).max(16_384).nullish();
const creation = z.object({ name: z.string().max(1024), description: text });
const change = z.object({ name: z.string().max(1024).nullish(), description: text });

const sortFields = ['name', 'description', 'type', 'size', 'update_time'] as const;
const contentsQuery = z.object({
  include_deleted: booleanParam.optional(),
  search_text: z.string().max(1000).optional(),
  order_by: z.enum(sortFields).optional().catch(undefined),
  sort_by: z.enum(sortFields).optional().catch(undefined),
  sort_desc: booleanParam.optional(),
  limit: integerParam({ min: 0, max: 10_000 }).optional(),
  offset: integerParam({ min: 0, max: 1_000_000 }).optional(),
});

export const historyToLibraryCopyBodySchema = z.object({
  from_hda_id: entityId.nullish(),
  from_hdca_id: entityId.nullish(),
  ldda_message: z.string().max(4096).nullish(),
});

/**
 * Parses a library folder id: 16 hex digits with an optional "F" prefix.
 * @throws `api/malformed-id`
 */
export function parseLibraryFolderId(given: unknown): string {
  if (typeof given === 'string' && /^F?[0-9a-f]{16}$/.test(given)) return given.slice(-16);
  throw apiErrors('malformed-id', { id: String(given).slice(0, 64) });
}

type Uses = 'libraries' | 'accounts' | 'datasets' | 'datatypes' | 'histories' | 'jobs' | 'clock';

const UPLOAD_WAIT_MS = 30_000;

export const libraryFolderRoutes: ApiRouteRegistrar<Uses> = (parent, deps) => {
  const app = withRules(parent, { administration: true });
  const { libraries, accounts, datasets } = deps;

  const one = (request: FastifyRequest) =>
    libraries.folder(request.caller, parseLibraryFolderId((request.params as Record<string, unknown>).id));

  const details = async (caller: ApiCaller, owned: LibraryFolderWithAccountView) => {
    const view = libraries.viewFor(caller, owned.view);
    await preloadFolderDatasets(view, owned.folder.id);
    return getLibraryFolderDetails(owned, view);
  };

  app.get('/api/folders/:id', reads(), async (request) => details(request.caller, await one(request)));

  app.post('/api/folders/:id', async (request) => {
    const caller = requireAuthenticated(request);
    const { name, description } = parseRequestInput(creation, request.body);
    const parent = parseLibraryFolderId((request.params as Record<string, unknown>).id);
    return getLibraryFolderDetails(
      await libraries.createFolder(caller, parent, { name, description: description ?? undefined }),
    );
  });

  for (const method of ['PUT', 'PATCH'] as const) {
    app.route({
      method,
      url: '/api/folders/:id',
      handler: async (request) => {
        const caller = requireAuthenticated(request);
        const { name, description } = parseRequestInput(change, request.body);
        const update = { name: name ?? undefined, description: description ?? undefined };
        return details(caller, await libraries.updateFolder(caller, await one(request), update));
      },
    });
  }

  app.delete('/api/folders/:id', async (request) => {
    const caller = requireAuthenticated(request);
    const { undelete } = {
      ...parseRequestInput(undeleteFlagSchema, request.query),
      ...parseRequestInput(undeleteFlagSchema, request.body),
    };
    return details(caller, await libraries.updateFolder(caller, await one(request), { deleted: !undelete }));
  });

  const permissions = ({ folder }: LibraryFolderWithAccountView) => ({
    modify_folder_role_list: folder.modify,
    manage_folder_role_list: folder.manage,
    add_library_item_role_list: folder.add,
  });

  app.get('/api/folders/:id/permissions', reads(), async (request) => {
    const caller = requireAuthenticated(request);
    const owned = await one(request);
    libraries.require(caller, owned.view, owned.folder, 'manage', 'see the permissions');
    return showLibraryPermissions(accounts, request, owned.view, permissions(owned));
  });

  app.post('/api/folders/:id/permissions', async (request) => {
    const caller = requireAuthenticated(request);
    const owned = await one(request);
    const { action, add, modify, manage } = parseLibraryPermissions(
      accounts,
      owned.view,
      caller,
      request.query,
      request.body,
      permissions(owned),
    );
    if (action === 'make_private' || action === 'remove_restrictions') {
      throw apiErrors('bad-parameter', {
        parameter: 'A folder',
        reason: 'has no access roles: change those of its library or its datasets',
      });
    }
    const changed = await libraries.updateFolder(caller, owned, { add, modify, manage });
    return serializeRoleLists(accounts, caller, changed.view, permissions(changed));
  });

  app.get('/api/folders/:id/contents', reads(), async (request) => {
    const { caller } = request;
    const owned = await one(request);
    const query = parseRequestInput(contentsQuery, request.query);
    const { view, library, folder } = owned;
    const can = getLibraryItemRights(libraries, caller, owned, folder);
    const isShown = (item: ItemWithPermissions & { deleted?: boolean | undefined }) =>
      !item.deleted || (query.include_deleted && (can.modify || libraries.may(caller, view, item, 'modify')));
    const words = query.search_text?.toLowerCase() ?? '';
    const fits = (...texts: (string | undefined)[]) => texts.some((one) => one?.toLowerCase().includes(words));
    const shown = libraries.viewFor(caller, view);
    const slices = new EventLoopYielder('listing a library folder');
    const [folders, files]: [LibraryFolderItem[], LibraryFolderItem[]] = [[], []];
    await slices.each(listSubfolders(view, folder.id), (one) => {
      if (!isShown(one) || !fits(one.name, one.description)) return;
      const rights = getLibraryItemRights(libraries, caller, owned, one);
      folders.push(serializeLibraryFolderRow({ ...owned, folder: one }, rights));
    });
    await slices.each(view.itemIds(folder.id, 'dataset'), (id) => {
      const one = shown.get('dataset', id);
      if (!one || !isShown(one) || !fits(one.name, one.message, one.info)) return;
      if (!libraries.mayRead(caller, view, one)) return;
      const rights = getLibraryItemRights(libraries, caller, owned, one);
      files.push(serializeLibraryFileRow(datasets.facts(shown, one), caller.account, rights));
    });
    const by = compare(query.order_by ?? query.sort_by ?? 'name', query.sort_desc ?? false);
    const all = [...(await slices.sorted(folders, by)), ...(await slices.sorted(files, by))];
    const from = query.offset ?? 0;
    return {
      metadata: {
        parent_library_id: library.id,
        folder_name: folder.name,
        folder_description: escapeActiveMarkup(folder.description ?? ''),
        full_path: getLibraryFolderPath(view, folder).map(({ id, name }) => [toApiLibraryFolderId(id), name]),
        total_rows: all.length,
        can_add_library_item: can.add,
        can_modify_folder: can.modify,
      },
      folder_contents: all.slice(from, query.limit ? from + query.limit : undefined),
    };
  });

  app.post('/api/folders/:id/contents', async (request) => {
    const caller = requireSignedInUser(request);
    const folder = parseLibraryFolderId((request.params as Record<string, unknown>).id);
    const copied = await copyIntoLibrary(
      deps,
      caller,
      folder,
      parseRequestInput(historyToLibraryCopyBodySchema, request.body),
    );
    if (copied === undefined) {
      throw apiErrors('missing-parameter', {
        parameter: 'from_hda_id',
        advice: 'Send it, or from_hdca_id for a collection.',
      });
    }
    return copied;
  });
};

/** Copies a history dataset or collection into a library folder. Returns undefined if the request names neither. */
export async function copyIntoLibrary(
  {
    libraries,
    histories,
    datasets,
    datatypes,
    jobs,
    clock,
  }: Pick<ApiDeps, 'libraries' | 'histories' | 'datasets' | 'datatypes'> & Partial<Pick<ApiDeps, 'jobs' | 'clock'>>,
  caller: ApiCaller,
  folder: string,
  {
    from_hda_id: dataset,
    from_hdca_id: collection,
    ldda_message: message,
  }: z.output<typeof historyToLibraryCopyBodySchema>,
) {
  if (!dataset && !collection) return undefined;
  const place = await libraries.target(caller, folder);
  const sources: DatasetCopySource[] = [];
  const uploaded = (view: DatasetCopySource['view'], job: string | undefined) =>
    jobs && clock && waitForUpload({ jobs, clock }, view, job);
  if (dataset) {
    const view = datasets.held(await histories.holderOf(caller, dataset), dataset);
    // A library copy of an unfinished dataset receives the job's output only if both are in the same account log.
    // Otherwise, wait for the dataset's upload to finish before copying.
    const followsJob =
      view.account === place.view.account && view.account === libraries.writer.logFor(place.view, place.adder);
    if (!followsJob) await uploaded(view, view.get('dataset', dataset)?.job);
    sources.push({
      view,
      record: datasets.get(view, dataset).record,
      mayRead: histories.items.readableBy(caller, view),
    });
  } else if (collection) {
    if (caller.view) await uploaded(caller.view, caller.view.get('collection', collection)?.job);
    const record = caller.view?.get('collection', collection);
    if (caller.view === undefined || record === undefined) throw datasetErrors('not-found', { id: collection });
    for (const one of iterateCollectionDatasets(caller.view, record))
      sources.push({ view: caller.view, record: one, mayRead: () => true });
  }
  const records = await libraries.addCopies(place, sources, message ?? '');
  const copies: ReturnType<typeof serializeLibraryAssociation>[] = [];
  await new EventLoopYielder('showing library copies').each(records, (record) => {
    // The copy of a deferred dataset has its complete URL, which only the original's owner may see.
    const view = sources[0]?.view.unfiltered ? libraries.viewFor(caller, place.view) : place.view;
    const facts = datasets.facts(view, view.get('dataset', record.id) ?? record);
    const className = datatypes.get(facts.extension)?.className ?? 'galaxy.datatypes.data.Data';
    copies.push(serializeLibraryAssociation({ ...place, dataset: record }, facts, className));
  });
  return dataset ? copies[0] : copies;
}

/** Resolves when the upload has ended, or after `UPLOAD_WAIT_MS`. Other jobs are not waited for. */
async function waitForUpload(
  { jobs, clock }: Pick<ApiDeps, 'jobs' | 'clock'>,
  view: DatasetCopySource['view'],
  id = '',
): Promise<void> {
  const job = view.get('job', id);
  if (job === undefined || job.outcome || !isUploadJob(job)) return;
  await new Promise<void>((resolve) => {
    const end = () => {
      stopListening();
      cancelTimer();
      resolve();
    };
    const stopListening = jobs.onChange(() => view.get('job', id)?.outcome && end());
    const cancelTimer = clock.after(UPLOAD_WAIT_MS, end);
  });
}

/** Serialises a folder. `view` is the reader's, so that the count omits deleted and restricted items. */
export function getLibraryFolderDetails(owned: LibraryFolderWithAccountView, view = owned.view) {
  const { folder } = owned;
  const inner = listSubfolders(owned.view, folder.id);
  const folders = view.unfiltered ? inner.filter(({ deleted }) => !deleted) : inner;
  return serializeLibraryFolderDetails(owned, folders.length + view.items(folder.id).datasets.length);
}

function compare(field: (typeof sortFields)[number], isDescending: boolean) {
  const sortedBy = (item: LibraryFolderItem): string | number => {
    if (field === 'size') return item.type === 'file' ? item.raw_size : 0;
    if (field === 'type') return item.type === 'file' ? item.file_ext : '';
    if (field === 'description') return (item.type === 'file' ? item.message : item.description) ?? '';
    return item[field];
  };
  return (one: LibraryFolderItem, other: LibraryFolderItem): number => {
    const [a, b] = [sortedBy(one), sortedBy(other)];
    const order = typeof a === 'number' ? a - Number(b) : a.localeCompare(String(b));
    return (isDescending ? -order : order) || one.name.localeCompare(other.name);
  };
}
