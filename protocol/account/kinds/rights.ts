/**
 * Roles, groups and quotas, which are records of an institution's log. An entry carries only the fields and members
 * that changed, so that concurrent edits at two nodes merge and neither restores a member whom the other removed.
 */
import { z } from 'zod';
import type { JsonObject } from '../entry.js';
import {
  type AccountLogRecordBase,
  createUpsertPatch,
  defineLogEntryType,
  defineRecordKind,
  entityId,
} from '../kind.js';

/** Membership changes by id: a number adds the member at that list position, and null removes the member. */
const memberChanges = z.record(entityId, z.number().int().nonnegative().nullable()).optional();
export type ListIndexByUserRoleOrGroupId = { [id: string]: number };

export const USER_ROLE_GROUP_LIST_FIELDS = ['users', 'roles', 'groups'] as const;

const common = z.object({
  id: entityId,
  isNew: z.literal(true).optional(),
  name: z.string().optional(),
  users: memberChanges,
  deleted: z.boolean().optional(),
  purged: z.literal(true).optional(),
  /** PeerId of the node that stored this record locally before it was upgraded or joined the network. */
  importedFrom: z.string().max(64).nullable().optional(),
});

interface RightsRecord extends AccountLogRecordBase {
  name: string;
  users: ListIndexByUserRoleOrGroupId;
  deleted: boolean;
  purged: boolean;
  importedFrom?: string | null;
}

const defaults = { name: '', users: {}, deleted: false, purged: false };

function defineSavedEntry<S extends z.ZodObject>(kind: string, description: string, schema: S) {
  return defineLogEntryType({
    said: description,
    schema,
    patches: (parsed) => {
      const payload = parsed as JsonObject & { id: string };
      const omit = ['isNew', 'purged', ...USER_ROLE_GROUP_LIST_FIELDS];
      const keys = Object.fromEntries(
        USER_ROLE_GROUP_LIST_FIELDS.map((field) => [field, (payload[field] ?? {}) as JsonObject]),
      );
      const once = payload.purged ? ['purged'] : [];
      return [{ ...createUpsertPatch(kind, payload, { creates: payload.isNew === true, omit }), keys, once }];
    },
    thing: 'settings',
    blobs: 'none',
  });
}

export interface InstitutionRoleRecord extends RightsRecord {
  description: string;
  type: string;
}

export const institutionRoleRecordKind = defineRecordKind<InstitutionRoleRecord, object>()({
  defaults: { ...defaults, description: '', type: 'admin' },
  entries: {
    'institution_role.saved': defineSavedEntry(
      'institutionRole',
      'creates, updates or purges a role of an institution',
      common.extend({ description: z.string().optional(), type: z.string().optional() }),
    ),
  },
});

export interface UserGroupRecord extends RightsRecord {
  roles: ListIndexByUserRoleOrGroupId;
}

export const userGroupRecordKind = defineRecordKind<UserGroupRecord, object>()({
  defaults: { ...defaults, roles: {} },
  entries: {
    'group.saved': defineSavedEntry(
      'group',
      'creates, updates or purges a group of an institution',
      common.extend({ roles: memberChanges }),
    ),
  },
});

export const quotaFieldsSchema = z.object({
  description: z.string(),
  /** The quota in bytes, or null for unlimited. */
  amount: z.number().int().nonnegative().nullable(),
  operation: z.enum(['=', '+', '-']),
  defaultFor: z.enum(['registered', 'unregistered']).nullable(),
});

export interface QuotaRecord extends RightsRecord, z.output<typeof quotaFieldsSchema> {
  groups: ListIndexByUserRoleOrGroupId;
}

export const quotaRecordKind = defineRecordKind<QuotaRecord, object>()({
  defaults: { ...defaults, description: '', amount: 0, operation: '=', defaultFor: null, groups: {} },
  entries: {
    'quota.saved': defineSavedEntry(
      'quota',
      'creates, updates or purges a quota of an institution',
      common.extend({ ...quotaFieldsSchema.partial().shape, groups: memberChanges }),
    ),
  },
});
