/**
 * Who of the members is there, found out by the members themselves: SWIM (Das et al. 2002) with what Lifeguard (Dadgar et al.
 * 2017) adds. Pure: what happened goes in, what is to be done comes out; the door (node/peers/detection.ts) has the network,
 * and tests have a thousand of these in one process.
 *
 *     alive ──does not answer a contact──▶ suspect ──nobody refutes it in time──▶ dead
 *       ▲◀───────────── an announcement with a higher number refutes both ──────────┘
 *     left: it said itself that it ends. A later start supersedes everything.
 *
 * Each node probes one contact a second. One that does not answer is accused by gossip; contacts of the accused that hear it
 * look for themselves and confirm, which shortens the wait; the accused refutes. So a broken line between two costs two
 * messages, and a dead node is known everywhere after seconds, with a load for each that does not grow with the network.
 *
 * An observer that is late itself would accuse everybody. So waits are counted in *own time*, which only goes on while this
 * process does: what was stopped for an hour has waited for a tick. Who was late lately waits longer, and who reaches nobody
 * takes himself for cut off and accuses nobody. A member that refutes again and again is slow rather than dead, and is waited
 * for longer; one that finds itself late again and again refutes before anybody accuses it.
 *
 * Rejected: asking others to probe for one (ping-req): accusation and refutation find out the same. Phi-accrual: its verdicts
 * cannot be explained to an operator.
 */
import type { Accusation } from './announcement.js';
import { type Liveness, newObserver, type ObserverHealth, observerTick } from './liveness.js';

/** How often `tick` is called, ms. */
export const DETECTOR_TICK_MS = 250;
const PROBE_EVERY_MS = 1000;
/** A probe without an answer for so long is an accusation. Also a bound for round trips. */
export const PROBE_MS = 1500;
/** With enough accusers, the accused has this long to refute. With one alone, four times that. */
const REFUTE_MS = { refused: 1500, silent: 3000 };
const ALONE_FACTOR = 4;
const ACCUSERS_ENOUGH = 3;
/** Of so many contacts at least one must answer, or it is this node that is cut off. */
const CUT_OFF_FROM = 3;
const CUT_OFF_FACTOR = 3;
/** Refutations are forgotten one after the other, each after this long. */
const REMEMBERED_MS = 20_000;
const REMEMBERED_MAX = 9;
/** Each refutation but the first, which may be that of a single pause, adds this share to the waits for a member. */
const SLOW_STEP = 0.5;
/** So many late ticks in a row are a starved process, and no single pause. */
const STARVED_FROM = 4;
const WARN_EVERY_MS = 2000;
/** What is accused is probed so often by its contacts. */
const DOUBT_EVERY_MS = 1000;
/** What gossip missed is found so soon. */
const COMPARE_EVERY_MS = 60_000;
const COMPARED_FIRST = 3;

/** What is known of a member from itself. */
export interface Word {
  peer: string;
  boot: number;
  refutation: number;
  sequence: number;
  leaves?: boolean | undefined;
  /**
   * Ms until the next word at the latest: of a version that does not know accusations. Whatever it says refutes them, and it is
   * waited for.
   */
  silenceMs?: number | undefined;
}

export type Effect =
  | { do: 'probe'; peer: string }
  | { do: 'accuse'; accusation: Accusation }
  /** Tell this member what is held against it, and learn what it knows: gossip may have missed either. */
  | { do: 'compare'; peer: string }
  /** Announce this node with a refutation above that number. */
  | { do: 'refute'; above: number }
  /** Announce this node with a higher refutation, though nobody accuses it: it is slow. */
  | { do: 'warn' }
  | { do: 'tell'; peer: string; from: Liveness | undefined; to: Liveness; reason: string };

interface Suspicion {
  accusers: Set<string>;
  cause: Accusation['cause'];
  /** Somebody has waited in vain already. */
  isSure: boolean;
  /** Own time. */
  since: number;
}

interface Member {
  word: Word;
  liveness: Liveness;
  reason: string;
  suspicion: Suspicion | undefined;
  /** The own time at which its last refutation is forgotten. */
  slowUntil: number;
}

interface Contact {
  /** Own times. */
  probedAt: number;
  /** Undefined: no answer is awaited. */
  askedAt: number | undefined;
  answeredAt: number;
}

export interface DetectorOptions {
  self: string;
  /** Uniform in [0, 1). */
  random: () => number;
}

