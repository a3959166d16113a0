/** Routes for individual tags on histories, their items and workflows. PUT /api/tags replaces all tags of an item. */
import type { components } from '@galaxyproject/galaxy-api-client';
import type { FastifyRequest } from 'fastify';
import { z } from 'zod';
import { deriveEntityId } from '../../../protocol/wire/ids.js';
import { normalizeTag } from '../../data/datasets/tag-text.js';
import { historyErrors } from '../../data/histories/errors.js';
import type { ApiCaller, ApiRouteRegistrar } from '../http/context.js';
import { apiErrors } from '../http/errors.js';
import { requireUserOrAnonymousAccount } from '../http/required-caller.js';
import { reads, withRules } from '../http/route-rules.js';
import { normalizedTagListSchema, TAGS_PER_ITEM_MAX } from '../http/tag-texts.js';
import { entityId, entityIdParam, parseRequestInput } from '../http/validation.js';
import { getLibraryDatasetEditor } from '../libraries/library-datasets.js';

type Tag = components['schemas']['ItemTagsResponse'];
type Uses = 'histories' | 'datasets' | 'collections' | 'pages' | 'workflows' | 'savedVisualizations' | 'libraries';
type Owner = ApiCaller & { account: string; view: NonNullable<ApiCaller['view']> };

/** An item that can be tagged, with a method to update its tags. */
interface Tagged {
  id: string;
  /** Galaxy's model class name for the item's tag association. */
  model: string;
  tags: readonly string[];
  change(update: (tags: readonly string[]) => string[]): Promise<unknown>;
}

const tagName = z.string().trim().min(1).max(255);
const tagParams = z.object({ tag: tagName });
const valueBody = z.object({ value: z.string().max(255).nullish() }).nullish();
const allBody = z.object({
  item_class: z.enum([
    'History',
    'HistoryDatasetAssociation',
    'HistoryDatasetCollectionAssociation',
    'Page',
    'StoredWorkflow',
    'Visualization',
    'LibraryDatasetDatasetAssociation',
  ]),
  item_id: entityId,
  item_tags: normalizedTagListSchema.nullish(),
});

