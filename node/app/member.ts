/**
 * The network client of a member node. Implements `NetworkClient` with the services of member-services.ts. Built by
 * node.ts at startup, or when a running node joins.
 */

import type { ToolOrDataRequirement } from '../../protocol/account/needs.js';
import type { InFlightBlobReaderCallback } from '../../protocol/blobs/blob.js';
import type { PublicUrlReachability } from '../../protocol/calls/join.js';
import {
  type EarlyDeletionQuery,
  type IntermediateDeletionQuery,
  queryDeletableBlobs,
  queryEarlyDeletion,
  queryIntermediateDeletion,
} from '../../protocol/deletion/ask.js';
import { describeError } from '../../protocol/runtime/errors.js';
import type { LifecycleService } from '../../protocol/runtime/lifecycle.js';
import type { P2pHost } from '../../protocol/runtime/p2p/host.js';
import { runWithTimeout } from '../../protocol/runtime/waiting/deadline.js';
import { COORDINATOR_STORAGE_FAILURE_DOMAIN } from '../../protocol/trust/credential.js';
import { getInstitutionRoleGroupQuotaLogId } from '../../protocol/trust/institution.js';
import { LIBP2P_PROTOCOL_LIMITS } from '../../protocol/wire/limits.js';
import { buildInstitutionUrl } from '../../protocol/wire/network-visit.js';
import type { RemoteUserAdministrationClient } from '../accounts/administration/remote-users.js';
import type { CleanupNetwork } from '../accounts/cleanup/cleanup.js';
import type { UserDirectory } from '../accounts/directory.js';
import type { SignInSite } from '../accounts/vouching/password-rules.js';
import type { RemotePeekSource } from '../data/datasets/peeks.js';
import type { TemporaryNodeShutdown } from '../network/away/absence.js';
import type { StopRemainder } from '../network/away/stop-handover.js';
import type { ToolAndDataBundleService } from '../network/bundles/bundles.js';
import type { NetworkBlobDeletionCheck } from '../network/deletion/deletion-policy.js';
import type { DrainProcedure } from '../network/drain/procedure.js';
import type { AccountErasureAuthority } from '../network/erasure/authority.js';
import type { AccountFailback } from '../network/homes/failback.js';
import type { AccountServedHereGate } from '../network/homes/home-gate.js';
import { findHomeNodeOffer, type HomeNodeOffer } from '../network/homes/home-offer.js';
import type { AccountHomeManager } from '../network/homes/homes.js';
import type { RemoteAccountReader } from '../network/homes/other-homes.js';
import type { MissingAccountChanges } from '../network/homes/stranded-changes.js';
import type { UnreachableNodeItemDetector } from '../network/homes/waiting-ids.js';
import { DataLibraryAccountLogLocator } from '../network/institutions/library-links.js';
import { selectSignInSites } from '../network/institutions/sign-in-sites.js';
import type { HomeNodePreference, JoinedNetworkClient, NodeNetworkMetrics } from '../network/network-client.js';
import type { JoinedNetworkRecord } from '../network/network-record.js';
import type { PeerNetworkStatusSnapshot } from '../network/network-snapshot.js';
import { describeOtherNode } from '../network/node-names.js';
import type { NodeExclusion } from '../network/own-state.js';
import type { OutsideInstitutionCopyEraser } from '../network/placement/outside-copies.js';
import { isBlobHeldByAnyPeer } from '../network/replication/blob-finder.js';
import type { BlobReplicator } from '../network/replication/blob-replicator.js';
import type { FileCensus } from '../network/replication/file-census.js';
import { listPossibleMemberHolders, type PossibleFileHolders } from '../network/replication/file-search.js';
import type { HolderAbsenceMonitor } from '../network/replication/holder-watch.js';
import type { AccountLogReplicator } from '../network/replication/log-replicator.js';
import { listBlobsAwaitingCopies } from '../network/replication/obtainable-copies.js';
import type { ReplicationStatus } from '../network/replication/replication.js';
import type { AccountRpcEndpoint } from '../peers/account-calls.js';
import type { CourseRpcEndpoint } from '../peers/course-calls.js';
import type { JobHandoverRpcEndpoint } from '../peers/job-calls.js';
import type { NodePeerNetwork } from '../peers/network.js';
import type { BlobFetchCountsByLookupMethod } from '../peers/replication-channels.js';
import { findStandbyFileSource } from '../peers/standby-files.js';
import { getSignInUrl } from './account-services.js';
import type { ProxyAndFallbackRoutingServices } from './member-failover.js';
import { createNodePeerNetwork, type JoinedNodeServicesDeps } from './member-peers.js';
import { MemberNodeServices } from './member-services.js';

