/** How much of an account's log the repository has, and which changes nodes have announced that it lacks. */
import { countVectorEntries } from '../../protocol/log/segment.js';
import type { AccountDirectoryEntry } from '../directory/directory.js';
import type { MemberNodeRegistry } from '../members/registry.js';
import type { NodeAccountLogPositionTracker } from './heads.js';
import type { CoordinatorDataRepository } from './repository.js';

export interface CoordinatorAccountLogGapDeps {
  heads: Pick<NodeAccountLogPositionTracker, 'missing'>;
  registry: Pick<MemberNodeRegistry, 'get'>;
  repository: Pick<CoordinatorDataRepository, 'accounts'>;
}

const WAITING_MAX = 64;

/**
 * Counts the account's changes that exist only on unreachable nodes. Undefined if its home is away or has not
 * registered since startup.
 */
export async function countChangesOnUnreachableNodes(
  { heads, registry, repository }: CoordinatorAccountLogGapDeps,
  { account, home }: AccountDirectoryEntry,
): Promise<number | undefined> {
  if ((registry.get(home)?.presence ?? 'away') === 'away') return undefined;
  const missing = heads.missing(account, await repository.accounts.vector(account));
  return [...missing].reduce((sum, [peer, { changes }]) => sum + (registry.get(peer)?.routable ? 0 : changes), 0);
}

export async function countLogEntriesAtCoordinator(
  { repository }: Pick<CoordinatorAccountLogGapDeps, 'repository'>,
  account: string,
): Promise<number> {
  return countVectorEntries(await repository.accounts.vector(account));
}

/** Lists the nodes, other than `except`, that have changes to the account that the repository lacks. */
export async function listNodesWithStrandedChanges(
  { heads, registry, repository }: CoordinatorAccountLogGapDeps,
  account: string,
  except: string,
) {
  const missing = heads.missing(account, await repository.accounts.vector(account));
  missing.delete(except);
  return [...missing]
    .map(([peer, lacks]) => {
      const { name = peer, state } = registry.get(peer)?.record ?? {};
      return { name, ...lacks, ...(state === 'revoked' && { isRevoked: true }) };
    })
    .slice(0, WAITING_MAX);
}
