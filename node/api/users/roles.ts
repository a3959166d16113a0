/** Routes for administering roles and groups, and for listing a user's selectable roles: /api/roles, /api/groups. */
import type { components } from '@galaxyproject/galaxy-api-client';
import type { FastifyRequest } from 'fastify';
import { z } from 'zod';
import type { AccountView } from '../../../protocol/account/records.js';
import type { Role, UserGroup } from '../../accounts/roles.js';
import { applyOffsetAndLimit } from '../../data/histories/query.js';
import type { ApiDeps, ApiRouteRegistrar } from '../http/context.js';
import { apiErrors, requireDeleted, requireFound } from '../http/errors.js';
import { pagingQuerySchemas } from '../http/queries.js';
import { requireAdmin, requireAuthenticated } from '../http/required-caller.js';
import { reads, rules, withRules } from '../http/route-rules.js';
import { booleanParam, entityId, entityIdParam, parseRequestInput } from '../http/validation.js';

type RoleResponse = components['schemas']['RoleModelResponse'];
type GroupResponse = components['schemas']['GroupResponse'];

const name = z.string().trim().min(1).max(255);
const members = z.array(entityId).max(10_000).nullish();
const roleBody = z.object({
  name,
  description: z.string().max(2048),
  role_type: z.string().max(64).nullish(),
  user_ids: members,
  group_ids: members,
});
const listQuery = z.object({ search: z.string().max(255).optional(), ...pagingQuerySchemas });
const groupBody = z.object({ name, user_ids: members, role_ids: members, auto_create_role: booleanParam.nullish() });
const groupChange = z.object({ name: name.nullish(), user_ids: members, role_ids: members });

