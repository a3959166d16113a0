/**
 * This folder lets members detect each other's failures by probing and gossip, without the coordinator.
 * This file is the failure detector: SWIM (Das et al. 2002) with the Lifeguard extensions (Dadgar et al. 2017). It does
 * no I/O: events go in and effects come out, which the adapter in node/peers/ executes.
 * A member becomes suspect when it misses a probe, and dead if it does not refute that in time. An announcement with a
 * higher number makes it alive again. It has left if it announced its shutdown. A later boot supersedes all of these.
 * Each node probes one contact per second and gossips an accusation on failure. The suspect's other contacts probe it
 * too, and their confirmations shorten the timeout. A broken link thus costs two messages, and a death is known
 * everywhere within seconds, at constant load per node.
 * A lagging observer would accuse everyone, so timeouts use local time, which advances only while this process runs. A
 * node that lagged recently waits longer, and one that reaches no contact assumes that it is isolated and makes no
 * accusations. A member that refutes repeatedly is treated as slow and given more time; one that lags repeatedly
 * refutes pre-emptively. While several members are slow, the network is overloaded, and every member gets more time.
 * Indirect probes (ping-req) are omitted because refutation gives the same result, and phi-accrual because operators
 * cannot follow its decisions.
 */
import { getPatienceMs } from '../runtime/waiting/loop-lag.js';
import type { PeerFailureAccusation } from './announcement.js';
import { createEventLoopLagScore, type EventLoopLagScore, type Liveness, updateEventLoopLagScore } from './liveness.js';

/** How often `tick` is called, ms. */
export const FAILURE_DETECTOR_TICK_MS = 250;
const PROBE_EVERY_MS = 1000;
/** Probe timeout, after which the peer is accused. This also limits the supported round-trip time. */
export const LIVENESS_PROBE_TIMEOUT_MS = 1500;
/**
 * Time that a member suspected of failure has to announce that it is alive, once enough peers suspect it. With a single
 * accuser it is four times as long.
 */
const REFUTE_MS = { refused: 1500, silent: 3000 };
const ALONE_FACTOR = 4;
const ACCUSERS_ENOUGH = 3;
/** A node with at least this many contacts, none of which responds, assumes that it is itself isolated. */
const CUT_OFF_FROM = 3;
const CUT_OFF_FACTOR = 3;
/** Time that a node has after its isolation to reconnect to a contact, before it accuses that contact. */
const RECONNECT_MS = 30_000;
/** Interval after which the failure detector forgets one of the false suspicions that a member has refuted. */
const REMEMBERED_MS = 20_000;
const REMEMBERED_MAX = 9;
/**
 * Fraction by which a member's timeouts grow for each recent false suspicion of its failure. The first is exempt, as it
 * may be a single pause.
 */
const SLOW_STEP = 0.5;
/** The time that each slow member adds to every probe's timeout, apart from the first few. */
const OVERLOAD = { exempt: 2, stepMs: 1500, mostMs: 15_000 };
/** A node with more lag accuses nobody of silence, because the fault is probably its own. */
const JUDGING_LAG_MS_MAX = 4000;
/** From this many slow members on, peers are patient enough, and further warnings would only add load. */
const WARNED_ENOUGH = 5;
/** Number of consecutive late ticks that indicates a CPU-starved process rather than a single pause. */
const STARVED_FROM = 4;
const WARN_EVERY_MS = 2000;
/** Interval at which a suspect's contacts probe it. */
const DOUBT_EVERY_MS = 1000;
/** Interval of the anti-entropy exchange, which repairs missed gossip. */
const COMPARE_EVERY_MS = 60_000;
const COMPARED_FIRST = 3;

/** The fields of a member's own announcement that the detector uses. */
export interface NodeLivenessAnnouncement {
  peer: string;
  boot: number;
  refutation: number;
  sequence: number;
  leaves?: boolean | undefined;
}

