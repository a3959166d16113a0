/**
 * A deterministic simulation of failure detectors in virtual time, with gossipsub-style forwarding, probes, packet
 * loss, and processes that crash, leave, pause or are starved of CPU.
 */
import type { PeerFailureAccusation } from '../../protocol/membership/announcement.js';
import { chooseGossipContacts, type GossipContactCandidate } from '../../protocol/membership/contacts.js';
import {
  FAILURE_DETECTOR_TICK_MS,
  FailureDetector,
  type FailureDetectorAction,
  type NodeLivenessAnnouncement,
} from '../../protocol/membership/detector.js';
import type { Liveness } from '../../protocol/membership/liveness.js';

type Gossip = { id: string; by: string } & ({ word: NodeLivenessAnnouncement } | { accusation: PeerFailureAccusation });

/** Mesh size. Gossipsub forwards a message to its mesh peers, and offers it to some other peers a second later. */
const MESH = 6;
const OFFER_MS = 1000;
const OFFERED = 6;

export interface MembershipSimOptions {
  members: number;
  seed?: number;
  delayMs?: [least: number, most: number];
  /** Fraction of packets lost. TCP retransmits them, so their messages arrive late. */
  loss?: number;
  /** Share of gossip that never arrives. */
  missed?: number;
  /** The pause before a lost connection is dialled again. */
  redialMs?: number;
}

interface LivenessChange {
  at: number;
  by: string;
  peer: string;
  to: Liveness;
}

class Node {
  readonly detector: FailureDetector;
  readonly connections = new Set<string>();
  readonly mesh = new Set<string>();
  readonly seen = new Set<string>();
  boot = 1;
  refutation = 0;
  sequence = 0;
  alive = true;
  isCut = false;
  /** Time until which the node is suspended. */
  stoppedUntil = 0;
  /** Whether the node runs for only 50 ms of every 500 ms. */
  isStarved = false;
  /** Number of gossip messages and probes received. */
  load = 0;

  constructor(
    readonly peer: string,
    random: () => number,
    now: number,
  ) {
    this.detector = new FailureDetector({ self: peer, random }, now);
  }
}

export class MembershipSimulator {
  readonly nodes = new Map<string, Node>();
  readonly told: LivenessChange[] = [];
  now = 0;
  private readonly queue: { at: number; order: number; run: () => void }[] = [];
  private order = 0;
  private random: () => number;
  private candidates: GossipContactCandidate[] = [];
  private readonly contacts = new Map<string, string[]>();

  constructor(private readonly options: MembershipSimOptions) {
    this.random = randomOf(options.seed ?? 1);
    const peers = Array.from({ length: options.members }, (_, index) => getSimulatedPeerName(index));
    for (const peer of peers) this.nodes.set(peer, new Node(peer, this.random, 0));
    this.candidates = peers.map((peer) => ({ peer, domain: peer, isWell: true }));
    for (const node of this.nodes.values()) this.choose(node);
    // Start with all members already known to each other.
    for (const node of this.nodes.values()) {
      for (const peer of peers) {
        if (peer !== node.peer) node.detector.announced({ peer, boot: 1, refutation: 0, sequence: 0 });
      }
      for (const contact of this.contacts.get(node.peer) ?? []) this.connect(node.peer, contact);
      this.ticking(node, this.random() * FAILURE_DETECTOR_TICK_MS);
    }
  }

  node(peer: string): Node {
    return this.nodes.get(peer) as Node;
  }

  run(ms: number): void {
    const end = this.now + ms;
    for (let next = this.queue[0]; next !== undefined && next.at <= end; next = this.queue[0]) {
      this.pop();
      this.now = next.at;
      next.run();
    }
    this.now = end;
  }

  /** Simulates SIGKILL: the peer's connections close and new ones are refused. */
  crash(peer: string): void {
    const node = this.node(peer);
    node.alive = false;
    for (const other of node.connections) this.lose(other, peer);
    node.connections.clear();
  }

  /** Partitions a peer: its connections stay open but carry no data. */
  cut(peer: string, isCut = true): void {
    this.node(peer).isCut = isCut;
  }

  leave(peer: string): void {
    const node = this.node(peer);
    this.announce(node, { leaves: true });
    this.after(50, () => this.crash(peer));
  }

  stop(peer: string, ms: number): void {
    this.node(peer).stoppedUntil = this.now + ms;
  }

