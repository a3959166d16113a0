/** Routes for creating, reading and updating collections: /api/dataset_collections. */

import type { FastifyRequest } from 'fastify';
import { z } from 'zod';
import { sampleSheetSchema } from '../../../protocol/account/entries.js';
import type { AccountView } from '../../../protocol/account/records.js';
import { EventLoopYielder } from '../../../protocol/runtime/event-loop-yielder.js';
import type { CollectionElementInfo } from '../../data/collections/collections.js';
import {
  COLLECTION_ELEMENTS_MAX,
  COLLECTION_LEVELS_MAX,
  type NewCollectionElement,
  resolveNewElements,
} from '../../data/collections/new-collection.js';
import { validateSampleSheet } from '../../data/collections/sample-sheet.js';
import { sampleSheetColumnsSchema } from '../../data/collections/sample-sheet-columns.js';
import { iterateNestedCollections } from '../../data/collections/traversal.js';
import { datasetErrors } from '../../data/datasets/errors.js';
import type { ComputedCollectionState } from '../../data/datasets/item-info.js';
import type { LibraryFolderWithAccountView } from '../../data/libraries/libraries.js';
import { unescapeActiveMarkup } from '../../formats/markup/inert-text.js';
import type { ApiDeps, ApiRouteRegistrar } from '../http/context.js';
import { apiErrors } from '../http/errors.js';
import { LazyJsonList } from '../http/long-json.js';
import { pagingQuerySchemas } from '../http/queries.js';
import { requireUserOrAnonymousAccount } from '../http/required-caller.js';
import { reads } from '../http/route-rules.js';
import { normalizedTagListSchema } from '../http/tag-texts.js';
import { booleanParam, entityId, entityIdParam, parseRequestInput } from '../http/validation.js';
import { parseLibraryFolderId } from '../libraries/library-folders.js';
import { serializeCollectionElement } from '../serializers/collection.js';
import {
  type CollectionSerializerDepKeys,
  serializeCollectionForCaller,
  serializeItemForCaller,
} from '../serializers/item-for-caller.js';
import { serializeCollectionLazily } from '../serializers/long-collection.js';

interface ElementBody {
  name: string;
  src: 'hda' | 'hdca' | 'ldda' | 'new_collection';
  id?: string | null | undefined;
  tags?: string[] | null | undefined;
  collection_type?: string | null | undefined;
  element_identifiers?: ElementBody[] | null | undefined;
}

/**
 * Builds the schema of a collection element with at most `depth` nested levels. A recursive schema would be unbounded.
 */
function elementSchema(depth: number): z.ZodType<ElementBody> {
  return z.object({
    name: z.string().max(1024),
    src: z.enum(['hda', 'hdca', 'ldda', 'new_collection']),
    id: entityId.nullish(),
    tags: normalizedTagListSchema.nullish(),
    collection_type: z.string().max(255).nullish(),
    element_identifiers: (depth > 0
      ? z.array(elementSchema(depth - 1)).max(COLLECTION_ELEMENTS_MAX)
      : z.array(z.never()).max(0)
    ).nullish(),
  });
}

export const newCollectionSchema = z.object({
  name: z.string().max(1024).nullish(),
  collection_type: z.string().min(1).max(255),
  element_identifiers: z.array(elementSchema(COLLECTION_LEVELS_MAX - 1)).max(COLLECTION_ELEMENTS_MAX),
  history_id: entityId.optional(),
  copy_elements: booleanParam.nullish(),
  hide_source_items: booleanParam.nullish(),
  tags: normalizedTagListSchema.optional(),
  column_definitions: sampleSheetColumnsSchema.nullish(),
  rows: sampleSheetSchema.shape.rows.nullish(),
});

const creation = newCollectionSchema.extend({
  instance_type: z.enum(['history', 'library']).nullish(),
  folder_id: z.string().max(64).nullish(),
});

/** Default name for a collection created without one. */
const UNNAMED = 'Unnamed collection';

const showQuery = z.object({ view: z.enum(['collection', 'element', 'element-reference']).optional() });
const contentsQuery = z.object(pagingQuerySchemas);

type CreationUses = CollectionSerializerDepKeys | 'libraries' | 'datasets';
type Uses = CreationUses | 'toolbox' | 'blobs';

