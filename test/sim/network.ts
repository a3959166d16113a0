/**
 * The simulated network and its `Host` implementation. Every message is delayed, and links can be cut in one or both
 * directions. Data sent over a cut link is buffered, as in TCP, until each end times out independently. Gossip can be
 * lost, delayed and reordered. Machines can be behind NAT, and hosts can relay. WebSockets are not simulated.
 */

import type { Clock } from '../../protocol/runtime/clock.js';
import { isDomainError } from '../../protocol/runtime/errors.js';
import type { P2pHostFactory } from '../../protocol/runtime/p2p/create-host.js';
import { NEXT_ROUTE_AFTER_MS } from '../../protocol/runtime/p2p/first-route.js';
import type {
  CircuitRelayPolicy,
  ConcurrentP2pStreamLimits,
  GossipValidationResult,
  InboundP2pStreamHandler,
  P2pHost,
  PeerConnectionCheck,
  PeerConnectionGate,
} from '../../protocol/runtime/p2p/host.js';
import { p2pHostErrors } from '../../protocol/runtime/p2p/host-errors.js';
import { ANY_RELAY_ADDRESS, getRouteKind } from '../../protocol/runtime/p2p/routes.js';
import { SharedDials } from '../../protocol/runtime/p2p/shared-dials.js';
import { raceWithAbortSignal } from '../../protocol/runtime/waiting/deadline.js';
import { Link, type LinkEnd } from './link.js';
import type { SimRandom } from './random.js';
import type { SimStream } from './stream.js';

type Time = Pick<Clock, 'monotonic' | 'after'>;

export interface SimNetworkOptions {
  /** Range of the one-way latency. */
  delayMs: { min: number; max: number };
  /** Share of gossip messages that never arrive. */
  gossipLoss: number;
  /** Range of the timeout after which a silent connection is closed. */
  deafMs: { min: number; max: number };
  bytesPerMs: number;
}

export const SIM_NETWORK_DEFAULTS: SimNetworkOptions = {
  delayMs: { min: 1, max: 30 },
  gossipLoss: 0.02,
  deafMs: { min: 15_000, max: 30_000 },
  bytesPerMs: 50_000,
};

/** Dial timeout, the same as in libp2p-host.ts. */
const DIAL_MS = 15_000;

export class SimNetwork {
  /** Listening hosts, by `ADDRESS/tcp/PORT`. */
  private readonly listening = new Map<string, SimHost>();
  private readonly cuts = new Set<string>();
  private readonly links = new Set<Link>();
  /** DHT provider records: addresses by key and peer id. */
  readonly providers = new Map<string, Map<string, string[]>>();
  /** Describes the first time that a host exceeded a protocol's stream limit. */
  excess: string | undefined;
  /** Whether hosts use relays. If not, a cut link separates two nodes entirely. */
  hasRelays = false;
  /** The machines that drop incoming dials, as behind NAT. */
  readonly dialsOutOnly = new Set<string>();
  private readonly ports = new Map<string, number>();
  private streams = 0;

  constructor(
    readonly time: Time,
    readonly chance: SimRandom,
    readonly options: SimNetworkOptions = SIM_NETWORK_DEFAULTS,
  ) {}

  /**
   * Returns the host factory for a process. When `alive` aborts, the host dies, and peers see the disconnect if
   * `notifiesPeers()`.
   */
  hosts(machine: string, alive: AbortSignal, notifiesPeers: () => boolean): P2pHostFactory {
    return async ({ key, gate, check, clock, relay }, { announce, listen, circuits }) => {
      const host = new SimHost(this, machine, clock, key.peerId, gate, { announce, listen });
      host.relay = relay;
      host.check = check;
      host.usesRelays = circuits !== undefined;
      alive.addEventListener('abort', () => host.die(notifiesPeers()), { once: true });
      return host;
    };
  }

  /** Blocks all traffic from one machine to another, in that direction only. */
  cut(from: string, to: string): void {
    this.cuts.add(`${from}>${to}`);
    for (const link of this.links) link.watch();
  }

  /** Unblocks traffic from one machine to another, and delivers the buffered data. */
  mend(from: string, to: string): void {
    if (!this.cuts.delete(`${from}>${to}`)) return;
    for (const link of [...this.links]) link.flush();
  }