export type FailureDetectorAction =
  | { do: 'probe'; peer: string }
  | { do: 'accuse'; accusation: PeerFailureAccusation }
  /** Exchange announcements and accusations with this member, in case gossip missed some. */
  | { do: 'compare'; peer: string }
  /** Refute a suspicion: announce that this node is alive, with a SWIM incarnation number greater than `above`. */
  | { do: 'refute'; above: number }
  /** Announce that this lagging node is alive before any peer suspects it, so that peers give it longer timeouts. */
  | { do: 'warn' }
  | { do: 'tell'; peer: string; from: Liveness | undefined; to: Liveness; reason: string };

interface Suspicion {
  accusers: Set<string>;
  cause: PeerFailureAccusation['cause'];
  /** Whether another member has already declared the suspect dead. */
  isSure: boolean;
  /** When the member was first suspected of failure, on the failure detector's clock. */
  since: number;
}

interface Member {
  word: NodeLivenessAnnouncement;
  liveness: Liveness;
  reason: string;
  suspicion: Suspicion | undefined;
  /** Time, on the detector's clock, until which the member counts as slow and gets longer timeouts. */
  slowUntil: number;
}

interface Contact {
  /** When the peer was last probed, on the failure detector's clock, which advances only while this process runs. */
  probedAt: number;
  /** When the pending probe was sent. Undefined if there is none. */
  askedAt: number | undefined;
  answeredAt: number;
}

export interface FailureDetectorOptions {
  self: string;
  /** Returns a uniform random number in [0, 1). */
  random: () => number;
}

export class FailureDetector {
  private readonly members = new Map<string, Member>();
  private readonly suspects = new Set<string>();
  /** Members that are dead or have left, and so do not count as possible accusers. */
  private readonly gone = new Set<string>();
  /** Probe state of all connected members, whether or not they are contacts. */
  private readonly connections = new Map<string, Contact>();
  private contacts: ReadonlySet<string> = new Set();
  /** Contacts already probed in this round. */
  private readonly visited = new Set<string>();
  /** Contacts that were lost while this node was isolated, with the time left to reconnect. */
  private readonly unaccused = new Map<string, number>();
  private observer: EventLoopLagScore;
  private localMs = 0;
  private probedAt = 0;
  private answeredAt = 0;
  private comparedAt = 0;
  private compared = 0;
  private lateTicks = 0;
  private lagMs = 0;
  private warned = { at: Number.NEGATIVE_INFINITY, slowUntil: 0 };

  constructor(
    private readonly options: FailureDetectorOptions,
    nowMs: number,
  ) {
    this.observer = createEventLoopLagScore(nowMs);
  }

  /** Whether an announcement is newer than the known one. The gossip validator relays only those that are. */
  isNews({ peer, boot, sequence }: NodeLivenessAnnouncement): boolean {
    const known = this.members.get(peer)?.word;
    return known === undefined || boot > known.boot || (boot === known.boot && sequence > known.sequence);
  }

  announced(word: NodeLivenessAnnouncement): FailureDetectorAction[] {
    if (word.peer === this.options.self || !this.isNews(word)) return [];
    const before = this.members.get(word.peer);
    const isRefuted = before === undefined || word.boot > before.word.boot || word.refutation > before.word.refutation;
    const member: Member = before ?? { word, liveness: 'alive', reason: '', suspicion: undefined, slowUntil: 0 };
    this.updateClaim(member, word);
    this.members.set(word.peer, member);
    if (word.leaves) return this.setLiveness(member, 'left', 'it announced its shutdown', before === undefined);
    if (!isRefuted && before.liveness !== 'left') return [];
    return this.setLiveness(member, 'alive', 'it announced that it is alive', before === undefined);
  }

