/**
 * This folder implements a node's membership of a network: home nodes, replication, failover and drains.
 * This file defines the network client, through which a node makes all requests to other nodes, as one small interface
 * per subject. It also has the standalone implementation; the member's is in app/member.ts. A node can join while it
 * runs, so consumers take a `NetworkClientRef` of the interface they need and read `now` at each call.
 */

import type { ToolOrDataRequirement } from '../../protocol/account/needs.js';
import type { InFlightBlobReaderCallback } from '../../protocol/blobs/blob.js';
import { accountDirectoryErrors } from '../../protocol/calls/directory-errors.js';
import type { PublicUrlReachability } from '../../protocol/calls/join.js';
import type { EarlyDeletionQuery, IntermediateDeletionQuery } from '../../protocol/deletion/ask.js';
import type { AccountLogWriteLeaseSource } from '../../protocol/log/account-log.js';
import { defineErrors } from '../../protocol/runtime/errors.js';
import type { P2pHost, P2pHostStats } from '../../protocol/runtime/p2p/host.js';
import type { RemoteUserAdministrationClient } from '../accounts/administration/remote-users.js';
import type { RemoteAnonymousDataImporter } from '../accounts/anonymous-users.js';
import type { HomeNodePasswordResetClient } from '../accounts/auth/password-links.js';
import type { CleanupNetwork } from '../accounts/cleanup/cleanup.js';
import type { RemoteEnrolmentClient } from '../accounts/courses/enrolments.js';
import type { RemoteTallyClient } from '../accounts/courses/reports.js';
import { DelegatingUserDirectory } from '../accounts/current-directory.js';
import type { UserDirectory } from '../accounts/directory.js';
import { accountErrors } from '../accounts/errors.js';
import type { HomeCallClient } from '../accounts/home-calls.js';
import type { HomeNodeOpenIdSignInClient } from '../accounts/openid/sign-in.js';
import type { SignInSite } from '../accounts/vouching/password-rules.js';
import type { RemotePeekSource } from '../data/datasets/peeks.js';
import type { RemoteLandingRequestClient } from '../data/landings/landings.js';
import type { LibraryDatasetCopyRestrictor } from '../data/sharing/copy-restrictions.js';
import type { OtherNodeSharedItemAccess } from '../data/sharing/owners.js';
import { alwaysFailingJobReportClient, type HomeNodeJobReportClient } from '../jobs/handover/outbox.js';
import type { TemporaryNodeShutdown } from './away/absence.js';
import type { StopRemainder } from './away/stop-handover.js';
import type { ToolAndDataBundleService } from './bundles/bundles.js';
import type { NetworkBlobDeletionCheck } from './deletion/deletion-policy.js';
import type { DrainProcedure } from './drain/procedure.js';
import type { AccountErasureAuthority } from './erasure/authority.js';
import type { NodeToNodeHttpProxyServices } from './failover/fallback-router.js';
import { type AccountServedHereGate, SwitchableAccountServedHereGate } from './homes/home-gate.js';
import type { HomeNodeOffer } from './homes/home-offer.js';
import type { MissingAccountChanges } from './homes/stranded-changes.js';
import type { UnreachableNodeItemDetector } from './homes/waiting-ids.js';
import type { DataLibraryAccountLogLocator } from './institutions/library-links.js';
import type { JoinedNetworkRecord } from './network-record.js';
import type { PeerNetworkStatusSnapshot } from './network-snapshot.js';
import type { NodeExclusion } from './own-state.js';
import type { OutsideInstitutionCopyEraser } from './placement/outside-copies.js';
import type { ReplicationSendStats } from './replication/blob-replicator.js';
import { SwitchableHolderList } from './replication/current-holders.js';
import { createEmptyCensusTotals, type FileCensus } from './replication/file-census.js';
import type { PossibleFileHolders } from './replication/file-search.js';
import type { ReplicaHolderList } from './replication/holders.js';
import type { AccountLogReplicator } from './replication/log-replicator.js';
import type { ReplicationStatus } from './replication/replication.js';

const nodeErrors = defineErrors('node', {
  'no-network': {
    kind: 'unavailable',
    say: 'This node has not connected to its network yet.',
    mend: 'Try again in a moment.',
  },
  alone: {
    kind: 'unavailable',
    say: 'The file {blob} is missing from this node, and the node is not in a network from which to fetch it.',
    mend: 'Restore the data folder from a backup.',
  },
});

/** An account's preferred home node and the available choices, identified by PeerId. */
export interface HomeNodePreference {
  /** The PeerId of the preferred home node. Null on a standalone node. */
  preferred: string | null;
  /** The nodes that the user can choose as the preferred home. */
  nodes: { id: string; name: string }[];
}

