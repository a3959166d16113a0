/** Parses and serialises the role permissions of libraries, library folders and library datasets. */
import { z } from 'zod';
import type { AccountView } from '../../../protocol/account/records.js';
import { getRoleDisplayName, roleIdListSchema } from '../histories/sharing.js';
import type { ApiCaller, ApiDeps } from '../http/context.js';
import { apiErrors } from '../http/errors.js';
import { integerParam, parseRequestInput } from '../http/validation.js';
import { listSelectableRoles } from '../users/roles.js';

const lists = z.object({
  action: z.enum(['set_permissions', 'remove_restrictions', 'make_private']).nullish(),
  'access_ids[]': roleIdListSchema.optional(),
  'add_ids[]': roleIdListSchema.optional(),
  'modify_ids[]': roleIdListSchema.optional(),
  'manage_ids[]': roleIdListSchema.optional(),
  LIBRARY_ACCESS_in: roleIdListSchema.optional(),
  LIBRARY_ADD_in: roleIdListSchema.optional(),
  LIBRARY_MODIFY_in: roleIdListSchema.optional(),
  LIBRARY_MANAGE_in: roleIdListSchema.optional(),
});

export interface SetLibraryPermissionsRequest {
  action: 'set_permissions' | 'remove_restrictions' | 'make_private' | undefined;
  access: string[];
  add: string[];
  modify: string[];
  manage: string[];
}

/**
 * Parses the role lists of a library permissions request. As in Galaxy, an omitted list is treated as empty.
 * @throws `api/bad-parameter` for an unknown role
 */
export function parseLibraryPermissions(
  accounts: ApiDeps['accounts'],
  view: AccountView,
  caller: ApiCaller,
  query: unknown,
  body: unknown,
): SetLibraryPermissionsRequest {
  const given = parseRequestInput(lists, { ...(query as object), ...(body as object | null | undefined) });
  const roles = {
    access: given['access_ids[]'] ?? given.LIBRARY_ACCESS_in ?? [],
    add: given['add_ids[]'] ?? given.LIBRARY_ADD_in ?? [],
    modify: given['modify_ids[]'] ?? given.LIBRARY_MODIFY_in ?? [],
    manage: given['manage_ids[]'] ?? given.LIBRARY_MANAGE_in ?? [],
  };
  for (const role of Object.values(roles).flat()) {
    const isKnown = caller.admin || role === view.account || role === caller.account;
    if (!isKnown && !accounts.roles.get(role, view.account) && !view.get('role', role)) {
      throw apiErrors('bad-parameter', {
        parameter: `The role ${role}`,
        reason: 'is not one of the roles that you can select',
      });
    }
  }
  return { action: given.action ?? undefined, ...roles };
}

/** Serialises role ids as Galaxy's [name, id] pairs. */
export function toRoleNameIdPairs(
  accounts: ApiDeps['accounts'],
  view: AccountView,
  ids: readonly string[] | undefined,
): string[][] {
  return (ids ?? []).map((id) => [getRoleDisplayName(accounts, view, id), id]);
}

const scopeQuery = z.object({
  scope: z.enum(['current', 'available']).nullish(),
  page: integerParam({ min: 1, max: 100_000 }).optional(),
  page_limit: integerParam({ min: 1, max: 1000 }).optional(),
  q: z.string().max(255).optional(),
});

/** Returns a page of selectable roles if the query has `scope=available`, or else undefined. */
export function listAvailableRoles(accounts: ApiDeps['accounts'], caller: ApiCaller, query: unknown) {
  const { scope, page = 1, page_limit: limit = 10, q = '' } = parseRequestInput(scopeQuery, query);
  if (scope !== 'available') return undefined;
  const found = listSelectableRoles(accounts, caller.view).filter(({ name }) =>
    name.toLowerCase().includes(q.toLowerCase()),
  );
  const roles = found.slice((page - 1) * limit, page * limit).map(({ id, name, type }) => ({ id, name, type }));
  return { roles, page, page_limit: limit, total: found.length };
}