export const collectionRoutes: ApiRouteRegistrar<Uses> = (app, deps) => {
  const { collections } = deps;
  const readable = (request: FastifyRequest) => getReadableCollection(deps, request);

  app.post('/api/dataset_collections', async (request) => {
    const caller = requireUserOrAnonymousAccount(request);
    const body = parseRequestInput(creation, request.body);
    if (body.instance_type !== 'library') return createCollection(deps, caller, body);
    if (!body.folder_id) throw apiErrors('bad-parameter', { parameter: 'folder_id', reason: 'is missing' });
    const place = await deps.libraries.target(caller, parseLibraryFolderId(body.folder_id));
    return createLibraryCollection(deps, caller, place, body);
  });

  app.get('/api/dataset_collections/:id', reads(), async (request) => {
    const wanted = parseRequestInput(showQuery, request.query);
    const { view, facts } = await readable(request);
    return serializeItemForCaller(deps, request.caller, view, facts, wanted);
  });

  app.put('/api/dataset_collections/:id', async (request) =>
    updateCollection(deps, requireUserOrAnonymousAccount(request), entityIdParam(request.params), request.body),
  );

  // `:parent` is the id of a nested collection, or of the collection itself.
  app.get(
    '/api/dataset_collections/:id/contents/:parent',
    reads({ ids: { parent: 'dataset_collection' } }),
    async (request) => {
      const { limit, offset = 0 } = parseRequestInput(contentsQuery, request.query);
      const { view, facts: whole } = await readable(request);
      const outer = whole.id;
      const parent = entityIdParam(request.params, 'parent');
      const facts = parent === outer ? whole : collections.within(view, outer, parent);
      // Omit the elements of nested collections; the client requests them when the user opens one.
      const elements = collections.eachElement(view, facts, offset, limit === undefined ? undefined : offset + limit);
      return new LazyJsonList(elements, (one) => serializeCollectionElement(one, outer, facts.record.sheet));
    },
  );

  app.get('/api/dataset_collections/:id/attributes', reads(), async (request) => {
    const { id, extensions, tags, genomeBuilds } = (await readable(request)).facts;
    return {
      dbkey: genomeBuilds[0] ?? '?',
      extension: extensions[0] ?? 'auto',
      model_class: 'HistoryDatasetCollectionAssociation',
      dbkeys: genomeBuilds,
      extensions,
      tags: [...tags],
      obj_id: id,
    };
  });

  // Lists the converters that apply to every element of the collection.
  app.get('/api/dataset_collections/:id/suitable_converters', reads(), async (request) => {
    const { extensions } = await collections.read(
      requireUserOrAnonymousAccount(request).view,
      entityIdParam(request.params),
    );
    const [first = [], ...others] = extensions.map((extension) =>
      (deps.toolbox.convertersOf?.(extension) ?? []).map((one) => ({ ...one, extension })),
    );
    return first
      .filter(({ to, tool }) => others.every((list) => list.some((one) => one.to === to && one.tool === tool)))
      .map(({ to, tool, extension }) => ({
        tool_id: tool,
        name: deps.toolbox.tool(tool)?.name ?? tool,
        original_type: extension,
        target_type: to,
      }));
  });

  app.get('/api/dataset_collection_element/:id', reads(), async (request) => {
    const { view } = requireUserOrAnonymousAccount(request);
    const found = await collections.element(view, entityIdParam(request.params));
    return serializeCollectionElement(found.element, found.outer);
  });
};

const collectionChange = z.object({
  name: z.string().overwrite(unescapeActiveMarkup).min(1).max(1024).nullish(),
  tags: normalizedTagListSchema.nullish(),
  deleted: booleanParam.nullish(),
  visible: booleanParam.nullish(),
});

/**
 * Applies an update request to a collection and returns its details.
 * @throws the errors of `DatasetCollectionService.update`
 */
export async function updateCollection(
  { collections }: Pick<ApiDeps, 'collections'>,
  { account, view }: ReturnType<typeof requireUserOrAnonymousAccount>,
  id: string,
  body: unknown,
) {
  const changes = Object.entries(parseRequestInput(collectionChange, body)).filter(([, value]) => value != null);
  const facts = await collections.update(account, id, Object.fromEntries(changes));
  return serializeCollectionLazily(collections, view, facts);
}

/**
 * Loads the collection in the request path, if the caller owns it or may read its history.
 * @throws `histories/not-accessible` and the errors of `DatasetCollectionService.read`
 */
