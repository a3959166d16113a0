/**
 * `/galaxy/directory/1`: account lookups and updates that nodes send to the coordinator. The caller is authenticated by
 * the connection's PeerId, and only an account's home node may change it. See docs/design/protocol/directory.md.
 */
import { z } from 'zod';
import { CHANGED_ACCOUNT_OBJECT_KINDS } from '../account/changed-objects.js';
import { PAGE_PASS_LIFETIME_MS_MAX, pagePassClaimsSchema } from '../trust/page-pass.js';
import { defineCall } from '../wire/rpc.js';
import { email, entityId, passwordHash, peerId, sha256HexSchema, signedTokenSchema, username } from './shapes.js';
// Registers the error definitions, so that callers can rebuild remote errors from their codes.
import './directory-errors.js';

/** An e-mail address or a public name, which may be a single letter. */
const login = username;
const protocol = 'directory';
/** Maximum number of API key hashes in one `revocations` request. */
export const REVOCATION_CHECK_API_KEYS_MAX = 200;

/** Maximum number of accounts in one page of `sharedWith` or `published`. */
export const SHARING_OWNERS_LISTED_MAX = 200;

/** A part of the sharing index, and the last id that was read in it. */
const ownerCursor = z.string().regex(/^\d{1,3}\/[0-9a-f]{16}$/);
/** Continues a search for owners. */
const after = ownerCursor.optional();
/** The `after` of the next page, or null on the last one. */
const next = ownerCursor.nullable().optional();
/** `kind` narrows a search to one kind of record. */
export const ownerSearchFields = { after, kind: z.string().max(64).optional() };
export const ownerPageSchema = z.object({ owners: z.array(entityId).max(SHARING_OWNERS_LISTED_MAX), next });

export const accountDirectoryWireRecordSchema = z.object({
  account: entityId,
  email,
  username,
  /** The password hash. Empty unless the caller is the home node; other nodes use `signIn`. */
  passwordHash,
  /** PeerId of the home node. */
  home: peerId,
  epoch: z.number().int().nonnegative(),
  /** PeerId of the node that registered the account, if recorded. */
  origin: peerId.optional(),
});
export type AccountDirectoryWireRecord = z.output<typeof accountDirectoryWireRecordSchema>;

const found = z.object({ account: accountDirectoryWireRecordSchema.nullable() });

/**
 * A single-use token, valid for a minute, that the signing-in browser redeems at `<networkUrl>/network/signed-in`; see
 * http.md.
 */
const handOff = signedTokenSchema;

export const LIBRARIES_PER_DIRECTORY_CALL = 200;
export const DIRECTORY_ACCOUNTS_PER_CALL_MAX = 2000;

