/**
 * Validates a batch ("run") of entries from a peer before anything is stored. `authenticateLogEntryBatch` verifies the
 * writer's lease and signature, and `verifyChainContinuity` verifies that the entries continue the local copy.
 */

import { formatSegmentKey } from '../account/entry.js';
import { requiresHomeNode } from '../account/home-only.js';
import { type DomainError, describeError, sanitiseForDisplay } from '../runtime/errors.js';
import type { AccountLogSegmentState } from './account-state.js';
import { accountLogErrors } from './errors.js';
import {
  ACCOUNT_LOG_BATCH_BYTES_MAX,
  type AccountLogSegmentHead,
  decodeChainedEntries,
  type HashChainedLogEntry,
  type HashChainTip,
  hashSegmentHeader,
  type LogSegmentEntryBatch,
  logSegmentEntryBatchSchema,
  toHex,
} from './segment.js';
import type { AccountLogSegmentAuthenticator } from './trust.js';

/** A batch of entries whose lease and signed head have been verified. */
export interface AuthenticatedAccountLogBatch extends Omit<LogSegmentEntryBatch, 'head'> {
  text: string;
  node: string;
  isGuest?: boolean | undefined;
  head: AccountLogSegmentHead;
  headToken: string;
}

/**
 * Verifies the shape, size, lease and signed head of a batch of entries.
 * @throws `log/untrusted`
 */
export function authenticateLogEntryBatch(
  trust: Pick<AccountLogSegmentAuthenticator, 'checkLease' | 'openHead'>,
  input: LogSegmentEntryBatch,
): AuthenticatedAccountLogBatch {
  const parsed = logSegmentEntryBatchSchema.safeParse(input);
  if (!parsed.success) {
    const issue = parsed.error.issues[0];
    throw untrusted('?', `${issue?.path.join('.') || 'it'}: ${sanitiseForDisplay(issue?.message ?? 'not valid')}`);
  }
  const run = parsed.data;
  const text = formatSegmentKey(run.key);
  const bytes = run.entries.reduce((sum, entry) => sum + entry.byteLength, 0);
  if (bytes > ACCOUNT_LOG_BATCH_BYTES_MAX)
    throw untrusted(text, `the batch has ${bytes} bytes, and the limit is ${ACCOUNT_LOG_BATCH_BYTES_MAX}`);
  const { node, isGuest } = verifyOrReject(text, 'the lease', () => trust.checkLease(run.lease, run.key));
  const { payload: head, signer } = verifyOrReject(text, 'the signed head', () => trust.openHead(run.head));
  if (signer !== node) throw untrusted(text, 'the head is not signed by the lease holder');
  if (formatSegmentKey(head) !== text) throw untrusted(text, 'the head belongs to another segment');
  const last = run.from + run.entries.length - 1;
  if (head.seq !== last) throw untrusted(text, `the head covers entry ${head.seq}, but the batch ends at ${last}`);
  return { ...run, text, node, isGuest, head, headToken: run.head };
}

export type HashChainCheckResult =
  { refused: DomainError; alarm: boolean; fresh?: undefined } | { refused?: undefined; fresh: HashChainedLogEntry[] };

export interface HashChainCheckContext {
  /** Whether this process writes the segment, in which case no peer can have more of it. */
  isOwn: boolean;
  /** Returns the chain hash and timestamp of a locally stored entry. */
  entry: (seq: number) => Promise<{ hash: Uint8Array; time: string }>;
}

/**
 * Checks a batch against the local `segment`, which must be fully committed if the two overlap. Returns a rejection, or
 * the new entries in `fresh`.
 */
export async function verifyChainContinuity(
  run: AuthenticatedAccountLogBatch,
  segment: AccountLogSegmentState | undefined,
  context: HashChainCheckContext,
): Promise<HashChainCheckResult> {
  const { key, text, head } = run;
  const have = segment?.chain.seq ?? 0;
  const header = hashSegmentHeader({ key, lease: run.lease, base: run.base });
  if (segment && Buffer.compare(header, hashSegmentHeader(segment)) !== 0) return rejectAsFork(text, 1);
  if (context.isOwn && head.seq > have) return rejectAsFork(text, head.seq);
  if (run.from > have + 1) {
    const data = { segment: text, from: run.from, has: have, hash: segment && toHex(segment.chain.hash) };
    return { refused: accountLogErrors('gap', data), alarm: false };
  }
  const at = async (seq: number): Promise<HashChainTip> => {
    if (seq === 0) return { seq, hash: header, time: '' };
    if (segment && seq === have) return segment.chain;
    return { seq, ...(await context.entry(seq)) };
  };
  // The writer signed this hash, so a mismatch is a fork and not corruption in transit.
  if (head.seq <= have && toHex((await at(head.seq)).hash) !== head.hash) return rejectAsFork(text, head.seq);
  const followed = decodeChainedEntries(key, await at(run.from - 1), run.entries);
  if ('reason' in followed) return { refused: untrusted(text, followed.reason), alarm: false };
  const { entries } = followed;
  const end = entries.at(-1);
  if (end && toHex(end.hash) !== head.hash) {
    return { refused: untrusted(text, 'the entries do not match the hash in the signed head'), alarm: false };
  }
  const forbidden = run.isGuest ? entries.find(({ entry }) => requiresHomeNode(entry)) : undefined;
  if (forbidden)
    return { refused: untrusted(text, `only the home node may write ${forbidden.entry.type} entries`), alarm: false };
  const overlap = have >= run.from ? entries[have - run.from] : undefined;
  if (segment && overlap && Buffer.compare(overlap.hash, segment.chain.hash) !== 0) return rejectAsFork(text, have);
  return { fresh: entries.filter(({ entry }) => entry.seq > have) };
}

function rejectAsFork(segment: string, seq: number): HashChainCheckResult {
  return { refused: accountLogErrors('chain-broken', { segment, seq }), alarm: true };
}

function untrusted(segment: string, reason: string, cause?: unknown): DomainError {
  return accountLogErrors('untrusted', { segment, reason }, { cause });
}

function verifyOrReject<T>(segment: string, what: string, check: () => T): T {
  try {
    return check();
  } catch (error) {
    throw untrusted(segment, `${what} is invalid: ${describeError(error)}`, error);
  }
}
