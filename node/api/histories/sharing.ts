/**
 * Routes for sharing histories, pages, visualisations and workflows (such as /api/histories/{id}/sharing), and for
 * dataset permissions (/api/datasets/{id}/permissions).
 */

import type { FastifyRequest } from 'fastify';
import { z } from 'zod';
import { listImportedServers } from '../../../protocol/account/read-only.js';
import type { AccountView, ShareableItemKind } from '../../../protocol/account/records.js';
import { UNCOMPRESSED } from '../../../protocol/runtime/http/response-compression.js';
import type { ItemSharingService, ShareRecipient, SharingSettingsChange } from '../../data/sharing/shareables.js';
import type { DatasetPermissions, HistoryShareResult, SharedDatasetAccessOption } from '../../data/sharing/sharing.js';
import type { ApiCaller, ApiDeps, ApiRouteRegistrar } from '../http/context.js';
import { apiErrors } from '../http/errors.js';
import { requireAuthenticated, requireSignedInUser } from '../http/required-caller.js';
import { reads } from '../http/route-rules.js';
import { booleanParam, entityId, entityIdParam, parseRequestInput, stringListParam } from '../http/validation.js';
import { serializeSharingStatus } from '../serializers/history.js';
import { describeClosedItems, shareEmbeddedItems } from './page-sharing.js';

const shareBody = z.object({
  user_ids: z.array(z.string().trim().max(255)).max(1000),
  share_option: z.enum(['make_public', 'make_accessible_to_shared', 'no_changes']).nullish(),
});

export const roleIdListSchema = z
  .union([stringListParam, z.null()])
  .transform((ids) => (ids ?? []).flatMap((text) => text.split(',')).filter((id) => id !== ''))
  .pipe(z.array(entityId).max(100));
const permissionsBody = z.object({
  action: z.enum(['set_permissions', 'make_private', 'remove_restrictions']).nullish(),
  // Accept both the `[]` field names that Galaxy's forms send and the plain names that scripts use.
  'access_ids[]': roleIdListSchema.optional(),
  access_ids: roleIdListSchema.optional(),
  access: roleIdListSchema.optional(),
  'manage_ids[]': roleIdListSchema.optional(),
  manage_ids: roleIdListSchema.optional(),
  manage: roleIdListSchema.optional(),
});

const privateForm = z.object({ history_id: entityId.optional(), all_histories: booleanParam.optional() });

/** The operations that the sharing routes need for one kind of shareable item. */
interface Sharable {
  path: string;
  kind: ShareableItemKind;
  own(caller: ApiCaller, id: string): Promise<unknown>;
  show(account: string, id: string, change: SharingSettingsChange): Promise<unknown>;
  /** Shares the item with users. Returns a report only if its contents have their own permissions, as in a history. */
  shareWith(
    account: string,
    id: string,
    people: readonly ShareRecipient[],
    option: SharedDatasetAccessOption | undefined,
  ): Promise<HistoryShareResult | undefined>;
}

const LINK_ACCESS: Record<string, SharingSettingsChange> = {
  enable_link_access: { importable: true },
  disable_link_access: { importable: false, published: false },
  publish: { published: true },
  unpublish: { published: false },
};

/** Stands in a share where the recipient's id otherwise does. */
const BY_PUBLIC_NAME = 'by public name';

type Uses = 'histories' | 'datasets' | 'accounts' | 'pages' | 'savedVisualizations' | 'workflows' | 'shareGrants';