  passes(from: string, to: string): boolean {
    return this.cuts.size === 0 || !this.cuts.has(`${from}>${to}`);
  }

  delay(): number {
    const { min, max } = this.options.delayMs;
    return this.chance.int(min, max + 1);
  }

  nextStream(): number {
    this.streams += 1;
    return this.streams;
  }

  port(machine: string): number {
    const port = (this.ports.get(machine) ?? 4000) + 1;
    this.ports.set(machine, port);
    return port;
  }

  listen(host: SimHost, address: string): void {
    this.listening.set(address, host);
  }

  unlisten(host: SimHost): void {
    for (const [address, one] of this.listening) if (one === host) this.listening.delete(address);
  }

  at(address: string): SimHost | undefined {
    return this.listening.get(address);
  }

  /** Connects two hosts. A relayed connection runs over `legs`: the relay's ends of its connections to both. */
  join(from: SimHost, to: SimHost, legs?: readonly [LinkEnd, LinkEnd]): void {
    const link = new Link(this, from, to, () => this.links.delete(link), legs);
    this.links.add(link);
    link.open();
  }

  /** Returns all hosts that `from` can reach, directly or indirectly, over working connections. */
  reached(from: SimHost): SimHost[] {
    const seen = new Set([from]);
    for (const host of seen) {
      for (const next of host.neighbours()) if (this.passes(host.machine, next.machine)) seen.add(next);
    }
    seen.delete(from);
    return [...seen];
  }
}

interface ProtocolRegistration {
  limits: ConcurrentP2pStreamLimits;
  handler: InboundP2pStreamHandler;
  open: Map<string, number>;
}

const STREAM_OVER = new Error('the stream was closed');

/** The ping protocol, which every host serves. */
const PING = '/ipfs/ping/1.0.0';

const echo: InboundP2pStreamHandler = async (stream) => {
  for await (const bytes of stream.source()) await stream.write(bytes);
};

export class SimHost implements P2pHost {
  private readonly connections = new Map<string, LinkEnd[]>();
  private readonly served = new Map<string, ProtocolRegistration>();
  private readonly listeners = new Set<(event: { peer: string; connected: boolean }) => void>();
  private readonly topics = new Map<
    string,
    {
      validate: (from: string, bytes: Uint8Array) => GossipValidationResult;
      deliver: (from: string, bytes: Uint8Array) => void;
    }
  >();
  /** Last known addresses of each peer, used when a dial gives none. */
  private readonly known = new Map<string, string[]>();
  private readonly dials = new SharedDials((peer, addresses) => this.dialAnyRoute(peer, addresses));
  private readonly own: string[];
  relay: CircuitRelayPolicy | undefined;
  /** All simulated machines run one release, so the check only spreads the gate's token, and holds up no stream. */
  check: PeerConnectionCheck | undefined;
  usesRelays = false;
  /** When the relay has forwarded everything that it has received. */
  private forwardedAt = 0;
  private running = false;
  private isDead = false;

  constructor(
    private readonly network: SimNetwork,
    readonly machine: string,
    readonly clock: Clock,
    readonly peerId: string,
    private readonly gate: PeerConnectionGate,
    { announce, listen }: { announce: readonly string[]; listen: readonly string[] },
  ) {
    const given =
      announce.length > 0
        ? announce
        : listen.map((address) => address.replace(/\/tcp\/0$/, () => `/tcp/${network.port(machine)}`));
    this.own = given.map((address) => (address.includes('/p2p/') ? address : `${address}/p2p/${peerId}`));
    this.served.set(PING, {
      limits: { inboundStreamsMax: 16, outboundStreamsMax: 16 },
      handler: echo,
      open: new Map(),
    });
  }

  addresses(): string[] {
    return this.running ? [...this.own] : [];
  }

  async start(): Promise<void> {
    if (this.running) return;
    if (this.isDead) throw p2pHostErrors('stopped');
    this.running = true;
    for (const address of this.own) this.network.listen(this, stripPeerId(address));
  }

  async stop(): Promise<void> {
    this.running = false;
    this.network.unlisten(this);
    for (const end of [...this.connections.values()].flat()) end.close('the host is stopping');
  }

