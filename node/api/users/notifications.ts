/** Routes for user notifications, notification preferences and broadcasts: /api/notifications. */

import type { components } from '@galaxyproject/galaxy-api-client';
import type { FastifyRequest } from 'fastify';
import { z } from 'zod';
import type { JsonObject } from '../../../protocol/account/entry.js';
import type { NotificationRecord } from '../../../protocol/account/kinds/notification.js';
import type { AccountView } from '../../../protocol/account/records.js';
import { isDomainError } from '../../../protocol/runtime/errors.js';
import { runAdminActionOnUser } from '../../accounts/administration/user-actions.js';
import type { BroadcastNotification } from '../../accounts/notifications/broadcasts.js';
import { getNotificationPreferences } from '../../accounts/notifications/notifications.js';
import {
  broadcastNotificationContentSchema,
  EXPIRY_NOTICE_SOURCE,
  messageNotificationSchema,
  NOTIFICATION_CATEGORIES,
  notificationPreferencesSchema,
  notificationVariantSchema,
} from '../../accounts/notifications/schemas.js';
import type { ApiDeps, ApiRouteRegistrar } from '../http/context.js';
import { apiErrors } from '../http/errors.js';
import { limitList } from '../http/incomplete.js';
import { requireAdmin, requireSignedInUser } from '../http/required-caller.js';
import { reads, rules } from '../http/route-rules.js';
import { entityId, entityIdParam, integerParam, parseRequestInput } from '../http/validation.js';
import { formatGalaxyTime } from '../serializers/time.js';

type Schemas = components['schemas'];

const RECIPIENTS_MAX = 10_000;
/** Schema that parses a timestamp to milliseconds. As in Galaxy, a time without a zone is UTC. */
const time = z
  .string()
  .max(64)
  .transform((text, context) => {
    const at = Date.parse(/(Z|[+-]\d\d:?\d\d)$/.test(text) ? text : `${text}Z`);
    if (!Number.isNaN(at)) return at;
    context.addIssue('is not a time like 2026-01-31T12:00:00');
    return z.NEVER;
  });
const source = z.string().min(1).max(255);
const ids = z.array(entityId).max(RECIPIENTS_MAX);
const times = { publication_time: time.nullish(), expiration_time: time.nullish() };
const messageBody = z.object({
  recipients: z.object({ user_ids: ids.default([]), group_ids: ids.default([]), role_ids: ids.default([]) }),
  notification: z.object({
    source,
    variant: notificationVariantSchema,
    category: z.literal('message'),
    content: messageNotificationSchema,
    ...times,
  }),
});
const broadcastBody = z.object({
  source,
  variant: notificationVariantSchema,
  content: broadcastNotificationContentSchema,
  ...times,
});
const broadcastChange = broadcastBody.partial().extend({
  source: source.nullish(),
  variant: notificationVariantSchema.nullish(),
  content: broadcastNotificationContentSchema.nullish(),
});
const changes = z.object({ seen: z.boolean().nullish(), deleted: z.boolean().nullish() });
const listQuery = z.object({
  limit: integerParam({ min: 1, max: 1000 }).optional(),
  offset: integerParam({ min: 0, max: 1_000_000 }).optional(),
});
const SHOWN_MAX = 1000;

type Uses = 'accounts' | 'notifications' | 'broadcasts' | 'mail' | 'clock' | 'shareGrants';

