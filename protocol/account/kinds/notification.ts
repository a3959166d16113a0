/** Log entries and records for notifications to a user, from administrators or from the node. */
import { z } from 'zod';
import {
  type AccountLogRecordBase,
  createUpsertPatch,
  defineLogEntryType,
  defineRecordKind,
  entityId,
  jsonObject,
  timestampSchema,
} from '../kind.js';

const received = z.object({
  id: entityId,
  source: z.string().max(255),
  variant: z.enum(['info', 'warning', 'urgent']),
  category: z.string().max(64),
  /** The notification's content, in Galaxy's format for its category. */
  content: jsonObject,
  createdAt: timestampSchema,
  publishedAt: timestampSchema,
  expiresAt: timestampSchema.nullable(),
});
type Received = Omit<z.output<typeof received>, 'id'>;

export interface NotificationRecord extends AccountLogRecordBase, Received {
  seenAt?: number | null;
  deleted?: boolean;
}

export const notificationKind = defineRecordKind<NotificationRecord, Received>()({
  defaults: {},
  entries: {
    'notification.received': defineLogEntryType({
      said: 'delivers a notification to the user',
      schema: received,
      patches: (payload) => [createUpsertPatch('notification', payload, { creates: true })],
      thing: 'settings',
      blobs: 'none',
    }),
    'notification.updated': defineLogEntryType({
      said: 'marks a notification as seen or deleted',
      schema: z.object({
        id: entityId,
        seenAt: timestampSchema.nullable().optional(),
        deleted: z.boolean().optional(),
      }),
      patches: (payload) => [createUpsertPatch('notification', payload)],
      thing: 'nothing',
      blobs: 'none',
    }),
  },
});