export const roleRoutes: ApiRouteRegistrar<'accounts'> = (parent, { accounts }) => {
  const app = withRules(parent, { administration: true });
  const { roles } = accounts;
  // A group may list a user's private role, as in Galaxy. `UserRoleAndGroupService.of` does not grant that role to the
  // group's members, so the user's data stays private.
  const anyRole = async (id: string) => {
    const user = roles.get(id) ? undefined : await accounts.person(id);
    return user ? toPrivateRole({ id, email: user.email }) : roles.get(id);
  };
  const knownRoles = async (ids: string[]) => {
    for (const id of new Set(ids)) requireFound(await anyRole(id), 'role', id);
    return ids;
  };

  app.get('/api/roles', reads(), async (request) => {
    const { view, admin } = requireAuthenticated(request);
    const { search = '', offset, limit } = parseRequestInput(listQuery, request.query);
    // An administrator from another institution also sees the roles managed on this node.
    const managed = admin ? roles.list({ deleted: false }) : [];
    const all =
      admin && isDeleted(request)
        ? roles.list({ deleted: true })
        : [
            ...new Set([...listSelectableRoles(accounts, view), ...managed]),
            ...(await listOtherPrivateRoles(accounts, request, search)),
          ];
    const found = all.filter((role) => role.name.toLowerCase().includes(search.toLowerCase()));
    return applyOffsetAndLimit(found, offset, limit).map(serializeRole);
  });

  app.post('/api/roles', async (request) => {
    requireAdmin(request);
    const body = parseRequestInput(roleBody, request.body);
    const groups = (body.group_ids ?? []).map((id) => requireFound(roles.group(id), 'group', id));
    await requireUsersExist(accounts, body.user_ids ?? []);
    const role = await roles.create({
      name: body.name,
      description: body.description,
      type: body.role_type ?? 'admin',
      users: [...new Set(body.user_ids)],
    });
    for (const group of groups) await roles.changeGroup(group.id, { roles: [...group.roles, role.id] });
    return serializeRole(role);
  });

  app.get('/api/roles/:id', reads(), async (request) => {
    const { view, admin } = requireAuthenticated(request);
    const id = entityIdParam(request.params);
    const choosable = listSelectableRoles(accounts, view).find((role) => role.id === id);
    return serializeRole(choosable ?? requireFound(admin ? await anyRole(id) : roles.get(id), 'role', id));
  });

  app.delete('/api/roles/:id', async (request) => {
    requireAdmin(request);
    return serializeRole(await roles.change(entityIdParam(request.params), { deleted: true }));
  });
  app.post('/api/roles/:id/undelete', async (request) => {
    requireAdmin(request);
    const id = entityIdParam(request.params);
    requireDeleted('role', requireFound(roles.get(id), 'role', id), 'undeleted');
    return serializeRole(await roles.change(id, { deleted: false }));
  });
  app.post('/api/roles/:id/purge', async (request) => {
    requireAdmin(request);
    const id = entityIdParam(request.params);
    const role = requireFound(roles.get(id), 'role', id);
    requireDeleted('role', role, 'purged');
    await roles.remove(role.id);
    return serializeRole(role);
  });

  app.get('/api/groups', reads(), async (request) => {
    requireAdmin(request);
    return roles.listGroups({ deleted: isDeleted(request) }).map(serializeGroup);
  });

  app.post('/api/groups', async (request) => {
    requireAdmin(request);
    const body = parseRequestInput(groupBody, request.body);
    const given = await knownRoles(body.role_ids ?? []);
    await requireUsersExist(accounts, body.user_ids ?? []);
    const fields = { name: body.name, users: [...new Set(body.user_ids)], roles: [...new Set(given)] };
    return [serializeGroup(await roles.createGroup(fields, { ownRole: body.auto_create_role ?? false }))];
  });

  const group = (request: FastifyRequest): UserGroup => {
    requireAdmin(request);
    const id = entityIdParam(request.params);
    return requireFound(roles.group(id), 'group', id);
  };
  app.get('/api/groups/:id', reads(), async (request) => serializeGroup(group(request)));
  app.put('/api/groups/:id', async (request) => {
    const { id } = group(request);
    const body = parseRequestInput(groupChange, request.body);
    const given = body.role_ids && (await knownRoles(body.role_ids));
    await requireUsersExist(accounts, body.user_ids ?? []);
    const changed = await roles.changeGroup(id, {
      ...(body.name ? { name: body.name } : {}),
      ...(body.user_ids ? { users: [...new Set(body.user_ids)] } : {}),
      ...(given ? { roles: [...new Set(given)] } : {}),
    });
    return serializeGroup(changed);
  });
  app.delete('/api/groups/:id', async (request) =>
    serializeGroup(await roles.changeGroup(group(request).id, { deleted: true })),
  );
  app.post('/api/groups/:id/undelete', async (request) => {
    const found = group(request);
    requireDeleted('group', found, 'undeleted');
    return serializeGroup(await roles.changeGroup(found.id, { deleted: false }));
  });
  app.post('/api/groups/:id/purge', async (request) => {
    const found = group(request);
    requireDeleted('group', found, 'purged');
    await roles.removeGroup(found.id);
    return serializeGroup(found);
  });

  app.get('/api/groups/:id/users', reads(), async (request) => {
    const { id, users } = group(request);
    return Promise.all(users.map((user) => serializeMember(accounts, id, user)));
  });
  app.get('/api/groups/:id/roles', reads(), async (request) => {
    const { id, roles: given } = group(request);
    return (await Promise.all(given.map(anyRole))).flatMap((role) => (role ? serializeGroupRole(id, role) : []));
  });

  /** Checks that a group lists the id. Adding needs no entry. */
  const requireListed = ({ method }: FastifyRequest, listed: readonly string[], what: string, id: string) => {
    if (method !== 'PUT' && !listed.includes(id)) throw apiErrors('not-found', { what, id });
  };

  // Scripts use the `users` path, and Galaxy's client the `user` path.
  for (const path of ['/api/groups/:id/users/:member', '/api/groups/:id/user/:member']) {
    const member = async (request: FastifyRequest) => {
      const found = group(request);
      const user = entityIdParam(request.params, 'member');
      // A deleted user cannot be looked up, but must remain removable.
      if (!found.users.includes(user)) requireFound(await accounts.person(user), 'user', user);
      requireListed(request, found.users, 'group member', user);
      return { found, user };
    };
    app.get(path, reads({ revealsUser: false }), async (request) => {
      const { found, user } = await member(request);
      return serializeMember(accounts, found.id, user);
    });
    app.put(path, rules({ revealsUser: false }), async (request) => {
      const { found, user } = await member(request);
      await roles.changeGroup(found.id, { users: [...new Set([...found.users, user])] });
      return serializeMember(accounts, found.id, user);
    });
    app.delete(path, rules({ revealsUser: false }), async (request) => {
      const { found, user } = await member(request);
      await roles.changeGroup(found.id, { users: found.users.filter((id) => id !== user) });
      return serializeMember(accounts, found.id, user);
    });
  }

  const groupRole = async (request: FastifyRequest) => {
    const found = group(request);
    const id = entityIdParam(request.params, 'role');
    requireListed(request, found.roles, 'group role', id);
    return { found, role: requireFound(await anyRole(id), 'role', id) };
  };
  app.get('/api/groups/:id/roles/:role', reads(), async (request) => {
    const { found, role } = await groupRole(request);
    return serializeGroupRole(found.id, role);
  });
  app.put('/api/groups/:id/roles/:role', async (request) => {
    const { found, role } = await groupRole(request);
    await roles.changeGroup(found.id, { roles: [...new Set([...found.roles, role.id])] });
    return serializeGroupRole(found.id, role);
  });
  app.delete('/api/groups/:id/roles/:role', async (request) => {
    const { found, role } = await groupRole(request);
    await roles.changeGroup(found.id, { roles: found.roles.filter((id) => id !== role.id) });
    return serializeGroupRole(found.id, role);
  });
};

