/**
 * Manages this node's connections to other members. Connections to its contacts (protocol/membership/contacts.ts) are
 * permanent; others are opened on demand and closed when idle. In a network of up to fifty nodes, all members are
 * contacts.
 */

import { chooseGossipContacts, type GossipContactCandidate } from '../../protocol/membership/contacts.js';
import type { Cancel, Clock } from '../../protocol/runtime/clock.js';
import { describeError } from '../../protocol/runtime/errors.js';
import { BackgroundTasks, type LifecycleService } from '../../protocol/runtime/lifecycle.js';
import type { Logger } from '../../protocol/runtime/logging/logger.js';
import type { P2pByteStream, P2pHost } from '../../protocol/runtime/p2p/host.js';
import { getRouteTo } from '../../protocol/runtime/p2p/routes.js';
import type { Random } from '../../protocol/runtime/random.js';
import { getExponentialDelayMs, getJitteredBackoffMs } from '../../protocol/runtime/waiting/backoff.js';
import { raceWithAbortSignal, runWithTimeout } from '../../protocol/runtime/waiting/deadline.js';
import { Listeners } from '../../protocol/runtime/waiting/listeners.js';
import { getLagMs, withPatience } from '../../protocol/runtime/waiting/loop-lag.js';
import type { NextPass } from '../../protocol/runtime/waiting/supervised-loop.js';
import { startSupervisedTimer } from '../../protocol/runtime/waiting/supervised-loop.js';
import { WakeupSignal } from '../../protocol/runtime/waiting/wakeup.js';
import { BetterRouteSeeker } from './better-routes.js';
import { getDialWaitMs, getDialYieldMs, mayDialOnDemand, URGENT_CONTACTS } from './dial-pace.js';

const DIAL_MS = 8000;
const CONCURRENT_DIALS_MAX = 8;
const PACE_CHECK_MS = 2000;
/** Delay before the first redial after a connection is lost. */
export const PEER_FIRST_REDIAL_DELAY_MS = 250;
/** Backoff for dialling an unreachable member to which this node keeps no permanent connection. */
const DIAL_BACKOFF = { firstMs: 1000, mostMs: 600_000 };
/** Number of consecutive failed dials after which another member is chosen for a permanent connection instead. */
const FAILURES_MAX = 3;
const IDLE_MS = 300_000;
/**
 * How long a connection that the peer reopened is exempt from idle closing. Limited, because the peer may later stop
 * needing it.
 */
const WANTED_MS = 6 * 3_600_000;
const IDLE_CHECK_MS = 60_000;
const STREAM_PRUNE_THRESHOLD = 100;

/** A stream that keeps its connection from counting as idle until it closes. */
type Use = Pick<P2pByteStream, 'closed'>;

export interface DialableMemberNode extends GossipContactCandidate {
  addresses: readonly string[];
}

export interface PeerConnectionManagerDeps {
  host: Pick<P2pHost, 'connect' | 'isConnected' | 'onPeer' | 'peerId'> &
    Partial<Pick<P2pHost, 'disconnect' | 'remoteAddress' | 'carriesCircuits' | 'improveRoute'>>;
  clock: Clock;
  random: Random;
  log: Logger;
  /** This node's institution. */
  domain: () => string;
  /** Members that may be dialled. */
  members: () => readonly DialableMemberNode[];
  /** Called when a connection opens or closes, or a peer's dial backoff expires. */
  onChange: () => void;
}

interface ConnectionState {
  failures: number;
  nextDialAt: number;
  /** Whether the connection was lost and no redial has finished since. */
  isLost: boolean;
  /** Until when a member that has arrived is expected to dial this node. */
  yieldUntil: number;
  /** Whether the contact's due dial was postponed. Meanwhile, it is dialled on demand like any other member. */
  isPostponed: boolean;
  /** Whether the last connection began at a relay. Its end then says nothing about the peer's process. */
  wasRelayed?: boolean;
  usedAt: number;
  /** The streams and calls in progress on the connection. */
  uses: Set<Use>;
  wantedUntil: number;
  endedAt: number;
}