export const notificationRoutes: ApiRouteRegistrar<Uses> = (app, deps) => {
  const { accounts, notifications, broadcasts, mail, clock } = deps;

  const serialize = ({ caller }: FastifyRequest, record: NotificationRecord) => serializeOwn(deps, caller.view, record);

  /** Seeing a notice of expiry starts its period, so an administrator cannot do that for the user. */
  const change = (request: FastifyRequest, named: readonly string[], fields: z.output<typeof changes>) => {
    const { account, view, actingAdmin } = requireSignedInUser(request);
    const isAllowed = (id: string) => !actingAdmin || view.get('notification', id)?.source !== EXPIRY_NOTICE_SOURCE;
    return notifications.change(account, named.filter(isAllowed), fields);
  };

  app.get(
    '/api/notifications',
    reads({ administration: true }),
    async (request): Promise<Schemas['UserNotificationListResponse']> => {
      const { offset = 0, limit } = parseRequestInput(listQuery, request.query);
      // The client also polls this route before sign-in.
      const rest = (await listOwn(deps, request.caller.view)).slice(offset);
      const page = limit === undefined ? limitList(request.caller, rest, SHOWN_MAX) : rest.slice(0, limit);
      return Promise.all(page.map((one) => serialize(request, one)));
    },
  );

  app.get('/api/notifications/status', reads(), async (request): Promise<Schemas['NotificationStatusSummary']> => {
    const { since } = parseRequestInput(z.object({ since: time.optional() }), request.query);
    return readNotificationStatus(deps, request.caller.view, (_id, time) => since === undefined || time >= since);
  });

  app.post(
    '/api/notifications',
    rules({ administration: true }),
    async (request): Promise<Schemas['NotificationCreatedResponse']> => {
      requireAdmin(request);
      const { recipients, notification } = parseRequestInput(messageBody, request.body);
      const { publication_time, expiration_time, ...fields } = notification;
      const requested = { ...fields, publishedAt: publication_time ?? undefined, expiresAt: expiration_time };
      let sent = 0;
      for (const account of recipientsOf(accounts, recipients)) {
        try {
          if (
            (
              await runAdminActionOnUser({ accounts, notifications }, account, {
                type: 'notify',
                notification: requested,
              })
            ).sent
          )
            sent += 1;
        } catch (error) {
          // A failing home node must not block other recipients. The response counts the successful deliveries.
          if (accounts.isHome(account) || !isDomainError(error)) throw error;
        }
      }
      const now = clock.now();
      const result = { ...fields, id: '0'.repeat(16), createdAt: now, publishedAt: publication_time ?? now };
      return {
        total_notifications_sent: sent,
        notification: { ...shown({ ...result, expiresAt: expiration_time ?? null }, now), ...fields },
      };
    },
  );

  app.put(
    '/api/notifications',
    rules({ administration: true }),
    async (request): Promise<Schemas['NotificationsBatchUpdateResponse']> => {
      requireSignedInUser(request);
      const body = parseRequestInput(z.object({ notification_ids: ids, changes }), request.body);
      return { updated_count: await change(request, body.notification_ids, body.changes) };
    },
  );
  app.delete(
    '/api/notifications',
    rules({ administration: true }),
    async (request): Promise<Schemas['NotificationsBatchUpdateResponse']> => {
      requireSignedInUser(request);
      const { notification_ids } = parseRequestInput(z.object({ notification_ids: ids }), request.body);
      return { updated_count: await change(request, notification_ids, { deleted: true }) };
    },
  );

  app.get('/api/notifications/preferences', reads(), async (request, reply) => {
    const { view } = requireSignedInUser(request);
    reply.header('supported-channels', mail.isOn ? 'push,email' : 'push');
    return { preferences: getNotificationPreferences(view) } satisfies Schemas['UserNotificationPreferences'];
  });
  app.put('/api/notifications/preferences', async (request): Promise<Schemas['UserNotificationPreferences']> => {
    const { account } = requireSignedInUser(request);
    const requested = parseRequestInput(
      z.object({ preferences: notificationPreferencesSchema }),
      request.body,
    ).preferences;
    const unknown = Object.keys(requested).find(
      (category) => !NOTIFICATION_CATEGORIES.some((requireNotification) => requireNotification === category),
    );
    if (unknown !== undefined) {
      throw apiErrors('bad-parameter', { parameter: 'preferences', reason: `has no category "${unknown}"` });
    }
    return { preferences: await notifications.choose(account, requested) };
  });

  app.get(
    '/api/notifications/broadcast',
    reads({ administration: true }),
    async (request): Promise<Schemas['BroadcastNotificationListResponse']> =>
      broadcasts.list({ waiting: request.caller.admin }).map(serializeBroadcast),
  );
  app.post(
    '/api/notifications/broadcast',
    rules({ administration: true }),
    async (request): Promise<Schemas['NotificationCreatedResponse']> => {
      requireAdmin(request);
      const { publication_time, expiration_time, ...fields } = parseRequestInput(broadcastBody, request.body);
      const publishedAt = publication_time ?? clock.now();
      const created = await broadcasts.create({ ...fields, publishedAt, expiresAt: expiration_time ?? null });
      return { total_notifications_sent: 1, notification: serializeBroadcast(created) };
    },
  );
  app.get('/api/notifications/broadcast/:id', reads({ administration: true, ids: { id: null } }), async (request) =>
    serializeBroadcast(broadcasts.get(entityIdParam(request.params), { waiting: request.caller.admin })),
  );
  app.put(
    '/api/notifications/broadcast/:id',
    rules({ administration: true, ids: { id: null } }),
    async (request, reply) => {
      requireAdmin(request);
      const body = parseRequestInput(broadcastChange, request.body);
      await broadcasts.change(entityIdParam(request.params), {
        ...(body.source == null ? {} : { source: body.source }),
        ...(body.variant == null ? {} : { variant: body.variant }),
        ...(body.content == null ? {} : { content: body.content }),
        ...(body.publication_time == null ? {} : { publishedAt: body.publication_time }),
        ...(body.expiration_time === undefined ? {} : { expiresAt: body.expiration_time }),
      });
      return reply.code(204).send();
    },
  );

  const requireNotification = (view: Parameters<typeof notifications.shown>[0], id: string): NotificationRecord => {
    const found = view.get('notification', id);
    if (found === undefined || !notifications.isShown(found))
      throw apiErrors('not-found', { what: 'notification', id });
    return found;
  };
  app.get('/api/notifications/:id', reads({ ids: { id: null } }), async (request) =>
    serialize(request, requireNotification(requireSignedInUser(request).view, entityIdParam(request.params))),
  );
  app.put('/api/notifications/:id', rules({ ids: { id: null } }), async (request, reply) => {
    const { view } = requireSignedInUser(request);
    const { id } = requireNotification(view, entityIdParam(request.params));
    await change(request, [id], parseRequestInput(changes, request.body));
    return reply.code(204).send();
  });
  app.delete('/api/notifications/:id', rules({ ids: { id: null } }), async (request, reply) => {
    const { view } = requireSignedInUser(request);
    const { id } = requireNotification(view, entityIdParam(request.params));
    await change(request, [id], { deleted: true });
    return reply.code(204).send();
  });
};