  /**
   * Stops the host abruptly. Peers see the connections close only if `notifiesPeers`, as after a crash but not a power
   * failure.
   */
  die(notifiesPeers = true): void {
    this.running = false;
    this.isDead = true;
    this.network.unlisten(this);
    for (const end of [...this.connections.values()].flat()) end.die(notifiesPeers);
    this.connections.clear();
  }

  connect(peer: string, addresses: readonly string[], signal: AbortSignal): Promise<void> {
    const dial = this.dials.connect(peer, addresses, signal);
    return raceWithAbortSignal(dial, signal, () => unreachable(peer, signal));
  }

  get isAlive(): boolean {
    return !this.isDead;
  }

  async improveRoute(peer: string, addresses: readonly string[], signal: AbortSignal): Promise<void> {
    await raceWithAbortSignal(this.dial(peer, addresses.filter(isTcp), DIAL_MS), signal);
  }

  carriesCircuits(peer: string): boolean {
    return this.connections.get(peer)?.some(({ link }) => link.carriesCircuits) ?? false;
  }

  /** Forwards relayed bytes in order, within the bandwidth limit. */
  pace(bytes: number, forward: () => void): void {
    const now = this.network.time.monotonic();
    const perSecond = this.relay?.bytesPerSecond() ?? Infinity;
    this.forwardedAt = Math.max(this.forwardedAt, now) + Math.floor((bytes * 1000) / perSecond);
    this.network.time.after(this.forwardedAt - now, forward);
  }

  private async dialAnyRoute(peer: string, addresses: readonly string[]): Promise<void> {
    if (this.running && this.isConnected(peer)) return;
    const mayRelay = this.network.hasRelays && this.usesRelays && addresses.includes(ANY_RELAY_ADDRESS);
    try {
      await this.dial(peer, addresses.filter(isTcp), mayRelay ? NEXT_ROUTE_AFTER_MS : DIAL_MS);
    } catch (error) {
      if (!mayRelay || !isDomainError(error, 'host/unreachable')) throw error;
      await this.wait(4 * this.network.delay());
      if (!this.isConnected(peer) && !this.dialThroughRelay(peer)) throw error;
    }
  }

  private dialThroughRelay(peer: string): boolean {
    // Like libp2p-circuits.ts, prefer members to the coordinator, which uses no relays itself.
    const ends = [...this.connections.keys()].flatMap((relay) => this.directEnd(relay) ?? []);
    for (const own of ends.sort((a, b) => Number(b.remote.usesRelays) - Number(a.remote.usesRelays))) {
      const { remote: relay } = own;
      const onward = relay.directEnd(peer);
      if (!relay.relay?.admits(this.peerId) || !relay.relay.admits(peer)) continue;
      if (!own.link.works() || !onward?.link.works()) continue;
      const { remote: target } = onward;
      if (!target.usesRelays || !target.gate.admits(this.peerId) || !this.gate.admits(peer)) continue;
      this.network.join(this, target, [own.link.other(own), onward]);
      return true;
    }
    return false;
  }

  private directEnd(peer: string): LinkEnd | undefined {
    return this.connections.get(peer)?.find(({ link }) => link.legs === undefined);
  }

  private bestEnd(peer: string): LinkEnd | undefined {
    return this.directEnd(peer) ?? this.connections.get(peer)?.[0];
  }