export class MemberNetworkClient implements JoinedNetworkClient, LifecycleService {
  readonly network: NodePeerNetwork;
  readonly homes: AccountHomeManager;
  readonly homecoming: AccountFailback;
  readonly detour: ProxyAndFallbackRoutingServices;
  readonly logReplicator: AccountLogReplicator;
  readonly blobReplicator: BlobReplicator;
  readonly holders: HolderAbsenceMonitor;
  readonly leaving: DrainProcedure;
  readonly absence: TemporaryNodeShutdown;
  readonly jobCalls: JobHandoverRpcEndpoint;
  readonly accountCalls: AccountRpcEndpoint;
  readonly userHomes: RemoteUserAdministrationClient;
  readonly libraryLinks: DataLibraryAccountLogLocator;
  readonly otherHomes: RemoteAccountReader;
  readonly cleanup: CleanupNetwork;

  static async create(deps: JoinedNodeServicesDeps): Promise<MemberNetworkClient> {
    let parts: MemberNodeServices | undefined;
    const network = await createNodePeerNetwork(deps, () => parts);
    parts = new MemberNodeServices(deps, network);
    return new MemberNetworkClient(deps, parts);
  }

  private constructor(
    private readonly deps: JoinedNodeServicesDeps,
    private readonly services: MemberNodeServices,
  ) {
    this.network = services.network;
    this.homes = services.homes;
    this.homecoming = services.homecoming;
    this.detour = services.detour;
    this.logReplicator = services.logReplicator;
    this.blobReplicator = services.blobReplicator;
    this.holders = services.holders;
    this.leaving = services.leaving;
    this.absence = services.absence;
    this.jobCalls = services.jobCalls;
    this.accountCalls = services.accountCalls;
    this.userHomes = services.administration.userHomes;
    this.libraryLinks = new DataLibraryAccountLogLocator({
      directory: services.network.directory,
      clock: deps.core.runtime.clock,
    });
    this.otherHomes = services.otherHomes;
    this.cleanup = services.cleanup;
  }

  start(): Promise<void> {
    return this.services.start();
  }

  /**
   * Flushes data that exists only on this node to peers before a stop. Called with `all` while the node still serves,
   * because files take time, and with `last changes` once all writers have stopped.
   */
  async bringAway(what: 'all' | 'last changes'): Promise<void> {
    if (what === 'last changes') return this.services.stopHandover.finish();
    // Skip the flush to peers during `galaxy-node away`: that command has either done it already or is being aborted.
    if (this.absence.isGoing) return this.absence.stop();
    await this.services.stopHandover.sendBriefly();
  }

  findRemainder(): StopRemainder {
    return this.services.stopHandover.remainder();
  }

  stop(): Promise<void> {
    return this.services.stop();
  }

  get erasures(): AccountErasureAuthority | undefined {
    return this.services.erasures;
  }

  get peerSockets(): Pick<P2pHost, 'acceptWebSocket'> {
    return this.network.host;
  }

  get remotePeeks(): RemotePeekSource {
    return this.services.remotePeeks;
  }

  get courseCalls(): CourseRpcEndpoint {
    return this.services.courseCalls;
  }

  get waitingIds(): UnreachableNodeItemDetector {
    return this.services.waitingIds;
  }

