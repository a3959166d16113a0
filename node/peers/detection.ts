/**
 * Runs failure detection among the members (protocol/membership/detector.ts): probes over open connections, gossip of
 * changes, pairwise state exchange, and heartbeats. `KnownMemberNodes` uses the result while the coordinator is down;
 * otherwise the coordinator's view applies.
 */
import {
  decodeMembershipGossip,
  encodeMembershipGossip,
  type MemberNodeAnnouncement,
  membershipGossipTopic,
  verifyMemberAnnouncement,
} from '../../protocol/membership/announcement.js';
import {
  type SignedAnnouncement,
  SignedNodeAnnouncementStore,
  syncNodeAnnouncementsCall,
} from '../../protocol/membership/announcement-store.js';
import {
  FAILURE_DETECTOR_TICK_MS,
  FailureDetector,
  type FailureDetectorAction,
  LIVENESS_PROBE_TIMEOUT_MS,
} from '../../protocol/membership/detector.js';
import { getHeartbeatIntervalMs, type MemberHeartbeat } from '../../protocol/membership/heartbeats.js';
import type { Liveness } from '../../protocol/membership/liveness.js';
import { type Cancel, type Clock, sleep } from '../../protocol/runtime/clock.js';
import { describeError } from '../../protocol/runtime/errors.js';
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
import { HeartbeatExchange } from './heartbeats.js';
import { type OwnAnnouncedNodeStatus, OwnAnnouncementSigner } from './own-announcement.js';
import { lacksHeartbeats } from './previous-release.js';

/** The libp2p ping protocol, which is used if the host has no cheaper way. */
const PING = '/ipfs/ping/1.0.0';
const PING_BYTES = 32;
/** Timeout of a ping. Generous, because a late response still counts and the detector applies its own deadline. */
const PING_WAIT_MS = 40 * LIVENESS_PROBE_TIMEOUT_MS;
/** Shorter, because a peer accepts only a few ping streams at once. */
const STREAM_PING_WAIT_MS = 10 * LIVENESS_PROBE_TIMEOUT_MS;
const STATUS_POLL_MS = 1000;
const LEAVE_TIMEOUT_MS = 500;
const PEERS_NOTIFIED_OF_STOP = 3;
/** Head start for gossip before a shutdown is announced by direct calls, whose receivers would gossip it again. */
const GOSSIP_FIRST_MS = 100;
/** Maximum number of response pages in one state exchange with a peer. The rest follows in the next exchange. */
const EXCHANGE_PAGES_MAX = 40;
const SYNC_SHARED_MS = 2000;

export interface FailureDetectionServiceDeps {
  host: Pick<
    P2pHost,
    'peerId' | 'clock' | 'subscribe' | 'publish' | 'openStream' | 'ping' | 'onPeer' | 'connectedPeers'
  >;
  signer: Signer;
  members: Pick<NodeMembershipList, 'admits' | 'get' | 'list' | 'size' | 'onChange'>;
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
  private readonly heartbeats: HeartbeatExchange;
  private readonly signer: OwnAnnouncementSigner;
  private readonly background: BackgroundTasks;
  private readonly cancels: Cancel[] = [];
  private readonly listeners = new Listeners<string>();
  private readonly syncs = new Map<string, { at: number; isDone: Promise<boolean> }>();
  private refutation = 0;
  private isLeaving = false;

