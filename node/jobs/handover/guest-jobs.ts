/** What differs for jobs that are submitted to a stand-in, under a guest lease (node/network/failover). */

import type { Draft } from '../../../protocol/account/entry.js';
import type { WriteLease } from '../../../protocol/log/account-log.js';

/** Each new job names the stand-in, so that the home waits for it even before it has started. */
export function withStandIn(lease: WriteLease | undefined, drafts: Draft[]): Draft[] {
  const standIn = lease?.standIn;
  if (standIn === undefined) return drafts;
  return drafts.map(({ type, payload }) => ({
    type,
    payload: type === 'job.submitted' ? { ...payload, standIn } : payload,
  }));
}

/** The epoch by which outcomes rank. A stand-in ranks below the home, as a former home does: the home has the last word. */
export function outcomeEpoch(lease: WriteLease | undefined): number | undefined {
  return lease?.standIn === undefined ? lease?.epoch : lease.epoch - 1;
}
