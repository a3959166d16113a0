/**
 * This node's view of the other members: names from their signed credentials, state and addresses from the coordinator.
 * While the coordinator is down, it combines the last known state, cached on disk, with the members' announcements.
 */

import { existsSync } from 'node:fs';
import { basename, dirname } from 'node:path';
import { listPeerSocketAddresses } from '../../protocol/calls/peer-sockets.js';
import type { PeerStatus } from '../../protocol/calls/register.js';
import type { Liveness } from '../../protocol/membership/liveness.js';
import type { MemberStatus } from '../../protocol/membership/member-status.js';
import type { Clock } from '../../protocol/runtime/clock.js';
import { writeDurably } from '../../protocol/runtime/data-folder.js';
import { describeError } from '../../protocol/runtime/errors.js';
import type { LifecycleService } from '../../protocol/runtime/lifecycle.js';
import type { Logger } from '../../protocol/runtime/logging/logger.js';
import { ANY_RELAY_ADDRESS, getRouteTo, type PeerRouteKind } from '../../protocol/runtime/p2p/routes.js';
import type { Random } from '../../protocol/runtime/random.js';
import { Listeners } from '../../protocol/runtime/waiting/listeners.js';
import { COORDINATOR_STORAGE_FAILURE_DOMAIN } from '../../protocol/trust/credential.js';
import type { NodeMembershipList } from '../../protocol/trust/members.js';
import { TRACKED_PEERS_MAX } from '../../protocol/wire/limits.js';
import { compareVersions } from '../../protocol/wire/versions.js';
import { readPeerFile } from '../network/peer-file.js';
import type { ReplicaHolder, ReplicaHolderList } from '../network/replication/holders.js';
import { PeerConnectionManager } from './contacts.js';
import type { FailureDetectionService } from './detection.js';
import { NodeListScanThrottle } from './paced.js';
import { getPeerStatus } from './peer-status.js';

/** The fields of a status whose change is worth saving. */
const STABLE_FIELDS = [
  'peerId',
  'state',
  'addresses',
  'publicUrl',
  'signInUrl',
  'capacityBytes',
  'version',
  'isStopped',
] as const;

/** The members' own failure detection results, which apply only while the coordinator is unreachable (`counts`). */
export interface GossipLivenessView {
  get: FailureDetectionService['get'];
  /** Subscribes to changes of peer liveness, and of whether the members' view or the coordinator's applies. */
  onChange(listener: () => void): () => void;
  counts(): boolean;
}

export interface KnownMemberNodesDeps {
  host: ConstructorParameters<typeof PeerConnectionManager>[0]['host'];
  members: NodeMembershipList;
  /** The path of `peers.json` in the data folder: a cache of peer addresses, which an operator may read or delete. */
  file: string;
  clock: Clock;
  random: Random;
  log: Logger;
  /** Returns the members' view of peer liveness. If absent, only the coordinator's last reports are used. */
  word?: () => GossipLivenessView;
}

export class KnownMemberNodes implements ReplicaHolderList, LifecycleService {
  readonly contacts: PeerConnectionManager;
  private readonly known = new Map<string, PeerStatus>();
  private readonly listeners = new Listeners();
  private readonly releases: (() => void)[] = [];
  /** The peer data as last written to the file, excluding load figures, which change too often to justify a write. */
  private saved = '';
  private isStale = false;
  /** Whether the coordinator has sent peer updates since the last comparison with `saved`. */
  private isUpdated = false;
  /** False while the statuses are only those of the file, which lack the registrations since this node stopped. */
  private hasHeardCoordinator = false;
  private readonly review: NodeListScanThrottle;
  /** The repository's PeerId. The repository does not report its free space, and rejects data when it is full. */
  private repository: string | undefined;

  constructor(private readonly deps: KnownMemberNodesDeps) {
    const { host, clock, random, log } = deps;
    this.contacts = new PeerConnectionManager({
      host,
      clock,
      random,
      log,
      domain: () => this.domain,
      members: () => this.listDialable(),
      onChange: () => this.review.request(),
    });
    this.review = new NodeListScanThrottle({
      clock,
      members: () => deps.members.size,
      work: () => {
        this.save();
        this.contacts.choose();
        this.listeners.tell();
      },
    });
  }

  async start(): Promise<void> {
    this.repository = this.deps.members.coordinator;
    for (const status of readPeerFile(this.deps.file, this.deps.log)) {
      if (status.peerId !== this.deps.host.peerId) this.known.set(status.peerId, status);
    }
    this.saved = this.serializeStableFields();
    const changed = () => this.review.request();
    this.releases.push(this.deps.members.onChange(changed));
    const gossip = this.deps.word?.();
    if (gossip !== undefined) this.releases.push(gossip.onChange(changed));
    await this.contacts.start();
  }

