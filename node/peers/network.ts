/**
 * This folder is the node's libp2p adapter, which only a member node has. This file assembles it: the host, the member
 * list, the registration with the coordinator, the protocols served to peers, and the transfer channels for
 * replication.
 */

import type { BlobStore } from '../../protocol/blobs/blob.js';
import { FastTransferChannel } from '../../protocol/blobs/fast-channel.js';
import type { BandwidthThrottle } from '../../protocol/blobs/pace.js';
import type { ServableExternalBlobs } from '../../protocol/blobs/serve.js';
import { fetchMemberList } from '../../protocol/calls/fetch-members.js';
import type { PublicUrlReachability } from '../../protocol/calls/join.js';
import { listPeerSocketAddresses } from '../../protocol/calls/peer-sockets.js';
import type { AccountErasureSyncDigest } from '../../protocol/calls/register.js';
import {
  type CoordinatorAccountCommand,
  HEARTBEAT_ACCOUNT_LOG_HEADS_MAX,
  NODE_REGISTRATION_PAST_BOOTS_MAX,
} from '../../protocol/calls/register.js';
import { PEER_ADDRESSES_MAX } from '../../protocol/calls/shapes.js';
import type { AccountLog } from '../../protocol/log/account-log.js';
import { ANNOUNCED_ACCOUNT_LOG_PARTNERS_MAX } from '../../protocol/membership/announcement.js';
import { ReleaseCheck } from '../../protocol/releases/check.js';
import type { ReleaseGate } from '../../protocol/releases/gate.js';
import type { Clock } from '../../protocol/runtime/clock.js';
import type { DataFolderIdentity } from '../../protocol/runtime/data-folder.js';
import type { DomainError } from '../../protocol/runtime/errors.js';
import { getRejectedPublicUrlHint } from '../../protocol/runtime/http/public-url.js';
import { BackgroundTasks, type LifecycleService, ServiceLifecycleManager } from '../../protocol/runtime/lifecycle.js';
import type { Logger } from '../../protocol/runtime/logging/logger.js';
import type { P2pHostFactory } from '../../protocol/runtime/p2p/create-host.js';
import type { ListenPortMemory, P2pByteStream, P2pHost, PeerConnectionGate } from '../../protocol/runtime/p2p/host.js';
import { packageVersion } from '../../protocol/runtime/package.js';
import type { Random } from '../../protocol/runtime/random.js';
import type { DataFolderStartHistory } from '../../protocol/runtime/store/lineage.js';
import type { KeyValueStore } from '../../protocol/runtime/store/store.js';
import { Listeners } from '../../protocol/runtime/waiting/listeners.js';
import { sampleLagDuring, withLagMeter } from '../../protocol/runtime/waiting/loop-lag.js';
import { getActiveCoordinatorEntry, getStandbyCoordinatorEntry } from '../../protocol/trust/coordinator-list.js';
import { createMembersOnlyGate, disconnectUnadmittedPeers } from '../../protocol/trust/gater.js';
import type { NodeKey } from '../../protocol/trust/identity.js';
import { checkLeaseFor } from '../../protocol/trust/lease.js';
import { NodeMembershipList } from '../../protocol/trust/members.js';
import { TRACKED_PEERS_MAX } from '../../protocol/wire/limits.js';
import type { HeldAccountLeases } from '../accounts/held-leases.js';
import { NODE_DATABASE_NAMESPACES } from '../namespaces.js';
import type { DrainIncomingDataGate } from '../network/drain/gate.js';
import type { JoinedNetworkRecord } from '../network/network-record.js';
import { rankLikelyHolders } from '../network/replication/placement.js';
import { CoordinatorListTracker } from './coordinators.js';
import { FailureDetectionService } from './detection.js';
import { dialOnDemand } from './dial-on-demand.js';
import { EndedPeerReporter } from './ended-peers.js';
import { GameDayFaultInjector } from './faults.js';
import { checkOwnRevocation } from './join.js';
import { EpochZeroLogWriterValidator } from './origin-check.js';
import { KnownMemberNodes } from './peer-book.js';
import { PeerAccessPolicy, type PeerAccessPolicyOptions } from './peer-rights.js';
import { servePeerProtocols } from './peer-services.js';
import { PREVIOUS_RELEASE_HELLO_FIELDS } from './previous-release.js';
import {
  type NodeHeartbeatFields,
  NodeRegistrationClient,
  type RegistrationHello,
  type RegistrationWelcome,
} from './registration.js';
import { AccountDirectoryClient } from './remote-directory.js';
import type { TransferDataPlacementRules } from './replication-channels.js';
import { ReplicationTransport } from './replication-channels.js';
import { ResumptionStore } from './resumptions.js';
import { NodeStartGate } from './start-gate.js';
import { CoordinatorFailoverRequestRetrier } from './takeover-wait.js';
import { UnreportedAccountLogHeads } from './written-heads.js';