/** A member whose permanent connection was lost and could not be re-established. */
export interface LostPeerConnection {
  peer: string;
  /** Whether the connection was refused, which means that the machine is up but the process is not. */
  isRefused: boolean;
}

export class PeerConnectionManager implements LifecycleService {
  private readonly connections = new Map<string, ConnectionState>();
  /** The dials in progress. Callers share a dial, so that it counts as a single failure. */
  private readonly dials = new Map<string, Promise<void>>();
  /** The backoff timers of members that are dialled on demand and whose last dial failed. */
  private readonly backoffTimers = new Map<string, Cancel>();
  private readonly background: BackgroundTasks;
  private readonly wakeup: WakeupSignal;
  private readonly betterRoutes: BetterRouteSeeker;
  private readonly releases: Cancel[] = [];
  private readonly losses = new Listeners<LostPeerConnection>();
  private readonly dialEnds = new Listeners();
  private readonly choices = new Listeners<readonly string[]>();
  private members = new Map<string, DialableMemberNode>();
  private chosen: ReadonlySet<string> = new Set();
  private isRegistering = false;
  private lastDialAt = Number.NEGATIVE_INFINITY;

  constructor(private readonly deps: PeerConnectionManagerDeps) {
    this.background = new BackgroundTasks({ log: deps.log });
    this.wakeup = new WakeupSignal(deps.clock);
    const addressesOf = (peer: string) => this.members.get(peer)?.addresses ?? [];
    this.betterRoutes = new BetterRouteSeeker({ ...deps, addressesOf, background: this.background });
  }

  async start(): Promise<void> {
    const { host, clock } = this.deps;
    this.choose();
    this.releases.push(
      host.onPeer(({ peer, connected }) => {
        if (connected) this.onConnected(peer);
        else this.onDisconnected(peer);
        this.betterRoutes.noteConnectionChange(peer);
        this.deps.onChange();
        this.wakeup.wake();
      }),
      startSupervisedTimer('close idle connections', { clock, logger: this.deps.log, intervalMs: IDLE_CHECK_MS }, () =>
        this.closeIdle(),
      ),
    );
    this.background.repeat('keep connected', { clock, wakeup: this.wakeup, pass: () => this.dialDue() });
  }

  async stop(): Promise<void> {
    for (const release of this.releases.splice(0)) release();
    await this.background.stop();
    for (const cancel of this.backoffTimers.values()) cancel();
    this.backoffTimers.clear();
  }

  /** Lets a starting node register before it dials many contacts. `registration` must have a deadline. */
  holdDialsUntil(registration: Promise<void>): void {
    this.isRegistering = true;
    void registration.then(() => {
      this.isRegistering = false;
      this.wakeup.wake();
    });
  }

  /**
   * Chooses again which members to stay connected to, after a member change. Clears the backoff of `moved` peers and of
   * those that returned or changed address.
   */
  choose(moved: readonly string[] = []): void {
    const { host, domain } = this.deps;
    const before = this.members;
    this.members = new Map(this.deps.members().map((member) => [member.peer, member]));
    for (const [peer, line] of this.connections) {
      const member = this.members.get(peer);
      if (member === undefined) this.connections.delete(peer);
      else if (moved.includes(peer) || shouldRedialNow(before.get(peer), member)) line.nextDialAt = 0;
    }
    const candidates = [...this.members.values()].map((member) =>
      this.isOutOfReach(member.peer) ? { ...member, isWell: false } : member,
    );
    const chosen = chooseGossipContacts({ peer: host.peerId, domain: domain() }, candidates);
    const isSame = chosen.length === this.chosen.size && chosen.every((peer) => this.chosen.has(peer));
    if (!isSame) {
      this.chosen = new Set(chosen);
      this.choices.tell(chosen);
    }
    this.yieldToArrivals(before);
    this.wakeup.wake();
  }