  async stop(): Promise<void> {
    for (const release of this.releases.splice(0)) release();
    await this.contacts.stop();
    this.review.stop();
    this.save();
    // Save the latest load figures, unless an operator has deleted the file.
    if (this.isStale && existsSync(this.deps.file)) this.write();
  }

  /** Applies the peer statuses that the coordinator reported. */
  update(statuses: readonly PeerStatus[]): void {
    this.hasHeardCoordinator = true;
    for (const status of statuses) {
      if (status.peerId === this.deps.host.peerId) continue;
      if (!this.known.has(status.peerId) && this.known.size >= TRACKED_PEERS_MAX) continue;
      this.known.set(status.peerId, status);
      this.isUpdated = true;
    }
    if (this.isUpdated) this.review.request();
  }

  /**
   * Returns a peer's liveness: the coordinator's view while connected to it, otherwise the members'. A peer's own
   * shutdown announcement always applies.
   */
  liveness(peer: string): Liveness | undefined {
    const known = this.known.get(peer);
    const gossip = this.deps.word?.();
    const detected = gossip?.get(peer);
    const isFromEarlierBoot = known?.boot !== undefined && (detected?.announcement?.boot ?? 0) < known.boot;
    if (detected !== undefined && (gossip?.counts() || (detected.liveness === 'left' && !isFromEarlierBoot)))
      return detected.liveness;
    if (known === undefined) return undefined;
    // Treat an unreachable peer that no member reports on as dead: it failed before the members learnt of its
    // existence, and the coordinator's last status is stale.
    if (known.routable && gossip?.counts() && this.contacts.isOutOfReach(peer) && this.isInformed) return 'dead';
    if (known.routable) return 'alive';
    if (known.state === 'drained') return 'left';
    // A peer that the coordinator cannot reach may recover, so it is dead only if the members cannot reach it either.
    return detected?.liveness === 'alive' || detected?.liveness === 'suspect' ? 'suspect' : 'dead';
  }

  /**
   * Whether this node is connected to the coordinator or to a contact, and so has current information about its peers.
   */
  get isInformed(): boolean {
    const gossip = this.deps.word?.();
    return gossip === undefined || !gossip.counts() || this.contacts.hasConnection;
  }

  /**
   * Returns a peer's status from the coordinator or, while that is down, from the members. `routable` means that the
   * peer responds.
   */
  status(peer: string): PeerStatus | undefined {
    const known = this.known.get(peer);
    const liveness = this.liveness(peer);
    const gossip = this.deps.word?.();
    if (!gossip?.counts()) return known && { ...known, routable: known.routable && liveness !== 'left' };
    const routable = liveness === 'alive' || liveness === 'suspect';
    const announcement = gossip.get(peer)?.announcement;
    if (announcement === undefined) return known && { ...known, routable };
    // Only the coordinator can declare a drain complete, and the node's last announcement may be older than that.
    const leaving = known?.state === 'drained' ? 'drained' : 'draining';
    const state = announcement.state === 'draining' || announcement.state === 'drained' ? leaving : announcement.state;
    const { boot, addresses, capacityBytes, freeBytes, spareCores } = announcement;
    const base = known ?? { peerId: peer, publicUrl: null, slots: 0, queued: 0, running: 0 };
    return { ...base, state, routable, boot, addresses, capacityBytes, freeBytes, spareCores };
  }

  /** Returns the status as the coordinator last reported it. */
  getReportedStatus(peer: string): PeerStatus | undefined {
    return this.known.get(peer);
  }

  /** Returns what pages, commands and metrics say about a peer. */
  getMemberStatus(peer: string): MemberStatus {
    const { host, clock } = this.deps;
    const gossip = this.deps.word?.();
    const detected = gossip?.get(peer);
    return getPeerStatus({
      reported: this.known.get(peer),
      detected,
      state: this.status(peer)?.state,
      liveness: this.liveness(peer),
      isConfirmed: !gossip?.counts() || host.isConnected(peer) || (detected !== undefined && this.isInformed),
      now: clock.now(),
    });
  }

  /** Returns a member that is still part of the network, and is known to run an older version. */
  findOlderThan(own: string): { name: string; version: string } | undefined {
    for (const { peerId, state, version } of this.known.values()) {
      if (version === undefined || ['joined', 'drained', 'revoked'].includes(state)) continue;
      if (this.deps.members.get(peerId) && compareVersions(version, own) < 0)
        return { name: this.nameOf(peerId), version };
    }
    return undefined;
  }