/** The load and state that a node reports in each heartbeat. */
export type NodeHeartbeatLoadReport = Omit<NodeHeartbeatFields, 'logPartners' | 'heads'>;

export interface NodePeerNetworkDeps {
  key: NodeKey;
  store: KeyValueStore;
  clock: Clock;
  random: Random;
  log: Logger;
  createHost: P2pHostFactory;
  releaseGate: ReleaseGate;
  accountLog: AccountLog;
  blobs: BlobStore;
  published?: ServableExternalBlobs | undefined;
  pacePublished: BandwidthThrottle;
  /** Limits what the repository fetches. */
  paceRefill: BandwidthThrottle;
  leases: HeldAccountLeases;
  /** Returns the node that created an account, according to the leases known to this node. */
  originOf: (account: string) => string | undefined;
  placement: () => TransferDataPlacementRules;
  /** Decides which incoming data this node rejects during a drain. */
  gate: Pick<DrainIncomingDataGate, 'refusal'>;
  info: DataFolderIdentity;
  lineage: Pick<DataFolderStartHistory, 'announce' | 'earlierStarts' | 'now' | 'keep' | 'noted' | 'note'>;
  /** The path of the file that caches the list of peers. */
  peersFile: string;
  keptPorts: ListenPortMemory | undefined;
  record: JoinedNetworkRecord;
  /** Returns this node's current load and state, for heartbeats. */
  digest: () => NodeHeartbeatLoadReport;
  logPartners: () => string[];
  /** The log partners that have caught up. */
  followers?: () => string[] | undefined;
  /** Whether a blob has a provider record of its own in the DHT. */
  isLarge: (blob: string) => boolean | Promise<boolean>;
  sizeOf?: (blob: string) => Promise<number | undefined>;
  /** Serves the HTTP requests that arrive on a tunnel stream from the coordinator or a member. */
  acceptTunnel: (stream: P2pByteStream) => Promise<void>;
  /** Whether HTTP tunnels are accepted from members as well as from the coordinator. */
  takesDetours?: () => boolean;
  /** Called after each registration with the coordinator, to reconcile anything that changed in between. */
  onRegistered: (welcome: RegistrationWelcome) => Promise<void>;
  /** Called when an attempt to register with the coordinator fails. */
  onAway: () => void;
  onErasures: (news: AccountErasureSyncDigest) => void;
  /** Called whenever the coordinator says that the network has an imported Galaxy server. */
  onImports?: () => Promise<void>;
  onReportsWanted: (at: number) => void;
  onCommand: (command: CoordinatorAccountCommand) => Promise<void>;
  onClone: (refusal: DomainError) => void;
  /** Kills the process immediately. Present only if the node allows game days (failure drills). */
  die?: (() => void) | undefined;
  /** Saves the network record after a change, such as a renewed credential or new coordinator addresses. */
  saveRecord: (record: JoinedNetworkRecord) => Promise<void>;
}

export interface NodePeerNetworkOptions extends PeerAccessPolicyOptions {
  listen: readonly string[];
  announce: readonly string[];
  fastLane?: boolean;
  /** Whether this node relays connections between other members, and its bandwidth limit for that. */
  relay?: boolean;
  relayBytesPerSecond?: number | null;
  publicUrl: string | null;
  heartbeatMs: number;
  capacityBytes: number;
}

const LIKELY_HOLDERS_MAX = 16;
/**
 * Storage key for the coordinator's latest signed progress record. The node returns it when registering, so that the
 * coordinator can detect its own restore from backup.
 */
