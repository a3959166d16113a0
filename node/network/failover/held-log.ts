/** Derives an account's lease and completeness from the headers of the log segments stored on this node. */

import type { AccountLog } from '../../../protocol/log/account-log.js';
import { parseSegmentKey } from '../../../protocol/log/namespaces.js';
import type { LogSegmentEntryBatch, VersionVector } from '../../../protocol/log/segment.js';
import { checkLease } from '../../../protocol/trust/lease.js';
import { verifyLogSegmentLease } from '../../../protocol/trust/temporary-home-lease.js';

export type AccountLogReplicaReader = Pick<AccountLog, 'vector' | 'read'>;

/** Returns the token of the newest coordinator-signed lease found in the account's local segments. */
export async function findNewestLeaseToken(
  log: AccountLogReplicaReader,
  account: string,
  coordinator: string,
): Promise<string | undefined> {
  const vector = await log.vector(account);
  const header = await readHeader(log, vector, Object.keys(vector).sort().at(-1) ?? '');
  if (header === undefined || header.key.epoch === 0) return undefined;
  return verifyLogSegmentLease(header.lease, { coordinator }).token;
}

/** Returns the node that writes an account that is not in the directory, such as an anonymous user's. */
export async function findWriterOfUnlistedAccount(
  log: AccountLogReplicaReader,
  account: string,
): Promise<string | undefined> {
  const vector = await log.vector(account);
  const header = await readHeader(log, vector, Object.keys(vector).sort().at(-1) ?? '');
  return header?.key.epoch === 0 ? checkLease(header.lease, { coordinator: undefined }).node : undefined;
}

/**
 * Whether this node has every entry that the account's local segments are based on. If so, only the newest changes can
 * be missing.
 */
export async function isAccountLogGapFree(log: AccountLogReplicaReader, account: string): Promise<boolean> {
  const vector = await log.vector(account);
  for (const segment of Object.keys(vector)) {
    const base = (await readHeader(log, vector, segment))?.base ?? {};
    if (Object.entries(base).some(([below, { seq }]) => (vector[below]?.seq ?? 0) < seq)) return false;
  }
  return true;
}

/** Reads only a segment's header, by reading from just after its last entry. */
async function readHeader(
  log: AccountLogReplicaReader,
  vector: VersionVector,
  segment: string,
): Promise<LogSegmentEntryBatch | undefined> {
  const key = parseSegmentKey(segment);
  return key && log.read(key, (vector[segment]?.seq ?? 0) + 1, 1);
}
