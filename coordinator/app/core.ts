/**
 * This folder wires the coordinator together, and holds its operator commands, status, metrics and migrations.
 * This file builds the core (all services except the adapters), each service once and in start order.
 */

import type { BlobScrubber } from '../../protocol/blobs/scrub.js';
import type { BlobGarbageCollector } from '../../protocol/deletion/deletion.js';
import type { AccountTombstoneStore } from '../../protocol/erasure/tombstones.js';
import type { UsageStatisticsService } from '../../protocol/ops/usage/usage.js';
import type { BlobPlacementRules } from '../../protocol/placement/blob-rules.js';
import type { EvictedLocalOnlyAccountLogs, LocalOnlyDataEvictor } from '../../protocol/placement/eviction.js';
import type { DataPlacementPolicy } from '../../protocol/placement/policy.js';
import type { ReleaseCheck } from '../../protocol/releases/check.js';
import type { Cidr } from '../../protocol/runtime/addresses.js';
import type { P2pHost } from '../../protocol/runtime/p2p/host.js';
import type { DataFolderStartHistory } from '../../protocol/runtime/store/lineage.js';
import type { KeyValueStore } from '../../protocol/runtime/store/store.js';
import type { NodeMembershipList } from '../../protocol/trust/members.js';
import type { CoordinatorSerialNumberCounters } from '../directory/counters.js';
import type { CoordinatorAccountDirectory } from '../directory/directory.js';
import type { NodeInvitationService } from '../directory/invitations.js';
import type { SharedNetworkEncryptionKey } from '../directory/network-key.js';
import type { CoordinatorRoleAndListTracker } from '../directory/seat.js';
import type { GatewayBrowserSessions } from '../directory/sessions.js';
import type { SignInPasswordVerifier } from '../directory/sign-in.js';
import type { CoordinatorRestoreDetector } from '../directory/terms.js';
import type { CoordinatorDrainManager } from '../drains/drains.js';
import type { AccountToolAndReferenceNeedsStore } from '../homes/demands.js';
import type { HomeNodeAssigner } from '../homes/homes.js';
import type { AccountMoveDecider } from '../homes/moves.js';
import type { ToolAndReferenceCatalogsByNode } from '../members/catalogs.js';
import type { GeoDatabaseStatus } from '../members/default-geo.js';
import type { DepartureTracker } from '../members/departures.js';
import type { GeolocationResult } from '../members/location.js';
import type { MemberNodeRegistry } from '../members/registry.js';
import type { IndirectNodeProber } from '../members/witnesses.js';
import type { CoordinatorOptions, LiveCoordinatorOptions } from '../options.js';
import type { NodeReachabilityChecker } from '../peers/reachability.js';
import type { NodeAccountLogAndBlobFetcher } from '../peers/sources.js';
import type { UnreferencedBlobChecker } from '../repository/deletion-checker.js';
import type { AccountDirectoryRecovery } from '../repository/directory-recovery.js';
import type { CoordinatorAccountErasureService } from '../repository/erasures.js';
import type { AccountLogToHomeForwarder } from '../repository/forwarding.js';
import type { RepositoryGapFiller } from '../repository/gap-filler.js';
import type { NodeAccountLogPositionTracker } from '../repository/heads.js';
import type { CoordinatorStorageRebuilder } from '../repository/rebuild.js';
import type { NodeToCoordinatorLogWatermarks } from '../repository/reports.js';
import type { CoordinatorDataRepository } from '../repository/repository.js';
import { StrandedHeadKeeper } from '../repository/stranded-heads.js';
import type { CoordinatorWriteQuorumGuard } from '../standby/authority.js';
import type { StandbyChangeFeeds } from '../standby/feed.js';
import { AccountDirectoryChangeReplicator } from '../standby/second-machine.js';
import { type CoordinatorCoreDeps, openCoordinatorSharedResources } from './base.js';
import { ReleaseGateOpener } from './gate-opener.js';
import {
  createCoordinatorLibp2pHosts,
  createHomeAssignmentServices,
  createNodeAndAccountRegistries,
  createNodeLossAndDrainServices,
  createSignInAndInvitationServices,
} from './member-services.js';
import {
  createAccountErasureServices,
  createBlobCleanupAndRepair,
  createCoordinatorDataStorage,
  createCoordinatorStorageRecovery,
  createCoordinatorUsageStatistics,
  createGapFiller,
  createLocalOnlyAccountEviction,
} from './repository-services.js';

