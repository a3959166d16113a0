/** Keeps a user's keys and settings from a proxy that the user's placement rules forbid, because it can read them. */
import type { FastifyInstance, FastifyRequest } from 'fastify';
import { dataPlacementErrors } from '../../../protocol/calls/placement.js';
import { apiErrors } from '../http/errors.js';
import { requireAdmin, requireAuthenticated } from '../http/required-caller.js';
import { getRouteRules, type RouteRules } from '../http/route-rules.js';
import { entityId } from '../http/validation.js';
import { listRouteParameters } from '../imported/id-kinds.js';

/** Applies the rule `revealsUser`. The hook runs after the ids of imported servers have been translated. */
export function installUserProxyGuard(app: FastifyInstance): void {
  app.addHook('preHandler', (request, _reply, done) => {
    if (request.caller?.hasForbiddenProxy !== undefined) guardNamedUser(request);
    done();
  });
}

function guardNamedUser(request: FastifyRequest): void {
  const rules = getRouteRules(request);
  const name = rules.revealsUser ? findUserIdName(request.routeOptions.url ?? '', rules) : undefined;
  if (name === undefined) return;
  const [inPath, ...inFields] = [request.params, request.query, request.body].map((part) => Object(part)[name]);
  for (const account of inPath === undefined ? inFields : [inPath]) {
    if (!entityId.safeParse(account).success || !request.caller.hasForbiddenProxy?.(account)) continue;
    // Other users get the usual rejection, so that they learn nothing about this user's placement rules.
    if (inPath !== undefined && !requireAuthenticated(request).admin) throw apiErrors('no-access', { what: 'user' });
    requireAdmin(request);
    requireAllowedProxy(request, account);
  }
}

/** Returns the name of the path parameter, or else of the field, in which a route takes a user's id. */
export function findUserIdName(route: string, { ids = {} }: RouteRules): string | undefined {
  const parameter = listRouteParameters(route, ids).find(({ kind }) => kind === 'galaxy_user');
  return parameter?.name ?? Object.keys(ids).find((name) => ids[name] === 'galaxy_user');
}

/** For a route that finds its user by other means than an id, and so cannot state `revealsUser`. */
export function requireAllowedProxy({ caller }: FastifyRequest, account: string): void {
  if (caller.hasForbiddenProxy?.(account)) throw dataPlacementErrors('user-not-proxied');
}
