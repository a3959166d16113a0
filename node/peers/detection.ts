/**
 * Runs failure detection among the members (protocol/membership/detector.ts): probes over open connections, gossip of
 * changes, and pairwise state exchange. `KnownMemberNodes` uses the result while the coordinator is down; otherwise the
 * coordinator's view applies.
 */
import {
  decodeMembershipGossip,
  encodeMembershipGossip,
  isSignificantFreeSpaceChange,
  issueMembershipAnnouncement,
  type MemberNodeAnnouncement,
  membershipGossipTopic,
  verifyMemberAnnouncement,
} from '../../protocol/membership/announcement.js';
import {
  SignedNodeAnnouncementStore,
  syncNodeAnnouncementsCall,
} from '../../protocol/membership/announcement-store.js';
import {
  FAILURE_DETECTOR_TICK_MS,
  FailureDetector,
  type FailureDetectorAction,
  LIVENESS_PROBE_TIMEOUT_MS,
  type NodeLivenessAnnouncement,
} from '../../protocol/membership/detector.js';
import type { Liveness } from '../../protocol/membership/liveness.js';
import { type Cancel, type Clock, sleep } from '../../protocol/runtime/clock.js';
import { describeError, isDomainError } from '../../protocol/runtime/errors.js';
import { BackgroundTasks, type LifecycleService } from '../../protocol/runtime/lifecycle.js';
import type { Logger } from '../../protocol/runtime/logging/logger.js';
import type { GossipValidationResult, P2pHost } from '../../protocol/runtime/p2p/host.js';
import type { Random } from '../../protocol/runtime/random.js';
import { runWithTimeout } from '../../protocol/runtime/waiting/deadline.js';
import { Listeners } from '../../protocol/runtime/waiting/listeners.js';
import { getOwnLagMs, withPatience } from '../../protocol/runtime/waiting/loop-lag.js';
import type { Signer } from '../../protocol/trust/identity.js';
import type { NodeMembershipList } from '../../protocol/trust/members.js';
import { callPeer, defineRpcHandler, type RpcHandler } from '../../protocol/wire/rpc.js';
import type { PeerConnectionManager } from './contacts.js';

/** The libp2p ping protocol, which members of every version support. It is used if the host has no cheaper way. */
const PING = '/ipfs/ping/1.0.0';
const PING_BYTES = 32;
/** Timeout of a ping. Generous, because a late response still counts and the detector applies its own deadline. */
const PING_WAIT_MS = 40 * LIVENESS_PROBE_TIMEOUT_MS;
/** Shorter, because a peer accepts only a few ping streams at once. */
const STREAM_PING_WAIT_MS = 10 * LIVENESS_PROBE_TIMEOUT_MS;
const STATUS_POLL_MS = 1000;
/** Minimum interval between announcements in which only the free space has changed. */
const SPACE_EVERY_MS = 60_000;
const LEAVE_TIMEOUT_MS = 500;
const PEERS_NOTIFIED_OF_STOP = 3;
/** Head start for gossip before a shutdown is announced by direct calls, whose receivers would gossip it again. */
const GOSSIP_FIRST_MS = 100;
/** Maximum number of response pages in one state exchange with a peer. The rest follows in the next exchange. */
const EXCHANGE_PAGES_MAX = 40;
const SYNC_SHARED_MS = 2000;

export type OwnAnnouncedNodeStatus = Omit<MemberNodeAnnouncement, 'peer' | 'refutation' | 'sequence' | 'leaves'>;

export interface FailureDetectionServiceDeps {
  host: Pick<
    P2pHost,
    'peerId' | 'clock' | 'subscribe' | 'publish' | 'openStream' | 'ping' | 'onPeer' | 'connectedPeers'
  >;
  signer: Signer;
  members: Pick<NodeMembershipList, 'admits' | 'get' | 'onChange'>;
  contacts: Pick<PeerConnectionManager, 'onChosen' | 'onLost'>;
  clock: Clock;
  random: Random;
  log: Logger;
  /** Returns the status that this node announces to the members. */
  saying: () => OwnAnnouncedNodeStatus;
}

export class FailureDetectionService implements LifecycleService {
  private readonly detector: FailureDetector;
  private readonly standings = new SignedNodeAnnouncementStore();
  private readonly background: BackgroundTasks;
  private readonly cancels: Cancel[] = [];
  private readonly listeners = new Listeners<string>();
  private readonly syncs = new Map<string, { at: number; isDone: Promise<boolean> }>();
  private sequence = 0;
  private refutation = 0;
  private isLeaving = false;
  private announced: { saying: OwnAnnouncedNodeStatus; token: string; at: number } | undefined;