/** The coordinator's core services, which the adapters and commands use. */
export interface CoordinatorCore
  extends Pick<
    CoordinatorCoreDeps,
    'folder' | 'key' | 'log' | 'clock' | 'random' | 'createHost' | 'election' | 'releaseGate'
  > {
  network: string;
  /** The current option values. Live options are updated in place. */
  options: CoordinatorOptions;
  live: LiveCoordinatorOptions;
  store: KeyValueStore;
  trustedProxies: Cidr[];
  /** Returns the geographic location of an IP address. */
  locationOf: (address: string) => GeolocationResult['location'];
  /** The location of an IP address, with an explanation of how it was found. */
  locate: (address: string) => GeolocationResult;
  geoStatus: () => GeoDatabaseStatus;
  lineage: DataFolderStartHistory;
  networkKey: SharedNetworkEncryptionKey;
  counters: CoordinatorSerialNumberCounters;
  members: NodeMembershipList;
  directory: CoordinatorAccountDirectory;
  registry: MemberNodeRegistry;
  departures: DepartureTracker;
  heads: NodeAccountLogPositionTracker;
  strandedHeads: StrandedHeadKeeper;
  /** Asks other nodes whether they can reach a lost node. */
  witnesses: IndirectNodeProber;
  homes: HomeNodeAssigner;
  catalogs: ToolAndReferenceCatalogsByNode;
  /** The tools and reference data that each account requires. */
  demands: AccountToolAndReferenceNeedsStore;
  moves: AccountMoveDecider;
  sessions: GatewayBrowserSessions;
  signIn: SignInPasswordVerifier;
  invitations: NodeInvitationService;
  terms: CoordinatorRestoreDetector;
  host: P2pHost;
  lobby: P2pHost;
  releaseCheck: ReleaseCheck;
  gateOpener: ReleaseGateOpener;
  forwarding: AccountLogToHomeForwarder;
  repository: CoordinatorDataRepository;
  /** The usage tables, and the named reports on them. */
  usage: UsageStatisticsService;
  /** Recovers the account directory's entries from members after the coordinator was restored from a backup. */
  reminders: AccountDirectoryRecovery;
  rebuild: CoordinatorStorageRebuilder;
  gapFiller: RepositoryGapFiller;
  reports: NodeToCoordinatorLogWatermarks;
  /** Decides which blobs may be deleted. */
  judges: UnreferencedBlobChecker;
  deletion: BlobGarbageCollector;
  scrub: BlobScrubber;
  tombstones: AccountTombstoneStore;
  erasures: CoordinatorAccountErasureService;
  placement: DataPlacementPolicy;
  blobRules: BlobPlacementRules;
  eviction: LocalOnlyDataEvictor;
  reachability: NodeReachabilityChecker;
  drains: CoordinatorDrainManager;
  evicted: EvictedLocalOnlyAccountLogs;
  /** This machine's role and its entry in the coordinator list. */
  seat: CoordinatorRoleAndListTracker;
  feeds: StandbyChangeFeeds;
  authority: CoordinatorWriteQuorumGuard;
  /** Replicates directory changes to the standby or, while it is down, to the members. */
  secondMachine: AccountDirectoryChangeReplicator;
}

export async function createCoordinatorCore(
  options: CoordinatorOptions,
  deps: CoordinatorCoreDeps,
): Promise<CoordinatorCore> {
  const base = await openCoordinatorSharedResources(options, deps);
  // Lazy accessors for services that depend on others created after them.
  const later = {
    host: (): P2pHost => hosts.host,
    forwarding: (): AccountLogToHomeForwarder => storage.forwarding,
    repository: (): CoordinatorDataRepository => storage.repository,
    sources: (): NodeAccountLogAndBlobFetcher => sources,
  };
  const registries = createNodeAndAccountRegistries(base, later);
  const homes = createHomeAssignmentServices(base, registries, later);
  const access = createSignInAndInvitationServices(base, registries);
  const hosts = await createCoordinatorLibp2pHosts(base, registries);
  const services = { ...registries, ...homes, ...access, ...hosts };
  const storage = createCoordinatorDataStorage(base, services, later);
  const strandedHeads = base.lifecycle.add(
    'stranded heads',
    new StrandedHeadKeeper({ ...base, ...services, ...storage }),
  );
  const usage = createCoordinatorUsageStatistics(base, services, storage);
  const { reminders, sources, rebuild } = createCoordinatorStorageRecovery(base, services, storage);
  const maintenance = createBlobCleanupAndRepair(base, services, storage, rebuild);
  const gapFiller = createGapFiller(base, services, { ...storage, ...maintenance, rebuild });
  const erasures = createAccountErasureServices(base, services, { ...storage, ...maintenance, usage });
  const supervision = createNodeLossAndDrainServices(base, services, storage.repository);

  const { live, folder, key, log, clock, random, store, lineage, networkKey, trustedProxies, locate } = base;
  return {
    options,
    live,
    folder,
    key,
    log,
    clock,
    random,
    store,
    lineage,
    networkKey,
    trustedProxies,
    locate,
    geoStatus: base.geoStatus,
    locationOf: (address) => locate(address).location,
    ...registries,
    ...homes,
    ...access,
    host: hosts.host,
    lobby: hosts.lobby,
    network: base.network,
    releaseGate: base.releaseGate,
    releaseCheck: hosts.releaseCheck,
    gateOpener: new ReleaseGateOpener({ ...base, ...services }),
    ...storage,
    strandedHeads,
    usage,
    reminders,
    rebuild,
    gapFiller,
    ...maintenance,
    ...supervision,
    tombstones: base.tombstones,
    placement: base.placement,
    blobRules: base.blobRules,
    eviction: createLocalOnlyAccountEviction(base, storage, usage),
    erasures,
    evicted: base.evicted,
    createHost: base.createHost,
    seat: base.seat,
    feeds: base.feeds,
    election: base.election,
    secondMachine: base.lifecycle.add('second machine', new AccountDirectoryChangeReplicator({ ...base, ...services })),
  };
}