  /** Whether an accusation adds new information. Those that do not are not relayed. */
  isAccusationNews(by: string, accusation: PeerFailureAccusation): boolean {
    const { peer, boot, refutation, isDead } = accusation;
    if (peer === this.options.self) return true;
    const member = this.members.get(peer);
    // Ignore accusations against unknown or departed members. The anti-entropy exchange supplies missing announcements.
    if (member === undefined || member.liveness === 'left' || member.liveness === 'dead') return false;
    const { word, suspicion } = member;
    if (boot !== word.boot || refutation < word.refutation) return false;
    if (suspicion === undefined || refutation > word.refutation) return true;
    if (suspicion.isSure) return false;
    return isDead || (suspicion.accusers.size < this.enough() && !suspicion.accusers.has(by));
  }

  accused(by: string, accusation: PeerFailureAccusation): FailureDetectorAction[] {
    const { peer, refutation, cause, isDead } = accusation;
    if (peer === this.options.self) return [{ do: 'refute', above: refutation }];
    if (!this.isAccusationNews(by, accusation)) return [];
    const member = this.members.get(peer) as Member;
    // The accusation has a higher incarnation number than this node knows, so the member has refuted the earlier
    // suspicion. Start a new one.
    if (refutation > member.word.refutation) {
      this.updateClaim(member, { ...member.word, refutation });
      member.suspicion = undefined;
    }
    return this.suspect(member, by, cause, isDead);
  }

  /** Sets the contacts to probe; see contacts.ts. */
  watch(contacts: readonly string[]): void {
    this.contacts = new Set(contacts);
  }

  connected(peer: string): FailureDetectorAction[] {
    this.visited.delete(peer);
    this.unaccused.delete(peer);
    this.connections.set(peer, { probedAt: this.localMs, askedAt: undefined, answeredAt: this.localMs });
    this.answeredAt = this.localMs;
    const liveness = this.members.get(peer)?.liveness;
    // Sync with the first few peers to learn the membership, and with suspect or dead peers so that they can refute.
    const isWorthIt = liveness === 'dead' || liveness === 'suspect' || this.compared < COMPARED_FIRST;
    return isWorthIt ? this.compare(peer) : [];
  }

  /** Records that the connection to a peer has closed. */
  disconnected(peer: string): void {
    this.connections.delete(peer);
    // An isolated node misses gossip and suspects nobody, so it must learn the membership again when it reconnects.
    if (this.connections.size === 0) this.compared = 0;
  }

  /** Accuses a contact whose connection closed and could not be re-established. */
  lost(peer: string, cause: PeerFailureAccusation['cause']): FailureDetectorAction[] {
    const member = this.members.get(peer);
    if (member === undefined || !this.contacts.has(peer) || this.connections.has(peer)) return [];
    if (cause === 'silent' && !this.canJudgeSilence) this.unaccused.set(peer, RECONNECT_MS);
    return this.accuse(member, cause);
  }

  answered(peer: string): FailureDetectorAction[] {
    const contact = this.connections.get(peer);
    if (contact === undefined) return [];
    contact.askedAt = undefined;
    contact.answeredAt = this.localMs;
    this.answeredAt = this.localMs;
    const member = this.members.get(peer);
    // Gossip missed this peer's liveness announcement. Fetch it, since a peer cannot be reported as failed without one.
    if (member === undefined || this.gone.has(peer)) return this.compare(peer);
    // If only this node suspects the peer of failure, the peer's response to the probe clears the suspicion.
    const accusers = member.suspicion?.accusers;
    if (accusers?.size !== 1 || !accusers.has(this.options.self)) return [];
    return this.setLiveness(member, 'alive', 'it responded to a probe');
  }

  forget(peer: string): void {
    this.members.delete(peer);
    this.suspects.delete(peer);
    this.gone.delete(peer);
    this.connections.delete(peer);
  }

