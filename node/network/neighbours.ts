/**
 * This folder implements a node's membership of a network: home nodes, replication, failover and drains.
 * This file defines the network client, through which a node makes all requests to other nodes, as one small interface
 * per subject. It also has the standalone implementation; the member's is in app/member.ts. A node can join while it
 * runs, so consumers take a `Current` of the interface they need and read `now` at each call.
 */

import type { Need } from '../../protocol/account/needs.js';
import type { OnComing } from '../../protocol/blobs/blob.js';
import { directoryErrors } from '../../protocol/calls/directory-errors.js';
import type { Reachability } from '../../protocol/calls/join.js';
import type { LeaseSource } from '../../protocol/log/account-log.js';
import { defineErrors } from '../../protocol/runtime/errors.js';
import type { HostFigures } from '../../protocol/runtime/p2p/host.js';
import type { UserHomes } from '../accounts/administration/remote-users.js';
import type { PasswordsElsewhere } from '../accounts/auth/password-links.js';
import { CurrentDirectory } from '../accounts/current-directory.js';
import type { Directory } from '../accounts/directory.js';
import { accountErrors } from '../accounts/errors.js';
import type { EntranceElsewhere } from '../accounts/openid/entrance.js';
import type { VisitorsElsewhere } from '../accounts/visitors.js';
import type { LandingsElsewhere } from '../data/landings/landings.js';
import type { LibrariesElsewhere } from '../data/sharing/copy-restrictions.js';
import type { AtOtherHomes } from '../data/sharing/owners.js';
import { type HomeLine, noOtherHome } from '../jobs/handover/outbox.js';
import type { Absence } from './away/absence.js';
import type { Bundles } from './bundles/bundles.js';
import type { OtherJudge } from './deletion/node-judges.js';
import type { Leaving } from './drain/leaving.js';
import type { ErasureAuthority } from './erasure/authority.js';
import type { DetourLine } from './failover/detours.js';
import { CurrentHomes, type HomeGate } from './homes/home-gate.js';
import type { WaitingIds } from './homes/waiting-ids.js';
import type { LibraryLinks } from './institutions/library-links.js';
import type { NetworkFacts } from './network-facts.js';
import type { OutsideCopies } from './placement/outside-copies.js';
import type { SentCount } from './replication/blob-replicator.js';
import { CurrentHolders } from './replication/current-holders.js';
import type { Holders } from './replication/holders.js';
import type { LogReplicator } from './replication/log-replicator.js';

const nodeErrors = defineErrors('node', {
  alone: {
    kind: 'unavailable',
    say: 'The file {blob} is missing from this node, and the node is not in a network from which to fetch it.',
    mend: 'Restore the data folder from a backup.',
  },
});

/** An account's preferred home node and the available choices, identified by PeerId. */
export interface Preference {
  /** The PeerId of the preferred home node. Null on a standalone node. */
  preferred: string | null;
  /** The nodes that the user can choose as the preferred home. */
  nodes: { id: string; name: string }[];
}

/** The statistics that a member node exports as metrics, in addition to `NetworkFacts`. */
export interface NetworkFigures {
  host: HostFigures | undefined;
  sent: SentCount;
  /** When this node's network credential expires, in ms since the Unix epoch. */
  credentialExpiresAt: number | undefined;
}

/** Operations that fetch, replicate and delete data that other nodes also hold. */
export interface NetworkData {
  /**
   * Fetches a blob into this node's store. `from` is a peer that is known to have it. With `size`, small blobs are
   * fetched in batches.
   * @throws `node/alone`, `blobs/unavailable`
   */
  bringBlob(blob: string, signal: AbortSignal, onComing?: OnComing, from?: string, size?: number): Promise<void>;
  /** Queries the other holders and returns whether any of them has the blob. */
  isHeldElsewhere(blob: string, signal: AbortSignal): Promise<boolean>;
  readonly mayDelete: OtherJudge;
  /** Exchanges tools and reference data with other members. Absent on a standalone node. */
  readonly bundles?: Bundles | undefined;
  /** Starts and tracks account erasures through the coordinator. Absent on a standalone node. */
  readonly erasures?: ErasureAuthority | undefined;
  readonly outsideCopies?: Pick<OutsideCopies, 'begin' | 'list'>;
  /** The replication state of entries that other nodes wrote for accounts whose home is this node. */
  readonly logReplicator: Pick<LogReplicator, 'foreignAtRisk' | 'isForeignSafe'>;
  /** Whether replication is paused. */
  isPaused(): boolean;
  setPaused(paused: boolean): void;
}