export async function getReadableCollection(
  { histories, collections }: Pick<ApiDeps, 'histories' | 'collections'>,
  request: FastifyRequest,
): Promise<{ view: AccountView; facts: ComputedCollectionState }> {
  const id = entityIdParam(request.params);
  const view =
    (await histories.items.collectionHolder(request.caller, id)) ?? requireUserOrAnonymousAccount(request).view;
  return { view, facts: await collections.read(view, id) };
}

export async function createCollection(
  deps: Pick<ApiDeps, CreationUses>,
  caller: ReturnType<typeof requireUserOrAnonymousAccount>,
  body: z.output<typeof newCollectionSchema>,
) {
  const { histories, collections } = deps;
  const history = await histories.target(caller.view, body.history_id);
  const holders = new Map<string, AccountView>();
  for (const id of collectSourceIds(body.element_identifiers, 'hdca')) {
    holders.set(id, (await histories.items.collectionHolder(caller, id)) ?? caller.view);
  }
  await collections.waitUntilPopulated(Array.from(holders, ([id, view]) => ({ id, view })));
  let count = 0;
  const elements = body.element_identifiers.map((one) =>
    expandCollectionRefs(one, (id) => {
      const view = holders.get(id) as AccountView;
      const record = collections.record(view, id);
      for (const nested of iterateNestedCollections(view, record)) count += nested.elements.length;
      if (count > COLLECTION_ELEMENTS_MAX) {
        throw datasetErrors('bad-collection', {
          reason: `it would have more than ${COLLECTION_ELEMENTS_MAX} elements`,
        });
      }
      return { type: record.collectionType, elements: collections.elements(view, { record }) };
    }),
  );
  // Galaxy accepts `list` for a list of collections. Tools need the full type to map over it.
  const inner = body.collection_type === 'list' && elements[0]?.src === 'new_collection' && elements[0].collection_type;
  const expanded = { ...body, element_identifiers: elements, ...(inner && { collection_type: `list:${inner}` }) };
  const copies = await copyOutsideDatasets(deps, caller, history.id, expanded);
  const facts = await collections.create(caller.account, {
    history: history.id,
    ...toCollectionSpec(expanded, copies),
    // Unlike Galaxy, do not copy the elements by default: BioBlend and the web client identify elements by id, and set
    // `copy_elements` explicitly.
    copyElements: body.copy_elements ?? false,
    hideSource: body.hide_source_items ?? false,
    ...(body.tags ? { tags: body.tags } : {}),
  });
  return serializeCollectionForCaller(deps, caller, caller.view, facts);
}

/**
 * Copies the elements that are in libraries or belong to other users into the history, and maps their ids to the
 * copies'. Access and the collection's structure are checked first, so that a rejected request leaves no copies.
 */
async function copyOutsideDatasets(
  { histories, libraries, datasets }: Pick<ApiDeps, CreationUses>,
  caller: ReturnType<typeof requireUserOrAnonymousAccount>,
  history: string,
  body: z.output<typeof newCollectionSchema>,
): Promise<Map<string, string>> {
  const planned = new Map<string, () => Promise<{ id: string } | undefined>>();
  for (const id of collectSourceIds(body.element_identifiers, 'ldda')) {
    const place = await libraries.dataset(caller, id);
    planned.set(id, async () => (await libraries.copyDatasets(caller, place, [place.dataset], history))[0]);
  }
  const slices = new EventLoopYielder('checking the elements of a collection');
  for (const id of collectSourceIds(body.element_identifiers, 'hda')) {
    if (slices.isDue()) await slices.pause();
    if (caller.view.get('dataset', id)) continue;
    const view = datasets.held(await histories.items.holderOf(caller, id), id);
    planned.set(id, () => datasets.copy(caller.account, view, id, history, histories.items.readableBy(caller, view)));
  }
  const copies = new Map<string, string>();
  if (planned.size > 0) resolveNewElements(caller.view, body.collection_type, toCollectionSpec(body, copies).elements);
  for (const [id, copy] of planned) copies.set(id, (await copy())?.id ?? id);
  return copies;
}

