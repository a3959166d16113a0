/**
 * This folder wires the coordinator together, and holds its operator commands, status, metrics and migrations.
 * This file builds the core (all services except the adapters), each service once and in start order.
 */

import type { BlobScrubber } from '../../protocol/blobs/scrub.js';
import type { BlobGarbageCollector } from '../../protocol/deletion/deletion.js';
import type { Tombstones } from '../../protocol/erasure/tombstones.js';
import type { Usage } from '../../protocol/ops/usage/usage.js';
import type { BlobPlacementRules } from '../../protocol/placement/blob-rules.js';
import type { EvictedLogs, LocalOnlyDataEvictor } from '../../protocol/placement/eviction.js';
import type { PlacementPolicy } from '../../protocol/placement/policy.js';
import type { Cidr } from '../../protocol/runtime/addresses.js';
import type { Host } from '../../protocol/runtime/p2p/host.js';
import type { DataFolderLineage } from '../../protocol/runtime/store/lineage.js';
import type { Store } from '../../protocol/runtime/store/store.js';
import type { MemberList } from '../../protocol/trust/members.js';
import type { CoordinatorCounters } from '../directory/counters.js';
import type { Directory } from '../directory/directory.js';
import type { Invitations } from '../directory/invitations.js';
import type { NetworkKey } from '../directory/network-key.js';
import type { CoordinatorMachine } from '../directory/seat.js';
import type { Sessions } from '../directory/sessions.js';
import type { SignInVerifier } from '../directory/sign-in.js';
import type { CoordinatorTerms } from '../directory/terms.js';
import type { Drains } from '../drains/drains.js';
import type { AccountRequirementsStore } from '../homes/demands.js';
import type { Homes } from '../homes/homes.js';
import type { AccountMover } from '../homes/moves.js';
import type { MemberToolCatalogs } from '../members/catalogs.js';
import type { GeoStatus } from '../members/default-geo.js';
import type { GeolocationResult } from '../members/location.js';
import type { Registry } from '../members/registry.js';
import type { IndirectProber } from '../members/witnesses.js';
import type { CoordinatorOptions, LiveCoordinatorOptions } from '../options.js';
import type { ReachabilityCheck } from '../peers/reachability.js';
import type { MemberDataClient } from '../peers/sources.js';
import type { RepositoryDeletionChecker } from '../repository/deletion-checker.js';
import type { DirectoryRecovery } from '../repository/directory-recovery.js';
import type { AccountErasureCoordinator } from '../repository/erasures.js';
import type { LogEntryForwarder } from '../repository/forwarding.js';
import type { ReportedLogHeads } from '../repository/heads.js';
import type { RepositoryRebuilder } from '../repository/rebuild.js';
import type { MemberLogDeliveryReports } from '../repository/reports.js';
import type { Repository } from '../repository/repository.js';
import type { CoordinatorQuorum } from '../standby/authority.js';
import type { StandbyFeeds } from '../standby/feed.js';
import { DirectoryChangeReplicator } from '../standby/second-machine.js';
import { type CoordinatorCoreDeps, openCoordinatorBase } from './base.js';
import {
  createAccessServices,
  createCoordinatorHosts,
  createHomeServices,
  createMemberSupervision,
  createRegistryServices,
} from './member-services.js';
import {
  createCoordinatorErasure,
  createCoordinatorUsage,
  createRepositoryEviction,
  createRepositoryMaintenance,
  createRepositoryRecovery,
  createRepositoryStorage,
} from './repository-services.js';

/** The coordinator's core services, which the adapters and commands use. */
export interface CoordinatorCore
  extends Pick<CoordinatorCoreDeps, 'folder' | 'key' | 'log' | 'clock' | 'random' | 'createHost' | 'election'> {
  /** The current option values. Live options are updated in place. */
  options: CoordinatorOptions;
  live: LiveCoordinatorOptions;
  store: Store;
  trustedProxies: Cidr[];
  /** Returns the geographic location of an IP address. */
  locationOf: (address: string) => GeolocationResult['location'];
  /** The location of an IP address, with an explanation of how it was found. */
  locate: (address: string) => GeolocationResult;
  geoStatus: () => GeoStatus;
  lineage: DataFolderLineage;
  networkKey: NetworkKey;
  counters: CoordinatorCounters;
  members: MemberList;
  directory: Directory;
  registry: Registry;
  heads: ReportedLogHeads;
  /** Asks other nodes whether they can reach a lost node. */
  witnesses: IndirectProber;
  homes: Homes;
  catalogs: MemberToolCatalogs;
  /** The tools and reference data that each account requires. */
  demands: AccountRequirementsStore;
  moves: AccountMover;
  sessions: Sessions;
  signIn: SignInVerifier;
  invitations: Invitations;
  terms: CoordinatorTerms;
  host: Host;
  lobby: Host;
  forwarding: LogEntryForwarder;
  repository: Repository;
  /** The usage tables, and the named reports on them. */
  usage: Usage;
  /** Recovers the account directory's entries from members after the coordinator was restored from a backup. */
  reminders: DirectoryRecovery;
  rebuild: RepositoryRebuilder;
  reports: MemberLogDeliveryReports;
  /** Decides which blobs may be deleted. */
  judges: RepositoryDeletionChecker;
  deletion: BlobGarbageCollector;
  scrub: BlobScrubber;
  tombstones: Tombstones;
  erasures: AccountErasureCoordinator;
  placement: PlacementPolicy;
  blobRules: BlobPlacementRules;
  eviction: LocalOnlyDataEvictor;
  reachability: ReachabilityCheck;
  drains: Drains;
  evicted: EvictedLogs;
  /** This machine's role and its entry in the coordinator list. */
  seat: CoordinatorMachine;
  feeds: StandbyFeeds;
  authority: CoordinatorQuorum;
  /** Replicates directory changes to the standby or, while it is down, to the members. */
  secondMachine: DirectoryChangeReplicator;
}

export async function createCoordinatorCore(
  options: CoordinatorOptions,
  deps: CoordinatorCoreDeps,
): Promise<CoordinatorCore> {
  const base = await openCoordinatorBase(options, deps);
  // Lazy accessors for services that depend on others created after them.
  const later = {
    host: (): Host => hosts.host,
    forwarding: (): LogEntryForwarder => storage.forwarding,
    repository: (): Repository => storage.repository,
    sources: (): MemberDataClient => sources,
  };
  const registries = createRegistryServices(base, later);
  const homes = createHomeServices(base, registries, later);
  const access = createAccessServices(base, registries);
  const hosts = await createCoordinatorHosts(base, registries);
  const services = { ...registries, ...homes, ...access, ...hosts };
  const storage = createRepositoryStorage(base, services, later);
  const usage = createCoordinatorUsage(base, services, storage);
  const { reminders, sources, rebuild } = createRepositoryRecovery(base, services, storage);
  const maintenance = createRepositoryMaintenance(base, services, storage, rebuild);
  const erasures = createCoordinatorErasure(base, services, { ...storage, ...maintenance, usage });
  const supervision = createMemberSupervision(base, services, storage.repository);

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
    ...storage,
    usage,
    reminders,
    rebuild,
    ...maintenance,
    ...supervision,
    tombstones: base.tombstones,
    placement: base.placement,
    blobRules: base.blobRules,
    eviction: createRepositoryEviction(base, storage, usage),
    erasures,
    evicted: base.evicted,
    createHost: base.createHost,
    seat: base.seat,
    feeds: base.feeds,
    election: base.election,
    secondMachine: base.lifecycle.add('second machine', new DirectoryChangeReplicator({ ...base, ...services })),
  };
}
