/**
 * The active coordinator's handlers for `/galaxy/standby/1`: they send changes to the standby, and merge rows that only
 * the standby has.
 */

import { firstStandbyPage, followCalls, rosterCall, standbyErrors } from '../../protocol/calls/standby.js';
import type { BlobRules } from '../../protocol/placement/blob-rules.js';
import type { EvictedLogs } from '../../protocol/placement/eviction.js';
import type { Clock } from '../../protocol/runtime/clock.js';
import type { Logger } from '../../protocol/runtime/logging/logger.js';
import type { Host } from '../../protocol/runtime/p2p/host.js';
import { answer, serveCalls, withCallerCheck } from '../../protocol/wire/rpc.js';
import type { Seat } from '../directory/seat.js';
import type { Repository } from '../repository/repository.js';
import type { Authority } from '../standby/authority.js';
import type { StandbyFeeds } from '../standby/feed.js';
import { logDigest } from '../standby/repository-copy.js';
import type { RowMergeDeps } from '../standby/rows.js';
import { copiedRows, mergeRows } from '../standby/rows.js';

export interface StandbyCallDeps extends RowMergeDeps {
  host: Pick<Host, 'handle'>;
  seat: Seat;
  feeds: StandbyFeeds;
  authority: Authority;
  repository: Pick<Repository, 'accounts' | 'blobs'>;
  blobRules: BlobRules;
  evicted: Pick<EvictedLogs, 'has'>;
  clock: Clock;
  log: Logger;
}

export async function serveStandby(deps: StandbyCallDeps): Promise<void> {
  const { seat, feeds, store, authority } = deps;
  const following = [
    answer(followCalls.attach, (standby) => seat.attach(standby).then(() => ({}))),
    answer(followCalls.rows, async ({ ns, after }) => ({
      rows: await firstStandbyPage(copiedRows(store, ns, { gt: after })),
    })),
    answer(followCalls.merge, ({ rows }) => mergeRows(deps, rows).then(() => ({}))),
    answer(followCalls.directory, async (poll, { signal }) => ({
      ...(await feeds.directory.poll(poll, signal)),
      roster: seat.activeToken(),
      hasAuthority: authority.isHeld,
      repositoryLag: feeds.repository.lag,
    })),
    answer(followCalls.repository, (poll, { signal }) => feeds.repository.poll(poll, signal)),
    answer(followCalls.logs, async ({ logs }, { peer }) => {
      const states: Awaited<ReturnType<typeof logState>>[] = [];
      for (const { account, digest } of logs) states.push(await logState(deps, peer, account, digest));
      return { states };
    }),
    answer(followCalls.files, async ({ blobs }, { peer }) => {
      const states: Awaited<ReturnType<typeof fileState>>[] = [];
      for (const blob of blobs) states.push(await fileState(deps, peer, blob));
      return { states };
    }),
  ];
  const roster = answer(rosterCall, async (request) => {
    if (request.roster !== undefined) await seat.hear(request.roster);
    return { roster: seat.roster?.token };
  });
  const requireStandby = (peer: string) => {
    seat.requireActive();
    if (peer !== seat.partner?.peerId) throw standbyErrors('not-enrolled');
  };
  await serveCalls(deps, 'standby', [roster, ...withCallerCheck(following, requireStandby)]);
}

async function logState(
  { repository, blobRules, evicted }: StandbyCallDeps,
  standby: string,
  account: string,
  digest: string,
) {
  if (evicted.has(account)) return 'evicted';
  if (digest === (await logDigest(repository.accounts, account))) return 'same';
  await blobRules.policy.learn(account);
  return blobRules.policy.mayPlace(account, standby) ? 'different' : 'withheld';
}

async function fileState({ repository, blobRules }: StandbyCallDeps, standby: string, blob: string) {
  if (!repository.blobs.has(blob)) return 'missing';
  return (await blobRules.whyNotGiven(blob, standby)) === undefined ? 'held' : 'withheld';
}