  constructor(
    private readonly deps: FailureDetectionServiceDeps,
    private readonly options: { network: string },
  ) {
    this.background = new BackgroundTasks({ log: deps.log });
    const random = () => deps.random.float();
    this.detector = new FailureDetector({ self: deps.host.peerId, random }, deps.clock.monotonic());
    this.signer = new OwnAnnouncementSigner(deps, options);
    this.heartbeats = new HeartbeatExchange({
      ...deps,
      listSources: () => deps.host.connectedPeers().filter((peer) => this.servesHeartbeats(peer)),
      getLatestChange: (peer) => this.standings.get(peer),
      verify: (token) => this.verify(token),
      learn: (signed, from, accusations) => {
        // Otherwise the accusations would be hearsay in every round, which would shorten the wait for a refutation.
        if (!this.applyChange(signed)) return;
        for (const one of accusations) this.applyEffects(this.detector.accused(from, one));
      },
      listAccusations: () => this.detector.accusations(),
    });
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
    const poll = () => {
      this.announceIfDue();
      const source = this.heartbeats.takeDueSource();
      if (source !== undefined)
        this.background.run('heartbeats', (signal) => this.heartbeats.fetchFrom(source, signal));
    };
    this.background.repeat('announce status changes', every(STATUS_POLL_MS, poll));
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
    // Skip peers that are not known to be alive, since a broken connection can look open.
    const recipients = host.connectedPeers().filter((peer) => {
      if (this.deps.members.get(peer) === undefined) return false;
      const known = this.detector.get(peer);
      return known === undefined || known.liveness === 'alive';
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

  getSignedAnnouncement(peer: string): SignedAnnouncement | undefined {
    return this.standings.getSigned(peer);
  }

  /** Returns the last heartbeat of a member, or of this node. A new one is not reported to the `onChange` listeners. */
  getHeartbeat(peer: string): MemberHeartbeat | undefined {
    return lacksHeartbeats(this.standings.get(peer)) ? undefined : this.heartbeats.get(peer);
  }

  onChange(listener: (peer: string) => void): Cancel {
    return this.listeners.add(listener);
  }

  /** Returns the handlers of `/galaxy/members/1` with which peers exchange announcements, accusations and heartbeats. */
  calls(): RpcHandler[] {
    const sync = defineRpcHandler(
      syncNodeAnnouncementsCall,
      async ({ announcement, accusations, groups }, { peer }) => {
        // The others may lack a change that came by a direct call.
        if (this.learn(announcement)) this.publishLater(encodeMembershipGossip({ announcement }));
        for (const one of accusations) this.applyEffects(this.detector.accused(peer, one));
        const { announcements, hasMore } = this.standings.beyond(groups);
        return { announcements: [this.own(), ...announcements], accusations: this.detector.accusations(), hasMore };
      },
    );
    return [sync, this.heartbeats.call()];
  }

  private servesHeartbeats(peer: string): boolean {
    return this.detector.get(peer)?.liveness === 'alive' && !lacksHeartbeats(this.standings.get(peer));
  }

  private forget(peer: string): void {
    this.detector.forget(peer);
    this.standings.forget(peer);
    this.heartbeats.forget(peer);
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
      if (this.standings.find(change.announcement) !== undefined) return 'ignore';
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
    else this.learn(change.announcement);
  }

  private verify(token: string): MemberNodeAnnouncement {
    return this.standings.find(token) ?? verifyMemberAnnouncement(token, this.options.network);
  }

  private learn(token: string): boolean {
    return this.applyChange({ announcement: this.verify(token), token });
  }

  /** Applies a peer's verified announcement if it has a change that this node lacks, and returns whether it has. */
  private applyChange({ announcement, token }: SignedAnnouncement): boolean {
    const { members, host } = this.deps;
    if (announcement.peer === host.peerId || members.get(announcement.peer) === undefined) return false;
    if (!this.detector.isNews(announcement)) return false;
    this.standings.keep(announcement, token);
    this.applyEffects(this.detector.announced(announcement));
    this.notify(announcement.peer);
    return true;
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
        for (const token of announcements) this.learn(token);
        for (const one of accusations) this.applyEffects(this.detector.accused(peer, one));
        // Stop if the response had no new announcements, because the same request would get the same response.
        if (!hasMore || this.standings.groups().join() === request.groups.join()) return true;
      }
    } catch (error) {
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

  private announceIfDue(): void {
    const { members, clock } = this.deps;
    const status = this.deps.saying();
    const due = this.signer.findDue(status, getHeartbeatIntervalMs(members.size) - STATUS_POLL_MS / 2);
    if (due === 'change') this.publishLater(this.announcement());
    else if (due === 'heartbeat')
      this.heartbeats.keep(this.signer.signHeartbeat(status, { refutation: this.refutation }), clock.monotonic());
  }

  /** Returns this node's latest announced change, which is refreshed within a second. */
  private own(): string {
    return (this.standings.getSigned(this.deps.host.peerId) ?? this.signChange()).token;
  }

  private announcement(): Uint8Array {
    return encodeMembershipGossip({ announcement: this.signChange().token });
  }

  private signChange(): SignedAnnouncement {
    const { refutation, isLeaving: leaves } = this;
    const signed = this.signer.signChange(this.deps.saying(), { refutation, ...(leaves && { leaves }) });
    // Store this node's own announcement too, or its membership digest would never match those of its peers.
    this.standings.keep(signed.announcement, signed.token);
    this.heartbeats.keep(signed, this.deps.clock.monotonic());
    return signed;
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