  get bundles(): ToolAndDataBundleService {
    return this.services.bundles.commands;
  }

  get served(): AccountServedHereGate {
    return this.detour.guide;
  }

  get outsideCopies(): OutsideInstitutionCopyEraser {
    return this.services.placement.outsideCopies;
  }

  get takesDetours(): boolean {
    return this.services.takesDetours;
  }

  get directory(): UserDirectory {
    return this.network.directory;
  }

  isPaused(): boolean {
    return this.services.isPaused();
  }

  asks(account: string, isWork: boolean): () => void {
    const end = this.services.atWork.begin(account);
    return () => {
      end();
      this.homecoming.asked(account, isWork);
    };
  }

  nodesWith(needs: readonly ToolOrDataRequirement[], signal: AbortSignal): Promise<string[]> {
    return this.services.fit.calls.nodesWith(needs, signal);
  }

  async namesOfNodesWith(needs: readonly ToolOrDataRequirement[], signal: AbortSignal): Promise<string[]> {
    return [...new Set((await this.nodesWith(needs, signal)).map((peer) => this.network.peers.nameOf(peer)))].sort();
  }

  seekTools(account: string, needs: readonly ToolOrDataRequirement[]): Promise<void> {
    return this.services.mover.seek(account, needs);
  }

  async prefer(account: string, node?: string, isAwaited = false): Promise<HomeNodePreference> {
    const { directory, peers } = this.network;
    const self = this.deps.core.key.peerId;
    const preferred = await directory.prefer(account, node);
    this.homecoming.note(account, preferred === self ? undefined : preferred);
    if (isAwaited) this.homecoming.hurry(account);
    const others = peers.statuses().filter(({ peerId, state }) => state === 'serving' && peerId !== self);
    const nodes = others.map(({ peerId }) => ({ id: peerId, name: peers.nameOf(peerId) }));
    return { preferred, nodes: [{ id: self, name: this.deps.record.name }, ...nodes] };
  }

  hurryFailback(account: string): void {
    this.homecoming.hurry(account);
  }

  findHomeOffer(account: string, address: string): Promise<HomeNodeOffer | undefined> {
    const { peers, members } = this.network;
    const { core, domain } = this.deps;
    const findMemberName = (peer: string) =>
      peers.status(peer)?.state === 'drained' ? undefined : members.get(peer)?.credential.name;
    const deps = { coordinator: this.services.fit.calls, findMemberName, capabilities: domain.capabilities };
    return findHomeNodeOffer({ ...core.runtime, ...deps }, account, address);
  }

  async listAdmitting(domain: string): Promise<{ name: string; url: string }[]> {
    const institutions = await this.services.fit.calls.listAdmitting(domain);
    const formOf = (node: string) => buildInstitutionUrl(this.networkUrl, node, '/register/start');
    return institutions.map(({ name, node }) => ({ name, url: formOf(node) }));
  }

  findInstitutionUrl(log: string, path: string): string | undefined {
    const { peers, members } = this.network;
    const node = [...peers.statuses()].find(({ peerId, state, routable }) => {
      const name = members.get(peerId) && members.institutionOf(peerId);
      return state === 'serving' && routable && name !== undefined && getInstitutionRoleGroupQuotaLogId(name) === log;
    });
    return node && buildInstitutionUrl(this.networkUrl, node.peerId, path);
  }

  setPaused(paused: boolean): void {
    this.services.setPaused(paused);
  }

  admits(peer: string): boolean {
    return this.network.members.admits(peer, this.deps.core.runtime.clock.now());
  }

  get networkUrl(): string {
    return this.network.networkUrl;
  }

  addresses(): string[] {
    return this.network.host.addresses();
  }

  listSignInSites(): SignInSite[] {
    const { peers, members } = this.network;
    const { core } = this.deps;
    const state = core.gate.frozen ? 'draining' : 'serving';
    const own = { peerId: core.key.peerId, state, routable: true, signInUrl: getSignInUrl(core) } as const;
    return selectSignInSites([...peers.statuses(), own], (peer) => members.get(peer) && members.institutionOf(peer));
  }

