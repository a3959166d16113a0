/**
 * The coordinator's handlers for `/galaxy/handover/1`, which a node calls as it leaves. All are idempotent; see
 * drains.ts.
 */

import { accountDirectoryErrors } from '../../protocol/calls/directory-errors.js';
import { nodeDrainCalls } from '../../protocol/calls/handover.js';
import type { Clock } from '../../protocol/runtime/clock.js';
import type { Logger } from '../../protocol/runtime/logging/logger.js';
import type { P2pHost } from '../../protocol/runtime/p2p/host.js';
import { defineRpcHandler, serveCalls } from '../../protocol/wire/rpc.js';
import type { AccountDirectoryEntry, CoordinatorAccountDirectory } from '../directory/directory.js';
import type { CoordinatorDrainManager } from '../drains/drains.js';
import type { HomeNodeAssigner } from '../homes/homes.js';
import type { AccountMoveDecider } from '../homes/moves.js';
import type { DepartureTracker } from '../members/departures.js';
import type { MemberNodeRegistry } from '../members/registry.js';
import { COORDINATOR_STORE_NAMESPACES } from '../namespaces.js';
import type { CoordinatorWriteQuorumGuard } from '../standby/authority.js';
import type { AccountDirectoryChangeReplicator } from '../standby/second-machine.js';
import { FIELDS_FOR_PREVIOUS_RELEASE } from './previous-release.js';

/** The reason returned when a node repeats a handover request whose response was lost. */
const ALREADY_HANDED_OVER = ['the account has already been handed over'];
/** How long `prepare` waits for a copy, after which the node checks its own deadline and calls again. */
const PREPARE_WAIT_MS = 2000;

export interface CoordinatorNodeDrainRpcDeps {
  host: Pick<P2pHost, 'handle'>;
  drains: CoordinatorDrainManager;
  authority: Pick<CoordinatorWriteQuorumGuard, 'require'>;
  secondMachine: Pick<AccountDirectoryChangeReplicator, 'secure'>;
  departures: Pick<DepartureTracker, 'publish'>;
  homes: HomeNodeAssigner;
  /** Checks tool requirements before failback. */
  moves: Pick<AccountMoveDecider, 'decide' | 'carryOut'>;
  directory: CoordinatorAccountDirectory;
  registry: MemberNodeRegistry;
  networkUrl: () => string;
  clock: Clock;
  log: Logger;
}

export async function serveCoordinatorNodeDrainRpc(deps: CoordinatorNodeDrainRpcDeps): Promise<void> {
  const { drains, directory, registry } = deps;
  const newHome = ({ home, epoch }: AccountDirectoryEntry, reasons: readonly string[]) => {
    const peer = registry.get(home);
    return {
      home,
      name: peer?.record.name ?? '',
      epoch,
      url: peer?.url.verified ? peer.record.publicUrl : null,
      reasons: reasons.slice(0, 64).map((text) => text.slice(0, 500)),
    };
  };
  await serveCalls(deps, 'handover', [
    defineRpcHandler(nodeDrainCalls.terms, async (_request, { peer }) => ({
      ...drains.terms(peer),
      ...FIELDS_FOR_PREVIOUS_RELEASE.drainTerms,
    })),
    defineRpcHandler(nodeDrainCalls.announce, async ({ acceptCopies }, { peer }) =>
      drains.announce(peer, acceptCopies),
    ),
    defineRpcHandler(nodeDrainCalls.away, async ({ forMs }, { peer }) => {
      const until = deps.clock.now() + forMs;
      await registry.goesAway(peer, until);
      return { until };
    }),
    defineRpcHandler(nodeDrainCalls.stopped, async ({ boot, waiting }, { peer }) => {
      await registry.stopped(peer, boot, waiting);
      return {};
    }),
    defineRpcHandler(nodeDrainCalls.prepare, async ({ account: id }, { peer }) => {
      drains.assertDraining(peer);
      const account = await directory.byId(id);
      return { isReady: account?.home !== peer || (await deps.homes.prepareHandOver(account, PREPARE_WAIT_MS)) };
    }),
    defineRpcHandler(nodeDrainCalls.rehome, async ({ account: id }, { peer }) => {
      if (registry.get(peer)?.awayUntil === undefined) drains.assertDraining(peer);
      const account = await directory.byId(id);
      if (account === undefined) throw accountDirectoryErrors('not-found');
      if (account.home !== peer) return newHome(account, ALREADY_HANDED_OVER);
      const { account: now, route } = await deps.homes.handOver(account);
      return newHome(now, route.reasons);
    }),
    defineRpcHandler(nodeDrainCalls.mayGoHome, async ({ accounts }, { peer }) => {
      const known = await Promise.all(accounts.map((id) => directory.byId(id)));
      const going: string[] = [];
      for (const one of known) {
        if (one?.home !== peer || !deps.homes.homecoming(one).go) continue;
        const move = await deps.moves.decide(one);
        if (move.go && (await deps.homes.prepareMove(one, move.to, { isIdle: true }))) going.push(one.account);
      }
      return { accounts: going };
    }),
    defineRpcHandler(nodeDrainCalls.goHome, async ({ account: id }, { peer }) => {
      const account = await directory.byId(id);
      if (account === undefined) throw accountDirectoryErrors('not-found');
      if (account.home !== peer) return newHome(account, ALREADY_HANDED_OVER);
      const { account: now, reasons } = await deps.moves.carryOut(account);
      return newHome(now, reasons);
    }),
    defineRpcHandler(nodeDrainCalls.inventory, async ({ page, items, last }, { peer }) => ({
      items: await drains.addPage(peer, page, items, last),
    })),
    defineRpcHandler(nodeDrainCalls.compare, async ({ root, round }, { peer }) => drains.compare(peer, root, round)),
    defineRpcHandler(nodeDrainCalls.receipt, async ({ root, accepted }, { peer }) => {
      // Skip the quorum check on a retry: the drained node no longer counts towards the majority, but must still get
      // its receipt.
      if (registry.get(peer)?.record.state !== 'drained') await deps.authority.require();
      const receipt = await drains.receipt(peer, root, { accepted, networkUrl: deps.networkUrl() });
      const key = registry.get(peer)?.record.receipt ?? '';
      await deps.departures.publish(peer);
      await deps.secondMachine.secure([{ ns: COORDINATOR_STORE_NAMESPACES.receipts, key }], 'mergeable');
      return { receipt };
    }),
    defineRpcHandler(nodeDrainCalls.cancel, async (_request, { peer }) => {
      await drains.cancel(peer);
      return {};
    }),
  ]);
}
