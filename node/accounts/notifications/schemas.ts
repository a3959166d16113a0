/** Schemas for notifications in the format of Galaxy's API. */
import { z } from 'zod';

const subject = z.string().trim().min(1).max(1024);
const text = z.string().trim().min(1).max(16_384);
export const notificationVariantSchema = z.enum(['info', 'warning', 'urgent']);
export const messageNotificationSchema = z.object({
  category: z.literal('message').default('message'),
  subject,
  message: text,
});
export const broadcastNotificationContentSchema = z.object({
  category: z.literal('broadcast').default('broadcast'),
  subject,
  message: text,
  action_links: z
    .array(z.object({ action_name: z.string().min(1).max(255), link: z.url({ protocol: /^https?$/ }).max(2048) }))
    .max(20)
    .nullish(),
});

/** Notification preferences: for each category, whether it is enabled and which channels deliver it. */
export const notificationPreferencesSchema = z.record(
  z.string().max(64),
  z.object({ enabled: z.boolean(), channels: z.object({ push: z.boolean(), email: z.boolean().default(false) }) }),
);
export type NotificationPreferences = z.output<typeof notificationPreferencesSchema>;
export const NOTIFICATION_CATEGORIES = ['message', 'new_shared_item'] as const;

/** Whether a notification or broadcast is published and has not expired. */
export function isNotificationActive(
  { publishedAt, expiresAt }: { publishedAt: number; expiresAt: number | null },
  now: number,
): boolean {
  return publishedAt <= now && (expiresAt === null || expiresAt > now);
}

/** The sources of the notifications about histories that will expire, and about those that have. */
export const EXPIRY_NOTICE_SOURCE = 'galaxy_expiry';
export const EXPIRED_NOTICE_SOURCE = 'galaxy_expired';
export const RESTORED_NOTICE_SOURCE = 'galaxy_restored';