type NoticeSources = Pick<ApiDeps, 'notifications' | 'broadcasts' | 'shareGrants'>;

/** Returns the number of unread notifications, with the notifications and broadcasts for which `isNew` holds. */
export async function readNotificationStatus(
  deps: NoticeSources,
  view: AccountView | undefined,
  isNew: (id: string, changedAt: number) => boolean,
): Promise<Schemas['NotificationStatusSummary']> {
  const mine = await listOwn(deps, view);
  // A notification also counts as changed when it is published, however early it was created.
  const news = mine.filter((one) => isNew(one.id, Math.max(one.applied, one.publishedAt)));
  return {
    total_unread_count: mine.filter(({ seenAt }) => seenAt == null).length,
    notifications: await Promise.all(news.map((one) => serializeOwn(deps, view, one))),
    broadcasts: deps.broadcasts
      .list({ waiting: false })
      .filter((one) => isNew(one.id, Math.max(one.updatedAt, one.publishedAt)))
      .map(serializeBroadcast),
  };
}

async function listOwn({ notifications, shareGrants }: NoticeSources, view: AccountView | undefined) {
  if (view === undefined) return [];
  await shareGrants.reviewLinks(view);
  return notifications.shown(view);
}

async function serializeOwn({ shareGrants }: NoticeSources, view: AccountView | undefined, record: NotificationRecord) {
  return serializeNotification(view ? await shareGrants.describe(view, record) : record);
}

function recipientsOf(
  { roles }: ApiDeps['accounts'],
  { user_ids, group_ids, role_ids }: { user_ids: string[]; group_ids: string[]; role_ids: string[] },
): Set<string> {
  const groups = roles.listGroups({ deleted: false });
  const [groupIds, roleIds] = [new Set(group_ids), new Set(role_ids)];
  const named = groups.filter((group) => groupIds.has(group.id) || group.roles.some((id) => roleIds.has(id)));
  return new Set([
    ...user_ids,
    ...named.flatMap(({ users }) => users),
    ...[...roleIds].flatMap((id) => roles.get(id)?.users ?? []),
  ]);
}

interface NotificationBase {
  id: string;
  source: string;
  variant: Schemas['NotificationVariant'];
  createdAt: number;
  publishedAt: number;
  expiresAt: number | null;
}

function shown({ id, source, variant, createdAt, publishedAt, expiresAt }: NotificationBase, updatedAt: number) {
  return {
    id,
    source,
    variant,
    create_time: formatGalaxyTime(createdAt),
    update_time: formatGalaxyTime(updatedAt),
    publication_time: formatGalaxyTime(publishedAt),
    expiration_time: expiresAt === null ? null : formatGalaxyTime(expiresAt),
  };
}

function serializeNotification(record: NotificationRecord): Schemas['UserNotificationResponse'] {
  const { share: _, ...content } = record.content;
  return {
    ...shown(record, record.applied),
    category: record.category as 'message',
    content: content as JsonObject & Schemas['MessageNotificationContent'],
    seen_time: record.seenAt == null ? null : formatGalaxyTime(record.seenAt),
    deleted: record.deleted ?? false,
  };
}

function serializeBroadcast(one: BroadcastNotification): Schemas['BroadcastNotificationResponse'] {
  return {
    ...shown(one, one.updatedAt),
    category: 'broadcast',
    content: { ...one.content, action_links: one.content.action_links ?? null },
  };
}