  constructor(
    private readonly deps: FailureDetectionServiceDeps,
    private readonly options: { network: string },
  ) {
    this.background = new BackgroundTasks({ log: deps.log });
    const random = () => deps.random.float();
    this.detector = new FailureDetector({ self: deps.host.peerId, random }, deps.clock.monotonic());
  }

  async start(): Promise<void> {
    const { host, members, contacts, clock } = this.deps;
    host.subscribe(
      membershipGossipTopic(this.options.network),
      (from, bytes) => this.validateGossip(from, bytes),
      (from, bytes) => this.onGossip(from, bytes),
    );
    const isConnected = (peer: string) => {
      if (members.get(peer) !== undefined) this.applyEffects(this.detector.connected(peer));
    };
    for (const peer of host.connectedPeers()) isConnected(peer);
    // The loops end before the other tasks, so that nothing follows the announcement of the shutdown.
    const stopped = new AbortController();
    this.cancels.push(
      host.onPeer(({ peer, connected }) => (connected ? isConnected(peer) : this.detector.disconnected(peer))),
      contacts.onChosen((chosen) => this.detector.watch(chosen)),
      contacts.onLost(({ peer, isRefused }) =>
        this.applyEffects(this.detector.lost(peer, isRefused ? 'refused' : 'silent')),
      ),
      members.onChange(({ peers }) => {
        for (const peer of peers) if (members.get(peer) === undefined) this.forget(peer);
      }),
      () => stopped.abort(),
    );
    const every = (intervalMs: number, work: () => void) => ({
      clock,
      until: stopped.signal,
      pass: async (signal: AbortSignal) => {
        await sleep(clock, intervalMs, signal);
        work();
        return 'again' as const;
      },
    });
    const tick = () => this.applyEffects(this.detector.tick(clock.monotonic(), getOwnLagMs(clock)));
    this.background.repeat('detect failed peers', every(FAILURE_DETECTOR_TICK_MS, tick));
    this.background.repeat(
      'announce status changes',
      every(STATUS_POLL_MS, () => this.announceIfChanged()),
    );
  }

  /** Stops failure detection and announces the shutdown, so that peers need not detect it. */
  async stop(): Promise<void> {
    const isRunning = this.cancels.length > 0;
    for (const cancel of this.cancels.splice(0)) cancel();
    if (isRunning)
      await runWithTimeout(this.deps.clock, LEAVE_TIMEOUT_MS, undefined, (limit) => this.announceLeave(limit));
    await this.background.stop();
  }

  /**
   * Announces the shutdown by gossip and by direct calls to a few peers, because queued gossip may be lost when
   * connections close.
   */
  private async announceLeave(limit: AbortSignal): Promise<void> {
    const { host, clock } = this.deps;
    this.isLeaving = true;
    this.publishLater(this.announcement());
    // Skip peers that are not known to be alive, since a broken connection can look open, and peers of an older
    // version.
    const recipients = host.connectedPeers().filter((peer) => {
      if (this.deps.members.get(peer) === undefined) return false;
      const known = this.detector.get(peer);
      return known === undefined || (known.liveness === 'alive' && known.word.silenceMs === undefined);
    });
    if (recipients.length > PEERS_NOTIFIED_OF_STOP) await sleep(clock, GOSSIP_FIRST_MS);
    await Promise.all(recipients.slice(0, PEERS_NOTIFIED_OF_STOP).map((peer) => this.compare(peer, limit)));
  }

  /** Returns the members' view of a peer's liveness, or undefined if nothing is known about the peer. */
  get(
    peer: string,
  ): { liveness: Liveness; reason: string; announcement: MemberNodeAnnouncement | undefined } | undefined {
    const known = this.detector.get(peer);
    return known && { liveness: known.liveness, reason: known.reason, announcement: this.standings.get(peer) };
  }

  getSignedAnnouncement(peer: string): { announcement: MemberNodeAnnouncement; token: string } | undefined {
    return this.standings.getSigned(peer);
  }