/** The statistics that a member node exports as metrics, in addition to `PeerNetworkStatusSnapshot`. */
export interface NodeNetworkMetrics {
  host: P2pHostStats | undefined;
  sent: ReplicationSendStats;
  /** When this node's network credential expires, in ms since the Unix epoch. */
  credentialExpiresAt: number | undefined;
}

/** Operations that fetch, replicate and delete data that other nodes also hold. */
export interface NetworkDataReplicationClient {
  /**
   * Fetches a blob into this node's store. `from` is a peer that is known to have it. With `size`, small blobs are
   * fetched in batches.
   * @throws `node/alone`, `blobs/unavailable`
   */
  bringBlob(
    blob: string,
    signal: AbortSignal,
    onComing?: InFlightBlobReaderCallback,
    from?: string,
    size?: number,
  ): Promise<void>;
  /** Like `bringBlob`, but asks only the nodes of this institution. */
  bringBlobFromSiblings(blob: string, signal: AbortSignal, size?: number): Promise<void>;
  /** Queries the other holders and returns whether any of them has the blob. */
  isHeldElsewhere(blob: string, signal: AbortSignal): Promise<boolean>;
  /** The holders to search for a missing file. Absent on a standalone node. */
  readonly fileHolders?: PossibleFileHolders;
  /** Supplies the peeks of files that this node lacks. Absent on a standalone node. */
  readonly remotePeeks?: RemotePeekSource;
  readonly mayDelete: NetworkBlobDeletionCheck;
  /** Absent on a standalone node. */
  readonly queryEarlyDeletion?: EarlyDeletionQuery | undefined;
  readonly mayDeleteIntermediates: IntermediateDeletionQuery;
  /** Returns those of the blobs that do not have all the copies yet that they can get. */
  listAwaitingCopies(blobs: readonly string[]): Promise<string[]>;
  /** Exchanges tools and reference data with other members. Absent on a standalone node. */
  readonly bundles?: ToolAndDataBundleService | undefined;
  /** Starts and tracks account erasures through the coordinator. Absent on a standalone node. */
  readonly erasures?: AccountErasureAuthority | undefined;
  readonly outsideCopies?: Pick<OutsideInstitutionCopyEraser, 'begin' | 'list'>;
  /** The replication state of entries that other nodes wrote for accounts whose home is this node. */
  readonly logReplicator: Pick<AccountLogReplicator, 'foreignAtRisk' | 'isForeignSafe'>;
  readonly fileCensus: Pick<FileCensus, 'count' | 'isLocating'>;
  /** Returns the known changes of an account that exist only on other nodes, and have not reached this home. */
  findMissingChanges(account: string): MissingAccountChanges;
  /** Counts the local-only data that its institution cannot copy further apart from the data at risk. */
  separateLocalOnly(status: ReplicationStatus): ReplicationStatus;
  /** Whether replication is paused. */
  isPaused(): boolean;
  setPaused(paused: boolean): void;
}

/** Network operations on accounts and their home nodes. */
export interface NetworkAccountsClient {
  /** Remote calls to an account's home node, for a user of this node. New calls go through `HomeCalls`. */
  readonly accountCalls: HomeNodePasswordResetClient &
    HomeNodeOpenIdSignInClient &
    RemoteAnonymousDataImporter &
    RemoteLandingRequestClient &
    LibraryDatasetCopyRestrictor &
    HomeCallClient;
  /** Reaches the institutions of courses and the homes of their participants. Absent on a standalone node. */
  readonly courseCalls?: RemoteEnrolmentClient & RemoteTallyClient;
  /** Absent on a standalone node. */
  readonly cleanup?: CleanupNetwork;
  /** Finds the owner of an item at another home, and fetches that account's latest entries. */
  readonly otherHomes: OtherNodeSharedItemAccess;
  /** Administers the institution's users on their home nodes. Absent on a standalone node, like `libraryLinks`. */
  readonly userHomes?: RemoteUserAdministrationClient;
  /** Lists one node of each institution that signs its users in. Absent on a standalone node. */
  listSignInSites?(): SignInSite[];
  readonly libraryLinks?: Pick<DataLibraryAccountLogLocator, 'of'>;
  /** Returns the logs that record an imported Galaxy server at those peers that respond. Absent on a standalone node. */
  findImportLogs?(): Promise<string[]>;
  /** The host that takes other members' WebSockets. Absent on a standalone node. */
  readonly peerSockets?: Pick<P2pHost, 'acceptWebSocket'>;
  /** Explains that an unknown id may belong to data that only an unreachable node has. Absent on a standalone node. */
  readonly waitingIds?: Pick<UnreachableNodeItemDetector, 'explain'>;
  /**
   * Records the start of a user's request, and returns a function to call when it finishes. `isWork` is false for a GET
   * sent by a web page.
   */
  asks(account: string, isWork: boolean): () => void;
  /**
   * Returns the account's preferred home node, after setting it to `node` if given. With `isAwaited`, the account moves
   * without waiting for the user to be idle.
   * @throws `directory/…`
   */
  prefer(account: string, node?: string, isAwaited?: boolean): Promise<HomeNodePreference>;
  /** Lets an account return to its preferred node without waiting for a pause in its user's work. */
  hurryFailback(account: string): void;
  /** Returns where the account is going to move, and a node that is clearly nearer to the user's IP address. */
  findHomeOffer(account: string, address: string): Promise<HomeNodeOffer | undefined>;
  /** Lists other institutions that admit an address at this domain, each with its registration form. */
  listAdmitting(domain: string): Promise<{ name: string; url: string }[]>;
  /** Returns a link to a path at a serving node of the institution that has this log. */
  findInstitutionUrl(log: string, path: string): string | undefined;
}

