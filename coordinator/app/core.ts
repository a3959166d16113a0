/**
 * This folder wires the coordinator together, and holds its operator commands, status, metrics and migrations.
 * This file builds the core (all services except the adapters), each service once and in start order.
 */

import type { Scrub } from '../../protocol/blobs/scrub.js';
import type { Deletion } from '../../protocol/deletion/deletion.js';
import type { Tombstones } from '../../protocol/erasure/tombstones.js';
import type { Usage } from '../../protocol/ops/usage/usage.js';
import type { BlobRules } from '../../protocol/placement/blob-rules.js';
import type { EvictedLogs, Eviction } from '../../protocol/placement/eviction.js';
import type { PlacementPolicy } from '../../protocol/placement/policy.js';
import type { Cidr } from '../../protocol/runtime/addresses.js';
import type { Host } from '../../protocol/runtime/p2p/host.js';
import type { Lineage } from '../../protocol/runtime/store/lineage.js';
import type { Store } from '../../protocol/runtime/store/store.js';
import type { MemberList } from '../../protocol/trust/members.js';
import type { Counters } from '../directory/counters.js';
import type { Directory } from '../directory/directory.js';
import type { Invitations } from '../directory/invitations.js';
import type { NetworkKey } from '../directory/network-key.js';
import type { Seat } from '../directory/seat.js';
import type { Sessions } from '../directory/sessions.js';
import type { SignIn } from '../directory/sign-in.js';
import type { Terms } from '../directory/terms.js';
import type { Drains } from '../drains/drains.js';
import type { Demands } from '../homes/demands.js';
import type { Homes } from '../homes/homes.js';
import type { Moves } from '../homes/moves.js';
import type { Catalogs } from '../members/catalogs.js';
import type { GeoStatus } from '../members/default-geo.js';
import type { Located } from '../members/location.js';
import type { Registry } from '../members/registry.js';
import type { Witnesses } from '../members/witnesses.js';
import type { CoordinatorOptions, LiveCoordinatorOptions } from '../options.js';
import type { ReachabilityCheck } from '../peers/reachability.js';
import type { MemberSources } from '../peers/sources.js';
import type { DeletionJudges } from '../repository/deletion-judges.js';
import type { Erasures } from '../repository/erasures.js';
import type { Forwarding } from '../repository/forwarding.js';
import type { Heads } from '../repository/heads.js';
import type { Rebuild } from '../repository/rebuild.js';
import type { Reminders } from '../repository/reminders.js';
import type { Reports } from '../repository/reports.js';
import type { Repository } from '../repository/repository.js';
import type { Authority } from '../standby/authority.js';
import type { StandbyFeeds } from '../standby/feed.js';
import { SecondMachine } from '../standby/second-machine.js';
import { type CoreDeps, openBase } from './base.js';
import {
  createAccessServices,
  createHomeServices,
  createHosts,
  createRegisters,
  createSupervision,
} from './member-services.js';
import {
  createErasures,
  createEviction,
  createMaintenance,
  createRecovery,
  createStorage,
  createUsage,
} from './repository-services.js';

/** The coordinator's core services, which the adapters and commands use. */
export interface CoordinatorCore
  extends Pick<CoreDeps, 'folder' | 'key' | 'log' | 'clock' | 'random' | 'createHost' | 'election'> {
  /** The current option values. Live options are updated in place. */
  options: CoordinatorOptions;
  live: LiveCoordinatorOptions;
  store: Store;
  trustedProxies: Cidr[];
  /** Returns the geographic location of an IP address. */
  locationOf: (address: string) => Located['location'];
  /** The location of an IP address, with an explanation of how it was found. */
  locate: (address: string) => Located;
  geoStatus: () => GeoStatus;
  lineage: Lineage;
  networkKey: NetworkKey;
  counters: Counters;
  members: MemberList;
  directory: Directory;
  registry: Registry;
  heads: Heads;
  /** Asks other nodes whether they can reach a lost node. */
  witnesses: Witnesses;
  homes: Homes;
  catalogs: Catalogs;
  /** The tools and reference data that each account requires. */
  demands: Demands;
  moves: Moves;
  sessions: Sessions;
  signIn: SignIn;
  invitations: Invitations;
  terms: Terms;
  host: Host;
  lobby: Host;
  forwarding: Forwarding;
  repository: Repository;
  /** The usage tables, and the named reports on them. */
  usage: Usage;
  /** Recovers directory entries after a restore. */
  reminders: Reminders;
  rebuild: Rebuild;
  reports: Reports;
  /** Decides which blobs may be deleted. */
  judges: DeletionJudges;
  deletion: Deletion;
  scrub: Scrub;
  tombstones: Tombstones;
  erasures: Erasures;
  placement: PlacementPolicy;
  blobRules: BlobRules;
  eviction: Eviction;
  reachability: ReachabilityCheck;
  drains: Drains;
  evicted: EvictedLogs;
  /** This machine's role and its entry in the coordinator list. */
  seat: Seat;
  feeds: StandbyFeeds;
  authority: Authority;
  /** Replicates directory changes to the standby, or else to the members. */
  secondMachine: SecondMachine;
}

export async function createCore(options: CoordinatorOptions, deps: CoreDeps): Promise<CoordinatorCore> {
  const base = await openBase(options, deps);
  // Lazy accessors for services that depend on others created after them.
  const later = {
    host: (): Host => hosts.host,
    forwarding: (): Forwarding => storage.forwarding,
    repository: (): Repository => storage.repository,
    sources: (): MemberSources => sources,
  };
  const registries = createRegisters(base, later);
  const homes = createHomeServices(base, registries, later);
  const access = createAccessServices(base, registries);
  const hosts = await createHosts(base, registries);
  const services = { ...registries, ...homes, ...access, ...hosts };
  const storage = createStorage(base, services, later);
  const usage = createUsage(base, services, storage);
  const { reminders, sources, rebuild } = createRecovery(base, services, storage);
  const maintenance = createMaintenance(base, services, storage, rebuild);
  const erasures = createErasures(base, services, { ...storage, ...maintenance, usage });
  const supervision = createSupervision(base, services, storage.repository);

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
    eviction: createEviction(base, storage, usage),
    erasures,
    evicted: base.evicted,
    createHost: base.createHost,
    seat: base.seat,
    feeds: base.feeds,
    election: base.election,
    secondMachine: base.lifecycle.add('second machine', new SecondMachine({ ...base, ...services })),
  };
}