export class Detector {
  private readonly members = new Map<string, Member>();
  private readonly suspects = new Set<string>();
  /** Members that are dead or have left: they accuse nobody. */
  private readonly gone = new Set<string>();
  /** Connected members: contacts, and others for as long as they are connected. */
  private readonly connections = new Map<string, Contact>();
  private contacts: ReadonlySet<string> = new Set();
  /** Contacts that have had their turn in this round. */
  private readonly visited = new Set<string>();
  private observer: ObserverHealth;
  private own = 0;
  private probedAt = 0;
  private answeredAt = 0;
  private comparedAt = 0;
  private compared = 0;
  private lateTicks = 0;
  private warned = { at: Number.NEGATIVE_INFINITY, slowUntil: 0 };

  constructor(
    private readonly options: DetectorOptions,
    nowMs: number,
  ) {
    this.observer = newObserver(nowMs);
  }

  /** Whether it says more than what is known. For the gossip's validator, too: what is no news is not handed on. */
  isNews({ peer, boot, sequence }: Word): boolean {
    const known = this.members.get(peer)?.word;
    return known === undefined || boot > known.boot || (boot === known.boot && sequence > known.sequence);
  }

  announced(word: Word): Effect[] {
    if (word.peer === this.options.self || !this.isNews(word)) return [];
    const before = this.members.get(word.peer);
    const isRefuted =
      before === undefined ||
      word.boot > before.word.boot ||
      word.refutation > before.word.refutation ||
      word.silenceMs !== undefined;
    const member: Member = before ?? { word, liveness: 'alive', reason: '', suspicion: undefined, slowUntil: 0 };
    this.heard(member, word);
    this.members.set(word.peer, member);
    if (word.leaves) return this.become(member, 'left', 'it said that it stops', before === undefined);
    if (!isRefuted && before.liveness !== 'left') return [];
    return this.become(member, 'alive', 'it says so itself', before === undefined);
  }

  /** Whether an accusation changes anything here; what does not is not handed on. */
  isAccusationNews(by: string, accusation: Accusation): boolean {
    const { peer, boot, refutation, isDead } = accusation;
    if (peer === this.options.self) return true;
    const member = this.members.get(peer);
    // Without a word of the accused there is nothing that it could refute; it is told when members compare what they know.
    if (member === undefined || member.liveness === 'left' || member.liveness === 'dead') return false;
    const { word, suspicion } = member;
    if (boot !== word.boot || refutation < word.refutation) return false;
    if (suspicion === undefined || refutation > word.refutation) return true;
    if (suspicion.isSure) return false;
    return isDead || (suspicion.accusers.size < this.enough() && !suspicion.accusers.has(by));
  }

  accused(by: string, accusation: Accusation): Effect[] {
    const { peer, refutation, cause, isDead } = accusation;
    if (peer === this.options.self) return [{ do: 'refute', above: refutation }];
    if (!this.isAccusationNews(by, accusation)) return [];
    const member = this.members.get(peer) as Member;
    // This node has missed a refutation; what is accused is the state after it.
    if (refutation > member.word.refutation) {
      this.heard(member, { ...member.word, refutation });
      member.suspicion = undefined;
    }
    return this.suspect(member, by, cause, isDead);
  }

  /** Whom to keep an eye on (contacts.ts). */
  watch(contacts: readonly string[]): void {
    this.contacts = new Set(contacts);
  }

  connected(peer: string): Effect[] {
    this.visited.delete(peer);
    this.connections.set(peer, { probedAt: this.own, askedAt: undefined, answeredAt: this.own });
    this.answeredAt = this.own;
    const liveness = this.members.get(peer)?.liveness;
    // Of the first ones a newcomer learns who is there. And after a cut one may be dead to the other: it is told, and refutes.
    const isWorthIt = liveness === 'dead' || liveness === 'suspect' || this.compared < COMPARED_FIRST;
    return isWorthIt ? this.compare(peer) : [];
  }

  /** The connection ended. */
  disconnected(peer: string): void {
    this.connections.delete(peer);
  }

  /** A contact's connection ended, and it could not be made again. */
  lost(peer: string, cause: Accusation['cause']): Effect[] {
    const member = this.members.get(peer);
    if (member === undefined || !this.contacts.has(peer) || this.connections.has(peer)) return [];
    return this.accuse(member, cause);
  }