/** Network operations on accounts and their home nodes. */
export interface NetworkAccounts {
  /** Remote calls to an account's home node, on behalf of a user who is connected to this node. */
  readonly accountCalls: PasswordsElsewhere &
    EntranceElsewhere &
    VisitorsElsewhere &
    LandingsElsewhere &
    LibrariesElsewhere;
  /** Finds the owner of an item at another home, and fetches that account's latest entries. */
  readonly otherHomes: AtOtherHomes;
  /** Administers the institution's users on their home nodes. Absent on a standalone node, like `libraryLinks`. */
  readonly userHomes?: UserHomes;
  readonly libraryLinks?: Pick<LibraryLinks, 'of'>;
  /** Explains that an unknown id may belong to data that only an unreachable node has. Absent on a standalone node. */
  readonly waitingIds?: Pick<WaitingIds, 'explain'>;
  /** Records the start of an account's request; call the result when it ends. `isWork` is false for a page's GET. */
  asks(account: string, isWork: boolean): () => void;
  /**
   * Returns the account's preferred home node, after setting it to `node` if given.
   * @throws `directory/…`
   */
  prefer(account: string, node?: string): Promise<Preference>;
}

export interface NetworkJobs {
  /** Reports finished and abandoned jobs to their account's home. */
  readonly jobCalls: HomeLine;
}

/** Queries about the tools and reference data that other nodes have. */
export interface NetworkTools {
  /** Returns the PeerIds of the other serving nodes that advertise all of `needs`. Placement rules are not applied. */
  nodesWith(needs: readonly Need[], signal: AbortSignal): Promise<string[]>;
  /** Returns the distinct display names of the other serving nodes that advertise all of `needs`. */
  namesOfNodesWith(needs: readonly Need[], signal: AbortSignal): Promise<string[]>;
  /**
   * Handles a request for tools that this node lacks. If the user's preferred node has one of them, moves the account
   * there, now or as soon as that node is healthy.
   * @throws `homes/moved`, so that the request is repeated on that node
   */
  seekTools(account: string, needs: readonly Need[]): Promise<void>;
}

/** How users' requests reach this node, and which peers may forward them. */
export interface NetworkRouting {
  /** Proxies users' requests to other nodes. Undefined on a standalone node. */
  readonly detour: DetourLine | undefined;
  /** Whether the coordinator is or recently was down, in which case sessions issued by temporary homes are accepted. */
  readonly takesDetours: boolean;
  /** Whether the member list has the peer. */
  admits(peer: string): boolean;
  /** The network's address for users. */
  readonly networkUrl: string | undefined;
}

export interface NetworkStatus {
  /** Returns the addresses at which peers can reach this node. */
  addresses(): string[];
  /** Whether all members and the coordinator run 0.3.0 or later. It becomes false again if an older node joins. */
  isUpgraded(): boolean;
  facts(): NetworkFacts | undefined;
  figures(): NetworkFigures | undefined;
  /** Number of blobs requested from peers, and how many of them were located through the DHT. */
  readonly fetched: { asked: number; dht: number };
}

export interface NetworkStartup {
  /** Resolves when the first attempt to register with the coordinator has succeeded or failed. */
  readonly tried: Promise<void>;
  /** Resolves when this node has verified which accounts it is still the home of. */
  whenChecked(): Promise<void>;
  /** Resolves when this node is registered, with the result of the coordinator's check of its public URL. */
  whenRegistered(signal: AbortSignal): Promise<Reachability | undefined>;
}

