/**
 * The network client of a member node. Implements `Neighbours` with the services of member-services.ts. Built by
 * node.ts at startup, or when a running node joins.
 */

import type { Need } from '../../protocol/account/needs.js';
import type { OnComing } from '../../protocol/blobs/blob.js';
import type { Reachability } from '../../protocol/calls/join.js';
import { askMayDelete } from '../../protocol/deletion/ask.js';
import type { Part } from '../../protocol/runtime/lifecycle.js';
import { within } from '../../protocol/runtime/waiting/deadline.js';
import { LIMITS } from '../../protocol/wire/limits.js';
import type { UserHomes } from '../accounts/administration/remote-users.js';
import type { Directory } from '../accounts/directory.js';
import type { Absence } from '../network/away/absence.js';
import type { Bundles } from '../network/bundles/bundles.js';
import type { OtherJudge } from '../network/deletion/node-judges.js';
import type { Leaving } from '../network/drain/leaving.js';
import type { ErasureAuthority } from '../network/erasure/authority.js';
import type { Homecoming } from '../network/homes/failback.js';
import type { HomeGate } from '../network/homes/home-gate.js';
import type { Homes } from '../network/homes/homes.js';
import type { OtherHomes } from '../network/homes/other-homes.js';
import { describeWaiting } from '../network/homes/waiting.js';
import type { WaitingIds } from '../network/homes/waiting-ids.js';
import { LibraryLinks } from '../network/institutions/library-links.js';
import type { NetworkFigures, NetworkNeighbours, Preference } from '../network/neighbours.js';
import type { NetworkFacts } from '../network/network-facts.js';
import type { OutsideCopies } from '../network/placement/outside-copies.js';
import { isHeldElsewhere } from '../network/replication/blob-finder.js';
import type { BlobReplicator } from '../network/replication/blob-replicator.js';
import type { HolderWatch } from '../network/replication/holder-watch.js';
import type { LogReplicator } from '../network/replication/log-replicator.js';
import type { AccountCalls } from '../peers/account-calls.js';
import type { JobCalls } from '../peers/job-calls.js';
import type { FetchCounts } from '../peers/lanes.js';
import type { Network } from '../peers/network.js';
import type { JoinedDetours } from './member-failover.js';
import { createNetwork, type JoinedDeps } from './member-peers.js';
import { JoinedParts } from './member-services.js';

/** Time limit for flushing data to peers at shutdown. Short, because an operator or a supervisor is waiting. */
const FLUSH_TIMEOUT_MS = 10_000;
/** Time limit for the final flush of log entries, during which no node serves this node's users. */
const FINAL_FLUSH_TIMEOUT_MS = 3000;

export class Joined implements NetworkNeighbours, Part {
  readonly network: Network;
  readonly homes: Homes;
  readonly homecoming: Homecoming;
  readonly detour: JoinedDetours;
  readonly logReplicator: LogReplicator;
  readonly blobReplicator: BlobReplicator;
  readonly holders: HolderWatch;
  readonly leaving: Leaving;
  readonly absence: Absence;
  readonly jobCalls: JobCalls;
  readonly accountCalls: AccountCalls;
  readonly userHomes: UserHomes;
  readonly libraryLinks: LibraryLinks;
  readonly otherHomes: OtherHomes;

  static async create(deps: JoinedDeps): Promise<Joined> {
    let parts: JoinedParts | undefined;
    const network = await createNetwork(deps, () => parts);
    parts = new JoinedParts(deps, network);
    return new Joined(deps, parts);
  }

  private constructor(
    private readonly deps: JoinedDeps,
    private readonly services: JoinedParts,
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
    this.libraryLinks = new LibraryLinks({ directory: services.network.directory, clock: deps.core.runtime.clock });
    this.otherHomes = services.otherHomes;
  }

  start(): Promise<void> {
    return this.services.start();
  }

  /**
   * Flushes data that exists only on this node to peers before a stop. Called with `all` while the node still serves,
   * because files take time, and with `last changes` once all writers have stopped.
   */
  async bringAway(what: 'all' | 'last changes'): Promise<void> {
    const isAll = what === 'all';
    // `galaxy-node away` has either flushed the data already or is being aborted.
    if (isAll && this.absence.isGoing) return this.absence.stop();
    await this.services.bring({ waitMs: isAll ? FLUSH_TIMEOUT_MS : FINAL_FLUSH_TIMEOUT_MS, onlyChanges: !isAll });
  }