  /** Starts a new member, or restarts one that crashed or left. */
  start(peer: string): void {
    const before = this.nodes.get(peer);
    const node = new Node(peer, this.random, this.now);
    node.boot = (before?.boot ?? 0) + 1;
    this.nodes.set(peer, node);
    if (before === undefined) this.candidates = [...this.candidates, { peer, domain: peer, isWell: true }];
    this.choose(node);
    for (const contact of this.contacts.get(peer) ?? []) this.connect(peer, contact);
    this.announce(node);
    this.ticking(node, 0);
  }

  /** Returns the time by which all live members saw the peer in the state `to`, or undefined if some have not. */
  allSaw(peer: string, to: Liveness): number | undefined {
    let last = 0;
    for (const node of this.nodes.values()) {
      if (!node.alive || node.peer === peer) continue;
      if (node.detector.get(peer)?.liveness !== to) return undefined;
      const change = this.told.findLast((one) => one.by === node.peer && one.peer === peer && one.to === to);
      last = Math.max(last, change?.at ?? 0);
    }
    return last;
  }

  private choose(node: Node): void {
    const chosen = chooseGossipContacts({ peer: node.peer, domain: node.peer }, this.candidates);
    this.contacts.set(node.peer, chosen);
    node.detector.watch(chosen);
  }

  private connect(from: string, to: string): void {
    const [a, b] = [this.node(from), this.node(to)];
    if (!a.alive || !b.alive || a.connections.has(to)) return;
    a.connections.add(to);
    b.connections.add(from);
    this.applyActions(a, a.detector.connected(to));
    this.applyActions(b, b.detector.connected(from));
  }

  /** Drops a connection and redials once, as the real libp2p adapter does. */
  private lose(by: string, peer: string): void {
    const node = this.node(by);
    node.connections.delete(peer);
    node.mesh.delete(peer);
    this.at(node, this.delay(), () => {
      node.detector.disconnected(peer);
      this.at(node, (this.options.redialMs ?? 0) + 2 * this.delay(), () => {
        if (this.node(peer).alive) this.connect(by, peer);
        else this.applyActions(node, node.detector.lost(peer, 'refused'));
      });
    });
  }

  private ticking(node: Node, firstMs: number): void {
    const tick = () => {
      if (!node.alive) return;
      this.graft(node);
      this.applyActions(node, node.detector.tick(this.now));
      this.at(node, FAILURE_DETECTOR_TICK_MS, tick);
    };
    this.at(node, firstMs, tick);
  }

  private graft(node: Node): void {
    while (node.mesh.size < Math.min(MESH, node.connections.size)) {
      const peer = [...node.connections][Math.floor(this.random() * node.connections.size)] as string;
      node.mesh.add(peer);
      this.node(peer).mesh.add(node.peer);
    }
  }

  private announce(node: Node, change: { leaves?: boolean } = {}): void {
    node.sequence += 1;
    const { peer, boot, refutation, sequence } = node;
    const word: NodeLivenessAnnouncement = { peer, boot, refutation, sequence, ...change };
    this.publish(node, { id: `${peer}.${boot}.${sequence}`, by: peer, word });
  }

  private applyActions(node: Node, effects: readonly FailureDetectorAction[]): void {
    for (const effect of effects) {
      if (effect.do === 'tell') this.told.push({ at: this.now, by: node.peer, peer: effect.peer, to: effect.to });
      else if (effect.do === 'probe') this.probe(node, effect.peer);
      else if (effect.do === 'compare') this.compare(node, effect.peer);
      else if (effect.do === 'refute' || effect.do === 'warn') {
        const above = effect.do === 'warn' ? node.refutation : effect.above;
        if (above < node.refutation) continue;
        node.refutation = above + 1;
        this.announce(node);
      } else {
        const { accusation } = effect;
        const id = `${node.peer}:${JSON.stringify(accusation)}:${this.now}`;
        this.publish(node, { id, by: node.peer, accusation });
      }
    }
  }

  private probe(node: Node, peer: string): void {
    this.send(node.peer, peer, (other) => {
      other.load += 1;
      this.send(peer, node.peer, () => this.applyActions(node, node.detector.answered(peer)));
    });
  }

  private compare(node: Node, peer: string): void {
    const ours = node.detector.accusations();
    this.send(node.peer, peer, (other) => {
      for (const one of ours) this.applyActions(other, other.detector.accused(node.peer, one));
      const theirs = other.detector.accusations();
      const claims = [...this.nodes.keys()].flatMap((known) => other.detector.get(known)?.word ?? []);
      const own: NodeLivenessAnnouncement = {
        peer,
        boot: other.boot,
        refutation: other.refutation,
        sequence: other.sequence,
      };
      this.send(peer, node.peer, () => {
        for (const word of [own, ...claims]) this.applyActions(node, node.detector.announced(word));
        for (const one of theirs) this.applyActions(node, node.detector.accused(peer, one));
      });
    });
  }