  /** Returns every address at which a member can be dialled: its own, its verified web address, and the relays. */
  addressesOf(peer: string, status = this.status(peer)): readonly string[] {
    if (status === undefined) return [];
    // A member that has never registered has no reservation at a relay, and no verified web address.
    if (status.state === 'joined') return status.addresses;
    return [...status.addresses, ...listPeerSocketAddresses(status.publicUrl, 'member'), ANY_RELAY_ADDRESS];
  }

  routeTo(peer: string): PeerRouteKind | undefined {
    return getRouteTo(this.deps.host, peer);
  }

  statuses(): PeerStatus[] {
    // Without the coordinator a member may be known by its own announcement alone.
    const peers = new Set([...this.known.keys(), ...this.deps.members.list().map(({ peerId }) => peerId)]);
    return [...peers].flatMap((peer) => this.status(peer) ?? []);
  }

  nameOf(peer: string): string {
    if (peer === this.repository) return COORDINATOR_STORAGE_FAILURE_DOMAIN;
    return this.deps.members.get(peer)?.credential.name ?? peer;
  }

  get domain(): string {
    return this.nameOf(this.deps.host.peerId);
  }

  list(): ReplicaHolder[] {
    const peers = this.deps.members.list().map(({ peerId }) => peerId);
    if (this.repository !== undefined) peers.push(this.repository);
    return peers.flatMap((peer) => this.get(peer) ?? []);
  }

  get(peer: string): ReplicaHolder | undefined {
    const { host, members, clock } = this.deps;
    if (peer === this.repository) {
      return {
        peer,
        domain: COORDINATOR_STORAGE_FAILURE_DOMAIN,
        kind: 'repository',
        capacityBytes: Number.MAX_SAFE_INTEGER,
        freeBytes: Number.MAX_SAFE_INTEGER,
        serving: true,
        connected: host.isConnected(peer),
      };
    }
    const member = members.get(peer);
    if (member === undefined || peer === host.peerId || !members.admits(peer, clock.now())) return undefined;
    const status = this.status(peer);
    const lostAt = this.deps.word?.()?.get(peer)?.announcement?.lostAt;
    const isUnregistered = (status?.boot ?? 0) > (this.known.get(peer)?.boot ?? Infinity);
    return {
      peer,
      domain: member.credential.name,
      kind: 'node',
      capacityBytes: status?.capacityBytes ?? 0,
      freeBytes: status?.freeBytes ?? 0,
      serving: status?.state === 'serving',
      connected: host.isConnected(peer),
      reachable: this.contacts.canReach(peer),
      ...(this.contacts.isPostponed(peer) && { isPostponed: true }),
      boot: status?.boot,
      ...(this.hasHeardCoordinator && { isUnregistered }),
      ...(lostAt !== undefined && { lostAt }),
    };
  }

  onChange(listener: () => void): () => void {
    return this.listeners.add(listener);
  }

  /**
   * Reads the cached peer list. A missing or invalid file is harmless: the coordinator resends the list, and peers dial
   * this node.
   */
  private save(): void {
    if (!this.isUpdated && !this.deps.word?.().counts()) return;
    this.isUpdated = false;
    const now = this.serializeStableFields();
    this.isStale = now === this.saved;
    if (this.isStale) return;
    this.saved = now;
    this.write();
  }

  /** Durably rewrites the peer file with every peer's state and addresses. */
  private write(): void {
    const { file, log } = this.deps;
    try {
      writeDurably(dirname(file), basename(file), `${JSON.stringify({ peers: this.listSavedStatuses() }, null, 1)}\n`);
    } catch (error) {
      log.warn({ file, reason: describeError(error) }, 'the list of peers could not be saved');
    }
  }

  /** A peer whose port has changed while the coordinator is down has told only the members. */
  private listSavedStatuses(): PeerStatus[] {
    const gossip = this.deps.word?.();
    return Array.from(this.known.values(), (status) => {
      const announced = gossip?.counts() ? gossip.get(status.peerId)?.announcement : undefined;
      return announced && announced.boot > (status.boot ?? 0) ? { ...status, addresses: announced.addresses } : status;
    });
  }

  private serializeStableFields(): string {
    return JSON.stringify(this.listSavedStatuses().map((peer) => STABLE_FIELDS.map((field) => peer[field])));
  }

  private listDialable() {
    const wall = this.deps.clock.now();
    return this.statuses()
      .filter(({ peerId, state }) => state !== 'revoked' && this.deps.members.admits(peerId, wall))
      .map((status) => ({ ...status, addresses: this.addressesOf(status.peerId, status) }))
      .map(({ peerId, state, routable, addresses }) => ({
        peer: peerId,
        domain: this.nameOf(peerId),
        // A coordinator that has just started marks no peer as routable, which must not change the contacts and log
        // partners.
        isWell: (routable || this.liveness(peerId) === 'suspect') && state !== 'drained' && addresses.length > 0,
        addresses,
      }));
  }
}