  answered(peer: string): Effect[] {
    const contact = this.connections.get(peer);
    if (contact === undefined) return [];
    contact.askedAt = undefined;
    contact.answeredAt = this.own;
    this.answeredAt = this.own;
    const member = this.members.get(peer);
    // Gossip has missed its announcement, and without one it could never be accused.
    if (member === undefined || this.gone.has(peer)) return this.compare(peer);
    // Nobody else says so, and this node sees that it was wrong.
    const accusers = member.suspicion?.accusers;
    if (accusers?.size !== 1 || !accusers.has(this.options.self)) return [];
    return this.become(member, 'alive', 'it answers');
  }

  forget(peer: string): void {
    this.members.delete(peer);
    this.suspects.delete(peer);
    this.gone.delete(peer);
    this.connections.delete(peer);
  }

  /** Call it every `DETECTOR_TICK_MS` with the monotonic clock's time. */
  tick(nowMs: number): Effect[] {
    const elapsedMs = nowMs - this.observer.tickAt;
    this.observer = observerTick(this.observer, nowMs, DETECTOR_TICK_MS);
    this.own += Math.min(elapsedMs, 1.5 * DETECTOR_TICK_MS);
    const effects = this.warn(nowMs);
    if (this.own - this.probedAt >= PROBE_EVERY_MS) {
      this.probedAt = this.own;
      const next = this.nextInRound();
      if (next !== undefined) effects.push(...this.probe(next));
    }
    if (this.own - this.comparedAt >= COMPARE_EVERY_MS) {
      const peer = this.nextInRound();
      if (peer !== undefined) effects.push(...this.probe(peer), ...this.compare(peer));
    }
    for (const [peer, contact] of this.connections) {
      if (contact.askedAt === undefined) continue;
      const member = this.members.get(peer);
      if (this.own - contact.askedAt < PROBE_MS * (this.widening + this.slowness(member))) continue;
      contact.askedAt = undefined;
      if (member !== undefined) effects.push(...this.accuse(member, 'silent'));
    }
    for (const peer of this.suspects) effects.push(...this.doubt(this.members.get(peer) as Member));
    return effects;
  }

  get(peer: string): { liveness: Liveness; reason: string; word: Word } | undefined {
    return this.members.get(peer);
  }

  /** What one would have to tell a newcomer: who is accused, or dead. */
  accusations(): Accusation[] {
    return [...this.suspects, ...this.gone]
      .flatMap((peer) => this.members.get(peer) ?? [])
      .filter(({ liveness }) => liveness === 'dead' || liveness === 'suspect')
      .map((member) => accusationOf(member, member.suspicion?.cause ?? 'silent', member.liveness === 'dead'));
  }

  /** How well this process keeps its own time. */
  get health(): ObserverHealth {
    return this.observer;
  }

  private get widening(): number {
    return 1 + this.observer.score / 2;
  }

  /** Not one of several answered while this one did not: then it is hardly them. */
  private get isCutOff(): boolean {
    return this.contacts.size >= CUT_OFF_FROM && this.own - this.answeredAt >= PROBE_MS * this.widening;
  }

  private heard(member: Member, word: Word): void {
    if (word.boot !== member.word.boot) member.slowUntil = 0;
    else if (word.refutation > member.word.refutation) member.slowUntil = withOneMore(member.slowUntil, this.own);
    member.word = word;
  }

  /** It goes by the clock, because the others' own time does not stand still while this process does. */
  private warn(nowMs: number): Effect[] {
    this.lateTicks = this.observer.lateAt === nowMs ? this.lateTicks + 1 : 0;
    const { at, slowUntil } = this.warned;
    if (this.lateTicks < STARVED_FROM || nowMs - at < WARN_EVERY_MS) return [];
    if (remembered(slowUntil, nowMs) === REMEMBERED_MAX) return [];
    this.warned = { at: nowMs, slowUntil: withOneMore(slowUntil, nowMs) };
    return [{ do: 'warn' }];
  }

  /** What is added to the waits for a member, as a share of them. Fewer accusations also leave it more of its time. */
  private slowness(member: Member | undefined): number {
    return SLOW_STEP * Math.max(0, remembered(member?.slowUntil ?? 0, this.own) - 1);
  }

  private compare(peer: string): Effect[] {
    this.comparedAt = this.own;
    this.compared += 1;
    return [{ do: 'compare', peer }];
  }

  private accuse(member: Member, cause: Accusation['cause']): Effect[] {
    if (member.liveness === 'left' || member.liveness === 'dead') return [];
    if (cause === 'silent' && this.isCutOff) return [];
    const { self } = this.options;
    const accusers = member.suspicion?.accusers;
    const isNews = accusers === undefined || (!accusers.has(self) && accusers.size < this.enough());
    const effects = this.suspect(member, self, cause, false);
    if (isNews) effects.push({ do: 'accuse', accusation: accusationOf(member, cause, false) });
    return effects;
  }

