/** What the headers of the segments that a node holds say about an account. */

import type { AccountLog } from '../../../protocol/log/account-log.js';
import { parseSegmentKey } from '../../../protocol/log/namespaces.js';
import type { SegmentRun, Vector } from '../../../protocol/log/segment.js';
import { checkSegmentLease } from '../../../protocol/trust/guest-lease.js';
import { checkLease } from '../../../protocol/trust/lease.js';

export type HeldLog = Pick<AccountLog, 'vector' | 'read'>;

/** The token of the coordinator's newest lease under which anybody wrote. */
export async function newestLease(log: HeldLog, account: string, coordinator: string): Promise<string | undefined> {
  const vector = await log.vector(account);
  const header = await headerOf(log, vector, Object.keys(vector).sort().at(-1) ?? '');
  if (header === undefined || header.key.epoch === 0) return undefined;
  return checkSegmentLease(header.lease, { coordinator }).token;
}

/** The node that writes an account which the directory has not taken, such as a visitor's. */
export async function unclaimedAt(log: HeldLog, account: string): Promise<string | undefined> {
  const vector = await log.vector(account);
  const header = await headerOf(log, vector, Object.keys(vector).sort().at(-1) ?? '');
  return header?.key.epoch === 0 ? checkLease(header.lease, { coordinator: undefined }).node : undefined;
}

/** Whether everything is here that any segment here was written on top of. Only the newest changes can be missing then. */
export async function hasNoGap(log: HeldLog, account: string): Promise<boolean> {
  const vector = await log.vector(account);
  for (const segment of Object.keys(vector)) {
    const base = (await headerOf(log, vector, segment))?.base ?? {};
    if (Object.entries(base).some(([below, { seq }]) => (vector[below]?.seq ?? 0) < seq)) return false;
  }
  return true;
}

/** A run that begins behind the last entry is a header alone. */
async function headerOf(log: HeldLog, vector: Vector, segment: string): Promise<SegmentRun | undefined> {
  const key = parseSegmentKey(segment);
  return key && log.read(key, (vector[segment]?.seq ?? 0) + 1, 1);
}
