/** Log entries and records for notifications to a user, from administrators or from the node. */
import { z } from 'zod';
import { defineKind, entityId, entry, type Folded, jsonObject, time, upsert } from '../kind.js';

const received = z.object({
  id: entityId,
  source: z.string().max(255),
  variant: z.enum(['info', 'warning', 'urgent']),
  category: z.string().max(64),
  /** The notification's content, in Galaxy's format for its category. */
  content: jsonObject,
  createdAt: time,
  publishedAt: time,
  expiresAt: time.nullable(),
});
type Received = Omit<z.output<typeof received>, 'id'>;

export interface NotificationRecord extends Folded, Received {
  seenAt?: number | null;
  deleted?: boolean;
}

export const notification = defineKind<NotificationRecord, Received>()({
  defaults: {},
  entries: {
    'notification.received': entry({
      said: 'delivers a notification to the user',
      schema: received,
      patches: (payload) => [upsert('notification', payload, { creates: true })],
      thing: 'settings',
      blobs: 'none',
    }),
    'notification.updated': entry({
      said: 'marks a notification as seen or deleted',
      schema: z.object({ id: entityId, seenAt: time.nullable().optional(), deleted: z.boolean().optional() }),
      patches: (payload) => [upsert('notification', payload)],
      thing: 'nothing',
      blobs: 'none',
    }),
  },
});