  get contacts(): ReadonlySet<string> {
    return this.chosen;
  }

  get hasConnection(): boolean {
    for (const peer of this.chosen) if (this.deps.host.isConnected(peer)) return true;
    return false;
  }

  /** Whether the dials to some contacts are still postponed. */
  get isConnecting(): boolean {
    return [...this.chosen].some((peer) => this.isPostponed(peer));
  }

  isPostponed(peer: string): boolean {
    return this.chosen.has(peer) && this.connections.get(peer)?.isPostponed === true;
  }

  /** Whether the peer is disconnected and several consecutive dials have failed. */
  isOutOfReach(peer: string): boolean {
    return (this.connections.get(peer)?.failures ?? 0) >= FAILURES_MAX && !this.deps.host.isConnected(peer);
  }

  /** Whether the connection to the peer is permanent rather than opened on demand. */
  isLasting(peer: string): boolean {
    return this.chosen.has(peer) || !this.members.has(peer);
  }

  /**
   * Whether data can be sent to the peer now. A member that is dialled on demand is assumed reachable until a dial
   * fails.
   */
  canReach(peer: string): boolean {
    if (this.deps.host.isConnected(peer)) return true;
    const member = this.members.get(peer);
    if (member === undefined || !member.isWell || member.addresses.length === 0) return false;
    if (this.chosen.has(peer)) return this.isPostponed(peer);
    return (this.connections.get(peer)?.nextDialAt ?? 0) <= this.deps.clock.monotonic();
  }

  /**
   * Dials a peer on demand before a stream is opened. Skips lost permanent connections, which are redialled in the
   * background.
   */
  async reach(peer: string, signal: AbortSignal): Promise<void> {
    const { host, clock } = this.deps;
    const mustQueue = () => !this.dials.has(peer) && !mayDialOnDemand(this.dials.size, getLagMs(clock));
    while (this.isPostponed(peer) && mustQueue()) await this.dialEnds.next(signal);
    const member = this.members.get(peer);
    if (host.isConnected(peer) || member === undefined || !this.canReach(peer)) return;
    // The dial continues if the caller aborts, or an unresponsive machine would never be marked as failed.
    await raceWithAbortSignal(this.dials.get(peer) ?? this.dial(member), signal);
  }

  /** Registers an open stream, so that its connection does not count as idle. */
  use(peer: string, use: Use): void {
    const line = this.connections.get(peer);
    if (line === undefined) return;
    line.usedAt = this.deps.clock.monotonic();
    line.uses.add(use);
    if (line.uses.size > STREAM_PRUNE_THRESHOLD) pruneClosed(line.uses);
  }

  unuse(peer: string, use: Use): void {
    this.connections.get(peer)?.uses.delete(use);
  }

  onLost(listener: (lost: LostPeerConnection) => void): Cancel {
    return this.losses.add(listener);
  }

  /**
   * Subscribes to the list of members that this node stays connected to. The listener is called immediately and after
   * each change.
   */
  onChosen(listener: (contacts: readonly string[]) => void): Cancel {
    listener([...this.chosen]);
    return this.choices.add(listener);
  }

  private connection(peer: string): ConnectionState {
    const known = this.connections.get(peer);
    if (known !== undefined) return known;
    const line: ConnectionState = {
      failures: 0,
      nextDialAt: 0,
      isLost: false,
      yieldUntil: 0,
      isPostponed: false,
      usedAt: this.deps.clock.monotonic(),
      uses: new Set(),
      wantedUntil: 0,
      endedAt: Number.NEGATIVE_INFINITY,
    };
    if (this.members.has(peer)) this.connections.set(peer, line);
    return line;
  }