  async findImportLogs(): Promise<string[]> {
    return this.services.owners.importLogs();
  }

  get fetched(): BlobFetchCountsByLookupMethod {
    return this.network.lanes.fetched;
  }

  get tried(): Promise<void> {
    return this.network.registration.tried;
  }

  whenChecked(): Promise<void> {
    return this.homes.whenChecked();
  }

  useRecord(record: JoinedNetworkRecord): Promise<void> {
    return this.network.useRecord(record);
  }

  get exclusion(): NodeExclusion | undefined {
    const { exclusion } = this.network.registration;
    return exclusion && (exclusion.code === 'registration/revoked' ? 'revoked' : 'expired');
  }

  isOutdated(account: string): boolean {
    const { guests, placement } = this.deps.core;
    if (this.network.registration.exclusion === undefined) return false;
    // An account with epoch 0 was never given to the network.
    return (guests.current(account)?.epoch ?? 0) > 0 && !placement.isLocalOnly(account);
  }

  async whenRegistered(signal: AbortSignal): Promise<PublicUrlReachability | undefined> {
    await this.network.registration.whenRegistered(signal);
    // The public URL check during the join ran before this node served the network, so wait for the final check.
    return this.network.whenReachable(signal);
  }

  /** Returns a snapshot of the libp2p adapter's state, for the node's status page. */
  facts(): PeerNetworkStatusSnapshot {
    const { network } = this;
    const { refusal, exclusion } = network.registration;
    const { separate } = this.services.placement;
    const nameOf = (peer: string) => network.peers.nameOf(peer);
    return {
      name: this.deps.record.network,
      url: network.networkUrl,
      registered: network.registration.registered,
      heardAt: network.registration.heardAt,
      problem: refusal && describeError(refusal),
      coordinatorVersion: network.registration.coordinatorVersion,
      coordinatorSites: network.coordinators.roster?.seats.flatMap(({ institution }) => institution ?? []),
      reachable: exclusion ? undefined : network.reachable,
      diagnosis: {
        ...network.registration.diagnosis,
        credential: network.members.get(this.deps.core.key.peerId)?.credential ?? null,
        fastLane: network.host.lanes?.counts,
      },
      holders: network.peers.list(),
      guests: this.deps.core.guests.owed.size,
      statuses: network.peers.statuses(),
      repair: {
        ...this.blobReplicator.repairCount(),
        queuedForRepository: this.blobReplicator.countRefills(),
        missing: this.holders.missing(),
        comparedAgoMs: this.services.inventories.endedAgoMs(),
      },
      routeTo: (peer) => network.peers.routeTo(peer),
      relay: this.deps.core.options['network.relay'] ? network.host.figures?.()?.relay : undefined,
      livenessOf: (peer) => network.peers.liveness(peer),
      // No member talks to an excluded node, which would take them all for dead.
      memberStatusOf: (peer) => (exclusion ? 'unknown' : network.peers.getMemberStatus(peer)),
      heartbeatOf: (peer) => network.detection.getHeartbeat(peer),
      unfetched: separate.listUnfetched().map(({ peer, ...rest }) => ({ ...rest, name: nameOf(peer) })),
    };
  }

  get fileCensus(): FileCensus {
    return this.services.fileCensus;
  }

  findMissingChanges(account: string): MissingAccountChanges {
    const { waiting, placement } = this.services;
    const { peers } = this.network;
    const { leases } = this.deps.core;
    const describe = (name: string) => describeOtherNode(name, peers.domain);
    // The coordinator answers only an account's home, and knows no account with epoch 0.
    const isQuerying = (leases.current(account)?.epoch ?? 0) > 0 && waiting.refresh(account);
    const stranded = waiting.of(account).map(({ name, isRevoked, ...counts }) => ({
      ...counts,
      place: { is: isRevoked ? ('revoked' as const) : ('down' as const), node: describe(name) },
    }));
    const unfetched = placement.separate.listUnfetched(account).map(({ peer, changes }) => ({
      changes,
      things: undefined,
      place: { is: 'unfetchable' as const, node: describe(peers.nameOf(peer)) },
    }));
    return { changes: [...stranded, ...unfetched], isChecking: isQuerying || leases.isArriving(account) };
  }