export interface NetworkJobReportingClient {
  /** Reports finished and abandoned jobs to their account's home. */
  readonly jobCalls: HomeNodeJobReportClient;
}

/** Queries about the tools and reference data that other nodes have. */
export interface NetworkToolAvailabilityClient {
  /** Returns the PeerIds of the other serving nodes that advertise all of `needs`. Placement rules are not applied. */
  nodesWith(needs: readonly ToolOrDataRequirement[], signal: AbortSignal): Promise<string[]>;
  /** Returns the distinct display names of the other serving nodes that advertise all of `needs`. */
  namesOfNodesWith(needs: readonly ToolOrDataRequirement[], signal: AbortSignal): Promise<string[]>;
  /**
   * Handles a request for tools that this node lacks. If the user's preferred node has one of them, moves the account
   * there, now or as soon as that node is healthy.
   * @throws `homes/moved`, so that the request is repeated on that node
   */
  seekTools(account: string, needs: readonly ToolOrDataRequirement[]): Promise<void>;
}

/** How users' requests reach this node, and which peers may forward them. */
export interface UserRequestIngressSettings {
  /** Proxies users' requests to other nodes. Undefined on a standalone node. */
  readonly detour: NodeToNodeHttpProxyServices | undefined;
  /** Whether the coordinator is or recently was down, in which case sessions issued by temporary homes are accepted. */
  readonly takesDetours: boolean;
  /** Whether the member list has the peer. */
  admits(peer: string): boolean;
  /** The network's address for users. */
  readonly networkUrl: string | undefined;
}

export interface PeerNetworkStatusReader {
  /** Returns the addresses at which peers can reach this node. */
  addresses(): string[];
  facts(): PeerNetworkStatusSnapshot | undefined;
  figures(): NodeNetworkMetrics | undefined;
  /** Number of blobs requested from peers, and how many of them were located through the DHT. */
  readonly fetched: { asked: number; dht: number };
}

export interface NetworkStartupSignals {
  /** Resolves when the first attempt to register with the coordinator has succeeded or failed. */
  readonly tried: Promise<void>;
  /** Resolves when this node has verified which accounts it is still the home of. */
  whenChecked(): Promise<void>;
  /** Continues with the record that a member's repeated `join` has stored. */
  useRecord(record: JoinedNetworkRecord): Promise<void>;
  /** Why the network no longer admits this node, if it does not. */
  readonly exclusion: NodeExclusion | undefined;
  /** Whether the account can have changed elsewhere since this node was revoked or its credential expired. */
  isOutdated(account: string): boolean;
  /** Resolves when this node is registered, with the result of the coordinator's check of its public URL. */
  whenRegistered(signal: AbortSignal): Promise<PublicUrlReachability | undefined>;
}

export interface NodeDepartureControl {
  /** The steps and planning of a drain. Undefined on a standalone node. */
  readonly leaving: DrainProcedure | undefined;
  /** Performs the temporary shutdown of `galaxy-node away`. Undefined on a standalone node. */
  readonly absence: TemporaryNodeShutdown | undefined;
  /** Flushes to peers the data that only this node has. */
  bringAway(what: 'all' | 'last changes'): Promise<void>;
  /** Returns what a stop would leave only on this node, and why. Absent on a standalone node. */
  findRemainder?(): StopRemainder;
  stop(): Promise<void>;
}