  private onConnected(peer: string): void {
    const line = this.connection(peer);
    const now = this.deps.clock.monotonic();
    line.failures = 0;
    line.isLost = false;
    line.isPostponed = false;
    line.wasRelayed = getRouteTo(this.deps.host, peer) === 'relay';
    line.usedAt = now;
    line.nextDialAt = 0;
    if (now - line.endedAt < IDLE_CHECK_MS && !this.dials.has(peer)) line.wantedUntil = now + WANTED_MS;
  }

  private onDisconnected(peer: string): void {
    const line = this.connection(peer);
    line.uses.clear();
    // On-demand connections close when idle, which must not make a log partner count as unreachable.
    if (!this.chosen.has(peer)) return;
    line.isLost = true;
    line.nextDialAt = this.deps.clock.monotonic() + PEER_FIRST_REDIAL_DELAY_MS;
  }

  private dialDue(): NextPass {
    const now = this.deps.clock.monotonic();
    let next = this.betterRoutes.dialDue();
    const due: { member: DialableMemberNode; line: ConnectionState }[] = [];
    for (const peer of this.chosen) {
      const member = this.members.get(peer);
      if (member === undefined || member.addresses.length === 0) continue;
      if (this.dials.has(peer) || this.deps.host.isConnected(peer)) continue;
      const line = this.connection(peer);
      if (line.nextDialAt > now) next = Math.min(next, line.nextDialAt - now);
      else due.push({ member, line });
    }
    // A dial to a dead machine occupies its slot until the timeout. So dial the longest-waiting peers first, and
    // exempt the first redial, which detects a failure, from the limit.
    due.sort((a, b) => a.line.nextDialAt - b.line.nextDialAt || Number(b.member.isWell) - Number(a.member.isWell));
    const connected = due.length > 0 ? this.countConnected() : 0;
    let hasPostponed = false;
    for (const { member, line } of due) {
      const waitMs = line.isLost ? 0 : this.getWaitMs(member, line, connected);
      if (waitMs === 0) {
        if (line.isLost || this.dials.size < CONCURRENT_DIALS_MAX) void this.dial(member);
        continue;
      }
      // The lag decays, and the wait with it.
      next = Math.min(next, waitMs, PACE_CHECK_MS);
      const isPostponed = member.isWell || line.nextDialAt === 0;
      hasPostponed ||= isPostponed && !line.isPostponed;
      line.isPostponed = isPostponed;
    }
    if (hasPostponed) this.deps.onChange();
    return Number.isFinite(next) ? Math.max(10, next) : 'idle';
  }

  private getWaitMs({ isWell }: DialableMemberNode, line: ConnectionState, connected: number): number {
    const now = this.deps.clock.monotonic();
    return getDialWaitMs({
      contacts: this.chosen.size,
      engaged: connected + this.dials.size,
      isWell,
      isRegistering: this.isRegistering,
      lagMs: getLagMs(this.deps.clock),
      sinceLastDialMs: now - this.lastDialAt,
      yieldMs: line.yieldUntil - now,
    });
  }

  private yieldToArrivals(before: ReadonlyMap<string, DialableMemberNode>): void {
    const arrivals = [...this.chosen].filter((peer) => {
      const member = this.members.get(peer);
      return member !== undefined && shouldRedialNow(before.get(peer), member);
    });
    if (arrivals.length === 0 || this.countConnected() < URGENT_CONTACTS) return;
    const { clock, random } = this.deps;
    for (const peer of arrivals)
      this.connection(peer).yieldUntil = clock.monotonic() + getDialYieldMs(this.chosen.size, random.float());
  }

  private countConnected(): number {
    return [...this.chosen].filter((peer) => this.deps.host.isConnected(peer)).length;
  }