  separateLocalOnly(status: ReplicationStatus): ReplicationStatus {
    return this.services.placement.localTally.separate(status);
  }

  figures(): NodeNetworkMetrics {
    const { host, members } = this.network;
    const credentialExpiresAt = members.get(host.peerId)?.credential.expiresAt;
    return { host: host.figures?.(), sent: this.blobReplicator.sent(), credentialExpiresAt };
  }

  readonly mayDelete: NetworkBlobDeletionCheck = (blobs, holder, signal) =>
    runWithTimeout(this.deps.core.runtime.clock, LIBP2P_PROTOCOL_LIMITS.deletion.deadlineMs, signal, (limit) =>
      queryDeletableBlobs({ host: this.network.host, coordinator: this.deps.record.coordinator }, blobs, holder, limit),
    );

  readonly queryEarlyDeletion: EarlyDeletionQuery = (blobs, early, signal) =>
    runWithTimeout(this.deps.core.runtime.clock, LIBP2P_PROTOCOL_LIMITS.deletion.deadlineMs, signal, (limit) =>
      queryEarlyDeletion({ host: this.network.host, coordinator: this.deps.record.coordinator }, blobs, early, limit),
    );

  readonly mayDeleteIntermediates: IntermediateDeletionQuery = (blobs, holder, signal) =>
    runWithTimeout(this.deps.core.runtime.clock, LIBP2P_PROTOCOL_LIMITS.deletion.deadlineMs, signal, (limit) =>
      queryIntermediateDeletion(
        { host: this.network.host, coordinator: this.deps.record.coordinator },
        blobs,
        holder,
        limit,
      ),
    );

  listAwaitingCopies(given: readonly string[]): Promise<string[]> {
    const { core, ledger } = this.deps;
    const { holders, placement } = this.services;
    const options = { copies: core.options['replication.copies'], maySendTo: core.options['replication.maySendTo'] };
    return listBlobsAwaitingCopies(
      { ledger, holders, blobs: core.blobs, blobRules: placement.blobRules },
      options,
      given,
    );
  }

  get fileHolders(): PossibleFileHolders {
    const { host, lanes, members, peers, registration, coordinators } = this.network;
    const list = () => {
      const { coordinator } = this.deps.record;
      return [
        // Without a registration, the member list may be incomplete, and peers may deny having what they withhold.
        {
          peer: coordinator,
          name: COORDINATOR_STORAGE_FAILURE_DOMAIN,
          isRepository: true,
          isReachable: registration.registered,
        },
        ...listPossibleMemberHolders(host.peerId, members, peers),
      ];
    };
    const standby = () => findStandbyFileSource(host, this.deps.record.coordinator, coordinators.roster);
    return { list, standby, have: (...query) => lanes.have(...query) };
  }

  isHeldElsewhere(blob: string, signal: AbortSignal): Promise<boolean> {
    const { lanes: lane, peers: holders } = this.network;
    return isBlobHeldByAnyPeer({ lane, holders, clock: this.deps.core.runtime.clock }, blob, signal);
  }

  bringBlobFromSiblings(blob: string, signal: AbortSignal, size?: number): Promise<void> {
    return this.network.lanes.fetchFromSiblings(blob, signal, size);
  }

  bringBlob(
    blob: string,
    signal: AbortSignal,
    onComing?: InFlightBlobReaderCallback,
    from?: string,
    size?: number,
  ): Promise<void> {
    const { lanes, peers } = this.network;
    const known = from === undefined ? [] : [{ peer: from, addresses: peers.status(from)?.addresses ?? [] }];
    return lanes.fetch(blob, signal, onComing, undefined, known, size);
  }
}