const WITNESS = 'witness';

export class NodePeerNetwork implements LifecycleService {
  readonly members: NodeMembershipList;
  readonly peers: KnownMemberNodes;
  readonly registration: NodeRegistrationClient;
  readonly coordinators: CoordinatorListTracker;
  readonly directory: AccountDirectoryClient;
  readonly lanes: ReplicationTransport;
  readonly detection: FailureDetectionService;
  readonly host: P2pHost;
  readonly fastLane: FastTransferChannel;
  private readonly origins: EpochZeroLogWriterValidator;
  private readonly resumptions: ResumptionStore;
  private readonly endedPeers: EndedPeerReporter;
  private readonly startGate: NodeStartGate;
  private readonly lifecycle: ServiceLifecycleManager;
  private readonly heads: UnreportedAccountLogHeads;
  private readonly background: BackgroundTasks;
  private record: JoinedNetworkRecord;
  private reached: PublicUrlReachability | undefined;
  private readonly urlChecks = new Listeners<PublicUrlReachability>();

  static async create(given: NodePeerNetworkDeps, options: NodePeerNetworkOptions): Promise<NodePeerNetwork> {
    const deps = { ...given, clock: withLagMeter(given.clock) };
    const { key, store, clock, log, record, keptPorts } = deps;
    const members = new NodeMembershipList(
      { store, log },
      { network: record.network, coordinator: record.coordinator, namespace: NODE_DATABASE_NAMESPACES.members },
    );
    const membersOnly = createMembersOnlyGate({ members, clock });
    const admitting: PeerConnectionGate = {
      admits: (peer) => membersOnly.admits(peer) || network.coordinators.isSeat(peer),
    };
    const connecting: PeerConnectionGate = {
      admits: (peer) => admitting.admits(peer) && !network.isSecondCoordinator(peer),
    };
    const faults = new GameDayFaultInjector({ die: deps.die, clock, log }, record);
    const { listen, announce, fastLane = false } = options;
    const relay = options.relay
      ? { admits: membersOnly.admits, bytesPerSecond: () => options.relayBytesPerSecond ?? null }
      : undefined;
    const circuits = { lastResort: record.coordinator };
    const nameOf = (peer: string) => members.get(peer)?.credential.name;
    const check = new ReleaseCheck({ gate: deps.releaseGate, host: (): P2pHost => host, nameOf, clock, log }, record);
    const host = await sampleLagDuring(clock, () =>
      deps.createHost(
        { key, gate: faults.around(connecting), check, relay, log, clock },
        { listen, keptPorts, announce, fastLane, circuits, gossip: true, dht: true, peersMax: TRACKED_PEERS_MAX },
      ),
    );
    const network: NodePeerNetwork = new NodePeerNetwork(deps, options, members, admitting, host, faults, check);
    return network;
  }

