/**
 * This folder defines each record kind with its log entries. This file covers the account itself, its API keys and its
 * revoked sessions.
 */
import { z } from 'zod';
import type { JsonObject } from '../entry.js';
import {
  type AccountLogRecordBase,
  anyJsonSchema,
  createUpsertPatch,
  defineLogEntryType,
  defineRecordKind,
  entityId,
  roleIdsSchema,
  timestampSchema,
} from '../kind.js';

const accountCreated = z.object({
  id: entityId,
  email: z.string().max(255),
  username: z.string().max(255),
  passwordHash: z.string().max(512),
  createdAt: timestampSchema,
});
type AccountCreated = Omit<z.output<typeof accountCreated>, 'id'>;

export interface AccountRecord extends AccountLogRecordBase, AccountCreated {
  currentHistory?: string | null;
  deleted?: boolean;
  sessionsNotBefore?: number;
  preferences: JsonObject;
  purged: boolean;
  newAccess?: string[];
  /** The Galaxy servers that the account was imported from, by id. See kinds/imported.ts. */
  importedFrom?: { [server: string]: 'read-only' | 'writable' };
}

/** Whether the account is anonymous. Registering adds an e-mail address, username and password to it. */
export function isAnonymousAccount({ email }: Pick<AccountRecord, 'email'>): boolean {
  return email === '';
}

export const accountKind = defineRecordKind<AccountRecord, AccountCreated>()({
  defaults: { preferences: {}, purged: false },
  entries: {
    'account.created': defineLogEntryType({
      said: 'creates an account with an e-mail address, username and password hash',
      schema: accountCreated,
      patches: (payload) => [createUpsertPatch('account', payload, { creates: true })],
      thing: 'settings',
      blobs: 'none',
    }),
    'account.purged': defineLogEntryType({
      said: 'permanently purges the account and all its data',
      schema: z.object({ id: entityId }),
      patches: ({ id }) => [{ kind: 'account', id, once: ['purged'] }],
      thing: 'settings',
      blobs: 'none',
    }),
    'account.updated': defineLogEntryType({
      said: 'updates account details, preferences or the current history, or invalidates older sessions',
      schema: z.object({
        id: entityId,
        email: z.string().max(255).optional(),
        username: z.string().max(255).optional(),
        passwordHash: z.string().max(512).optional(),
        currentHistory: entityId.nullable().optional(),
        deleted: z.boolean().optional(),
        /** Sessions issued before this time are invalid, because the password was changed. */
        sessionsNotBefore: timestampSchema.optional(),
        preferences: z.record(z.string().max(255), anyJsonSchema).optional(),
        /** Default dataset access roles for the user's new histories. */
        newAccess: roleIdsSchema.optional(),
      }),
      patches: (payload) => [
        {
          ...createUpsertPatch('account', payload, { omit: ['preferences'] }),
          ...(payload.preferences ? { keys: { preferences: payload.preferences } } : {}),
        },
      ],
      // Switching the current history does not count as a change to the user's data.
      thing: (payload, account) => {
        const isMore = Object.keys(payload).some((field) => field !== 'id' && field !== 'currentHistory');
        return isMore ? [{ kind: 'settings', id: account }] : [];
      },
      blobs: 'none',
    }),
  },
});

const keyCreated = z.object({
  id: entityId,
  /** SHA-256 of the key, hex. */
  hash: z.string().length(64),
  /** The API key, encrypted with the network's (or standalone node's) key so that Galaxy's API key page can show it. */
  sealed: z.string().max(1024),
  createdAt: timestampSchema,
});
type KeyCreated = Omit<z.output<typeof keyCreated>, 'id'>;

export interface ApiKeyRecord extends AccountLogRecordBase, KeyCreated {
  revoked: boolean;
}

export const apiKeyKind = defineRecordKind<ApiKeyRecord, KeyCreated>()({
  defaults: { revoked: false },
  entries: {
    'key.created': defineLogEntryType({
      said: 'creates an API key, stored as a hash and in encrypted form',
      schema: keyCreated,
      patches: (payload) => [createUpsertPatch('key', payload, { creates: true })],
      thing: 'settings',
      blobs: 'none',
    }),
    'key.revoked': defineLogEntryType({
      said: 'revokes an API key',
      schema: z.object({ id: entityId }),
      patches: ({ id }) => [{ kind: 'key', id, once: ['revoked'] }],
      thing: 'settings',
      blobs: 'none',
    }),
  },
});

const sessionRevoked = z.object({ id: entityId, expiresAt: timestampSchema });
type SessionRevoked = Omit<z.output<typeof sessionRevoked>, 'id'>;

export interface RevokedSessionRecord extends AccountLogRecordBase, SessionRevoked {
  revoked: boolean;
}

export const revokedSessionKind = defineRecordKind<RevokedSessionRecord, SessionRevoked>()({
  defaults: { revoked: false },
  entries: {
    'session.revoked': defineLogEntryType({
      said: 'revokes a session before it expires',
      schema: sessionRevoked,
      patches: (payload) => [{ ...createUpsertPatch('session', payload, { creates: true }), once: ['revoked'] }],
      thing: 'nothing',
      blobs: 'none',
    }),
  },
});
