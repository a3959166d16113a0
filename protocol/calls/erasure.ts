/**
 * The calls of `/galaxy/deletion/1` that erase an account. Nodes call the coordinator; see
 * docs/design/protocol/deletion.md.
 */
import { z } from 'zod';
import { defineErrors } from '../runtime/errors.js';
import { defineCall } from '../wire/rpc.js';
import { entityId, peerId, shortTextSchema, signedTokenSchema, unixMillisSchema } from './shapes.js';

export const accountErasureErrors = defineErrors('erasure', {
  'other-institution': {
    kind: 'forbidden',
    say: 'Only {institution} may erase this user; nothing was changed.',
    mend: "Ask that institution's administrator to run `galaxy-node user erase`.",
  },
  'unknown-account': {
    kind: 'not-found',
    say: 'The coordinator does not know where the account {account} was created; nothing was changed.',
    mend: 'Check the id. If this node has just joined or the coordinator is being rebuilt, try again later.',
  },
  'no-coordinator': {
    kind: 'unavailable',
    say: 'Erasing an account requires the coordinator, but {reason}.',
    mend: 'Run the command again when the coordinator is reachable.',
  },
  erased: {
    kind: 'not-found',
    say: 'The account {account} was erased.',
    mend: 'An erased account cannot be restored. Its owner can register a new one.',
  },
});

export const ACCOUNT_TOMBSTONES_PAGE_MAX = 200;
export const ACCOUNT_ERASURE_BLOBS_PAGE_MAX = 1000;
export const ACCOUNT_ERASURE_HOLDERS_PAGE_MAX = 500;

const protocol = 'deletion';
const count = z.number().int().nonnegative();
const blob = z.string().regex(/^bafkr4i[a-z2-7]{52}$/);
const blobs = z.array(blob).max(ACCOUNT_ERASURE_BLOBS_PAGE_MAX);
const tombstones = z.array(signedTokenSchema).max(ACCOUNT_TOMBSTONES_PAGE_MAX);

/** Backups and pre-upgrade copies of a data folder, which an erasure does not affect. */
export const backupsSurvivingErasureSchema = z.object({
  lastBackupAt: unixMillisSchema.nullable(),
  upgradeCopies: count,
});
export type BackupsSurvivingErasure = z.output<typeof backupsSurvivingErasureSchema>;

export const confirmedErasureStageSchema = z.enum(['records-erased', 'erased']);

/**
 * A node's erasure progress. `hadFiles` means that its log referenced files, which it may have sent to others before
 * the erasure.
 */
const progress = z.object({
  account: entityId,
  round: count,
  stage: confirmedErasureStageSchema,
  hadFiles: z.boolean(),
});

const holderStatus = z.object({
  peerId,
  name: shortTextSchema,
  state: z.enum([...confirmedErasureStageSchema.options, 'pending', 'unreachable', 'older-version', 'left']),
  /** The holder's backups that the erasure does not affect. Null until the holder has reported. */
  untouched: backupsSurvivingErasureSchema.nullable(),
});
export type HolderAccountErasureStatus = z.output<typeof holderStatus>;

/** Numbers of an erased account's files that stay although no log in the repository references them. */
const keptFiles = z.object({
  /** Files that a local-only account has imported, and of which its institution has too few copies. */
  awaited: count,
  /** Files that such an account may need, because a node of the institutions in `silent` could not be asked. */
  unchecked: count,
  silent: z.array(shortTextSchema).max(ACCOUNT_ERASURE_HOLDERS_PAGE_MAX),
  /** Files that the erasure has skipped and that no institution awaits any more. The cleanup deletes them. */
  leftOver: count,
});
export type ErasureKeptFiles = z.output<typeof keptFiles>;

export const coordinatorAccountErasureCalls = {
  /** Dry run: checks that the caller may erase the account, and counts its data in the repository. */
  check: defineCall({
    protocol,
    name: 'erasure-check',
    request: z.object({ account: entityId }),
    response: z.object({ libraries: count, entries: count }),
  }),
  order: defineCall({
    protocol,
    name: 'erasure-order',
    request: z.object({ order: signedTokenSchema }),
    response: z.object({ tombstone: signedTokenSchema }),
  }),
  /** Lists tombstones by account id. As in all erasure calls, an empty page ends the list. */
  list: defineCall({
    protocol,
    name: 'erasure-list',
    request: z.object({ after: entityId.optional() }),
    response: z.object({ tombstones }),
  }),
  /** Resends tombstones to a coordinator that has lost them. */
  restore: defineCall({
    protocol,
    name: 'erasure-restore',
    request: z.object({ tombstones }),
    response: z.object({}),
  }),
  /** Reports the files that the caller's copy of the log references, since the repository may lack those entries. */
  addFiles: defineCall({
    protocol,
    name: 'erasure-add-files',
    request: z.object({ account: entityId, blobs }),
    response: z.object({}),
  }),
  /**
   * Reports the caller's progress in erasing accounts. Also confirms that the repository (store id `repositoryStore`)
   * has every log entry that the caller wrote while it could still read those accounts.
   */
  confirm: defineCall({
    protocol,
    name: 'erasure-confirm',
    request: z.object({
      accounts: z.array(progress).max(ACCOUNT_TOMBSTONES_PAGE_MAX),
      repositoryStore: z.string().max(64),
      untouched: backupsSurvivingErasureSchema,
    }),
    response: z.object({}),
  }),
  /** Lists an erased account's files that no other account references. Returns null until every member has reported. */
  files: defineCall({
    protocol,
    name: 'erasure-files',
    request: z.object({ account: entityId, after: blob.optional() }),
    response: z.object({ blobs: blobs.nullable() }),
  }),
  keptFiles: defineCall({
    protocol,
    name: 'erasure-kept-files',
    request: z.object({ account: entityId }),
    response: keptFiles,
  }),
  holders: defineCall({
    protocol,
    name: 'erasure-holders',
    request: z.object({ account: entityId, offset: count }),
    response: z.object({ holders: z.array(holderStatus).max(ACCOUNT_ERASURE_HOLDERS_PAGE_MAX) }),
  }),
} as const;