  private constructor(
    private readonly deps: NodePeerNetworkDeps,
    private readonly options: NodePeerNetworkOptions,
    members: NodeMembershipList,
    private readonly admitting: PeerConnectionGate,
    connected: P2pHost,
    private readonly faults: GameDayFaultInjector,
    private readonly releaseCheck: ReleaseCheck,
  ) {
    const { clock, random, log, record, info, lineage } = deps;
    this.members = members;
    this.record = record;
    this.lifecycle = new ServiceLifecycleManager({ log });
    this.background = new BackgroundTasks({ log });
    this.heads = new UnreportedAccountLogHeads({
      accountLog: deps.accountLog,
      onWritten: (canWait) => this.registration.news(canWait),
    });
    const addressesOf = (peer: string) => this.peers.addressesOf(peer);
    this.startGate = new NodeStartGate({ clock, log });
    const onDemand = dialOnDemand(connected, () => this.peers.contacts, addressesOf);
    const host = { ...onDemand, handle: this.startGate.guard(onDemand) };
    this.host = host;
    const counts = () => !this.registration.registered;
    this.peers = new KnownMemberNodes({
      host: connected,
      members,
      file: deps.peersFile,
      clock,
      random,
      log,
      word: () => ({
        get: (peer) => this.detection.get(peer),
        onChange: (listener) => {
          const releases = [this.detection.onChange(listener), this.registration.onChange(listener)];
          return () => {
            for (const release of releases) release();
          };
        },
        counts,
      }),
    });
    this.peers.contacts.holdDialsUntil(this.startGate.settled);
    this.detection = new FailureDetectionService(
      {
        host: connected,
        signer: deps.key,
        members,
        contacts: this.peers.contacts,
        clock,
        random,
        log,
        saying: () => {
          const digest = deps.digest();
          const { state, publicUrl, freeBytes, spareCores, slots, running, queued, atRiskBytes } = digest;
          const freeSlots = Math.max(0, slots - (digest.slotsUsed ?? running));
          const addresses = host.addresses().slice(0, PEER_ADDRESSES_MAX);
          const { capacityBytes } = options;
          const lostAt = deps.blobs.folders?.lostAt;
          const followers = deps
            .followers?.()
            ?.filter((peer) => peer !== record.coordinator)
            .slice(0, ANNOUNCED_ACCOUNT_LOG_PARTNERS_MAX);
          return {
            boot: info.boot,
            state,
            publicUrl,
            addresses,
            followers,
            capacityBytes,
            freeBytes,
            ...(spareCores ? { spareCores } : {}),
            ...(lostAt ? { lostAt: Math.floor(lostAt) } : {}),
            version: packageVersion(),
            load: { slots, freeSlots, running, queued, atRiskBytes },
          };
        },
      },
      { network: record.network },
    );
    this.resumptions = new ResumptionStore({ store: deps.store, members, detection: this.detection, clock, log });
    this.endedPeers = new EndedPeerReporter({ detection: this.detection, peers: this.peers });
    this.fastLane = new FastTransferChannel({ host, clock, random, log });
    this.lanes = new ReplicationTransport({
      host,
      fastLane: this.fastLane,
      accountLog: deps.accountLog,
      blobs: deps.blobs,
      likelyHolders: (blob) =>
        rankLikelyHolders(blob, this.peers.list(), LIKELY_HOLDERS_MAX).map(({ peer }) => ({
          peer,
          addresses: [...(this.peers.status(peer)?.addresses ?? [])],
        })),
      repository: record.coordinator,
      isLarge: deps.isLarge,
      sizeOf: deps.sizeOf,
      placement: deps.placement,
      siblings: () =>
        this.peers
          .list()
          .filter(({ domain }) => domain === this.peers.domain)
          .map(({ peer }) => ({ peer, addresses: this.peers.status(peer)?.addresses ?? [] })),
      // Treat this node as the sender, so that only its own entries are accepted for an account that is not in the
      // directory yet.
      mayStore: (segment) => this.origins.whyNot(deps.key.peerId, segment),
      clock,
      log,
    });
    const hasStandby = () => getStandbyCoordinatorEntry(this.coordinators.roster) !== undefined;
    const takeover = new CoordinatorFailoverRequestRetrier({
      hasStandby,
      stopping: () => this.background.signal,
      clock,
    });
    this.directory = new AccountDirectoryClient({
      takeover,
      host,
      coordinator: record.coordinator,
      onLease: async (account, epoch, token) => {
        const lease = checkLeaseFor(token, { account, node: deps.key.peerId, coordinator: record.coordinator });
        if (lease.epoch === epoch) await deps.leases.grant(account, epoch, token);
      },
    });
    this.origins = new EpochZeroLogWriterValidator({ known: deps.originOf, directory: this.directory });
    const onFound = () => this.registration.retryNow();
    this.coordinators = new CoordinatorListTracker({
      host: connected,
      members,
      store: deps.store,
      onFound,
      clock,
      log,
    });
    this.registration = new NodeRegistrationClient(
      {
        host,
        members,
        clock,
        random,
        log,
        coordinator: record.coordinator,
        addresses: () => [
          ...this.coordinators.addresses('addresses', this.record.addresses),
          ...listPeerSocketAddresses(this.record.networkUrl, 'coordinator'),
        ],
        checkTerm: (from) => this.coordinators.accept(from),
        hasStandby,
        hello: async (requestedStart) => {
          await lineage.announce();
          return this.hello(requestedStart);
        },
        digest: () => ({
          ...deps.digest(),
          logPartners: deps.logPartners().slice(0, 8),
          heads: this.heads
            .take(HEARTBEAT_ACCOUNT_LOG_HEADS_MAX)
            .filter(({ account }) => !deps.placement().policy.isLocalOnly(account)),
          mark: lineage.now.mark,
          resumptions: this.resumptions.listUnreported(),
          ended: this.endedPeers.takeReports(),
        }),
        onWelcome: (welcome) => this.onWelcome(welcome),
        onAway: () => {
          this.startGate.stopWaiting();
          this.coordinators.search();
          deps.onAway();
        },
        onErasures: deps.onErasures,
        onReportsWanted: deps.onReportsWanted,
        onImports: () => this.background.run("note the network's imports", async () => deps.onImports?.()),
        onPeers: (statuses) => this.peers.update(statuses),
        onWitness: (witness) => this.background.run('note the witness', () => lineage.note(WITNESS, witness)),
        onReachable: (reachable) => {
          if (!reachable.ok && reachable.reason !== this.reached?.reason) {
            const { reason } = reachable;
            log.warn({ reason, mend: getRejectedPublicUrlHint(reason) }, 'the coordinator cannot use the public URL');
          }
          this.reached = reachable;
          this.urlChecks.tell(reachable);
        },
        onClone: (refusal) => {
          this.startGate.reject(refusal);
          deps.onClone(refusal);
        },
        askStanding: (signal) =>
          checkOwnRevocation(
            { key: deps.key, members, clock, log, createHost: deps.createHost },
            {
              ...this.record,
              credential: this.credential,
              lobby: [
                ...this.coordinators.addresses('lobby', this.record.lobby),
                ...listPeerSocketAddresses(this.record.networkUrl, 'lobby'),
              ],
            },
            signal,
          ),
        onCommand: deps.onCommand,
      },
      { heartbeatMs: options.heartbeatMs },
    );
    this.registration.onChange((isRegistered) => {
      takeover.noteChange();
      if (isRegistered) this.startGate.settle();
    });
  }

