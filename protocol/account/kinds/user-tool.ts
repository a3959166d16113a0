/**
 * Log entries and records for user-defined tools (GalaxyUserTool). Definitions are immutable: an edit creates a new
 * tool.
 */
import { z } from 'zod';
import { defineKind, entityId, entry, type Folded, jsonObject, time, upsert } from '../kind.js';

const created = z.object({
  id: entityId,
  createdAt: time,
  representation: jsonObject,
  active: z.boolean(),
  hidden: z.boolean(),
});
type Created = Omit<z.output<typeof created>, 'id'>;

export interface UserToolRecord extends Folded, Created {}

export const userTool = defineKind<UserToolRecord, Created>()({
  defaults: {},
  entries: {
    'user_tool.created': entry({
      said: 'creates a user-defined tool with its full definition',
      schema: created,
      patches: (payload) => [upsert('userTool', payload, { creates: true })],
      thing: 'settings',
      blobs: 'none',
    }),
    'user_tool.updated': entry({
      said: 'sets whether a user-defined tool is active or hidden',
      schema: z.object({ id: entityId, active: z.boolean().optional(), hidden: z.boolean().optional() }),
      patches: (payload) => [upsert('userTool', payload)],
      thing: 'settings',
      blobs: 'none',
    }),
  },
});
