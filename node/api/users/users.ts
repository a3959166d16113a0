/**
 * This folder has the routes for sign-in, preferences and user administration.
 *
 * Routes for accounts, disk usage and client settings: /api/users. See also user-keys.ts and user-forms.ts.
 */
import type { components } from '@galaxyproject/galaxy-api-client';
import type { FastifyInstance, FastifyRequest } from 'fastify';
import { z } from 'zod';
import { NO_QUOTA_SOURCE } from '../../../protocol/account/kinds/dataset.js';
import {
  type AccountRecord,
  type AccountView,
  isAccountPurged,
  isAnonymousAccount,
} from '../../../protocol/account/records.js';
import type { Accounts } from '../../accounts/accounts.js';
import { runAdminActionOnUser } from '../../accounts/administration/user-actions.js';
import { accountErrors } from '../../accounts/errors.js';
import type { AccountScanFilter } from '../../accounts/homed-accounts.js';
import { getTotalUsage } from '../../data/storage/usage-shares.js';
import type { ApiCaller, ApiDeps } from '../http/context.js';
import { apiErrors } from '../http/errors.js';
import { withholdFromProxy } from '../http/incomplete.js';
import { requireAdmin, requireAuthenticated, requireSignedInUser } from '../http/required-caller.js';
import { reads, rules, withRules } from '../http/route-rules.js';
import { sendTextAsQuotedJson } from '../http/text.js';
import { booleanParam, entityIdParam, integerParam, parseRequestInput } from '../http/validation.js';
import { isWebClient } from '../http/web-client.js';
import {
  type AnonymousUserResponse,
  type DetailedUser,
  getUserQuotaFields,
  serializeBasicUser,
  serializeCurrentUser,
  serializeDetailedUser,
} from '../serializers/user.js';
import { listSelectableRoles, serializeRole } from './roles.js';

type Usage = components['schemas']['UserQuotaUsage'];

const text = z.string().max(1024);
const listQuery = z.object({
  deleted: booleanParam.optional(),
  f_email: text.optional(),
  f_name: text.optional(),
  f_any: text.optional(),
  limit: integerParam({ min: 0, max: 1000 }).optional(),
  offset: integerParam({ min: 0, max: 1_000_000 }).optional(),
});
const createBody = z.object({ email: text, username: text, password: text });
const updateBody = z.object({ username: text.nullish(), active: z.boolean().nullish() });
const THEME = /^[\w.-]{1,64}$/;

/**
 * The client's sharing form lets an administrator choose only among the users that this node lists, which lack those of
 * other institutions. So it also gets the typed address, which is checked when the form is saved, as for other users.
 */
function offerTypedAddress(typed: string | undefined, listed: readonly { email: string }[]): { email: string }[] {
  // The client does not encode its query, so a plus sign arrives as a space.
  const email = typed?.trim().replaceAll(' ', '+') ?? '';
  const isListed = listed.some((user) => user.email.toLowerCase() === email.toLowerCase());
  return /^[^@]+@[^@]+\.[^@.]+$/.test(email) && !isListed ? [{ email }] : [];
}

