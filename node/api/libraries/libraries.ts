/**
 * This folder has the routes for data libraries.
 *
 * Routes for data libraries and their permissions: /api/libraries.
 */

import type { FastifyRequest } from 'fastify';
import { z } from 'zod';
import type {
  DataLibraryService,
  ItemWithPermissions,
  LibraryWithAccountView,
} from '../../data/libraries/libraries.js';
import { unescapeActiveMarkup } from '../../formats/markup/inert-text.js';
import {
  type HistoryImportDepKeys,
  loadModelStoreFromBody,
  modelStoreImportRequestSchema,
} from '../histories/store-source.js';
import type { ApiCaller, ApiRouteRegistrar } from '../http/context.js';
import { apiErrors } from '../http/errors.js';
import { requireAdmin, requireAuthenticated, requireSignedInUser } from '../http/required-caller.js';
import { reads, withRules } from '../http/route-rules.js';
import { booleanParam, entityIdParam, parseRequestInput } from '../http/validation.js';
import {
  type LibraryItemRights,
  serializeLibraryLegacySummary,
  serializeLibrarySummary,
} from '../serializers/library.js';
import { parseLibraryPermissions, serializeRoleLists, showLibraryPermissions } from './library-roles.js';

const text = z.string().overwrite(unescapeActiveMarkup).max(16_384).nullish();
const creation = z.object({ name: z.string().max(1024), description: text, synopsis: text });
const change = creation.partial().extend({ name: z.string().max(1024).nullish() });
export const undeleteFlagSchema = z.object({ undelete: booleanParam.nullish() });

export const libraryRoutes: ApiRouteRegistrar<'libraries' | HistoryImportDepKeys> = (parent, deps) => {
  const app = withRules(parent, { administration: true });
  const { libraries, accounts, clock } = deps;
  const summary = (caller: ApiCaller, owned: LibraryWithAccountView) =>
    serializeLibrarySummary(owned, getLibraryItemRights(libraries, caller, owned, owned.library), clock.now());
  const one = (request: FastifyRequest) => libraries.get(request.caller, entityIdParam(request.params));

  // The creator becomes the library's curator. The master key has no account, and acts for the node's first
  // administrator.
  const creator = async (request: FastifyRequest) => {
    const caller = requireAdmin(request);
    for (const account of caller.account === undefined ? accounts.admins.list() : []) {
      if (!accounts.isHome(account) || (await accounts.record(account)).deleted) continue;
      return { ...caller, account, view: await accounts.servedViewOf(account) };
    }
    const isAway =
      caller.account === undefined ? accounts.admins.list().some((one) => !accounts.isHome(one)) : caller.isAway;
    const institution = isAway ? libraries.institutionLog() : undefined;
    if (institution === undefined) return requireSignedInUser(request);
    return { ...caller, account: institution, view: await accounts.homed.view(institution) };
  };

  app.get('/api/libraries', reads(), async (request) => {
    const { deleted } = parseRequestInput(z.object({ deleted: booleanParam.optional() }), request.query);
    return (await libraries.list(request.caller, deleted)).map((owned) => summary(request.caller, owned));
  });
  app.get('/api/libraries/deleted', reads(), async (request) => {
    return (await libraries.list(request.caller, true)).map((owned) => summary(request.caller, owned));
  });

  app.post('/api/libraries', async (request) => {
    const caller = await creator(request);
    const { name, description, synopsis } = parseRequestInput(creation, request.body);
    const texts = { description: description ?? undefined, synopsis: synopsis ?? undefined };
    return summary(caller, await libraries.create(caller.account, { name, ...texts }));
  });

  app.post('/api/libraries/from_store', async (request, reply) => {
    const caller = await creator(request);
    const body = parseRequestInput(modelStoreImportRequestSchema, request.body);
    const store = await loadModelStoreFromBody(deps, reply, caller.account, body, { isLibrary: true });
    const imported = await libraries.importStore(caller.account, store, body.discarded_data ?? undefined);
    return imported.map((owned) => summary(caller, owned));
  });

  app.get('/api/libraries/:id', reads(), async (request) => summary(request.caller, await one(request)));

  app.patch('/api/libraries/:id', async (request) => {
    const caller = requireAuthenticated(request);
    const { name, description, synopsis } = parseRequestInput(change, request.body);
    const changed = await libraries.update(caller, await one(request), {
      name: name ?? undefined,
      description: description ?? undefined,
      synopsis: synopsis ?? undefined,
    });
    return summary(caller, changed);
  });

  app.delete('/api/libraries/:id', async (request) => {
    const caller = requireAuthenticated(request);
    const { undelete } = {
      ...parseRequestInput(undeleteFlagSchema, request.query),
      ...parseRequestInput(undeleteFlagSchema, request.body),
    };
    return summary(caller, await libraries.update(caller, await one(request), { deleted: !undelete }));
  });

  const permissions = ({ library }: LibraryWithAccountView) => ({
    access_library_role_list: library.access,
    modify_library_role_list: library.modify,
    manage_library_role_list: library.manage,
    add_library_item_role_list: library.add,
  });

  app.get('/api/libraries/:id/permissions', reads(), async (request) => {
    const caller = requireAuthenticated(request);
    const owned = await one(request);
    libraries.require(caller, owned.view, owned.library, 'manage', 'see the permissions');
    return showLibraryPermissions(accounts, request, owned.view, permissions(owned));
  });

  app.post('/api/libraries/:id/permissions', async (request) => {
    const caller = requireAuthenticated(request);
    const owned = await one(request);
    const { action, ...roles } = parseLibraryPermissions(
      accounts,
      owned.view,
      caller,
      request.query,
      request.body,
      permissions(owned),
    );
    if (action === 'make_private') {
      throw apiErrors('bad-parameter', {
        parameter: 'action',
        reason: 'must be set_permissions with access_ids[] to restrict a library',
      });
    }
    const update = action === 'remove_restrictions' ? { access: [] } : roles;
    const changed = await libraries.setPermissions(caller, owned, update);
    // Legacy requests have no `action`, and expect the library as the response.
    return action === undefined
      ? serializeLibraryLegacySummary(changed)
      : serializeRoleLists(accounts, caller, changed.view, permissions(changed));
  });
};

export function getLibraryItemRights(
  libraries: DataLibraryService,
  caller: ApiCaller,
  { view }: Pick<LibraryWithAccountView, 'view'>,
  item: ItemWithPermissions,
): LibraryItemRights {
  return {
    add: libraries.may(caller, view, item, 'add'),
    modify: libraries.may(caller, view, item, 'modify'),
    manage: libraries.may(caller, view, item, 'manage'),
  };
}