  /**
   * Advances the timers and returns the due effects. Call it every `FAILURE_DETECTOR_TICK_MS` with the monotonic time
   * and this process's recent lag.
   */
  tick(nowMs: number, lagMs = 0): FailureDetectorAction[] {
    this.lagMs = lagMs;
    const elapsedMs = nowMs - this.observer.tickAt;
    this.observer = updateEventLoopLagScore(this.observer, nowMs, FAILURE_DETECTOR_TICK_MS);
    this.localMs += Math.min(elapsedMs, 1.5 * FAILURE_DETECTOR_TICK_MS);
    const effects = this.warn(nowMs);
    if (this.localMs - this.probedAt >= PROBE_EVERY_MS) {
      this.probedAt = this.localMs;
      const next = this.nextInRound();
      if (next !== undefined) effects.push(...this.probe(next));
    }
    if (this.localMs - this.comparedAt >= COMPARE_EVERY_MS) {
      const peer = this.nextInRound();
      if (peer !== undefined) effects.push(...this.probe(peer), ...this.compare(peer));
    }
    for (const [peer, contact] of this.connections) {
      if (contact.askedAt === undefined) continue;
      const member = this.members.get(peer);
      const timeoutMs = LIVENESS_PROBE_TIMEOUT_MS * (this.timeoutFactor + this.slowness(member));
      const overdueMs = this.localMs - contact.askedAt - timeoutMs;
      if (overdueMs < 0 || overdueMs < this.getOverloadMs()) continue;
      contact.askedAt = undefined;
      if (member !== undefined) effects.push(...this.accuse(member, 'silent'));
    }
    if (this.canJudgeSilence) effects.push(...this.accuseStillLost());
    for (const peer of this.suspects) effects.push(...this.checkSuspect(this.members.get(peer) as Member));
    return effects;
  }

  get(peer: string): { liveness: Liveness; reason: string; word: NodeLivenessAnnouncement } | undefined {
    return this.members.get(peer);
  }

  /** Returns accusations for all suspect and dead members, to send to another peer. */
  accusations(): PeerFailureAccusation[] {
    return [...this.suspects, ...this.gone]
      .flatMap((peer) => this.members.get(peer) ?? [])
      .filter(({ liveness }) => liveness === 'dead' || liveness === 'suspect')
      .map((member) => accusationOf(member, member.suspicion?.cause ?? 'silent', member.liveness === 'dead'));
  }

  /** This process's local health: how punctually its timers fire. */
  get health(): EventLoopLagScore {
    return this.observer;
  }

  private get timeoutFactor(): number {
    return 1 + this.observer.score / 2;
  }

  /** Returns the time added to timeouts because this node or several others are slow. */
  private getOverloadMs(): number {
    const othersMs = OVERLOAD.stepMs * Math.max(0, this.countSlowMembers() - OVERLOAD.exempt);
    return Math.max(getPatienceMs(this.lagMs), Math.min(OVERLOAD.mostMs, othersMs));
  }

  private countSlowMembers(): number {
    let count = 0;
    for (const { slowUntil } of this.members.values()) if (slowUntil > this.localMs) count += 1;
    return count;
  }

  private get canJudgeSilence(): boolean {
    return !this.isCutOff && this.lagMs < JUDGING_LAG_MS_MAX;
  }

  /** Whether no contact has responded recently, which suggests that this node is the isolated one. */
  private get isCutOff(): boolean {
    return (
      this.contacts.size >= CUT_OFF_FROM &&
      this.localMs - this.answeredAt >= LIVENESS_PROBE_TIMEOUT_MS * this.timeoutFactor
    );
  }

  private updateClaim(member: Member, word: NodeLivenessAnnouncement): void {
    if (word.boot !== member.word.boot) member.slowUntil = 0;
    else if (word.refutation > member.word.refutation) member.slowUntil = addRefutation(member.slowUntil, this.localMs);
    member.word = word;
  }

