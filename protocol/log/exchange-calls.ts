/**
 * The calls of `/galaxy/log/1`, which transfers log entries. A node pushes its journal to its log partners and the
 * repository, and a new home node pulls the account's log from holders. The receiving log verifies entries
 * (account-log.ts), so exchange-server.ts and exchange-client.ts handle only transport, limits and authorisation. See
 * docs/design/protocol/log.md.
 */

import { z } from 'zod';
import { formatSegmentKey } from '../account/entry.js';
import { defineErrors, isDomainError } from '../runtime/errors.js';
import { isRoleGroupQuotaLogId } from '../trust/institution.js';
import { checkLease } from '../trust/lease.js';
import { LIBP2P_PROTOCOL_LIMITS } from '../wire/limits.js';
import { defineCall } from '../wire/rpc.js';
import type { AccountLog } from './account-log.js';
import { accountLogErrors } from './errors.js';
import {
  ACCOUNT_LOG_BATCH_ENTRIES_MAX,
  accountLogSegmentKeySchema,
  LOG_SEGMENT_TOKEN_LENGTH_MAX,
  type LogSegmentEntryBatch,
  versionVectorSchema,
} from './segment.js';
import { ACCOUNT_LOG_BATCHES_PER_MESSAGE_MAX } from './short-runs.js';

export const accountLogExchangeErrors = defineErrors('exchange', {
  'not-allowed': {
    kind: 'forbidden',
    say: 'Access to this account log was denied: {reason}.',
    mend: "Only the account's home node, its assigned holders and the repository may read the log.",
  },
  'not-held': {
    kind: 'not-found',
    say: 'This node does not have the requested entries of the log segment.',
    mend: 'Request them from another holder.',
  },
  incomplete: {
    kind: 'bad-request',
    say: 'A push of journal {writer} was rejected: {reason}.',
    mend: 'No new entries were confirmed. Check the node that sent the push.',
  },
  'wrong-answer': {
    kind: 'untrusted',
    say: "A peer's response about account {account} was rejected: {reason}.",
    mend: 'Nothing from the response was stored. Check the node that sent it.',
  },
});

const protocol = 'log';

export const LISTED_ACCOUNT_LOGS_PAGE_MAX = 1000;
/** A base64 string. The syntax is not checked, because invalid input fails the hash chain verification. */
const base64 = z.string().max(LIBP2P_PROTOCOL_LIMITS.log.messageBytesMax);
const accountId = z.string().regex(/^[0-9a-f]{16}$/);
const writerId = z.string().regex(/^[0-9a-f]{16}$/);
const storeId = z.string().regex(/^[0-9a-f]{32}$/);
export const journalPositionSchema = z.number().int().nonnegative();

const wireRun = z.object({
  key: accountLogSegmentKeySchema,
  lease: z.string().min(1).max(LOG_SEGMENT_TOKEN_LENGTH_MAX),
  base: versionVectorSchema,
  from: z.number().int().positive(),
  entries: z.array(base64).max(ACCOUNT_LOG_BATCH_ENTRIES_MAX),
  head: z.string().min(1).max(LOG_SEGMENT_TOKEN_LENGTH_MAX),
});

/** A batch of entries as a message carries it, with the entries in base64. */
export type WireEntryBatch = z.output<typeof wireRun>;

export const accountLogRpcCalls = {
  /** Stores the entries at positions `after` < p ≤ `through` of the caller's journal. Responds after the fsync. */
  push: defineCall({
    protocol,
    name: 'push',
    request: z.object({
      writer: writerId,
      after: journalPositionSchema,
      through: journalPositionSchema,
      runs: z.array(wireRun).max(ACCOUNT_LOG_BATCHES_PER_MESSAGE_MAX),
      /** The number of journal positions that have no entry because their account was erased. */
      erased: journalPositionSchema.optional(),
    }),
    response: z.object({ position: journalPositionSchema, storeId }),
  }),
  /** Returns the position up to which the peer has stored one of the caller's journals. */
  position: defineCall({
    protocol,
    name: 'position',
    request: z.object({ writer: writerId }),
    response: z.object({ position: journalPositionSchema, storeId }),
  }),
  /** Stores entries independently of any journal, such as an account's older segments for a new holder. */
  offer: defineCall({
    protocol,
    name: 'offer',
    request: z.object({ runs: z.array(wireRun).max(ACCOUNT_LOG_BATCHES_PER_MESSAGE_MAX) }),
    response: z.object({ storeId }),
  }),
  /** Returns the peer's version vector for an account, with the segments in `upTo` cut off at the given seq. */
  vector: defineCall({
    protocol,
    name: 'vector',
    request: z.object({
      account: accountId,
      upTo: z.record(z.string().max(80), z.number().int().nonnegative()).optional(),
    }),
    response: z.object({ vector: versionVectorSchema, storeId }),
  }),
  /** Reads entries of a segment. With `short`, they may be split into several batches: `run`, followed by `more`. */
  read: defineCall({
    protocol,
    name: 'read',
    request: z.object({
      key: accountLogSegmentKeySchema,
      from: z.number().int().positive(),
      short: z.boolean().optional(),
    }),
    response: z.object({ run: wireRun, more: z.array(wireRun).max(ACCOUNT_LOG_BATCHES_PER_MESSAGE_MAX).optional() }),
  }),
  /** Lists the accounts whose logs the peer stores, in id order. Used by a repository that has lost its data. */
  accounts: defineCall({
    protocol,
    name: 'accounts',
    request: z.object({ after: accountId.optional() }),
    response: z.object({ accounts: z.array(accountId).max(LISTED_ACCOUNT_LOGS_PAGE_MAX), more: z.boolean() }),
  }),
} as const;

/**
 * Maximum entry bytes per read response. Leaves space for base64 overhead and for the segment's header and signature.
 */
export const ACCOUNT_LOG_READ_BYTES_MAX = LIBP2P_PROTOCOL_LIMITS.log.messageBytesMax / 4;

/**
 * Checks that a segment with a self-signed (epoch 0) lease comes from the node that created the account. Runs for each
 * batch, because that node may have registered the account in the directory meanwhile. If the check is unavailable,
 * already stored segments may continue.
 * @throws `log/untrusted`
 */
export async function checkSegmentOrigin(
  log: Pick<AccountLog, 'vector'>,
  { key, lease }: WireEntryBatch,
  mayStore: (segment: { account: string; node: string }) => Promise<string | undefined>,
): Promise<void> {
  // Check the account's creator only for self-signed (epoch 0) leases of users. The lease of an institution's log
  // itself proves who may write.
  if (key.epoch !== 0 || isRoleGroupQuotaLogId(key.account)) return;
  const segment = formatSegmentKey(key);
  const { node } = checkLease(lease, { coordinator: undefined });
  const reason = await mayStore({ account: key.account, node }).catch(async (error: unknown) => {
    const isUnavailable = isDomainError(error) && error.kind === 'unavailable';
    if (isUnavailable && (await log.vector(key.account))[segment] !== undefined) return undefined;
    throw error;
  });
  if (reason !== undefined) throw accountLogErrors('untrusted', { segment, reason });
}

export function encodeEntryBatch(run: LogSegmentEntryBatch): WireEntryBatch {
  return {
    ...run,
    entries: run.entries.map((bytes) =>
      Buffer.from(bytes.buffer, bytes.byteOffset, bytes.byteLength).toString('base64'),
    ),
  };
}

export function decodeEntryBatch(run: WireEntryBatch): LogSegmentEntryBatch {
  return { ...run, entries: run.entries.map((text) => Buffer.from(text, 'base64')) };
}
