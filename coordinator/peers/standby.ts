/**
 * The active coordinator's handlers for `/galaxy/standby/1`: they send changes to the standby, and merge rows that only
 * the standby has.
 */

import {
  exchangeCoordinatorListCall,
  recallStandbyFilesCall,
  standbyErrors,
  standbyReplicationCalls,
  takeFirstStandbySyncPage,
} from '../../protocol/calls/standby.js';
import type { BlobPlacementRules } from '../../protocol/placement/blob-rules.js';
import type { EvictedLocalOnlyAccountLogs } from '../../protocol/placement/eviction.js';
import type { Clock } from '../../protocol/runtime/clock.js';
import type { Logger } from '../../protocol/runtime/logging/logger.js';
import type { P2pHost } from '../../protocol/runtime/p2p/host.js';
import { defineRpcHandler, serveCalls, withCallerCheck } from '../../protocol/wire/rpc.js';
import type { CoordinatorRoleAndListTracker } from '../directory/seat.js';
import type { CoordinatorDataRepository } from '../repository/repository.js';
import type { CoordinatorWriteQuorumGuard } from '../standby/authority.js';
import type { StandbyChangeFeeds } from '../standby/feed.js';
import { computeAccountLogDigest } from '../standby/repository-copy.js';
import type { CoordinatorDbRowMergeDeps } from '../standby/rows.js';
import { iterateReplicatedRows, mergeOtherCoordinatorRows } from '../standby/rows.js';

/** How long a member waits for the standby's files. A transfer that takes longer continues. */
const RECALL_WAIT_MS = 3000;

export interface StandbyRpcHandlerDeps extends CoordinatorDbRowMergeDeps {
  host: Pick<P2pHost, 'handle'>;
  seat: CoordinatorRoleAndListTracker;
  feeds: StandbyChangeFeeds;
  authority: CoordinatorWriteQuorumGuard;
  repository: Pick<CoordinatorDataRepository, 'accounts' | 'blobs'>;
  blobRules: BlobPlacementRules;
  evicted: Pick<EvictedLocalOnlyAccountLogs, 'has'>;
  clock: Clock;
  log: Logger;
}

export async function serveStandbyReplicationRpc(deps: StandbyRpcHandlerDeps): Promise<void> {
  const { seat, feeds, store, authority } = deps;
  const following = [
    defineRpcHandler(standbyReplicationCalls.attach, (standby) => seat.attach(standby).then(() => ({}))),
    defineRpcHandler(standbyReplicationCalls.rows, async ({ ns, after }) => ({
      rows: await takeFirstStandbySyncPage(iterateReplicatedRows(store, ns, { gt: after })),
    })),
    defineRpcHandler(standbyReplicationCalls.merge, ({ rows }) =>
      mergeOtherCoordinatorRows(deps, rows).then(() => ({})),
    ),
    defineRpcHandler(standbyReplicationCalls.directory, async (poll, { signal }) => ({
      ...(await feeds.directory.poll(poll, signal)),
      roster: seat.activeToken(),
      hasAuthority: authority.isHeld,
      repositoryLag: feeds.repository.lag,
    })),
    defineRpcHandler(standbyReplicationCalls.repository, (poll, { signal }) => feeds.repository.poll(poll, signal)),
    defineRpcHandler(standbyReplicationCalls.logs, async ({ logs }, { peer }) => {
      const states: Awaited<ReturnType<typeof logState>>[] = [];
      for (const { account, digest } of logs) states.push(await logState(deps, peer, account, digest));
      return { states };
    }),
    defineRpcHandler(standbyReplicationCalls.files, async ({ blobs }, { peer }) => {
      const states: Awaited<ReturnType<typeof fileState>>[] = [];
      for (const blob of blobs) states.push(await fileState(deps, peer, blob));
      return { states };
    }),
  ];
  const roster = defineRpcHandler(exchangeCoordinatorListCall, async (request) => {
    if (request.roster !== undefined) await seat.hear(request.roster);
    return { roster: seat.roster?.token };
  });
  const recall = defineRpcHandler(recallStandbyFilesCall, async ({ blobs }, { signal }) => {
    seat.requireActive();
    // A standby that has never connected has no files.
    if (seat.partner?.machine === undefined) return { isAnswered: true };
    if (!feeds.directory.isFollowed) return { isAnswered: false };
    // The standby accepts no requests, but compares each file in its feed, and sends those that the repository lacks.
    for (const id of blobs) feeds.repository.add({ kind: 'file', id });
    return { isAnswered: await feeds.repository.isConfirmedWithin(RECALL_WAIT_MS, signal) };
  });
  const requireStandby = (peer: string) => {
    seat.requireActive();
    if (peer !== seat.partner?.peerId) throw standbyErrors('not-enrolled');
  };
  await serveCalls(deps, 'standby', [roster, recall, ...withCallerCheck(following, requireStandby)]);
}

async function logState(
  { repository, blobRules, evicted }: StandbyRpcHandlerDeps,
  standby: string,
  account: string,
  digest: string,
) {
  if (evicted.has(account)) return 'evicted';
  if (digest === (await computeAccountLogDigest(repository.accounts, account))) return 'same';
  await blobRules.policy.learn(account);
  return blobRules.policy.mayPlace(account, standby) ? 'different' : 'withheld';
}

async function fileState({ repository, blobRules }: StandbyRpcHandlerDeps, standby: string, blob: string) {
  await repository.blobs.checkFiles?.([blob]);
  if (!repository.blobs.has(blob)) return 'missing';
  return (await blobRules.whyNotGiven(blob, standby)) === undefined ? 'held' : 'withheld';
}