  private suspect(member: Member, by: string, cause: Accusation['cause'], isSure: boolean): Effect[] {
    const suspicion = member.suspicion ?? { accusers: new Set(), cause, isSure: false, since: this.own };
    member.suspicion = suspicion;
    if (suspicion.accusers.size < this.enough()) suspicion.accusers.add(by);
    if (cause === 'refused') suspicion.cause = cause;
    suspicion.isSure ||= isSure;
    this.suspects.add(member.word.peer);
    const reason = cause === 'refused' ? 'its connections ended and it takes no new ones' : 'it does not answer';
    return this.become(member, 'suspect', reason);
  }

  /** A suspect's time runs out, unless this node sees for itself that it is there. */
  private doubt(member: Member): Effect[] {
    const suspicion = member.suspicion as Suspicion;
    const { peer } = member.word;
    const contact = this.connections.get(peer);
    const effects: Effect[] = [];
    if (contact !== undefined && contact.askedAt === undefined && this.own - contact.probedAt >= DOUBT_EVERY_MS) {
      effects.push(...this.probe(peer));
    }
    if (this.own - suspicion.since < this.patienceMs(member, suspicion)) return effects;
    if (contact !== undefined && contact.answeredAt > suspicion.since) {
      // It is there, and does not refute: it has not heard of it.
      suspicion.since = this.own;
      return [...effects, ...this.compare(peer)];
    }
    effects.push(...this.become(member, 'dead', `${member.reason}, and nobody contradicted`));
    if (suspicion.accusers.has(this.options.self) && !suspicion.isSure) {
      effects.push({ do: 'accuse', accusation: accusationOf(member, suspicion.cause, true) });
    }
    return effects;
  }

  private patienceMs(member: Member, { accusers, cause, isSure }: Suspicion): number {
    const enough = this.enough();
    const agreed = isSure || enough === 1 ? 1 : Math.log(accusers.size) / Math.log(enough);
    // News takes a step more for every some ten times as many members.
    const reach = 1 + Math.max(0, Math.log10((this.members.size + 1) / CONTACTS_NEAR));
    const least = REFUTE_MS[cause] * reach;
    // Slowness does not explain a port that is closed.
    const slow = cause === 'silent' ? this.slowness(member) : 0;
    const patience = least * (slow + ALONE_FACTOR - (ALONE_FACTOR - 1) * Math.min(1, agreed)) * this.widening;
    const isOwnFault = cause === 'silent' && this.isCutOff;
    return Math.max(isOwnFault ? CUT_OFF_FACTOR * patience : patience, member.word.silenceMs ?? 0);
  }

  /** How many accusers there can be, and need to be. */
  private enough(): number {
    return Math.max(1, Math.min(ACCUSERS_ENOUGH, this.members.size - this.gone.size));
  }

  private become(member: Member, to: Liveness, reason: string, isNew = false): Effect[] {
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

  private probe(peer: string): Effect[] {
    const contact = this.connections.get(peer);
    if (contact === undefined || contact.askedAt !== undefined) return [];
    contact.askedAt = this.own;
    contact.probedAt = this.own;
    return [{ do: 'probe', peer }];
  }

  /**
   * All contacts in a random order, then all in another one: nobody is left out for long. One that connects takes part in the
   * round under way, or nobody would look at a node in the first seconds after its start.
   */
  private nextInRound(): string | undefined {
    const connected = [...this.contacts].filter((peer) => this.connections.has(peer));
    if (connected.every((peer) => this.visited.has(peer))) this.visited.clear();
    const waiting = connected.filter((peer) => !this.visited.has(peer));
    const peer = waiting[Math.floor(this.options.random() * waiting.length)];
    if (peer !== undefined) this.visited.add(peer);
    return peer;
  }
}

/** Members that hear each other's news at once. */
const CONTACTS_NEAR = 50;

function remembered(slowUntil: number, now: number): number {
  return Math.ceil(Math.max(0, slowUntil - now) / REMEMBERED_MS);
}

function withOneMore(slowUntil: number, now: number): number {
  return Math.min(Math.max(slowUntil, now) + REMEMBERED_MS, now + REMEMBERED_MAX * REMEMBERED_MS);
}

function accusationOf({ word }: Member, cause: Accusation['cause'], isDead: boolean): Accusation {
  return { peer: word.peer, boot: word.boot, refutation: word.refutation, cause, isDead };
}