  /**
   * Announces that this node is alive when it keeps lagging, before peers suspect it. Uses real time, since peers'
   * timers keep running during a local pause.
   */
  private warn(nowMs: number): FailureDetectorAction[] {
    this.lateTicks = this.observer.lateAt === nowMs ? this.lateTicks + 1 : 0;
    const { at, slowUntil } = this.warned;
    if (this.lateTicks < STARVED_FROM || nowMs - at < WARN_EVERY_MS) return [];
    if (recentRefutations(slowUntil, nowMs) === REMEMBERED_MAX || this.countSlowMembers() >= WARNED_ENOUGH) return [];
    this.warned = { at: nowMs, slowUntil: addRefutation(slowUntil, nowMs) };
    return [{ do: 'warn' }];
  }

  /** Returns the fraction by which a slow member's timeouts are extended. Fewer accusations also reduce its load. */
  private slowness(member: Member | undefined): number {
    return SLOW_STEP * Math.max(0, recentRefutations(member?.slowUntil ?? 0, this.localMs) - 1);
  }

  private compare(peer: string): FailureDetectorAction[] {
    this.comparedAt = this.localMs;
    this.compared += 1;
    return [{ do: 'compare', peer }];
  }

  /** The members that saw such a contact die may have restarted since, and it would then count as alive for ever. */
  private accuseStillLost(): FailureDetectorAction[] {
    const effects: FailureDetectorAction[] = [];
    for (const [peer, leftMs] of this.unaccused) {
      if (leftMs > 0) this.unaccused.set(peer, leftMs - FAILURE_DETECTOR_TICK_MS);
      else {
        this.unaccused.delete(peer);
        effects.push(...this.lost(peer, 'silent'));
      }
    }
    return effects;
  }

  private accuse(member: Member, cause: PeerFailureAccusation['cause']): FailureDetectorAction[] {
    if (member.liveness === 'left' || member.liveness === 'dead') return [];
    if (cause === 'silent' && !this.canJudgeSilence) return [];
    const { self } = this.options;
    const accusers = member.suspicion?.accusers;
    const isNews = accusers === undefined || (!accusers.has(self) && accusers.size < this.enough());
    const effects = this.suspect(member, self, cause, false);
    if (isNews) effects.push({ do: 'accuse', accusation: accusationOf(member, cause, false) });
    return effects;
  }

  private suspect(
    member: Member,
    by: string,
    cause: PeerFailureAccusation['cause'],
    isSure: boolean,
  ): FailureDetectorAction[] {
    const suspicion = member.suspicion ?? { accusers: new Set(), cause, isSure: false, since: this.localMs };
    member.suspicion = suspicion;
    if (suspicion.accusers.size < this.enough()) suspicion.accusers.add(by);
    if (cause === 'refused') suspicion.cause = cause;
    suspicion.isSure ||= isSure;
    this.suspects.add(member.word.peer);
    const reason = cause === 'refused' ? 'its connections closed and it refuses new ones' : 'it is not responding';
    return this.setLiveness(member, 'suspect', reason);
  }

  /** Probes a suspect, and declares it dead when its timeout expires unless it has responded to this node. */
  private checkSuspect(member: Member): FailureDetectorAction[] {
    const suspicion = member.suspicion as Suspicion;
    const { peer } = member.word;
    const contact = this.connections.get(peer);
    const effects: FailureDetectorAction[] = [];
    if (contact !== undefined && contact.askedAt === undefined && this.localMs - contact.probedAt >= DOUBT_EVERY_MS) {
      effects.push(...this.probe(peer));
    }
    const overdueMs = this.localMs - suspicion.since - this.suspicionTimeoutMs(member, suspicion);
    if (overdueMs < 0 || (suspicion.cause === 'silent' && overdueMs < this.getOverloadMs())) return effects;
    if (contact !== undefined && contact.answeredAt > suspicion.since) {
      // The suspect responds but has not announced that it is alive, so it does not know that it is suspected. Notify
      // it directly.
      suspicion.since = this.localMs;
      return [...effects, ...this.compare(peer)];
    }
    effects.push(...this.setLiveness(member, 'dead', `${member.reason}, and it did not refute the suspicion in time`));
    if (suspicion.accusers.has(this.options.self) && !suspicion.isSure) {
      effects.push({ do: 'accuse', accusation: accusationOf(member, suspicion.cause, true) });
    }
    return effects;
  }