export function userRoutes(parent: FastifyInstance, deps: Pick<ApiDeps, 'accounts' | 'histories'>): void {
  const app = withRules(parent, { administration: true });
  const { accounts } = deps;

  const current = (request: FastifyRequest): DetailedUser | AnonymousUserResponse => {
    return serializeCurrentUser(request.caller.view, accounts);
  };

  const list = async (request: FastifyRequest, deleted: boolean | undefined) => {
    const query = parseRequestInput(listQuery, request.query);
    const caller = requireAuthenticated(request);
    const filter = {
      deleted: deleted ?? query.deleted ?? false,
      ...(query.f_email ? { email: query.f_email } : {}),
      ...(query.f_name ? { name: query.f_name } : {}),
      ...(query.f_any ? { any: query.f_any } : {}),
    };
    if (filter.deleted) requireAdmin(request);
    // E-mail addresses are private, so a non-administrator sees only their own record.
    const found = caller.admin
      ? await accounts.list(filter, () => caller.markIncomplete?.('unconfirmed'))
      : ownRecord(caller.view, filter);
    request.usesAdminRights = caller.admin;
    const offset = query.offset ?? 0;
    return found.slice(offset, query.limit === undefined ? undefined : offset + query.limit).map(serializeBasicUser);
  };

  app.get('/api/users', reads(), async (request) => {
    const users = await list(request, undefined);
    if (!request.caller.admin || !isWebClient(request)) return users;
    return [...users, ...offerTypedAddress(parseRequestInput(listQuery, request.query).f_email, users)];
  });
  app.get('/api/users/deleted', reads(), (request) => list(request, true));

  app.post('/api/users', async (request) => {
    requireAdmin(request);
    const { account } = await accounts.signUp(parseRequestInput(createBody, request.body));
    const { last_password_change } = serializeBasicUser(await accounts.record(account));
    return { ...(await loadUserDetails(accounts, request.caller, account)), last_password_change };
  });

  app.get('/api/users/current', reads(), async (request) => current(request));
  app.get('/api/whoami', reads(), async (request) => {
    const { view } = request.caller;
    const record = view?.get('account', view.account);
    return record && !isAnonymousAccount(record) ? serializeBasicUser(record) : null;
  });

  // Instead of rejecting a forbidden proxy, `loadUserDetails` leaves out the settings.
  app.get('/api/users/:id', reads({ revealsUser: false }), async (request) => {
    if (isCurrent(request)) return current(request);
    return loadUserDetails(accounts, request.caller, requireSelfOrAdmin(request));
  });
  app.get('/api/users/deleted/:id', reads({ revealsUser: false }), async (request) => {
    requireAdmin(request);
    return loadUserDetails(accounts, request.caller, entityIdParam(request.params));
  });

  app.put('/api/users/:id', rules({ revealsUser: false }), async (request) => {
    const account = requireSelfOrAdmin(request);
    const body = parseRequestInput(updateBody, request.body);
    const activates =
      body.active === true &&
      accounts.admission.awaitsVerification((await accounts.administration.user(account)).record);
    if (activates) requireAdmin(request);
    if (!request.caller.admin)
      await accounts.passwordRules.requireFreeNames(account, { username: body.username ?? undefined });
    if (body.username != null)
      await runAdminActionOnUser(deps, account, { type: 'rename', username: body.username }, request.caller.account);
    if (activates) await runAdminActionOnUser(deps, account, { type: 'verify' });
    return loadUserDetails(accounts, request.caller, account);
  });

  app.delete('/api/users/:id', rules({ revealsUser: false }), async (request) => {
    const account = requireSelfOrAdmin(request);
    const { purge } = parseRequestInput(z.object({ purge: booleanParam.optional() }), {
      ...(request.query as object),
      ...(request.body as object | undefined),
    });
    if (purge) {
      requireAdmin(request);
      await runAdminActionOnUser(deps, account, { type: 'purge' });
    } else {
      const actor = request.caller.account;
      await runAdminActionOnUser(deps, account, { type: 'disable', disabled: true, byOwner: actor === account }, actor);
    }
    return loadUserDetails(accounts, request.caller, account);
  });

  app.post('/api/users/deleted/:id/undelete', rules({ revealsUser: false }), async (request) => {
    requireAdmin(request);
    const account = entityIdParam(request.params);
    await runAdminActionOnUser(deps, account, { type: 'disable', disabled: false });
    return loadUserDetails(accounts, request.caller, account);
  });

  app.get('/api/users/:id/roles', reads({ revealsUser: false }), async (request) => {
    const account = requireSelfOrAdmin(request);
    const own = listSelectableRoles(accounts, await getAdministeredUserView(accounts, account));
    const byCourses = accounts.courseRoles.of(account, 'routing').map(({ id }) => id);
    const given = new Set([...accounts.roles.of(account), ...byCourses]);
    return own.filter(({ id, type }) => type === 'private' || type === 'sharing' || given.has(id)).map(serializeRole);
  });

  const listUsage = async (request: FastifyRequest): Promise<Usage[]> => {
    const { view } = await accounts.administration.user(requireSelfOrAdmin(request));
    const { bytes } = view.usage();
    // No new data reaches the stores of an imported server, so they need no limit.
    const unlimited = { quota: 'unlimited', quota_bytes: null, quota_percent: null };
    const others = [...(view.usageBySource?.() ?? [])].filter(([label, size]) => label !== NO_QUOTA_SOURCE && size > 0);
    return [
      { quota_source_label: null, total_disk_usage: bytes, ...getUserQuotaFields(accounts, view, bytes) },
      ...others.map(([label, size]) => ({ quota_source_label: label, total_disk_usage: size, ...unlimited })),
    ];
  };
  app.get('/api/users/:id/usage', reads({ revealsUser: false }), listUsage);
  app.get<{ Params: { label: string } }>(
    '/api/users/:id/usage/:label',
    reads({ revealsUser: false, ids: { label: null } }),
    async (request) => {
      const all = await listUsage(request);
      return all.find((one) => one.quota_source_label === request.params.label) ?? all[0];
    },
  );
  app.get('/api/users/:id/objectstore_usage', reads({ revealsUser: false }), async (request) => {
    const bytes = getTotalUsage((await accounts.administration.user(requireSelfOrAdmin(request))).view);
    // The client lists the datasets that have this id as their storage.
    return [{ object_store_id: 'blobs', total_disk_usage: bytes }];
  });
  // Usage is derived on every request, so there is nothing to recalculate. Galaxy also responds with 204.
  app.put('/api/users/:id/recalculate_disk_usage', rules({ revealsUser: false }), async (request, reply) => {
    requireSelfOrAdmin(request);
    return reply.code(204).send();
  });
  // Recalculating the caller's own disk usage is also a no-op.
  for (const path of ['/api/users/current/recalculate_disk_usage', '/api/users/recalculate_disk_usage']) {
    app.put(path, async (request, reply) => {
      requireSignedInUser(request);
      return reply.code(204).send();
    });
  }

  app.put(
    '/api/users/:id/theme/:theme',
    rules({ revealsUser: false, ids: { theme: null } }),
    async (request, reply) => {
      const account = await requireSelfOrInstitutionAdmin(request, accounts);
      const { theme } = request.params as { theme: string };
      if (!THEME.test(theme))
        throw apiErrors('bad-parameter', { parameter: 'theme', reason: 'is not a valid theme name' });
      await accounts.setPreferences(account, { theme });
      return sendTextAsQuotedJson(reply, theme);
    },
  );

  app.get('/api/users/:id/beacon', reads({ revealsUser: false }), async (request) => {
    requireSelfOrAdmin(request);
    return { enabled: false };
  });
}