  /** Records a heartbeat from a peer of an older version, which sends no announcements. */
  heard(heartbeat: Pick<NodeLivenessAnnouncement, 'peer' | 'boot' | 'sequence'> & { silenceMs: number }): void {
    if (this.standings.get(heartbeat.peer)?.boot === heartbeat.boot) return;
    this.applyEffects(this.detector.announced({ ...heartbeat, refutation: 0 }));
  }

  onChange(listener: (peer: string) => void): Cancel {
    return this.listeners.add(listener);
  }

  /**
   * Returns the handler with which peers exchange liveness announcements and failure reports, served under
   * `/galaxy/members/1`.
   */
  call(): RpcHandler {
    return defineRpcHandler(syncNodeAnnouncementsCall, async ({ announcement, accusations, groups }, { peer }) => {
      this.learn(announcement, true);
      for (const one of accusations) this.applyEffects(this.detector.accused(peer, one));
      const { announcements, hasMore } = this.standings.beyond(groups);
      return { announcements: [this.own(), ...announcements], accusations: this.detector.accusations(), hasMore };
    });
  }

  private forget(peer: string): void {
    this.detector.forget(peer);
    this.standings.forget(peer);
    this.syncs.delete(peer);
  }

  private validateGossip(from: string, bytes: Uint8Array): GossipValidationResult {
    const { members, clock, host } = this.deps;
    const now = clock.now();
    if (!members.admits(from, now)) return 'ignore';
    try {
      const change = decodeMembershipGossip(bytes);
      if ('accusation' in change) {
        const { accusation } = change;
        if (accusation.peer !== host.peerId && members.get(accusation.peer) === undefined) return 'ignore';
        return this.detector.isAccusationNews(from, accusation) ? 'accept' : 'ignore';
      }
      if (this.standings.has(change.announcement)) return 'ignore';
      const announcement = verifyMemberAnnouncement(change.announcement, this.options.network);
      if (announcement.peer === host.peerId || members.get(announcement.peer) === undefined) return 'ignore';
      return this.detector.isNews(announcement) ? 'accept' : 'ignore';
    } catch {
      return 'reject';
    }
  }

  private onGossip(from: string, bytes: Uint8Array): void {
    if (from === this.deps.host.peerId) return;
    const change = decodeMembershipGossip(bytes);
    if ('accusation' in change) this.applyEffects(this.detector.accused(from, change.accusation));
    else this.learn(change.announcement, false);
  }

  /**
   * Applies a peer's signed announcement. `shouldGossip` is set for one received by a direct call, which others may
   * lack.
   */
  private learn(token: string, shouldGossip: boolean): void {
    if (this.standings.has(token)) return;
    const announcement = verifyMemberAnnouncement(token, this.options.network);
    const { members, host } = this.deps;
    if (announcement.peer === host.peerId || members.get(announcement.peer) === undefined) return;
    if (!this.detector.isNews(announcement)) return;
    this.standings.keep(announcement, token);
    this.applyEffects(this.detector.announced(announcement));
    this.notify(announcement.peer);
    if (shouldGossip) this.publishLater(encodeMembershipGossip({ announcement: token }));
  }

  private applyEffects(effects: readonly FailureDetectorAction[]): void {
    for (const effect of effects) {
      if (effect.do === 'probe') this.background.run('probe', () => this.probe(effect.peer));
      else if (effect.do === 'compare')
        this.background.run('compare', async (signal) => void (await this.compare(effect.peer, signal)));
      else if (effect.do === 'accuse') this.publishLater(encodeMembershipGossip({ accusation: effect.accusation }));
      else if (effect.do === 'refute') this.refute(effect.above);
      else if (effect.do === 'warn') this.refute(this.refutation);
      else {
        const { peer, from, to, reason } = effect;
        const name = this.deps.members.get(peer)?.credential.name;
        if (from !== undefined)
          this.deps.log.info({ peer, name, from, to, reason }, 'failure detector reports a change in peer liveness');
        this.notify(peer);
      }
    }
  }

  private async probe(peer: string): Promise<void> {
    const { host, clock } = this.deps;
    try {
      await runWithTimeout(clock, host.ping ? PING_WAIT_MS : STREAM_PING_WAIT_MS, this.background.signal, (limit) =>
        host.ping ? host.ping(peer, limit) : this.pingByStream(peer, limit),
      );
      this.applyEffects(this.detector.answered(peer));
    } catch {
      // Ignore a failed ping: the failure detector's own timeout handles the missing response.
    }
  }