  async start(): Promise<void> {
    this.lifecycle.add('heads', this.heads);
    this.lifecycle.add('members', this.members);
    this.lifecycle.add('resumptions', this.resumptions);
    this.lifecycle.add('coordinators', this.coordinators);
    this.lifecycle.add('protocols', { start: () => this.serve() });
    this.lifecycle.add('comparing members', this.background);
    this.lifecycle.add('release check', this.releaseCheck);
    this.lifecycle.add('host', this.host);
    this.lifecycle.add('gate', this.createRevocationEnforcer());
    this.lifecycle.add('faults', this.faults);
    this.lifecycle.add('detection', this.detection);
    this.lifecycle.add('peer book', this.peers);
    this.lifecycle.add('lanes', this.lanes);
    this.lifecycle.add('start gate', this.startGate);
    this.lifecycle.add('registration', this.registration);
    await sampleLagDuring(this.deps.clock, () => this.lifecycle.start());
  }

  stop(): Promise<void> {
    return this.lifecycle.stop();
  }

  /** The result of the coordinator's check that browsers can reach the public URL. Undefined until it has run. */
  get reachable(): PublicUrlReachability | undefined {
    return this.reached;
  }

  /**
   * Waits for the coordinator's check of the public URL. Returns undefined if there is no public URL or `signal` aborts
   * first.
   */
  whenReachable(signal: AbortSignal): Promise<PublicUrlReachability | undefined> {
    if (this.reached !== undefined || this.options.publicUrl === null || signal.aborted)
      return Promise.resolve(this.reached);
    return this.urlChecks.next(signal).catch(() => this.reached);
  }

  get networkUrl(): string {
    return this.record.networkUrl;
  }

  /**
   * Whether a new connection would be a second one with the coordinator's PeerId. Streams are opened by PeerId, so two
   * machines would be mixed up.
   */
  private isSecondCoordinator(peer: string): boolean {
    if (peer !== this.record.coordinator || !this.host.isConnected(peer)) return false;
    return this.coordinators.hasSeats || this.registration.registered;
  }