  /** Dials a member and records any failure, so that callers need not await the result. */
  private dial({ peer, addresses }: DialableMemberNode): Promise<void> {
    const { clock, host } = this.deps;
    const { signal } = this.background;
    const line = this.connection(peer);
    this.lastDialAt = clock.monotonic();
    // Start after the dial is in `dials`, so that the host's connection event is recognised as outbound.
    const dial = Promise.resolve().then(async () => {
      try {
        await runWithTimeout(withPatience(clock), DIAL_MS, signal, (limit) => host.connect(peer, addresses, limit));
        line.failures = 0;
      } catch (error) {
        if (!signal.aborted) this.failed(peer, line, error);
        throw error;
      } finally {
        this.dials.delete(peer);
        this.dialEnds.tell();
        this.wakeup.wake();
      }
    });
    this.dials.set(peer, dial);
    const ended = dial.catch(() => {});
    this.background.run('dial a peer', () => ended);
    return dial;
  }

  private failed(peer: string, line: ConnectionState, error: unknown): void {
    const { clock, random, log } = this.deps;
    // Firewalls and offline machines are common, so log at debug level. The peer shows as "not connected" and is
    // retried.
    log.debug({ peer, reason: describeError(error) }, 'failed to dial a peer');
    const wasReachable = line.isPostponed || !this.chosen.has(peer);
    line.isPostponed = false;
    line.failures += 1;
    const isContact = this.chosen.has(peer);
    const delayMs = getExponentialDelayMs(line.failures, DIAL_BACKOFF);
    line.nextDialAt =
      clock.monotonic() + (isContact ? getJitteredBackoffMs(line.failures + 1, random.float()) : delayMs);
    if (line.isLost && isContact) {
      line.isLost = false;
      this.losses.tell({ peer, isRefused: !line.wasRelayed && isConnectionRefused(error) });
    }
    // Replace the unreachable contact with another member.
    if (line.failures === FAILURES_MAX && isContact && this.members.size > this.chosen.size) this.choose();
    if (!isContact) this.startBackoff(peer, line, delayMs);
    if (wasReachable || line.failures === FAILURES_MAX) this.deps.onChange();
  }

  /** Starts a member's dial backoff, and notifies the listeners when it expires. */
  private startBackoff(peer: string, line: ConnectionState, ms: number): void {
    this.backoffTimers.get(peer)?.();
    const cancel = this.deps.clock.after(ms, () => {
      this.backoffTimers.delete(peer);
      line.nextDialAt = 0;
      this.deps.onChange();
    });
    this.backoffTimers.set(peer, cancel);
  }

  /** Closes idle on-demand connections, except those that the peer has reopened and evidently needs. */
  private closeIdle(): void {
    const { host, clock, log } = this.deps;
    const now = clock.monotonic();
    for (const [peer, line] of this.connections) {
      pruneClosed(line.uses);
      if (this.chosen.has(peer) || now < line.wantedUntil || line.uses.size > 0 || !host.isConnected(peer)) continue;
      if (now - line.usedAt < IDLE_MS || host.carriesCircuits?.(peer)) continue;
      line.endedAt = now;
      host
        .disconnect?.(peer)
        .catch((error: unknown) => log.debug({ peer, err: error }, 'failed to disconnect from a peer'));
    }
  }
}

function shouldRedialNow(before: DialableMemberNode | undefined, now: DialableMemberNode): boolean {
  return before === undefined || (now.isWell && !before.isWell) || before.addresses.join() !== now.addresses.join();
}

function pruneClosed(uses: Set<Use>): void {
  for (const use of uses) if (use.closed) uses.delete(use);
}

/** Whether an error or any of its causes is ECONNREFUSED: the machine is up but the process is not. */
function isConnectionRefused(error: unknown): boolean {
  const seen = new Set<unknown>();
  const matches = (one: unknown): boolean => {
    if (!(one instanceof Error) || seen.has(one)) return false;
    seen.add(one);
    if ((one as NodeJS.ErrnoException).code === 'ECONNREFUSED') return true;
    return matches(one.cause) || (one instanceof AggregateError && one.errors.some(matches));
  };
  return matches(error);
}