export const sharingRoutes: ApiRouteRegistrar<Uses> = (app, deps) => {
  const { histories, accounts, shareGrants } = deps;
  const { sharing } = histories;

  const ofHistories: Sharable = {
    path: '/api/histories',
    kind: 'history',
    own: (caller, id) => histories.changeable(caller, id),
    async show(account, id, change) {
      if (change.importable || change.published) await sharing.openDatasets(account, id);
      await histories.update(account, id, change);
    },
    shareWith: (...args) => sharing.shareWith(...args),
  };
  const ofOthers = <K extends ShareableItemKind>(
    path: string,
    kind: K,
    items: () => ItemSharingService<K>,
  ): Sharable => ({
    path,
    kind,
    own: (caller, id) => items().changeable(caller, id),
    show: (account, id, change) => items().show(account, id, change),
    async shareWith(account, id, people) {
      await items().show(account, id, { people });
      return undefined;
    },
  });

  for (const { path, kind, own, show, shareWith } of [
    ofHistories,
    ofOthers('/api/pages', 'page', () => deps.pages.shown),
    ofOthers('/api/visualizations', 'visualization', () => deps.savedVisualizations.shown),
    ofOthers('/api/workflows', 'workflow', () => deps.workflows.shown),
  ]) {
    const owned = async (request: FastifyRequest) => {
      const caller = requireSignedInUser(request);
      const id = entityIdParam(request.params);
      await own(caller, id);
      return { ...caller, id };
    };

    app.get(`${path}/:id/sharing`, reads(UNCOMPRESSED), async (request) => {
      const { view, id } = await owned(request);
      return withAddresses(accounts, serializeSharingStatus(view, kind, id));
    });

    for (const [action, change] of Object.entries(LINK_ACCESS)) {
      app.put(`${path}/:id/${action}`, UNCOMPRESSED, async (request) => {
        const { account, view, id } = await owned(request);
        await show(account, id, change);
        const status = await withAddresses(accounts, serializeSharingStatus(view, kind, id));
        const isOpening = kind === 'page' && (change.importable || change.published);
        return isOpening ? { ...status, ...describeClosedItems(shareGrants.listClosedInPage(view, id)) } : status;
      });
    }

    app.put(`${path}/:id/share_with_users`, UNCOMPRESSED, async (request) => {
      const { account, view, id } = await owned(request);
      const { user_ids, share_option } = parseRequestInput(shareBody, request.body);
      const before = view.get(kind, id)?.sharedWith ?? {};
      const { people, problems } = await findPeople(deps, account, user_ids, before);
      const isFound = problems.length === 0;
      const report = isFound ? await shareWith(account, id, people, share_option ?? undefined) : undefined;
      const added = Object.keys(view.get(kind, id)?.sharedWith ?? {}).filter((one) => !Object.hasOwn(before, one));
      await shareGrants.announce({ owner: account, kind, item: id }, added);
      const status = await withAddresses(accounts, serializeSharingStatus(view, kind, id));
      if (report?.isShortened) request.caller.markIncomplete?.('limit');
      if (kind === 'history') return { ...status, ...outcome(report, problems) };
      const closed =
        kind === 'page' && isFound ? await shareEmbeddedItems(deps, view, id, share_option ?? undefined) : [];
      return { ...status, extra: null, errors: problems, ...describeClosedItems(closed) };
    });

    app.put(`${path}/:id/slug`, UNCOMPRESSED, async (request, reply) => {
      const { account, id } = await owned(request);
      const { new_slug: slug } = parseRequestInput(z.object({ new_slug: z.string().max(200) }), request.body);
      await show(account, id, { slug });
      return reply.code(204).send();
    });
  }

  // Backs the client's "Make private" action, for one history or for all.
  app.post('/history/make_private', async (request) => {
    const { account, view } = requireSignedInUser(request);
    const form = { ...(request.query as object), ...(request.body as object | undefined) };
    const { history_id: id, all_histories: all } = parseRequestInput(privateForm, form);
    if (id === undefined && !all) throw apiErrors('bad-parameter', { parameter: 'history_id', reason: 'is missing' });
    const wasShared = await sharing.closeHistories(account, all ? undefined : id);
    const where = all ? 'all histories' : `history "${histories.own(view, id ?? '').name}"`;
    return {
      message: `Only you can now read the existing and future datasets in ${where}.`,
      sharing_status_changed: wasShared,
    };
  });

  const readable = async (request: FastifyRequest, caller: ApiCaller) => {
    const id = entityIdParam(request.params);
    const view = deps.datasets.held(await histories.holderOf(caller, id), id);
    return { id, view, record: deps.datasets.get(view, id).record };
  };

  for (const path of ['/api/datasets/:id/permissions', '/api/histories/:history/contents/:id/permissions']) {
    app.get(path, reads(), async (request) => {
      const caller = requireAuthenticated(request);
      const { view, record } = await readable(request, caller);
      return roleNames(accounts, view, sharing.permissions(caller, view, record));
    });
    app.put(path, async (request) => {
      const caller = requireAuthenticated(request);
      const { id, view } = await readable(request, caller);
      const body = parseRequestInput(permissionsBody, request.body);
      const permissions = await sharing.setPermissions(
        caller,
        view,
        id,
        permissionChange(accounts, view, caller, body),
      );
      return roleNames(accounts, view, permissions);
    });
  }
};