  stop(): Promise<void> {
    return this.services.stop();
  }

  get erasures(): ErasureAuthority | undefined {
    return this.services.erasures;
  }

  get waitingIds(): WaitingIds {
    return this.services.waitingIds;
  }

  get bundles(): Bundles {
    return this.services.bundles.commands;
  }

  get served(): HomeGate {
    return this.detour.guide;
  }

  get outsideCopies(): OutsideCopies {
    return this.services.placement.outsideCopies;
  }

  get takesDetours(): boolean {
    return this.services.takesDetours;
  }

  get directory(): Directory {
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

  nodesWith(needs: readonly Need[], signal: AbortSignal): Promise<string[]> {
    return this.services.fit.calls.nodesWith(needs, signal);
  }

  async namesOfNodesWith(needs: readonly Need[], signal: AbortSignal): Promise<string[]> {
    return [...new Set((await this.nodesWith(needs, signal)).map((peer) => this.network.peers.nameOf(peer)))].sort();
  }

  seekTools(account: string, needs: readonly Need[]): Promise<void> {
    return this.services.fit.moves.seek(account, needs);
  }

  async prefer(account: string, node?: string): Promise<Preference> {
    const { directory, peers } = this.network;
    const self = this.deps.core.key.peerId;
    const preferred = await directory.prefer(account, node);
    this.homecoming.note(account, preferred === self ? undefined : preferred);
    const others = peers.statuses().filter(({ peerId, state }) => state === 'serving' && peerId !== self);
    const nodes = others.map(({ peerId }) => ({ id: peerId, name: peers.nameOf(peerId) }));
    return { preferred, nodes: [{ id: self, name: this.deps.record.name }, ...nodes] };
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

  isUpgraded(): boolean {
    return this.network.peers.isUpgraded(this.network.registration.coordinatorVersion);
  }

  get fetched(): FetchCounts {
    return this.network.lanes.fetched;
  }

  get tried(): Promise<void> {
    return this.network.registration.tried;
  }

  whenChecked(): Promise<void> {
    return this.homes.whenChecked();
  }

  async whenRegistered(signal: AbortSignal): Promise<Reachability | undefined> {
    await this.network.registration.whenRegistered(signal);
    // The public URL check during the join ran before this node served the network, so wait for the final check.
    return this.network.whenReachable(signal);
  }

  /** Returns a snapshot of the libp2p adapter's state, for the node's status page. */
  facts(): NetworkFacts {
    const { network } = this;
    return {
      name: this.deps.record.network,
      url: network.networkUrl,
      registered: network.registration.registered,
      heardAt: network.registration.heardAt,
      problem: network.registration.refusal?.message,
      coordinatorVersion: network.registration.coordinatorVersion,
      coordinatorSites: network.coordinators.roster?.seats.flatMap(({ institution }) => institution ?? []),
      reachable: network.reachable,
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
        missing: this.holders.missing(),
        comparedAgoMs: this.services.inventories.endedAgoMs(),
      },
      livenessOf: (peer) => network.peers.liveness(peer),
      waitingFor: (account) =>
        this.services.waiting
          .of(account)
          .map((waiting) => ({ name: waiting.name, changes: waiting.changes, what: describeWaiting(waiting) })),
    };
  }

  figures(): NetworkFigures {
    const { host, members } = this.network;
    const credentialExpiresAt = members.get(host.peerId)?.credential.expiresAt;
    return { host: host.figures?.(), sent: this.blobReplicator.sent(), credentialExpiresAt };
  }

  readonly mayDelete: OtherJudge = (blobs, holder, signal) =>
    within(this.deps.core.runtime.clock, LIMITS.deletion.deadlineMs, signal, (limit) =>
      askMayDelete({ host: this.network.host, coordinator: this.deps.record.coordinator }, blobs, holder, limit),
    );

  isHeldElsewhere(blob: string, signal: AbortSignal): Promise<boolean> {
    const { lanes: lane, peers: holders } = this.network;
    return isHeldElsewhere({ lane, holders, clock: this.deps.core.runtime.clock }, blob, signal);
  }

  bringBlob(blob: string, signal: AbortSignal, onComing?: OnComing, from?: string, size?: number): Promise<void> {
    const { lanes, peers } = this.network;
    const known = from === undefined ? [] : [{ peer: from, addresses: peers.status(from)?.addresses ?? [] }];
    return lanes.fetch(blob, signal, onComing, undefined, known, size);
  }
}
