/**
 * Everything that a node asks of other nodes, as one small interface per subject. `alone` implements them for a standalone
 * node, and app/member.ts for a member. A node can join while it runs, so a consumer takes a `Current` of the interface
 * that it needs and reads `now` at each call.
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
    say: 'The data {blob} is not on this node, and it belongs to no network.',
    mend: 'Restore the data folder from a backup.',
  },
});

/** Nodes are named by their PeerId. */
export interface Preference {
  /** Null where there is no network. */
  preferred: string | null;
  /** Those that can be chosen. */
  nodes: { id: string; name: string }[];
}

/** What metrics show of a member, besides its `NetworkFacts`. */
export interface NetworkFigures {
  host: HostFigures | undefined;
  sent: SentCount;
  /** In ms since 1970. */
  credentialExpiresAt: number | undefined;
}

/** Fetching, replicating and deleting data that other nodes hold too. */
export interface NetworkData {
  /**
   * Fetches a blob into this node's store. `from` is a peer that is known to have it. With `size`, small blobs are fetched in
   * batches. Errors: `node/alone`, `blobs/unavailable`.
   */
  bringBlob(blob: string, signal: AbortSignal, onComing?: OnComing, from?: string, size?: number): Promise<void>;
  /** Whether another holder says now that it has the blob. */
  isHeldElsewhere(blob: string, signal: AbortSignal): Promise<boolean>;
  readonly mayDelete: OtherJudge;
  /** The exchange of tools and reference data. Absent while the node stands alone. */
  readonly bundles?: Bundles | undefined;
  /** Absent while the node stands alone. */
  readonly erasures?: ErasureAuthority | undefined;
  readonly outsideCopies?: Pick<OutsideCopies, 'begin' | 'list'>;
  /** The replication state of entries that other nodes wrote for accounts at home here. */
  readonly logReplicator: Pick<LogReplicator, 'foreignAtRisk' | 'isForeignSafe'>;
  /** Whether replication is paused. */
  isPaused(): boolean;
  setPaused(paused: boolean): void;
}

/** Accounts and their home nodes. */
export interface NetworkAccounts {
  /** Calls to an account's home on behalf of a user who is at this node. */
  readonly accountCalls: PasswordsElsewhere &
    EntranceElsewhere &
    VisitorsElsewhere &
    LandingsElsewhere &
    LibrariesElsewhere;
  /** Finds the owner of an item at another home, and fetches that account's latest entries. */
  readonly otherHomes: AtOtherHomes;
  /** These two are absent while the node stands alone. */
  readonly userHomes?: UserHomes;
  readonly libraryLinks?: Pick<LibraryLinks, 'of'>;
  /** Absent while the node stands alone. */
  readonly waitingIds?: Pick<WaitingIds, 'explain'>;
  /** Records the start of an account's request; call the result when it ends. `isWork` is false for a page's GET. */
  asks(account: string, isWork: boolean): () => void;
  /** The node that an account at home here prefers; with `node` its user chooses it. Errors: `directory/…`. */
  prefer(account: string, node?: string): Promise<Preference>;
}

export interface NetworkJobs {
  /** Reports finished and abandoned jobs to their account's home. */
  readonly jobCalls: HomeLine;
}

/** The tools and reference data of other nodes. */
export interface NetworkTools {
  /** The other serving nodes that advertise all of `needs`. Placement rules are not applied. */
  nodesWith(needs: readonly Need[], signal: AbortSignal): Promise<string[]>;
  /** The distinct names of those nodes, for users. */
  namesOfNodesWith(needs: readonly Need[], signal: AbortSignal): Promise<string[]>;
  /**
   * A user asks for tools that this node lacks. If her preferred node has one of them, she returns to it now or as soon as
   * it is healthy. Error: `homes/moved`, so that the request is repeated there.
   */
  seekTools(account: string, needs: readonly Need[]): Promise<void>;
}

/** How users' requests reach this node, and which peers may forward them. */
export interface NetworkRouting {
  /** How requests get to other nodes; undefined where there are none. */
  readonly detour: DetourLine | undefined;
  /** Whether the coordinator is or recently was away, so that the sessions of stand-ins count. */
  readonly takesDetours: boolean;
  /** Whether the member list has the peer. */
  admits(peer: string): boolean;
  /** The network's address for users. */
  readonly networkUrl: string | undefined;
}

export interface NetworkStatus {
  /** Where peers reach this node. */
  addresses(): string[];
  /** Whether all members and the coordinator run 0.3.0 or later. It becomes false again if an older node joins. */
  isUpgraded(): boolean;
  facts(): NetworkFacts | undefined;
  figures(): NetworkFigures | undefined;
  /** Blobs that were asked for, and how many of them the DHT found. */
  readonly fetched: { asked: number; dht: number };
}

export interface NetworkStartup {
  /** Resolves when the coordinator was asked for the first time, or found to be away. */
  readonly tried: Promise<void>;
  /** Resolves when it is known of each account whether it is at home here. */
  whenChecked(): Promise<void>;
  /** Resolves when others count on this node, with the coordinator's trial of its public URL. */
  whenRegistered(signal: AbortSignal): Promise<Reachability | undefined>;
}

export interface NetworkShutdown {
  /** How this node hands everything over; undefined where nobody could take it. */
  readonly leaving: Leaving | undefined;
  /** How it goes away for a while; undefined where nobody would miss it. */
  readonly absence: Absence | undefined;
  /** Flushes to peers the data that only this node has. */
  bringAway(what: 'all' | 'last changes'): Promise<void>;
  stop(): Promise<void>;
}

/** The whole set, for the two implementations and the composition root. */
export interface Neighbours
  extends NetworkData,
    NetworkAccounts,
    NetworkJobs,
    NetworkTools,
    NetworkRouting,
    NetworkStatus,
    NetworkStartup,
    NetworkShutdown {}

/** The implementation in use, which changes when the node joins a network. */
export interface Current<T> {
  readonly now: T;
}

/** What a network has that is kept, or listened to, by those who ask. */
export interface NetworkNeighbours extends Neighbours {
  readonly holders: Holders;
  /** Which accounts are served here: those at home, and guests. */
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
  // Nobody objects.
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
    // Epoch 0 in a network: made here before joining, and not taken by the network's directory.
    this.directory = new CurrentDirectory(deps.directory, (account) => deps.leases.current(account)?.epoch === 0);
  }

  get now(): Neighbours {
    return this.current;
  }

  get isAlone(): boolean {
    return this.current === alone;
  }

  /** The node has joined: the one place where everything changes over. */
  use(network: NetworkNeighbours): void {
    this.current = network;
    this.holders.use(network.holders);
    this.homes.use(network.served);
    this.directory.use(network.directory);
  }
}