  private async pingByStream(peer: string, limit: AbortSignal): Promise<void> {
    const stream = await this.deps.host.openStream(peer, PING, limit);
    const onLate = () => stream.abort(new Error('no answer'));
    limit.addEventListener('abort', onLate, { once: true });
    try {
      await stream.write(this.deps.random.bytes(PING_BYTES));
      // Any response proves liveness, so its content is not checked.
      for await (const _ of stream.source()) break;
    } finally {
      limit.removeEventListener('abort', onLate);
      stream.abort(new Error('answered'));
    }
    limit.throwIfAborted();
  }

  /**
   * Learns the announcements that a peer has, and returns whether that succeeded. Callers share a recent exchange,
   * because a peer accepts only a few of these calls.
   */
  syncWith(peer: string): Promise<boolean> {
    const now = this.deps.clock.monotonic();
    const recent = this.syncs.get(peer);
    if (recent !== undefined && now - recent.at < SYNC_SHARED_MS) return recent.isDone;
    const isDone = this.compare(peer, this.background.signal);
    this.syncs.set(peer, { at: now, isDone });
    return isDone;
  }

  private async compare(peer: string, signal: AbortSignal): Promise<boolean> {
    const { host, clock, log } = this.deps;
    try {
      for (let pages = 0; pages < EXCHANGE_PAGES_MAX; pages++) {
        const request = {
          announcement: this.own(),
          accusations: this.detector.accusations().filter((one) => one.peer === peer),
          groups: this.standings.groups(),
        };
        const { announcements, accusations, hasMore } = await callPeer(
          host,
          peer,
          syncNodeAnnouncementsCall,
          request,
          signal,
          withPatience(clock),
        );
        for (const token of announcements) this.learn(token, false);
        for (const one of accusations) this.applyEffects(this.detector.accused(peer, one));
        // Stop if the response had no new announcements, because the same request would get the same response.
        if (!hasMore || this.standings.groups().join() === request.groups.join()) return true;
      }
    } catch (error) {
      // Older versions do not support this call; their heartbeats show that they are alive.
      if (isDomainError(error, 'wire/unknown-method')) return true;
      log.debug({ peer, reason: describeError(error) }, 'failed to exchange membership state with a peer');
    }
    return false;
  }

  /** Refutes a claim that this node has failed. One refutation covers all concurrent accusations. */
  private refute(above: number): void {
    if (above < this.refutation) return;
    this.refutation = above + 1;
    this.publishLater(this.announcement());
  }

  private announceIfChanged(): void {
    const { announced } = this;
    const now = this.deps.saying();
    if (announced !== undefined) {
      const { freeBytes: announcedBytes, ...before } = announced.saying;
      const { freeBytes, ...after } = now;
      const isSame = JSON.stringify(before) === JSON.stringify(after);
      const isOther =
        isSignificantFreeSpaceChange(announcedBytes, freeBytes) &&
        this.deps.clock.monotonic() - announced.at >= SPACE_EVERY_MS;
      if (isSame && !isOther) return;
    }
    this.publishLater(this.announcement());
  }

  /** Returns this node's latest signed announcement, which is refreshed within a second of any change. */
  private own(): string {
    if (this.announced === undefined) this.announcement();
    return (this.announced as { token: string }).token;
  }

  private announcement(): Uint8Array {
    this.sequence += 1;
    const saying = this.deps.saying();
    const { sequence, refutation, isLeaving: leaves } = this;
    const content = { network: this.options.network, ...saying, refutation, sequence, ...(leaves ? { leaves } : {}) };
    const token = issueMembershipAnnouncement(this.deps.signer, content);
    // Store this node's own announcement too, or its membership digest would never match those of its peers.
    this.standings.keep({ peer: this.deps.host.peerId, ...content }, token);
    this.announced = { saying, token, at: this.deps.clock.monotonic() };
    return encodeMembershipGossip({ announcement: token });
  }

  private publishLater(bytes: Uint8Array): void {
    this.background.run('gossip', async () => {
      try {
        await this.publish(bytes);
      } catch (error) {
        // Peers that miss this gossip message learn of the change when they next exchange membership state with a peer.
        this.deps.log.debug({ reason: describeError(error) }, 'failed to gossip a membership change');
      }
    });
  }

  private publish(bytes: Uint8Array): Promise<void> {
    return this.deps.host.publish(membershipGossipTopic(this.options.network), bytes);
  }

  private notify(peer: string): void {
    this.listeners.tell(peer);
  }
}
