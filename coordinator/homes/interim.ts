/**
 * Pure decisions on interim homes. If an account must move immediately and the chosen node lacks its long log, a log
 * partner becomes the home until that node has copied the log (docs/design/decisions/092-copy-before-moving.md).
 */
import { LONG_ACCOUNT_LOG_ENTRIES_MIN } from '../../protocol/calls/handover.js';
import { type AccountDirectoryEntry, getPreferredHome } from '../directory/directory.js';
import { chooseBestNodeForUser, isOverloaded, type UserRoutingCandidateNode } from '../members/routing.js';

/** Returns the log partner that should serve the account until the node `to` has its log, if one is needed. */
export function chooseInterimHome(
  { home, to, logEntries }: { home: string; to: string; logEntries: number },
  nodes: readonly UserRoutingCandidateNode[],
): string | undefined {
  if (logEntries < LONG_ACCOUNT_LOG_ENTRIES_MIN) return undefined;
  if (nodes.find(({ peerId }) => peerId === to)?.hasLog !== false) return undefined;
  const partners = nodes.filter((node) => node.hasLog && hasCapacity(node));
  return chooseBestNodeForUser({ exclude: [home] }, partners).node;
}

/** Returns the node for which the account's home is standing in. An account stays at its preferred node. */
export function getOnwardHome(account: AccountDirectoryEntry): string | undefined {
  const { onward, epoch, home } = account;
  return onward?.epoch === epoch && home !== getPreferredHome(account) ? onward.to : undefined;
}

/** Whether the node `to` can take the account from its interim home now, without stranding unfinished work. */
export function canMoveOnward(home: string, to: string, nodes: readonly UserRoutingCandidateNode[]): boolean {
  const [current, next] = [home, to].map((peer) => nodes.find(({ peerId }) => peerId === peer));
  if (next === undefined || !hasCapacity(next) || (next.gap?.open ?? 0) > (current?.gap?.open ?? 0)) return false;
  return chooseBestNodeForUser({}, [next]).node === to;
}

function hasCapacity(node: UserRoutingCandidateNode): boolean {
  return !node.isFull && !isOverloaded(node);
}