  private async dial(peer: string, addresses: readonly string[], timeoutMs: number): Promise<void> {
    const { network } = this;
    if (!this.running) throw p2pHostErrors('stopped');
    if (!this.gate.admits(peer)) throw p2pHostErrors('not-admitted', { peer });
    for (const address of addresses) {
      const named = /\/p2p\/([^/]+)$/.exec(address)?.[1];
      if (!/^\/(ip4|ip6|dns4?|dns6)\/[^/]+\/tcp\/\d+/.test(address) || (named !== undefined && named !== peer)) {
        throw p2pHostErrors('bad-address', { address, peer });
      }
    }
    const endpoints = (addresses.length > 0 ? addresses : (this.known.get(peer) ?? [])).map(stripPeerId);
    const startedAt = network.time.monotonic();
    let reason = endpoints.length === 0 ? 'no address is known for the peer' : 'the connection was refused';
    for (const endpoint of endpoints) {
      await this.wait(network.delay());
      const remote = network.at(endpoint);
      const isSilent = remote !== undefined && !(this.canReceiveFrom(remote) && remote.acceptsDialsFrom(this));
      if (isSilent) {
        // A dial across a partition gets no response and times out.
        await this.wait(Math.max(0, timeoutMs - (network.time.monotonic() - startedAt)));
        throw p2pHostErrors('unreachable', { peer, reason: 'the connection timed out' });
      }
      await this.wait(network.delay());
      if (remote === undefined || !remote.running) continue;
      if (remote.peerId !== peer) {
        reason = 'a different peer is listening at that address';
        continue;
      }
      if (!remote.gate.admits(this.peerId)) throw p2pHostErrors('refused', { peer });
      if (!this.running) throw p2pHostErrors('stopped');
      network.join(this, remote);
      return;
    }
    throw p2pHostErrors('unreachable', { peer, reason });
  }

  private canReceiveFrom(remote: SimHost): boolean {
    return this.network.passes(remote.machine, this.machine);
  }

  private acceptsDialsFrom(remote: SimHost): boolean {
    return this.canReceiveFrom(remote) && !this.network.dialsOutOnly.has(this.machine);
  }

  private wait(ms: number): Promise<void> {
    return new Promise((resolve) => this.network.time.after(ms, resolve));
  }

  async disconnect(peer: string): Promise<void> {
    for (const end of [...(this.connections.get(peer) ?? [])]) end.close('disconnected');
  }

  connectedPeers(): string[] {
    return [...this.connections.keys()];
  }

  isConnected(peer: string): boolean {
    return this.connections.has(peer);
  }

  remoteAddress(peer: string): string | undefined {
    const end = this.bestEnd(peer);
    return end?.link.legs === undefined ? end?.remote.own[0] : `${ANY_RELAY_ADDRESS}/p2p/${peer}`;
  }

  neighbours(): SimHost[] {
    return [...this.connections.values()].flat().map(({ remote }) => remote);
  }

  connected(end: LinkEnd): void {
    const { peerId, own } = end.remote;
    if (own.length > 0) this.known.set(peerId, own);
    const before = this.connections.get(peerId);
    if (before === undefined) this.connections.set(peerId, [end]);
    else before.push(end);
    if (before === undefined) this.notify(peerId, true);
    this.check?.run(peerId, end.connection).catch(() => {});
  }

  disconnected(end: LinkEnd): void {
    const { peerId } = end.remote;
    const left = (this.connections.get(peerId) ?? []).filter((one) => one !== end);
    if (left.length > 0) {
      this.connections.set(peerId, left);
    } else if (this.connections.delete(peerId)) this.notify(peerId, false);
  }

  private notify(peer: string, connected: boolean): void {
    for (const listener of [...this.listeners]) listener({ peer, connected });
  }

  async openStream(peer: string, protocol: string, signal: AbortSignal, end = this.bestEnd(peer)): Promise<SimStream> {
    if (end === undefined || end.isClosed) throw p2pHostErrors('not-connected', { peer });
    signal.throwIfAborted();
    const id = this.network.nextStream();
    let lost = () => {};
    const response = new Promise<'open' | 'not-supported' | 'too-many'>((resolve, reject) => {
      lost = () => reject(new Error('the connection was lost'));
      const remoteEnd = end.link.other(end);
      end.link.send(end, () => {
        const result = remoteEnd.host.accept(remoteEnd, id, protocol);
        remoteEnd.link.send(remoteEnd, () => resolve(result));
      });
    });
    const open = (end.opened.get(protocol) ?? 0) + 1;
    end.opened.set(protocol, open);
    if (open > (this.served.get(protocol)?.limits.outboundStreamsMax ?? open)) {
      this.network.excess ??= `${this.machine} has ${open} streams of ${protocol} to ${end.remote.machine}`;
    }
    const stream = end.stream(id, protocol, () => {
      end.opened.set(protocol, (end.opened.get(protocol) ?? 1) - 1);
      lost();
    });
    try {
      const result = await raceWithAbortSignal(response, signal);
      lost = () => {};
      if (result === 'not-supported') throw p2pHostErrors('not-supported', { peer, protocol });
      if (result === 'too-many') throw new Error('too many streams');
      return stream;
    } catch (cause) {
      stream.abort(new Error('the stream could not be opened'));
      if (signal.aborted && (signal.reason as Error)?.name !== 'TimeoutError') throw signal.reason;
      if ((cause as { code?: string }).code === 'host/not-supported') throw cause;
      throw p2pHostErrors('stream-failed', { peer, protocol, reason: (cause as Error).message }, { cause });
    }
  }

