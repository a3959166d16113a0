/** Parses and serialises the role permissions of libraries, library folders and library datasets. */
import type { FastifyRequest } from 'fastify';
import { z } from 'zod';
import type { AccountView } from '../../../protocol/account/records.js';
import { getRoleDisplayName, roleIdListSchema } from '../histories/sharing.js';
import type { ApiCaller, ApiDeps } from '../http/context.js';
import { apiErrors } from '../http/errors.js';
import { integerParam, parseRequestInput } from '../http/validation.js';
import { listOtherPrivateRoles, listSelectableRoles, type NamedRole } from '../users/roles.js';

const lists = z.object({
  action: z.enum(['set_permissions', 'remove_restrictions', 'make_private']).nullish(),
  'access_ids[]': roleIdListSchema.optional(),
  'add_ids[]': roleIdListSchema.optional(),
  'modify_ids[]': roleIdListSchema.optional(),
  'manage_ids[]': roleIdListSchema.optional(),
  access_ids: roleIdListSchema.optional(),
  add_ids: roleIdListSchema.optional(),
  modify_ids: roleIdListSchema.optional(),
  manage_ids: roleIdListSchema.optional(),
  LIBRARY_ACCESS_in: roleIdListSchema.optional(),
  LIBRARY_ADD_in: roleIdListSchema.optional(),
  LIBRARY_MODIFY_in: roleIdListSchema.optional(),
  LIBRARY_MANAGE_in: roleIdListSchema.optional(),
});

/** Lists of role ids, keyed by their field in the response. */
type RoleLists = Record<string, readonly string[] | undefined>;

export interface SetLibraryPermissionsRequest {
  action: 'set_permissions' | 'remove_restrictions' | 'make_private' | undefined;
  access: string[];
  add: string[];
  modify: string[];
  manage: string[];
}

/**
 * Parses the role lists of a library permissions request. As in Galaxy, an omitted list is treated as empty.
 * @param current the item's present roles, which the client sends back even if the caller could not select them
 * @throws `api/bad-parameter` for an unknown role
 */
export function parseLibraryPermissions(
  accounts: ApiDeps['accounts'],
  view: AccountView,
  caller: ApiCaller,
  query: unknown,
  body: unknown,
  current: RoleLists = {},
): SetLibraryPermissionsRequest {
  const given = parseRequestInput(lists, { ...(query as object), ...(body as object | null | undefined) });
  const roles = {
    access: given['access_ids[]'] ?? given.access_ids ?? given.LIBRARY_ACCESS_in ?? [],
    add: given['add_ids[]'] ?? given.add_ids ?? given.LIBRARY_ADD_in ?? [],
    modify: given['modify_ids[]'] ?? given.modify_ids ?? given.LIBRARY_MODIFY_in ?? [],
    manage: given['manage_ids[]'] ?? given.manage_ids ?? given.LIBRARY_MANAGE_in ?? [],
  };
  const present = Object.values(current).flat();
  const added = Object.values(roles).flatMap((ids) => ids.filter((id) => !present.includes(id)));
  requireSelectableRoles(accounts, view, caller, added);
  return { action: given.action ?? undefined, ...roles };
}

/**
 * Checks that the caller may name these roles in the permissions of an item in `view`.
 * @throws `api/bad-parameter`
 */
export function requireSelectableRoles(
  accounts: ApiDeps['accounts'],
  view: AccountView,
  caller: ApiCaller,
  roles: readonly string[],
): void {
  for (const role of roles) {
    const isKnown = caller.admin || role === view.account || role === caller.account;
    if (!isKnown && !accounts.roles.get(role, view.account) && !view.get('role', role)) {
      throw apiErrors('bad-parameter', {
        parameter: `The role ${role}`,
        reason: 'is not one of the roles that you can select',
      });
    }
  }
}

/** Serialises role ids as Galaxy's [name, id] pairs. */
export function toRoleNameIdPairs(
  accounts: ApiDeps['accounts'],
  view: AccountView,
  ids: readonly string[] | undefined,
): string[][] {
  return (ids ?? []).map((id) => [getRoleDisplayName(accounts, view, id), id]);
}

/** Serialises an item's role lists. Only administrators learn the e-mail addresses behind other users' private roles. */
export async function serializeRoleLists(
  accounts: ApiDeps['accounts'],
  caller: ApiCaller,
  view: AccountView,
  lists: RoleLists,
) {
  const addresses = new Map<string, string | undefined>();
  for (const id of new Set(Object.values(lists).flatMap((ids) => ids ?? []))) {
    const isPrivate = !accounts.roles.get(id, view.account) && !view.get('role', id);
    if (isPrivate && (caller.admin || id === caller.account) && !(await accounts.people.isRemoved(id)))
      addresses.set(id, await accounts.people.addressOf(id));
  }
  const named = (ids: RoleLists[string]) =>
    toRoleNameIdPairs(accounts, view, ids).map(([name, id = '']) => [addresses.get(id) ?? name, id]);
  return Object.fromEntries(Object.entries(lists).map(([field, ids]) => [field, named(ids)]));
}

const scopeQuery = z.object({
  scope: z.enum(['current', 'available']).nullish(),
  page: integerParam({ min: 1, max: 100_000 }).optional(),
  page_limit: integerParam({ min: 1, max: 1000 }).optional(),
  q: z.string().max(255).optional(),
});

/** Responds to a request for an item's permissions, with its role lists or with the roles that are available. */
export async function showLibraryPermissions(
  accounts: ApiDeps['accounts'],
  request: FastifyRequest,
  view: AccountView,
  lists: RoleLists,
) {
  const { caller, query } = request;
  const { scope, q } = parseRequestInput(scopeQuery, query);
  if (scope !== 'available') return serializeRoleLists(accounts, caller, view, lists);
  return listAvailableRoles(accounts, caller, query, await listOtherPrivateRoles(accounts, request, q));
}

/** Returns a page of selectable roles if the query has `scope=available`, or else undefined. */
export function listAvailableRoles(
  accounts: ApiDeps['accounts'],
  caller: ApiCaller,
  query: unknown,
  others: NamedRole[] = [],
) {
  const { scope, page = 1, page_limit: limit = 10, q = '' } = parseRequestInput(scopeQuery, query);
  if (scope !== 'available') return undefined;
  const found = [...listSelectableRoles(accounts, caller.view), ...others].filter(({ name }) =>
    name.toLowerCase().includes(q.toLowerCase()),
  );
  const roles = found.slice((page - 1) * limit, page * limit).map(({ id, name, type }) => ({ id, name, type }));
  return { roles, page, page_limit: limit, total: found.length };
}
