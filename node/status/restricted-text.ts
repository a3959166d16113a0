/** Describes the replication of local-only and other restricted accounts, for the status and the health summary. */
import { sanitiseForDisplay } from '../../protocol/runtime/errors.js';
import { formatBytes, pluralise } from '../../protocol/runtime/text/amounts.js';
import type { NodeStatusReport } from './node-status.js';

export function formatLocalOnlyData({ localOnly }: NodeStatusReport['copies']): string[] {
  if (localOnly === undefined) return [];
  const { objects, bytes, accounts, reason } = localOnly;
  const amount = `${pluralise(objects, 'file')}, ${formatBytes(bytes)}; ${pluralise(accounts, 'account')}`;
  return [`Local-only: ${amount}. This data has fewer copies, because ${reason}.`];
}

export function formatUnfetchedChanges({ unfetched = [] }: Pick<NodeStatusReport, 'unfetched'>): string[] {
  const [first] = unfetched;
  if (first === undefined) return [];
  const changes = pluralise(
    unfetched.reduce((sum, one) => sum + one.changes, 0),
    'change',
  );
  return [
    `Not fetched yet: ${changes} that only other holders have, so users see an older state. From a node at ${first.name}: ${sanitiseForDisplay(first.reason)}`,
  ];
}