  private suspicionTimeoutMs(member: Member, { accusers, cause, isSure }: Suspicion): number {
    const enough = this.enough();
    const agreed = isSure || enough === 1 ? 1 : Math.log(accusers.size) / Math.log(enough);
    // Gossip needs about one more hop for each tenfold increase in members.
    const reach = 1 + Math.max(0, Math.log10((this.members.size + 1) / CONTACTS_NEAR));
    const least = REFUTE_MS[cause] * reach;
    // Give a slow member extra time only if its probe timed out, since slowness does not cause a refused connection.
    const slow = cause === 'silent' ? this.slowness(member) : 0;
    const patience = least * (slow + ALONE_FACTOR - (ALONE_FACTOR - 1) * Math.min(1, agreed)) * this.timeoutFactor;
    const isOwnFault = cause === 'silent' && this.isCutOff;
    return isOwnFault ? CUT_OFF_FACTOR * patience : patience;
  }

  /**
   * Returns how many members must suspect a peer for the shortest timeout to apply, capped by the number of live
   * members.
   */
  private enough(): number {
    return Math.max(1, Math.min(ACCUSERS_ENOUGH, this.members.size - this.gone.size));
  }

  private setLiveness(member: Member, to: Liveness, reason: string, isNew = false): FailureDetectorAction[] {
    const from = isNew ? undefined : member.liveness;
    if (to !== 'suspect') {
      member.suspicion = undefined;
      this.suspects.delete(member.word.peer);
    }
    if (to === 'dead' || to === 'left') this.gone.add(member.word.peer);
    else this.gone.delete(member.word.peer);
    if (from === to) return [];
    member.liveness = to;
    member.reason = reason;
    return [{ do: 'tell', peer: member.word.peer, from, to, reason }];
  }

  private probe(peer: string): FailureDetectorAction[] {
    const contact = this.connections.get(peer);
    if (contact === undefined || contact.askedAt !== undefined) return [];
    contact.askedAt = this.localMs;
    contact.probedAt = this.localMs;
    return [{ do: 'probe', peer }];
  }

  /**
   * Picks the next contact to probe, in randomised round-robin order. New connections join the current round, so that a
   * newly started node is probed soon.
   */
  private nextInRound(): string | undefined {
    // A turn spent on a pending probe would bring no response, and this node would seem cut off.
    const connected = [...this.contacts].filter((peer) => {
      const contact = this.connections.get(peer);
      return contact !== undefined && contact.askedAt === undefined;
    });
    if (connected.every((peer) => this.visited.has(peer))) this.visited.clear();
    const waiting = connected.filter((peer) => !this.visited.has(peer));
    const peer = waiting[Math.floor(this.options.random() * waiting.length)];
    if (peer !== undefined) this.visited.add(peer);
    return peer;
  }
}

/** Network size up to which gossip reaches every member in one hop. */
const CONTACTS_NEAR = 50;

function recentRefutations(slowUntil: number, now: number): number {
  return Math.ceil(Math.max(0, slowUntil - now) / REMEMBERED_MS);
}

function addRefutation(slowUntil: number, now: number): number {
  return Math.min(Math.max(slowUntil, now) + REMEMBERED_MS, now + REMEMBERED_MAX * REMEMBERED_MS);
}

function accusationOf({ word }: Member, cause: PeerFailureAccusation['cause'], isDead: boolean): PeerFailureAccusation {
  return { peer: word.peer, boot: word.boot, refutation: word.refutation, cause, isDead };
}