function permissionChange(
  accounts: ApiDeps['accounts'],
  view: AccountView,
  caller: ApiCaller,
  body: z.output<typeof permissionsBody>,
): Partial<DatasetPermissions> & { isPublic?: boolean } {
  if (body.action === 'remove_restrictions') return { access: [], isPublic: true };
  if (body.action === 'make_private') return { access: [view.account], manage: [view.account] };
  const access = body['access_ids[]'] ?? body.access_ids ?? body.access;
  const manage = body['manage_ids[]'] ?? body.manage_ids ?? body.manage;
  for (const role of [...(access ?? []), ...(manage ?? [])]) {
    const isKnown = caller.admin || role === view.account || role === caller.account;
    if (!isKnown && !accounts.roles.get(role, view.account) && !view.get('role', role)) {
      throw apiErrors('bad-parameter', {
        parameter: `The role ${role}`,
        reason: 'is not one of the roles that you can select',
      });
    }
  }
  return { ...(access ? { access } : {}), ...(manage ? { manage } : {}) };
}

type RoleNames = Record<'access_dataset_roles' | 'manage_dataset_roles' | 'modify_item_roles', string[][]>;

function roleNames(
  accounts: ApiDeps['accounts'],
  view: AccountView,
  { access, manage }: DatasetPermissions,
): RoleNames {
  const named = (ids: readonly string[]) => ids.map((id) => [getRoleDisplayName(accounts, view, id), id]);
  return { access_dataset_roles: named(access), manage_dataset_roles: named(manage), modify_item_roles: [] };
}

/** Returns a role's display name. A private role shows its user's e-mail address only if `view` is that user's. */
export function getRoleDisplayName(accounts: ApiDeps['accounts'], view: AccountView, id: string): string {
  return (
    accounts.roles.get(id, view.account)?.name ??
    view.get('role', id)?.name ??
    view.get('account', id)?.email ??
    (view.get('importedServer', id) || listImportedServers(view).includes(id)
      ? "The institution's signed-in users"
      : 'A user')
  );
}

/** Replaces the ids that `findPeople` stored by the users' present addresses, and leaves out purged users. */
async function withAddresses(accounts: ApiDeps['accounts'], status: ReturnType<typeof serializeSharingStatus>) {
  const users = [];
  for (const { id, email } of status.users_shared_with ?? []) {
    if (await accounts.people.isRemoved(id)) continue;
    // Anybody can read a public name, which therefore must not lead to the address, or to the id that would give it.
    const name = email === BY_PUBLIC_NAME ? ((await accounts.people.nameOf(id)) ?? id) : undefined;
    if (name !== undefined) users.push({ id: name, email: name });
    else users.push({ id, email: (email === id && (await accounts.people.addressOf(id))) || email });
  }
  return { ...status, users_shared_with: users };
}

/**
 * Finds users of any node by address, id or public name. Only ids are stored, because an address in another user's log could never
 * be erased.
 */
async function findPeople(
  { accounts, shareGrants }: Pick<ApiDeps, 'accounts' | 'shareGrants'>,
  owner: string,
  named: readonly string[],
  present: Readonly<Record<string, string>>,
): Promise<{ people: ShareRecipient[]; problems: string[] }> {
  const people = new Map<string, ShareRecipient>();
  const problems: string[] = [];
  for (const text of new Set(named.filter((one) => one !== ''))) {
    // The id comes first, because anyone can take another user's id as a public name.
    const known = (await accounts.person(text))?.account;
    const account =
      known ??
      (text.includes('@') ? undefined : ((await accounts.named(text.toLowerCase())) ?? (await accounts.named(text))));
    if (account === undefined) problems.push(`${text} is not a valid Galaxy user.`);
    else if (account === owner) problems.push('You cannot share resources with yourself.');
    else {
      // A form sends the present recipients again, and must stay usable whatever has become of them.
      const obstacle = Object.hasOwn(present, account)
        ? undefined
        : await shareGrants.findObstacle(owner, account, text.includes('@'));
      if (obstacle !== undefined) problems.push(`${text} ${obstacle}`);
      else people.set(account, { account, email: present[account] ?? known ?? BY_PUBLIC_NAME });
    }
  }
  return { people: [...people.values()], problems };
}

function outcome(report: HistoryShareResult | undefined, problems: string[]) {
  return {
    extra: {
      can_share: report?.isShared ?? false,
      can_change: report?.closed ?? [],
      cannot_change: report?.controlled ?? [],
      accessible_count: report?.accessible ?? 0,
    },
    errors: [...problems, ...(report?.problems ?? [])],
  };
}
