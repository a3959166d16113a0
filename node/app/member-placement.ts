/** Builds the services that apply placement rules on a member node. Part of the composition root. */

import { mayShareFolder } from '../../protocol/blobs/shared-folder.js';
import { type BlobOwnerAccount, dataPlacementCalls } from '../../protocol/calls/placement.js';
import { BlobPlacementRules } from '../../protocol/placement/blob-rules.js';
import { LocalOnlyDataEvictor } from '../../protocol/placement/eviction.js';
import { DataPlacementRuleExchange } from '../../protocol/placement/exchange.js';
import { createLocalOnlyNeedsQuery } from '../../protocol/placement/needs-query.js';
import type { LifecycleService } from '../../protocol/runtime/lifecycle.js';
import { deleteRows, keyRangeForId } from '../../protocol/runtime/store/delete-rows.js';
import { runWithTimeout } from '../../protocol/runtime/waiting/deadline.js';
import { isRoleGroupQuotaLogId } from '../../protocol/trust/institution.js';
import { callPeer, defineRpcHandler } from '../../protocol/wire/rpc.js';
import { NODE_DATABASE_NAMESPACES } from '../namespaces.js';
import { LocalOnlyFileConfirmationPruner } from '../network/placement/local-files.js';
import { LocalOnlyTally } from '../network/placement/local-tally.js';
import { OutsideInstitutionCopyEraser } from '../network/placement/outside-copies.js';
import { OwnDataPlacementRulePublisher } from '../network/placement/own-rule.js';
import {
  RestrictedAccountLogReplicator,
  type RestrictedAccountLogReplicatorDeps,
} from '../network/placement/separate-logs.js';
import type { BlobReplicator } from '../network/replication/blob-replicator.js';
import type { ReplicaHolderList } from '../network/replication/holders.js';
import { getAccountLogReplicaPeerCount } from '../network/replication/replicators.js';
import type { RepositoryStore } from '../network/replication/repository-store.js';
import type { NodePeerNetwork } from '../peers/network.js';
import type { JoinedNodeServicesDeps } from './member-peers.js';

const OWNERS_QUERY_TIMEOUT_MS = 10_000;

export type NodeDataPlacementServices = ReturnType<typeof createDataPlacementServices>;

/** Connects the placement policy to the member list, and builds the rules for blobs on it. */
export function createBlobRules(
  { core, domain }: JoinedNodeServicesDeps,
  network: NodePeerNetwork,
): BlobPlacementRules {
  const { store, placement: policy } = core;
  policy.use({ members: network.members, statusOf: (peer) => network.peers.status(peer), standby: undefined });
  const rules = new BlobPlacementRules({
    policy,
    store,
    askOwners: (blobs) => queryBlobOwners(network, blobs),
    producersOf: (blob) => domain.jobs.across.producersOf(blob),
    isServed: (account) => isRoleGroupQuotaLogId(account) || core.guests.current(account) !== undefined,
  });
  rules.use(createLocalOnlyNeedsQuery(network.host));
  return rules;
}

export function createDataPlacementServices(
  deps: JoinedNodeServicesDeps & Pick<RestrictedAccountLogReplicatorDeps, 'leases'>,
  network: NodePeerNetwork,
  {
    blobRules,
    blobReplicator,
    repository,
    holders,
  }: {
    blobRules: BlobPlacementRules;
    blobReplicator: BlobReplicator;
    repository: RepositoryStore;
    holders: ReplicaHolderList;
  },
) {
  const { core, ledger, record, gate } = deps;
  const { options, live, store, log, placement: policy } = core;
  const { clock, logger } = core.runtime;
  const { host, peers, lanes } = network;
  const storeOf = (peer: string) => (peer === record.coordinator ? repository.current : peers.status(peer))?.storeId;
  const eviction = createEviction(deps, blobRules);
  const isPaused = () => blobReplicator.isPaused();
  const separate = new RestrictedAccountLogReplicator(
    { policy, store, log, leases: deps.leases, lane: lanes, holders, storeOf, isPaused, gate, clock, logger },
    live.follow(() => ({
      partners: getAccountLogReplicaPeerCount(options['replication.copies']),
      maySendTo: options['replication.maySendTo'],
    })),
  );
  const sharesFolder = (peer: string) => mayShareFolder(core.sharedFolder, core.key.peerId, peer);
  const localTally = new LocalOnlyTally({ holders, separate, sharesFolder, clock });
  const localFiles = new LocalOnlyFileConfirmationPruner({
    blobRules,
    store,
    log,
    blobs: core.blobs,
    leases: core.guests,
    ledger,
    isPaused,
    onReviewed: (blobs) => blobReplicator.changed(blobs),
    tally: localTally,
    clock,
    logger,
  });
  const needs = defineRpcHandler(dataPlacementCalls.needs, async ({ blobs }, { peer }) =>
    peer === record.coordinator
      ? localFiles.prepareDeletion(blobs)
      : { ...(await localFiles.findNeeds(blobs)), held: [] },
  );
  const exchange = new DataPlacementRuleExchange({
    host,
    rules: policy.rules,
    answers: [needs, ...eviction.answers()],
    clock,
    log: logger,
  });
  const ownRule = new OwnDataPlacementRulePublisher(
    { rules: policy.rules, signer: core.key, clock, logger },
    live.follow(() => ({
      maySendTo: options['replication.maySendTo'],
      mayHoldFrom: options['replication.mayHoldFrom'],
      hosts: options['hosting.institutions'],
      volunteersOf: options['replication.mayUseVolunteersOf'],
    })),
  );
  live.onChange(
    ['replication.maySendTo', 'replication.mayHoldFrom', 'hosting.institutions', 'replication.mayUseVolunteersOf'],
    () => ownRule.publish(),
  );
  const outsideCopies = createOutsideCopies(deps, network, exchange, storeOf);
  const beforeNetwork: [string, LifecycleService][] = [
    ['own placement rule', ownRule],
    ['eviction', eviction],
    ['exchange of placement rules', exchange],
  ];
  const afterNetwork: [string, LifecycleService][] = [
    ['separate logs', separate],
    ['local-only files', localFiles],
    ['outside copies', outsideCopies],
  ];
  return { policy, blobRules, exchange, separate, localTally, outsideCopies, beforeNetwork, afterNetwork };
}

