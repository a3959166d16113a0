/** Routes for a user's favourite tools, tags and EDAM terms, and their order: /api/users/{id}/favorites. */
import type { components } from '@galaxyproject/galaxy-api-client';
import type { FastifyRequest } from 'fastify';
import { z } from 'zod';
import type { ApiCaller, ApiRouteRegistrar } from '../http/context.js';
import { apiErrors } from '../http/errors.js';
import { reads, rules, withRules } from '../http/route-rules.js';
import { parseRequestInput } from '../http/validation.js';
import { requireSelfOrAdmin, requireSelfOrInstitutionAdmin } from './users.js';

type Favorites = Required<components['schemas']['FavoriteObjectsSummary']>;

const TYPES = ['tools', 'tags', 'edam_operations', 'edam_topics'] as const;
type FavoriteType = (typeof TYPES)[number];

const objectId = z.string().min(1).max(255);
const typeParams = z.object({ type: z.enum(TYPES) });
const favoriteBody = z.object({ object_id: objectId });
const order = z.array(z.object({ object_type: z.enum(TYPES), object_id: objectId })).max(1000);
const ids = z.array(objectId).catch([]).default([]);
const stored = z.object({
  tools: ids,
  tags: ids,
  edam_operations: ids,
  edam_topics: ids,
  order: order.catch([]).default([]),
});
/** Maximum number of favourites of each type. */
const FAVORITES_MAX = 500;

export const favoriteRoutes: ApiRouteRegistrar<'accounts' | 'toolbox'> = (parent, { accounts, toolbox }) => {
  const app = withRules(parent, { administration: true, ids: { type: null, '*': null } });
  const updateFavorites = async (
    request: FastifyRequest,
    change: (now: Favorites) => Favorites,
  ): Promise<Favorites> => {
    // Store favourites as a JSON string, which is the format that Galaxy's client reads.
    const value = await accounts.changePreference(
      await requireSelfOrInstitutionAdmin(request, accounts),
      'favorites',
      (old) => JSON.stringify(withoutEmpty(change(parseFavorites(old)))),
    );
    return parseFavorites(value);
  };

  app.get('/api/users/:id/favorites', reads({ revealsUser: true }), async (request) =>
    parseFavorites((await accounts.record(requireSelfOrAdmin(request))).preferences.favorites),
  );

  app.put('/api/users/:id/favorites/order', rules({ revealsUser: true }), (request) => {
    const body = parseRequestInput(z.object({ order: order.default([]) }), request.body);
    return updateFavorites(request, (now) => ({ ...now, order: normalizeOrder(now, body.order) }));
  });

  app.put('/api/users/:id/favorites/:type', rules({ revealsUser: true }), (request) => {
    const { type } = parseRequestInput(typeParams, request.params);
    const { object_id: id } = parseRequestInput(favoriteBody, request.body);
    return updateFavorites(request, (now) => {
      if (now[type].includes(id)) return now;
      if (now[type].length < FAVORITES_MAX) return { ...now, [type]: [...now[type], id] };
      throw apiErrors('bad-parameter', {
        parameter: 'object_id',
        reason: 'cannot be added: there are too many favorites',
      });
    });
  });

  // Use a wildcard, because Tool Shed tool ids contain slashes.
  app.delete('/api/users/:id/favorites/:type/*', rules({ revealsUser: true }), (request) => {
    const { type } = parseRequestInput(typeParams, request.params);
    const { '*': id } = request.params as { '*': string };
    return updateFavorites(request, (now) => {
      // Removal can be repeated, but an id that names neither a favourite nor a tool is a mistake.
      if (type === 'tools' && !now.tools.includes(id) && !toolbox.tool(id))
        throw apiErrors('no-such', { what: 'tool', id });
      const left = { ...now, [type]: now[type].filter((one) => one !== id) };
      return { ...left, order: normalizeOrder(left, left.order) };
    });
  });
};

/** Returns the caller's favourite tool ids if a tool search asks for them, or else undefined. */
export function searchFavoriteTools({ view }: ApiCaller, query: string): string[] | undefined {
  if (!/^#fav(ou?rite)?s$/.test(query)) return undefined;
  return parseFavorites(view?.get('account', view.account)?.preferences.favorites).tools;
}

function withoutEmpty(all: Favorites): object {
  return Object.fromEntries(Object.entries(all).filter(([type, list]) => type === 'tools' || list.length > 0));
}

/** Parses the stored favourites, ignoring unreadable values, which another version may have written. */
function parseFavorites(text: unknown): Favorites {
  try {
    return stored.parse(typeof text === 'string' ? JSON.parse(text) : {});
  } catch {
    return stored.parse({});
  }
}

/** Removes duplicates and non-favourites from an ordering of favourites. */
function normalizeOrder(now: Record<FavoriteType, string[]>, wanted: Favorites['order']): Favorites['order'] {
  const seen = new Set<string>();
  return wanted.filter(({ object_type: type, object_id: id }) => {
    const name = `${type} ${id}`;
    if (seen.has(name) || !now[type].includes(id)) return false;
    seen.add(name);
    return true;
  });
}