  private publish(node: Node, gossip: Gossip): void {
    node.seen.add(gossip.id);
    for (const peer of node.connections) this.send(node.peer, peer, (other) => this.receive(other, gossip));
  }

  private receive(node: Node, gossip: Gossip): void {
    if (node.seen.has(gossip.id) || this.random() < (this.options.missed ?? 0)) return;
    node.seen.add(gossip.id);
    node.load += 1;
    const { detector } = node;
    if ('word' in gossip) {
      if (!detector.isNews(gossip.word)) return;
      this.applyActions(node, detector.announced(gossip.word));
    } else {
      if (!detector.isAccusationNews(gossip.by, gossip.accusation)) return;
      this.applyActions(node, detector.accused(gossip.by, gossip.accusation));
    }
    for (const peer of node.mesh) this.send(node.peer, peer, (other) => this.receive(other, gossip));
    this.at(node, OFFER_MS, () => this.forward(node, gossip, OFFERED));
  }

  private forward(node: Node, gossip: Gossip, count: number): void {
    const others = [...node.connections];
    const first = Math.floor(this.random() * others.length);
    for (let at = 0; at < Math.min(count, others.length); at++) {
      const peer = others[(first + at) % others.length] as string;
      this.send(node.peer, peer, (other) => this.receive(other, gossip));
    }
  }

  private send(from: string, to: string, arrive: (other: Node) => void): void {
    if (this.node(from).isCut) return;
    let late = 0;
    while (this.random() < (this.options.loss ?? 0)) late = 200 + 2 * late;
    this.after(this.delay() + late, () => {
      const other = this.node(to);
      if (other.isCut) return;
      this.at(other, 0, () => arrive(other));
    });
  }

  private delay(): number {
    const [least, most] = this.options.delayMs ?? [1, 80];
    return least + this.random() * (most - least);
  }

  /** Schedules work on a node, deferring it while the node is suspended or starved. */
  private at(node: Node, ms: number, run: () => void): void {
    this.after(ms, () => {
      if (!node.alive) return;
      const free = Math.max(node.stoppedUntil, node.isStarved ? nextTurn(this.now) : 0);
      if (free > this.now) this.at(node, free - this.now, run);
      else run();
    });
  }

  private after(ms: number, run: () => void): void {
    const { queue } = this;
    let at = queue.length;
    const item = { at: this.now + ms, order: this.order++, run };
    queue.push(item);
    while (at > 0) {
      const above = (at - 1) >> 1;
      if (!isBefore(item, queue[above] as typeof item)) break;
      queue[at] = queue[above] as typeof item;
      at = above;
    }
    queue[at] = item;
  }

  private pop(): void {
    const { queue } = this;
    const last = queue.pop();
    if (last === undefined || queue.length === 0) return;
    let at = 0;
    for (;;) {
      let below = 2 * at + 1;
      if (below >= queue.length) break;
      if (below + 1 < queue.length && isBefore(queue[below + 1] as typeof last, queue[below] as typeof last))
        below += 1;
      if (!isBefore(queue[below] as typeof last, last)) break;
      queue[at] = queue[below] as typeof last;
      at = below;
    }
    queue[at] = last;
  }
}

/** Returns the next time at which a starved process runs (50 ms of every 500 ms). */
function nextTurn(now: number): number {
  return now % 500 < 50 ? now : Math.ceil(now / 500) * 500;
}

function isBefore(a: { at: number; order: number }, b: { at: number; order: number }): boolean {
  return a.at < b.at || (a.at === b.at && a.order < b.order);
}

export function getSimulatedPeerName(index: number): string {
  return `peer${Math.imul(index + 1, 0x9e3779b1) >>> 0}-${index}`;
}

/** Creates a seeded Mulberry32 random number generator. */
function randomOf(seed: number): () => number {
  let state = seed;
  return () => {
    state = (state + 0x6d2b79f5) | 0;
    let mixed = Math.imul(state ^ (state >>> 15), 1 | state);
    mixed = (mixed + Math.imul(mixed ^ (mixed >>> 7), 61 | mixed)) ^ mixed;
    return ((mixed ^ (mixed >>> 14)) >>> 0) / 2 ** 32;
  };
}