async function queryBlobOwners({ host, members }: NodePeerNetwork, blobs: string[]): Promise<BlobOwnerAccount[][]> {
  const ask = (signal: AbortSignal) =>
    callPeer(host, members.coordinator, dataPlacementCalls.owners, { blobs }, signal);
  return (await runWithTimeout(host.clock, OWNERS_QUERY_TIMEOUT_MS, undefined, ask)).owners;
}

function createEviction({ core, domain }: JoinedNodeServicesDeps, blobRules: BlobPlacementRules): LocalOnlyDataEvictor {
  const { store, log, blobs, evicted, guests } = core;
  const { jobs, judges, usage, missingFiles } = domain;
  const node = {
    whyBusy: (account: string) => {
      if (guests.current(account) !== undefined) return 'this node still serves the account';
      return jobs.running().some((job) => job.account === account)
        ? 'a job of the account is still running on this node'
        : undefined;
    },
    isNeeded: (blob: string) => judges.isNeeded(blob),
    release: (some: readonly string[]) => judges.release(some),
    recheck: (some: readonly string[]) => missingFiles.recheckSoon(some),
    forget: async (account: string) => {
      await deleteRows(store, NODE_DATABASE_NAMESPACES.changes, keyRangeForId(account));
      await deleteRows(store, NODE_DATABASE_NAMESPACES.unmerged, keyRangeForId(account));
    },
  };
  return new LocalOnlyDataEvictor({
    blobRules,
    evicted,
    store,
    log: () => log,
    blobs: () => blobs,
    usage,
    node,
    isErasedAtStandby: undefined,
  });
}

function createOutsideCopies(
  { core }: JoinedNodeServicesDeps,
  { host, members, peers, lanes }: NodePeerNetwork,
  exchange: DataPlacementRuleExchange,
  storeOf: (peer: string) => string | undefined,
): OutsideInstitutionCopyEraser {
  return new OutsideInstitutionCopyEraser({
    policy: core.placement,
    store: core.store,
    log: core.log,
    holders: peers,
    everybody: () => [members.coordinator, ...[...members.list(), ...members.revoked()].map(({ peerId }) => peerId)],
    describe: (peer) => ({
      name: members.institutionOf(peer) ?? peers.nameOf(peer),
      hasLeft: members.revocationOf(peer) !== undefined || peers.status(peer)?.state === 'drained',
      storeId: storeOf(peer),
    }),
    lane: lanes,
    fetchFrom: (peer, blob, signal) =>
      lanes.fetch(blob, signal, undefined, undefined, [{ peer, addresses: peers.status(peer)?.addresses ?? [] }]),
    evictFiles: async (peer, account, blobs, signal) => {
      await exchange.tell(peer, signal);
      return callPeer(host, peer, dataPlacementCalls.evictFiles, { account, blobs }, signal);
    },
    evictLog: async (peer, account, vector, signal) => {
      await exchange.tell(peer, signal);
      return callPeer(host, peer, dataPlacementCalls.evictLog, { account, vector }, signal);
    },
    clock: core.runtime.clock,
    logger: core.runtime.logger,
  });
}