  private hello(requestedStart: string | undefined): RegistrationHello {
    const { host, options } = this;
    const { info, lineage } = this.deps;
    const witness = lineage.noted(WITNESS);
    return {
      boot: info.boot,
      bootNonce: lineage.now.nonce,
      storeId: info.storeId,
      starts: [...lineage.earlierStarts(NODE_REGISTRATION_PAST_BOOTS_MAX, requestedStart)],
      mark: lineage.now.mark,
      ...(witness === undefined ? {} : { witness }),
      roster: this.coordinators.roster?.token,
      version: packageVersion(),
      oldest: this.deps.releaseGate.oldest,
      publicUrl: options.publicUrl,
      addresses: host.addresses().slice(0, PEER_ADDRESSES_MAX),
      capacityBytes: options.capacityBytes,
      ...PREVIOUS_RELEASE_HELLO_FIELDS,
      credential: this.credential,
    };
  }

  private async serve(): Promise<void> {
    const { host, members, peers, fastLane, origins, detection, faults } = this;
    const { clock, log, store, info, accountLog, blobs, gate, acceptTunnel, takesDetours } = this.deps;
    const { coordinator } = this.record;
    const isHome = (account: string) => this.deps.leases.current(account) !== undefined;
    const placement = this.deps.placement();
    const rights = new PeerAccessPolicy({ members, peers, gate, clock, coordinator, isHome, placement }, this.options);
    await servePeerProtocols({
      published: this.deps.published,
      pacePublished: this.deps.pacePublished,
      paceRefill: this.deps.paceRefill,
      placement,
      host,
      fastLane,
      coordinator,
      members,
      peers,
      rights,
      origins,
      detection,
      faults,
      accountLog,
      blobs,
      store,
      storeId: info.storeId,
      acceptTunnel,
      takesDetours,
      clock,
      random: this.deps.random,
      log,
    });
    host.onPeer(({ peer, connected }) => {
      if (!connected || peer === coordinator || this.coordinators.isSeat(peer)) return;
      // The coordinator keeps the lists of its registered nodes equal.
      if (this.registration.registered && peers.status(peer)?.routable) return;
      this.background.run('compare member lists', () => fetchMemberList(this.memberSyncDeps, peer));
    });
  }

  /** Returns a service that closes the open connections of peers when they are revoked. */
  private createRevocationEnforcer(): LifecycleService {
    const { host, members, admitting } = this;
    let release: (() => void) | undefined;
    return {
      start: async () => {
        release = disconnectUnadmittedPeers({
          host,
          gate: admitting,
          members,
          clock: this.deps.clock,
          log: this.deps.log,
        });
      },
      stop: async () => release?.(),
    };
  }

  /** Continues with the record that a repeated `join` has stored. */
  useRecord(record: JoinedNetworkRecord): Promise<void> {
    this.record = record;
    return this.registration.useCredential(record.credential);
  }

  /** This node's current credential. One that was renewed during a registration is stored only in the member list. */
  private get credential(): string {
    return this.members.get(this.host.peerId)?.token ?? this.record.credential;
  }

  private get memberSyncDeps() {
    return { host: this.host, members: this.members, log: this.deps.log };
  }

  private async onWelcome(welcome: RegistrationWelcome): Promise<void> {
    this.startGate.admit();
    this.endedPeers.reportAgain();
    const seat = welcome.roster === undefined ? undefined : getActiveCoordinatorEntry(this.coordinators.roster);
    const next: JoinedNetworkRecord = {
      ...this.record,
      ...(seat && { addresses: seat.addresses, lobby: seat.lobby }),
      networkUrl: welcome.networkUrl,
      ...(welcome.credential === undefined ? {} : { credential: welcome.credential }),
    };
    await this.deps.lineage.keep();
    if (welcome.witness !== undefined) await this.deps.lineage.note(WITNESS, welcome.witness);
    if (welcome.credential !== undefined) await this.members.merge([welcome.credential]);
    if (JSON.stringify(next) !== JSON.stringify(this.record)) {
      this.record = next;
      await this.deps.saveRecord(next);
    }
    if (welcome.members.digest !== this.members.version().digest)
      await fetchMemberList(this.memberSyncDeps, this.record.coordinator);
    await this.deps.onRegistered(welcome);
  }
}