export interface NetworkShutdown {
  /** The steps and planning of a drain. Undefined on a standalone node. */
  readonly leaving: Leaving | undefined;
  /** Performs the temporary shutdown of `galaxy-node away`. Undefined on a standalone node. */
  readonly absence: Absence | undefined;
  /** Flushes to peers the data that only this node has. */
  bringAway(what: 'all' | 'last changes'): Promise<void>;
  stop(): Promise<void>;
}

/** The complete network client. Only its two implementations and the composition root use the whole interface. */
export interface Neighbours
  extends NetworkData,
    NetworkAccounts,
    NetworkJobs,
    NetworkTools,
    NetworkRouting,
    NetworkStatus,
    NetworkStartup,
    NetworkShutdown {}

/** A reference to the network client in use, which is replaced when the node joins a network. */
export interface Current<T> {
  readonly now: T;
}

/** A member's network client, with the objects that consumers retain or subscribe to. */
export interface NetworkNeighbours extends Neighbours {
  readonly holders: Holders;
  /** Decides which accounts this node serves, as their home or as their temporary home. */
  readonly served: HomeGate;
  readonly directory: Directory;
}

export const alone: Neighbours = {
  accountCalls: {
    sendLink: async () => {},
    choose: () => Promise.reject(accountErrors('bad-link')),
    enter: () => Promise.reject(accountErrors('elsewhere')),
    takeVisitor: () => Promise.reject(accountErrors('elsewhere')),
    landing: async () => undefined,
    restrictCopies: () => Promise.reject(accountErrors('elsewhere')),
  },
  jobCalls: noOtherHome,
  otherHomes: {
    ownerOf: async () => undefined,
    refresh: async () => {},
    refreshSharedWith: async () => {},
    refreshPublished: async () => {},
  },
  leaving: undefined,
  absence: undefined,
  detour: undefined,
  takesDetours: false,
  bringBlob: (blob) => Promise.reject(nodeErrors('alone', { blob })),
  isHeldElsewhere: async () => false,
  // A standalone node has no peers that could still need the blobs.
  mayDelete: async () => [],
  logReplicator: { foreignAtRisk: () => 0, isForeignSafe: () => false },
  asks: () => () => {},
  nodesWith: async () => [],
  namesOfNodesWith: async () => [],
  seekTools: async () => {},
  prefer: async (_account, node) => {
    if (node !== undefined) throw directoryErrors('no-such-node');
    return { preferred: null, nodes: [] };
  },
  isPaused: () => false,
  setPaused: () => {},
  bringAway: async () => {},
  admits: () => false,
  networkUrl: undefined,
  addresses: () => [],
  isUpgraded: () => true,
  facts: () => undefined,
  figures: () => undefined,
  fetched: { asked: 0, dht: 0 },
  tried: Promise.resolve(),
  whenChecked: async () => {},
  whenRegistered: async () => undefined,
  stop: async () => {},
};

export class CurrentNeighbours {
  readonly holders = new CurrentHolders();
  readonly homes: CurrentHomes;
  readonly directory: CurrentDirectory;
  private current = alone;

  constructor(deps: { leases: LeaseSource; directory: Directory }) {
    this.homes = new CurrentHomes(deps);
    // On a member, epoch 0 marks an account that was created before joining and that the network's directory has not
    // accepted.
    this.directory = new CurrentDirectory(deps.directory, (account) => deps.leases.current(account)?.epoch === 0);
  }

  get now(): Neighbours {
    return this.current;
  }

  get isAlone(): boolean {
    return this.current === alone;
  }

  /** Switches all consumers to the member's network client after the node has joined. */
  use(network: NetworkNeighbours): void {
    this.current = network;
    this.holders.use(network.holders);
    this.homes.use(network.served);
    this.directory.use(network.directory);
  }
}