/** The complete network client. Only its two implementations and the composition root use the whole interface. */
export interface NetworkClient
  extends NetworkDataReplicationClient,
    NetworkAccountsClient,
    NetworkJobReportingClient,
    NetworkToolAvailabilityClient,
    UserRequestIngressSettings,
    PeerNetworkStatusReader,
    NetworkStartupSignals,
    NodeDepartureControl {}

/** A reference to the network client in use, which is replaced when the node joins a network. */
export interface NetworkClientRef<T> {
  readonly now: T;
}

/** A member's network client, with the objects that consumers retain or subscribe to. */
export interface JoinedNetworkClient extends NetworkClient {
  readonly holders: ReplicaHolderList;
  /** Decides which accounts this node serves, as their home or as their temporary home. */
  readonly served: AccountServedHereGate;
  readonly directory: UserDirectory;
}

export const standaloneNetworkClient: NetworkClient = {
  accountCalls: {
    callHome: () => Promise.reject(accountErrors('elsewhere')),
    sendLink: async () => {},
    choose: () => Promise.reject(accountErrors('bad-link')),
    enter: () => Promise.reject(accountErrors('elsewhere')),
    takeVisitor: () => Promise.reject(accountErrors('elsewhere')),
    landing: async () => undefined,
    restrictCopies: () => Promise.reject(accountErrors('elsewhere')),
  },
  jobCalls: alwaysFailingJobReportClient,
  otherHomes: {
    ownerOf: async () => undefined,
    refresh: async () => {},
    refreshSharedWith: async () => {},
    refreshPublished: async () => {},
    confirm: async () => {},
    isForbidden: () => false,
    currentAmong: async (accounts) => new Set(accounts),
  },
  leaving: undefined,
  absence: undefined,
  detour: undefined,
  takesDetours: false,
  bringBlob: (blob) => Promise.reject(nodeErrors('alone', { blob })),
  bringBlobFromSiblings: (blob) => Promise.reject(nodeErrors('alone', { blob })),
  isHeldElsewhere: async () => false,
  // A member has this client until its network has started.
  mayDeleteIntermediates: () => Promise.reject(nodeErrors('no-network')),
  listAwaitingCopies: async (blobs) => [...blobs],
  // A standalone node has no peers that could still need the blobs.
  mayDelete: async () => [],
  logReplicator: { foreignAtRisk: () => 0, isForeignSafe: () => false },
  fileCensus: { count: createEmptyCensusTotals, isLocating: false },
  findMissingChanges: () => ({ changes: [], isChecking: false }),
  separateLocalOnly: (status) => status,
  hurryFailback: () => {},
  asks: () => () => {},
  nodesWith: async () => [],
  namesOfNodesWith: async () => [],
  seekTools: async () => {},
  prefer: async (_account, node) => {
    if (node !== undefined) throw accountDirectoryErrors('no-such-node');
    return { preferred: null, nodes: [] };
  },
  findHomeOffer: async () => undefined,
  listAdmitting: async () => [],
  findInstitutionUrl: () => undefined,
  isPaused: () => false,
  setPaused: () => {},
  bringAway: async () => {},
  admits: () => false,
  networkUrl: undefined,
  addresses: () => [],
  facts: () => undefined,
  figures: () => undefined,
  fetched: { asked: 0, dht: 0 },
  tried: Promise.resolve(),
  whenChecked: async () => {},
  useRecord: async () => {},
  exclusion: undefined,
  isOutdated: () => false,
  whenRegistered: async () => undefined,
  stop: async () => {},
};

export class StandaloneOrJoinedNetworkClient {
  readonly holders = new SwitchableHolderList();
  readonly homes: SwitchableAccountServedHereGate;
  readonly directory: DelegatingUserDirectory;
  private current = standaloneNetworkClient;

  constructor(deps: { leases: AccountLogWriteLeaseSource; directory: UserDirectory }) {
    this.homes = new SwitchableAccountServedHereGate(deps);
    // On a member, epoch 0 marks an account that was created before joining and that the network's directory has not
    // accepted.
    this.directory = new DelegatingUserDirectory(
      deps.directory,
      (account) => deps.leases.current(account)?.epoch === 0,
    );
  }

  get now(): NetworkClient {
    return this.current;
  }

  get isAlone(): boolean {
    return this.current === standaloneNetworkClient;
  }

  /** Switches all consumers to the member's network client after the node has joined. */
  use(network: JoinedNetworkClient): void {
    this.current = network;
    this.holders.use(network.holders);
    this.homes.use(network.served);
    this.directory.use(network.directory);
  }
}
