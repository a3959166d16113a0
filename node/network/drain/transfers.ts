/** What a drain and `away` need to know about downloads by URL and from file sources. */

import type { LeavingTransfers } from '../../jobs/handover/transfers.js';

export type DrainTransferControl = Pick<
  LeavingTransfers,
  'list' | 'count' | 'listAccounts' | 'describe' | 'describeBoundImports' | 'carry'
>;

/** Counts the uploads that only need processing. One that also downloads a file may take hours. */
export function countUploadsInProcess(jobs: {
  readonly uploadsLeft: number;
  transfers: Pick<DrainTransferControl, 'list'>;
}): number {
  return jobs.uploadsLeft - jobs.transfers.list().filter(({ isOnlyCopy }) => isOnlyCopy).length;
}

/** Explains what a drain does with the downloads that `describe('bound')` has named, as a clause. */
export function formatBoundTransfers(names: string): string {
  return `downloads may be unable to continue at another node: ${names}. A drain waits for those that cannot move as long as for a running job, and then they fail, unless they include uploaded files`;
}

export function formatBoundImports(names: string): string {
  return `imports of histories may be unable to continue at another node: ${names}. A drain does not wait for them, and they fail if the new home may not read the source`;
}