export const accountDirectoryCalls = {
  /**
   * Registers a new account with the caller as its home.
   * @throws `directory/email-taken`, `…/username-taken`, `…/account-exists`
   */
  claim: defineCall({
    protocol,
    name: 'claim',
    request: z.object({ account: entityId, email, username, passwordHash: passwordHash.min(1) }),
    response: z.object({ account: accountDirectoryWireRecordSchema, lease: signedTokenSchema, handOff }),
  }),
  /** Finds an account by e-mail address or public name. */
  find: defineCall({ protocol, name: 'find', request: z.object({ login }), response: found }),
  byId: defineCall({ protocol, name: 'byId', request: z.object({ account: entityId }), response: found }),
  byKeyHash: defineCall({
    protocol,
    name: 'byKeyHash',
    request: z.object({ hash: sha256HexSchema }),
    /** `revoked` is true if the key existed and was revoked. */
    response: found.extend({ revoked: z.boolean().optional() }),
  }),
  /**
   * Verifies the password of a user who is signing in at the caller.
   * @throws `directory/wrong-password`, `directory/busy`
   */
  signIn: defineCall({
    protocol,
    name: 'signIn',
    request: z.object({ login, password: z.string().min(1).max(1024) }),
    response: z.object({ account: accountDirectoryWireRecordSchema, handOff }),
  }),
  /**
   * Issues a network sign-in token for a user who is already signed in at the calling home node.
   * @throws `directory/not-home`
   */
  handOff: defineCall({
    protocol,
    name: 'handOff',
    request: z.object({ account: entityId }),
    response: z.object({ handOff }),
  }),
  /**
   * Signs a page pass for a user who is signed in at the calling home node. New in 0.7.0.
   * @throws `directory/not-home`
   */
  pagePass: defineCall({
    protocol,
    name: 'pagePass',
    request: z.object({
      claims: pagePassClaimsSchema,
      lifetimeMs: z.number().int().positive().max(PAGE_PASS_LIFETIME_MS_MAX),
    }),
    response: z.object({ pass: signedTokenSchema }),
  }),
  /**
   * Registers or revokes an API key.
   * @throws `directory/not-home`, `directory/key-revoked`
   */
  putKey: defineCall({
    protocol,
    name: 'putKey',
    request: z.object({
      account: entityId,
      hash: sha256HexSchema,
      revoked: z.boolean(),
      /**
       * Whether the home node is resending an API key that the coordinator acknowledged before a restore or takeover.
       */
      isReminder: z.boolean().optional(),
    }),
    response: z.object({}),
  }),
  /**
   * Changes an account's e-mail address, public name or password.
   * @throws `directory/not-home`, `directory/email-taken`, `directory/username-taken`
   */
  update: defineCall({
    protocol,
    name: 'update',
    request: z.object({
      account: entityId,
      change: z.object({
        email: email.optional(),
        username: username.optional(),
        passwordHash: passwordHash.min(1).optional(),
      }),
      /** Whether to also sign out all network sessions. The response confirms it with `sessionsEnded`. */
      endSessions: z.boolean().optional(),
    }),
    response: z.object({ account: accountDirectoryWireRecordSchema, sessionsEnded: z.boolean().optional() }),
  }),
  /**
   * Returns the account's preferred node, after setting it to `node` if given.
   * @throws `directory/not-home`, `directory/no-such-node`
   */
  prefer: defineCall({
    protocol,
    name: 'prefer',
    request: z.object({ account: entityId, node: peerId.optional() }),
    response: z.object({ preferred: peerId }),
  }),
  /**
   * Moves a user of the caller's institution to the caller, without changing the preferred node.
   * @throws `directory/not-found`, `placement/not-own-user`, `placement/forbidden`
   */
  recall: defineCall({
    protocol,
    name: 'recall',
    request: z.object({ account: entityId }),
    response: z.object({}),
  }),
  /** Returns key and session revocations that the account log may lack because they were lost with the former home. */
  revocations: defineCall({
    protocol,
    name: 'revocations',
    request: z.object({ account: entityId, hashes: z.array(sha256HexSchema).max(REVOCATION_CHECK_API_KEYS_MAX) }),
    /** The requested API key hashes that are revoked, and the time before which the account's sessions are invalid. */
    response: z.object({
      revoked: z.array(sha256HexSchema).max(REVOCATION_CHECK_API_KEYS_MAX),
      sessionsNotBefore: z.number().int().nonnegative(),
    }),
  }),
  /** Lists the leases of all accounts whose home is the caller, ordered by account id. */
  leases: defineCall({
    protocol,
    name: 'leases',
    request: z.object({ after: entityId.optional() }),
    response: z.object({
      leases: z
        .array(
          z.object({
            account: entityId,
            epoch: z.number().int().nonnegative(),
            lease: signedTokenSchema,
            /** The node to which the account fails back. Absent if that is the caller. */
            preferred: peerId.optional(),
          }),
        )
        .max(200),
      /** Whether more pages follow. */
      more: z.boolean(),
    }),
  }),
  /**
   * Re-registers an account, with its lease, at a coordinator that was restored from a backup. The response is
   * authoritative.
   * @throws `directory/email-taken`, `directory/username-taken`
   */
  restore: defineCall({
    protocol,
    name: 'restore',
    request: z.object({
      account: entityId,
      email,
      username,
      passwordHash: passwordHash.min(1),
      lease: signedTokenSchema,
    }),
    response: z.object({ account: accountDirectoryWireRecordSchema }),
  }),
  /** Tells a restored coordinator that an account has since moved from the caller to another home. */
  wentOn: defineCall({
    protocol,
    name: 'wentOn',
    request: z.object({ account: entityId, epoch: z.number().int().positive(), home: peerId }),
    response: z.object({}),
  }),
  /** Returns the current home of an account that the caller cannot serve, failing it over if necessary. */
  locate: defineCall({
    protocol,
    name: 'locate',
    request: z.object({ account: entityId }),
    response: z.object({
      home: peerId,
      epoch: z.number().int().nonnegative(),
      /** Whether the home node is responding. */
      serves: z.boolean(),
      retryAfterMs: z.number().int().nonnegative(),
      reasons: z.array(z.string().max(500)).max(64),
    }),
  }),
  /** Returns the account that owns a shareable item, if the repository knows it. */
  ownerOf: defineCall({
    protocol,
    name: 'ownerOf',
    request: z.object({ id: entityId }),
    response: z.object({ account: entityId.nullable() }),
  }),
  /** Lists the accounts that share an item directly with `account`, whose home must be the caller. */
  sharedWith: defineCall({
    protocol,
    name: 'sharedWith',
    request: z.object({ account: entityId, ...ownerSearchFields }),
    response: ownerPageSchema,
  }),
  /** Lists the accounts that have a library or a published item. */
  published: defineCall({
    protocol,
    name: 'published',
    request: z.object(ownerSearchFields),
    response: ownerPageSchema,
  }),
  /** Returns the home of each account, in the same order. */
  homes: defineCall({
    protocol,
    name: 'homes',
    request: z.object({ accounts: z.array(entityId).max(DIRECTORY_ACCOUNTS_PER_CALL_MAX) }),
    response: z.object({ homes: z.array(peerId.nullable()).max(DIRECTORY_ACCOUNTS_PER_CALL_MAX) }),
  }),
  /** Lists the institutions' logs that record an imported Galaxy server. */
  importLogs: defineCall({
    protocol,
    name: 'importLogs',
    request: z.object({ after }),
    response: z.object({ logs: z.array(entityId).max(DIRECTORY_ACCOUNTS_PER_CALL_MAX), next }),
  }),
  /** The logs in the repository that hold parts of these libraries. */
  libraryLogs: defineCall({
    protocol,
    name: 'libraryLogs',
    request: z.object({ libraries: z.array(entityId).max(LIBRARIES_PER_DIRECTORY_CALL), after }),
    response: z.object({ logs: z.array(entityId).max(DIRECTORY_ACCOUNTS_PER_CALL_MAX), next }),
  }),
  /** Lists the users of the caller's institution whose home is another node, by id. `next` is the paging cursor. */
  remoteUsers: defineCall({
    protocol,
    name: 'remoteUsers',
    request: z.object({ after: entityId.optional() }),
    response: z.object({ accounts: z.array(entityId).max(DIRECTORY_ACCOUNTS_PER_CALL_MAX), next: entityId.optional() }),
  }),
  /** Lists the other nodes that have changes to the account that have not reached the repository. */
  waiting: defineCall({
    protocol,
    name: 'waiting',
    request: z.object({ account: entityId }),
    response: z.object({
      waiting: z
        .array(
          z.object({
            name: z.string().max(200),
            /** Number of changed items, or of log entries if the node did not report items. */
            changes: z.number().int().positive(),
            things: z.record(z.enum(CHANGED_ACCOUNT_OBJECT_KINDS), z.number().int().nonnegative()).optional(),
            /** Set if that node has been revoked, so that the changes are lost. */
            isRevoked: z.boolean().optional(),
          }),
        )
        .max(64),
    }),
  }),
} as const;

export const ACCOUNT_LEASES_PER_PAGE_MAX = 200;