export const tagRoutes: ApiRouteRegistrar<Uses> = (parent, deps) => {
  const app = withRules(parent, { ids: { tag: null } });
  const change = ({ account }: Owner, kind: 'history' | 'dataset' | 'collection', id: string) => {
    return (update: (tags: readonly string[]) => string[]) => deps.histories.retag(account, kind, id, update);
  };
  const history = async (caller: Owner, id: string): Promise<Tagged> => {
    const { tags = [] } = await deps.histories.changeable(caller, id);
    return { id, model: 'HistoryTagAssociation', tags, change: change(caller, 'history', id) };
  };
  const content = (caller: Owner, id: string, within?: string): Tagged => {
    if (caller.view.get('collection', id)) {
      const { tags = [] } = deps.collections.record(caller.view, id, within);
      return { id, model: 'HistoryDatasetCollectionTagAssociation', tags, change: change(caller, 'collection', id) };
    }
    const { tags = [] } = deps.datasets.get(caller.view, id, within).record;
    return { id, model: 'HistoryDatasetAssociationTagAssociation', tags, change: change(caller, 'dataset', id) };
  };

  const workflow = async (caller: Owner, id: string): Promise<Tagged> => {
    const { tags = [] } = await deps.workflows.shown.changeable(caller, id);
    const change: Tagged['change'] = (update) => deps.workflows.update(caller.account, id, { tags: update(tags) });
    return { id, model: 'StoredWorkflowTagAssociation', tags, change };
  };

  const paths: [path: string, find: (request: FastifyRequest) => Promise<Tagged>][] = [
    [
      '/api/histories/:id/tags',
      (request) => history(requireUserOrAnonymousAccount(request), entityIdParam(request.params)),
    ],
    [
      '/api/workflows/:id/tags',
      (request) => workflow(requireUserOrAnonymousAccount(request), entityIdParam(request.params)),
    ],
    [
      '/api/histories/:id/contents/:content/tags',
      async (request) => {
        const caller = requireUserOrAnonymousAccount(request);
        const [named, id] = [entityIdParam(request.params), entityIdParam(request.params, 'content')];
        // As in Galaxy, the item may be in another history. A library's items have other routes.
        const item = caller.view.get('collection', id) ?? caller.view.get('dataset', id);
        return content(caller, id, caller.view.get('history', item?.history ?? '')?.id ?? named);
      },
    ],
  ];
  for (const [path, find] of paths) {
    app.get(path, reads(), async (request) => {
      const item = await find(request);
      return item.tags.map((tag) => serializeTag(item, tag));
    });
    app.get(`${path}/:tag`, reads(), async (request) => {
      const item = await find(request);
      return serializeTag(item, requireTag(item, request));
    });
    for (const method of ['POST', 'PUT'] as const) {
      app.route({
        method,
        url: `${path}/:tag`,
        handler: async (request) => {
          const item = await find(request);
          const { tag: name } = parseRequestInput(tagParams, request.params);
          const value = parseRequestInput(valueBody, request.body)?.value;
          const tag = normalizeTag(value ? `${name}:${value}` : name);
          await item.change((tags) => {
            const others = tags.filter((one) => nameOf(one) !== nameOf(tag));
            if (others.length < TAGS_PER_ITEM_MAX) return [...others, tag];
            throw apiErrors('bad-parameter', {
              parameter: 'tag',
              reason: `cannot be added: an item can have at most ${TAGS_PER_ITEM_MAX} tags`,
            });
          });
          return serializeTag(item, tag);
        },
      });
    }
    app.delete(`${path}/:tag`, async (request) => {
      const item = await find(request);
      const tag = requireTag(item, request);
      await item.change((tags) => tags.filter((one) => one !== tag));
      return true;
    });
  }

  app.put('/api/tags', async (request, reply) => {
    const caller = requireUserOrAnonymousAccount(request);
    const { item_class: kind, item_id: id, item_tags } = parseRequestInput(allBody, request.body);
    const tags = item_tags ?? [];
    if (kind === 'Page' || kind === 'Visualization') {
      const items = kind === 'Page' ? deps.pages : deps.savedVisualizations;
      await items.shown.changeable(caller, id);
      await items.update(caller.account, id, { tags });
    } else if (kind === 'LibraryDatasetDatasetAssociation') {
      const place = await deps.libraries.dataset(caller, id);
      await getLibraryDatasetEditor(deps, caller, place).update(place.view.account, id, { tags });
    } else if (kind === 'StoredWorkflow') await (await workflow(caller, id)).change(() => tags);
    else if (kind === 'History') await (await history(caller, id)).change(() => tags);
    else {
      const { items } = deps.histories;
      const holder = await (kind === 'HistoryDatasetAssociation'
        ? items.holderOf(caller, id)
        : items.collectionHolder(caller, id));
      if (holder && holder.account !== caller.account) throw historyErrors('not-owner');
      await content(caller, id).change(() => tags);
    }
    return reply.code(204).send();
  });

  // User-defined tool tags are not supported.
  app.get('/api/tags/tool_tags', reads(), async () => ({}));
};

function nameOf(tag: string): string {
  return tag.split(':')[0] as string;
}

function requireTag({ tags }: Tagged, request: FastifyRequest): string {
  const { tag: name } = parseRequestInput(tagParams, request.params);
  const found = tags.find((tag) => tag === name || nameOf(tag) === name);
  if (found === undefined) throw apiErrors('no-such', { what: 'tag', id: name });
  return found;
}

function serializeTag({ id, model }: Tagged, tag: string): Tag {
  const name = nameOf(tag);
  const value = tag.slice(name.length + 1);
  return { model_class: model, id: deriveEntityId(id, `tag ${name}`), user_tname: name, user_value: value || null };
}