export type NamedRole = Pick<Role, 'id' | 'name' | 'description' | 'type'>;

/** Returns the roles that a user can set on datasets: the private role, sharing roles and the institution's roles. */
export function listSelectableRoles(accounts: ApiDeps['accounts'], view: AccountView | undefined): NamedRole[] {
  const own = view?.get('account', view.account);
  const shared = view ? [...view.list('role')] : [];
  return [
    ...(own ? [toPrivateRole(own)] : []),
    ...shared.map(({ id, name }) => ({ id, name, description: 'Created by sharing', type: 'sharing' })),
    ...(view ? accounts.roles.listFor(view.account) : accounts.roles.list({ deleted: false })),
  ];
}

/** Lists other users' private roles, for administrators only, because the roles are named after e-mail addresses. */
export async function listOtherPrivateRoles(
  accounts: ApiDeps['accounts'],
  request: FastifyRequest,
  email = '',
): Promise<NamedRole[]> {
  if (!request.caller.admin) return [];
  const { account } = requireAdmin(request);
  const users = await accounts.list({ deleted: false, email }, () => request.caller.markIncomplete?.('unconfirmed'));
  return users.filter(({ id }) => id !== account).map(toPrivateRole);
}

/**
 * Checks that all the users exist, on this node or in the network.
 * @throws `api/bad-parameter`
 */
export async function requireUsersExist(accounts: ApiDeps['accounts'], ids: readonly string[]): Promise<void> {
  for (const id of ids) {
    if ((await accounts.person(id)) === undefined) {
      throw apiErrors('bad-parameter', { parameter: `The user ${id}`, reason: 'does not exist' });
    }
  }
}

export function serializeRole({ id, name, description, type }: NamedRole): RoleResponse {
  return { model_class: 'Role', id, name, description, type, url: `/api/roles/${id}` };
}

function serializeGroup({ id, name, deleted }: UserGroup): GroupResponse & { deleted: boolean } {
  const url = `/api/groups/${id}`;
  return { model_class: 'Group', id, name, deleted, url, users_url: `${url}/users`, roles_url: `${url}/roles` };
}

function serializeGroupRole(group: string, { id, name }: Pick<Role, 'id' | 'name'>) {
  return { id, name, url: `/api/groups/${group}/roles/${id}` };
}

async function serializeMember(accounts: ApiDeps['accounts'], group: string, user: string) {
  const email = (await accounts.person(user))?.email ?? 'a deleted user';
  return { id: user, email, url: `/api/groups/${group}/user/${user}` };
}

function isDeleted(request: FastifyRequest): boolean {
  return parseRequestInput(z.object({ deleted: booleanParam.optional() }), request.query).deleted ?? false;
}

function toPrivateRole({ id, email }: { id: string; email: string }): NamedRole {
  return { id, name: email, description: `Private role for ${email}`, type: 'private' };
}
