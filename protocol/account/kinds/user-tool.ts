/**
 * Log entries and records for user-defined tools (GalaxyUserTool). Definitions are immutable: an edit creates a new
 * tool.
 */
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

const created = z.object({
  id: entityId,
  createdAt: timestampSchema,
  /** The UUID that an imported server gave the tool. Other tools derive theirs from the id. */
  uuid: z.guid().optional(),
  representation: jsonObject,
  active: z.boolean(),
  hidden: z.boolean(),
});
type Created = Omit<z.output<typeof created>, 'id'>;

export interface UserToolRecord extends AccountLogRecordBase, Created {}

export const userDefinedToolRecordKind = defineRecordKind<UserToolRecord, Created>()({
  defaults: {},
  entries: {
    'user_tool.created': defineLogEntryType({
      said: 'creates a user-defined tool with its full definition',
      schema: created,
      patches: (payload) => [createUpsertPatch('userTool', payload, { creates: true })],
      thing: 'settings',
      blobs: 'none',
    }),
    'user_tool.updated': defineLogEntryType({
      said: 'sets whether a user-defined tool is active or hidden',
      schema: z.object({ id: entityId, active: z.boolean().optional(), hidden: z.boolean().optional() }),
      patches: (payload) => [createUpsertPatch('userTool', payload)],
      thing: 'settings',
      blobs: 'none',
    }),
  },
});