/** Creates a collection in a library folder. As in Galaxy, it appears in no listing; only the response has its id. */
export async function createLibraryCollection(
  { collections, libraries, datasets }: Pick<ApiDeps, 'collections' | 'libraries' | 'datasets'>,
  caller: ReturnType<typeof requireUserOrAnonymousAccount>,
  place: LibraryFolderWithAccountView,
  body: z.output<typeof newCollectionSchema>,
) {
  const copies = new Map<string, string>();
  const copy = async (id: string, view: AccountView) => {
    const [created] = await libraries.addCopies(place, [{ view, record: datasets.get(view, id).record }], '');
    if (created) copies.set(id, created.id);
  };
  // Expand the caller's collection ids, which would otherwise be resolved in the library owner's account.
  const inner = (id: string) => {
    const facts = collections.get(caller.view, id);
    return { type: facts.record.collectionType, elements: collections.elements(caller.view, facts) };
  };
  const elements = body.element_identifiers.map((one) => expandCollectionRefs(one, inner));
  for (const id of collectSourceIds(elements, 'hda')) await copy(id, caller.view);
  for (const id of collectSourceIds(elements, 'ldda')) {
    const { view } = await libraries.dataset(caller, id);
    if (place.view.get('dataset', id)) copies.set(id, id);
    else await copy(id, view);
  }
  const named = toCollectionSpec({ ...body, element_identifiers: elements }, copies);
  const wanted = { history: place.folder.id, ...named, copyElements: false, hideSource: false };
  const facts = await collections
    .through(libraries.writer.adding(place.view, place.adder))
    .create(place.view.account, wanted);
  const shown = libraries.viewFor(caller, place.view);
  return serializeCollectionLazily(collections, shown, collections.get(shown, facts.id));
}

function toCollectionSpec(body: z.output<typeof newCollectionSchema>, copies: ReadonlyMap<string, string>) {
  return {
    name: body.name || UNNAMED,
    type: body.collection_type,
    elements: body.element_identifiers.map((one) => newElement(one, copies)),
    sheet: validateSampleSheet(
      body.collection_type,
      { columns: body.column_definitions, rows: body.rows },
      body.element_identifiers.map(({ name }) => name),
    ),
  };
}

/** Recursively replaces references to existing collections with their elements. */
function expandCollectionRefs(
  one: ElementBody,
  inner: (id: string) => { type: string; elements: readonly CollectionElementInfo[] },
): ElementBody {
  const { name, src, id, element_identifiers: elements } = one;
  if (src === 'new_collection')
    return { ...one, element_identifiers: elements?.map((each) => expandCollectionRefs(each, inner)) };
  if (src !== 'hdca' || !id) return one;
  const nested = (type: string, list: readonly CollectionElementInfo[]): Omit<ElementBody, 'name'> => ({
    src: 'new_collection',
    collection_type: type,
    element_identifiers: list.map(({ identifier, dataset, collection, elements = [] }) => ({
      name: identifier,
      ...(dataset ? { src: 'hda', id: dataset.id } : nested(collection?.record.collectionType ?? '', elements)),
    })),
  });
  const { type, elements: within } = inner(id);
  return { name, ...nested(type, within) };
}

function collectSourceIds(elements: readonly ElementBody[], from: ElementBody['src']): string[] {
  const found = elements.flatMap(({ src, id, element_identifiers: inner }) => [
    ...(src === from && id ? [id] : []),
    ...collectSourceIds(inner ?? [], from),
  ]);
  return [...new Set(found)];
}

/**
 * Converts a request element to a `NewCollectionElement`. `copies` maps dataset ids to the ids of copies to use
 * instead.
 */
function newElement(
  { name, src, id, tags, collection_type: type, element_identifiers: inner }: ElementBody,
  copies: ReadonlyMap<string, string>,
): NewCollectionElement {
  const missing = (field: string) =>
    apiErrors('bad-parameter', { parameter: `element_identifiers ("${name}")`, reason: `is missing its ${field}` });
  switch (src) {
    case 'hda':
    case 'ldda':
      if (!id) throw missing('id');
      return { identifier: name, dataset: copies.get(id) ?? id, ...(tags?.length ? { tags } : {}) };
    case 'hdca':
      if (!id) throw missing('id');
      return { identifier: name, collection: id };
    case 'new_collection':
      if (!inner) throw missing('element_identifiers');
      return { identifier: name, elements: inner.map((one) => newElement(one, copies)), type: type ?? undefined };
  }
}