/**
 * Returns the account id in the request path. It must be the caller's (or `current`), unless the caller is an admin.
 */
export function requireSelfOrAdmin(request: FastifyRequest): string {
  const caller = requireAuthenticated(request);
  if (isCurrent(request)) return requireSignedInUser(request).account;
  const account = entityIdParam(request.params);
  if (account !== caller.account && !caller.admin) throw apiErrors('no-access', { what: 'user' });
  if (account !== caller.account) request.usesAdminRights = true;
  return account;
}

/**
 * Like `requireSelfOrAdmin`, but denies admins access to other institutions' users. For routes that edit or reveal
 * keys.
 */
export async function requireSelfOrInstitutionAdmin(request: FastifyRequest, accounts: Accounts): Promise<string> {
  const account = requireSelfOrAdmin(request);
  if (account !== request.caller.account) await accounts.remote.requireInCharge(account);
  return account;
}

/** The view of a user whom this node administers. A purged user counts as missing. */
export async function getAdministeredUserView(accounts: Accounts, account: string): Promise<AccountView> {
  const { view } = await accounts.administration.user(account);
  if (isAccountPurged(view)) throw accountErrors('not-found', { id: account });
  return view;
}

/**
 * Yields the accounts that a listing covers: the caller's or, for an administrator, `user` or all users of this node.
 */
export async function* iterateVisibleAccountViews(
  accounts: Pick<Accounts, 'servedViewOf' | 'views'> & Partial<Pick<Accounts, 'remote'>>,
  caller: ApiCaller,
  user: string | null | undefined,
  filter: AccountScanFilter,
): AsyncIterable<AccountView> {
  if (!caller.admin) {
    if (caller.view !== undefined) yield caller.view;
    return;
  }
  if (!user) {
    for await (const view of accounts.views(filter)) if (!withholdFromProxy(caller, view.account)) yield view;
    return;
  }
  if (withholdFromProxy(caller, user)) return;
  if (accounts.remote && (await accounts.remote.has(user))) {
    const copy = await accounts.remote.view(user);
    if (!isAccountPurged(copy)) yield copy;
  } else yield await accounts.servedViewOf(user);
}

function isCurrent(request: FastifyRequest): boolean {
  return (request.params as { id?: string }).id === 'current';
}

async function loadUserDetails(accounts: Accounts, caller: ApiCaller, account: string): Promise<DetailedUser> {
  const { view, record } = await accounts.administration.user(account);
  const details = serializeDetailedUser(record, view, accounts);
  return withholdFromProxy(caller, account) ? { ...details, preferences: {}, tags_used: [] } : details;
}

function ownRecord(
  view: AccountView | undefined,
  filter: { email?: string; name?: string; any?: string },
): AccountRecord[] {
  const record = view?.get('account', view.account);
  if (!record) return [];
  const has = (whole: string, part: string | undefined) => part === undefined || whole.includes(part);
  const fits =
    has(record.email, filter.email) &&
    has(record.username, filter.name) &&
    (has(record.email, filter.any) || has(record.username, filter.any));
  return fits ? [record] : [];
}