  private accept(end: LinkEnd, id: number, protocol: string): 'open' | 'not-supported' | 'too-many' {
    const served = this.served.get(protocol);
    if (served === undefined) return 'not-supported';
    const peer = end.remote.peerId;
    const open = served.open.get(peer) ?? 0;
    if (open >= served.limits.inboundStreamsMax) return 'too-many';
    served.open.set(peer, open + 1);
    const ended = new AbortController();
    const stream = end.stream(id, protocol, () => {
      served.open.set(peer, (served.open.get(peer) ?? 1) - 1);
      ended.abort(STREAM_OVER);
    });
    void this.serve(stream, () => served.handler(stream, ended.signal, end.connection));
    return 'open';
  }

  private async serve(stream: SimStream, handle: () => Promise<void>): Promise<void> {
    try {
      await handle();
      if (stream.closed) return;
      await stream.closeWrite();
      await stream.discardRest();
    } catch (error) {
      stream.abort(error instanceof Error ? error : new Error(String(error)));
    }
  }

  async handle(protocol: string, limits: ConcurrentP2pStreamLimits, handler: InboundP2pStreamHandler): Promise<void> {
    this.served.set(protocol, { limits, handler, open: new Map() });
  }

  onPeer(listener: (event: { peer: string; connected: boolean }) => void): () => void {
    this.listeners.add(listener);
    return () => this.listeners.delete(listener);
  }

  subscribe(
    topic: string,
    validate: (from: string, bytes: Uint8Array) => GossipValidationResult,
    deliver: (from: string, bytes: Uint8Array) => void,
  ): void {
    if (this.topics.has(topic)) throw new Error(`already subscribed to ${topic}`);
    this.topics.set(topic, { validate, deliver });
  }

  async publish(topic: string, bytes: Uint8Array): Promise<void> {
    const { chance, options, time } = this.network;
    for (const host of this.network.reached(this)) {
      if (!host.topics.has(topic) || chance.is(options.gossipLoss)) continue;
      // Gossip takes one or two hops.
      const delay = this.network.delay() + (chance.is(0.3) ? this.network.delay() : 0);
      time.after(delay, () => host.receiveGossip(topic, this.peerId, bytes));
    }
  }

  private receiveGossip(topic: string, from: string, bytes: Uint8Array): void {
    const subscription = this.topics.get(topic);
    if (!this.running || subscription === undefined) return;
    if (subscription.validate(from, bytes) === 'accept') subscription.deliver(from, bytes);
  }

  async provide(key: string, signal: AbortSignal): Promise<void> {
    await raceWithAbortSignal(this.wait(this.network.delay() * 2), signal);
    const of = this.network.providers.get(key) ?? new Map<string, string[]>();
    of.set(this.peerId, this.addresses());
    this.network.providers.set(key, of);
  }

  async *findProviders(key: string, signal: AbortSignal): AsyncIterable<{ peer: string; addresses: string[] }> {
    await raceWithAbortSignal(this.wait(this.network.delay() * 2), signal);
    if (!this.connections.size) return;
    for (const [peer, addresses] of this.network.providers.get(key) ?? []) yield { peer, addresses };
  }
}

function isTcp(address: string): boolean {
  return getRouteKind(address) === 'tcp';
}

function stripPeerId(address: string): string {
  return address.replace(/\/p2p\/.*$/, '');
}

function unreachable(peer: string, signal: AbortSignal): unknown {
  if ((signal.reason as Error)?.name !== 'TimeoutError') return signal.reason;
  return p2pHostErrors('unreachable', { peer, reason: 'the connection timed out' });
}
