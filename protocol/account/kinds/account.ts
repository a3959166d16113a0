/** The account itself, and what lets its owner in: API keys and ended sign-ins. */
import { z } from 'zod';
import type { JsonObject } from '../entry.js';
import { defineKind, entityId, entry, type Folded, json, roles, time, upsert } from '../kind.js';

const accountCreated = z.object({
  id: entityId,
  email: z.string().max(255),
  username: z.string().max(255),
  passwordHash: z.string().max(512),
  createdAt: time,
});
type AccountCreated = Omit<z.output<typeof accountCreated>, 'id'>;

export interface AccountRecord extends Folded, AccountCreated {
  currentHistory?: string | null;
  deleted?: boolean;
  sessionsNotBefore?: number;
  preferences: JsonObject;
  purged: boolean;
  newAccess?: string[];
}

/** A visitor works without having signed up; signing up gives her account address, name and password. */
export function isVisitor({ email }: Pick<AccountRecord, 'email'>): boolean {
  return email === '';
}

export const account = defineKind<AccountRecord, AccountCreated>()({
  defaults: { preferences: {}, purged: false },
  entries: {
    'account.created': entry({
      said: 'an account: address, name, hash of the password',
      schema: accountCreated,
      patches: (payload) => [upsert('account', payload, { creates: true })],
      thing: 'settings',
      blobs: 'none',
    }),
    'account.purged': entry({
      said: 'its owner has left for good, and everything in it is purged',
      schema: z.object({ id: entityId }),
      patches: ({ id }) => [{ kind: 'account', id, once: ['purged'] }],
      thing: 'settings',
      blobs: 'none',
    }),
    'account.updated': entry({
      said: 'other such fields, preferences, the current history; sign-ins before a time are over',
      schema: z.object({
        id: entityId,
        email: z.string().max(255).optional(),
        username: z.string().max(255).optional(),
        passwordHash: z.string().max(512).optional(),
        currentHistory: entityId.nullable().optional(),
        deleted: z.boolean().optional(),
        /** Sign-ins issued before this are over: the password was changed. */
        sessionsNotBefore: time.optional(),
        preferences: z.record(z.string().max(255), json).optional(),
        /** `newAccess` of histories that she will make. */
        newAccess: roles.optional(),
      }),
      patches: (payload) => [
        {
          ...upsert('account', payload, { omit: ['preferences'] }),
          ...(payload.preferences ? { keys: { preferences: payload.preferences } } : {}),
        },
      ],
      // Which history is open is no change that anybody would miss.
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
  /** The key itself, sealed under the network's (or the stand-alone node's) key, so that Galaxy's key page can show it. */
  sealed: z.string().max(1024),
  createdAt: time,
});
type KeyCreated = Omit<z.output<typeof keyCreated>, 'id'>;

export interface KeyRecord extends Folded, KeyCreated {
  revoked: boolean;
}

export const key = defineKind<KeyRecord, KeyCreated>()({
  defaults: { revoked: false },
  entries: {
    'key.created': entry({
      said: 'an API key: its hash, and the key sealed',
      schema: keyCreated,
      patches: (payload) => [upsert('key', payload, { creates: true })],
      thing: 'settings',
      blobs: 'none',
    }),
    'key.revoked': entry({
      said: 'the key is revoked',
      schema: z.object({ id: entityId }),
      patches: ({ id }) => [{ kind: 'key', id, once: ['revoked'] }],
      thing: 'settings',
      blobs: 'none',
    }),
  },
});

const sessionRevoked = z.object({ id: entityId, expiresAt: time });
type SessionRevoked = Omit<z.output<typeof sessionRevoked>, 'id'>;

export interface SessionRecord extends Folded, SessionRevoked {
  revoked: boolean;
}

export const session = defineKind<SessionRecord, SessionRevoked>()({
  defaults: { revoked: false },
  entries: {
    'session.revoked': entry({
      said: 'a sign-in is over before its time',
      schema: sessionRevoked,
      patches: (payload) => [{ ...upsert('session', payload, { creates: true }), once: ['revoked'] }],
      thing: 'nothing',
      blobs: 'none',
    }),
  },
});
