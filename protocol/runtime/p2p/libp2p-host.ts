/**
 * The `Host` on js-libp2p: connections, streams, gossip and provider records, in the terms of host.ts. How the node under
 * it is set up is in libp2p-node.ts. A dial to a peer that refuses us resolves all the same, so `connect` waits for an
 * answer over the new connection.
 */
import { createHash } from 'node:crypto';
import type { Connection, Libp2p, Stream } from '@libp2p/interface';
import { peerIdFromString } from '@libp2p/peer-id';
import { type Multiaddr, multiaddr } from '@multiformats/multiaddr';
import { CID } from 'multiformats/cid';
import { create as createDigest } from 'multiformats/hashes/digest';
import type { Clock } from '../clock.js';
import { asError, printable, reasonText } from '../errors.js';
import { orAborted, within } from '../waiting/deadline.js';
import { Listeners } from '../waiting/listeners.js';
import { firstToAnswer, type TcpAddress } from './first-to-answer.js';
import type {
  ByteStream,
  DhtCounts,
  GossipVerdict,
  Host,
  HostFigures,
  StreamHandler,
  StreamLimits,
  TopicCounts,
} from './host.js';
import { hostErrors } from './host-errors.js';
import { LaneSockets } from './lane-sockets.js';
import {
  createNode,
  GOSSIP_BYTES_MAX,
  type Libp2pHostDeps,
  type Libp2pHostOptions,
  routingTableSize,
  type Services,
  scoreTopic,
  verdict,
} from './libp2p-node.js';
import { hostListenError } from './listen.js';
import { MuxedStream } from './muxed-stream.js';
import { ReceiveWindows, type SizedStream } from './receive-windows.js';

/** Codes of multiformats' table. */
const RAW_CODEC = 0x55;
const SHA2_256 = 0x12;
/** Proves that the remote's muxer, hence its gate, let us in. */
const ADMITTED_PROBE = '/ipfs/ping/1.0.0';
const OUTBOUND_STREAMS_MAX = 4096;
const DIAL_MS = 15_000;
const STOP_WAIT_MS = 5000;
/** After its handler is done, a remote has this long to end its side. */
const LINGER_MS = 30_000;

/**
 * SHA-256 of the key's text, as a CID. Not the CID itself: kad-dht sends a key's multihash and reads it back as a CID,
 * which only holds for SHA-256 (the form of CIDv0); a BLAKE3 key would be refused by every peer that is asked.
 */
function dhtKey(text: string): CID {
  return CID.createV1(RAW_CODEC, createDigest(SHA2_256, createHash('sha256').update(text).digest()));
}

/** More than a member list holds. */
const PEER_IDS_MAX = 20_000;

/** The shortest time in which a stream was opened on each connection: its round trip without queues. */
type RoundTrips = WeakMap<Connection, number>;

interface YamuxStream extends SizedStream {
  getRTT(): number;
  onMuxerNeedsDrain(): void;
}

export async function createLibp2pHost(deps: Libp2pHostDeps, options: Libp2pHostOptions): Promise<Host> {
  const roundTrips: RoundTrips = new WeakMap();
  const connectionsTo = (peer: string) =>
    node
      .getConnections(peerIdFromString(peer))
      .filter(isUsable)
      .map((connection) => ({
        address: connection.remoteAddr.toString(),
        isOutbound: connection.direction === 'outbound',
        roundTripMs: roundTrips.get(connection),
      }));
  const lanes = options.fastLane ? new LaneSockets({ clock: deps.clock, connectionsTo }) : undefined;
  const node: Libp2p<Services> = await createNode(deps, options, lanes?.sort.bind(lanes));
  return new Libp2pHost(node, lanes, roundTrips, deps, options);
}

class Libp2pHost implements Host {
  readonly peerId: string;
  readonly clock: Clock;
  private readonly open = new Set<MuxedStream>();
  private readonly handling = new Set<Promise<void>>();
  private readonly connecting = new Map<string, Promise<void>>();
  private readonly peerIds = new Map<string, ReturnType<typeof peerIdFromString>>();
  private readonly peerListeners = new Listeners<{ peer: string; connected: boolean }>();
  private readonly deliveries = new Map<string, (from: string, bytes: Uint8Array) => void>();
  private readonly topicCounts = new Map<string, TopicCounts>();
  private readonly dhtCounts: DhtCounts = { provides: { ok: 0, failed: 0 }, lookups: { found: 0, none: 0 } };
  private readonly windows: ReceiveWindows;
  private running = false;
  private stopping: Promise<void> | undefined;

  constructor(
    private readonly node: Libp2p<Services>,
    readonly lanes: LaneSockets | undefined,
    private readonly roundTrips: RoundTrips,
    private readonly deps: Libp2pHostDeps,
    private readonly options: Libp2pHostOptions,
  ) {
    this.peerId = deps.key.peerId;
    this.clock = deps.clock;
    this.windows = new ReceiveWindows(deps.clock);
    node.addEventListener('peer:connect', (event) => this.tellPeer(event.detail.toString(), true));
    node.addEventListener('peer:disconnect', (event) => this.tellPeer(event.detail.toString(), false));
    this.gossip?.addEventListener('message', (event) => {
      const message = event.detail;
      if (message.type === 'signed') this.deliveries.get(message.topic)?.(message.from.toString(), message.data);
    });
  }

  async start(): Promise<void> {
    if (this.running) return;
    if (this.stopping !== undefined) throw hostErrors('stopped');
    try {
      await this.node.start();
      // kad-dht names a provider by what its own peer store has of it, and there it has nothing of itself: a node that
      // provides would leave itself out when it is asked.
      await this.node.peerStore.merge(this.node.peerId, { multiaddrs: this.node.getMultiaddrs() });
      this.running = true;
    } catch (cause) {
      await this.node.stop();
      throw hostListenError(cause, this.options.listen);
    }
  }

  stop(): Promise<void> {
    this.stopping ??= this.stopNow();
    return this.stopping;
  }

  private async stopNow(): Promise<void> {
    this.running = false;
    this.lanes?.stop();
    for (const stream of [...this.open]) stream.abort(new Error('the host stops'));
    await this.node.stop();
    await this.inTime(STOP_WAIT_MS, Promise.allSettled([...this.handling])).catch(() => {
      this.deps.log.warn({ handlers: this.handling.size }, 'stream handlers did not end in time');
    });
  }

  addresses(): string[] {
    return this.node.getMultiaddrs().map(String);
  }

  connect(peer: string, addresses: readonly string[], signal: AbortSignal): Promise<void> {
    // Callers that share a dial share its end, and each keeps its own deadline.
    let dial = this.connecting.get(peer);
    if (dial === undefined) {
      dial = within(this.deps.clock, DIAL_MS, undefined, (limit) => this.dial(peer, addresses, limit)).finally(() =>
        this.connecting.delete(peer),
      );
      this.connecting.set(peer, dial);
    }
    return orAborted(dial, signal, () => this.unreachable(peer, signal.reason, signal));
  }

  private async dial(peer: string, addresses: readonly string[], signal: AbortSignal): Promise<void> {
    if (!this.running) throw hostErrors('stopped');
    if (this.isConnected(peer)) return;
    if (!this.deps.gate.admits(peer)) throw hostErrors('not-admitted', { peer });
    const targets = addresses.map((address) => addressOf(peer, address));
    // libp2p would hand out one that the remote is closing as if it were good.
    for (const connection of this.node.getConnections(peerIdFromString(peer))) {
      if (!isUsable(connection)) connection.abort(new Error('half closed'));
    }
    let connection: Connection;
    try {
      connection = await this.dialOneOf(peer, targets, signal);
    } catch (cause) {
      throw this.unreachable(peer, cause, signal);
    }
    try {
      const probe = await connection.newStream(ADMITTED_PROBE, { signal });
      await probe.close();
    } catch (cause) {
      connection.abort(new Error('not admitted'));
      if (signal.aborted) throw this.unreachable(peer, cause, signal);
      throw hostErrors('refused', { peer }, { cause });
    }
  }

  /** Where somebody answers first; when that was not the peer, at the others. */
  private async dialOneOf(peer: string, targets: readonly Multiaddr[], signal: AbortSignal): Promise<Connection> {
    const left = new Map(targets.map((target) => [target.toString(), target]));
    const failures: unknown[] = [];
    try {
      while (left.size > 1) {
        const addresses = [...left.values()].flatMap((target) => tcpAddressOf(target) ?? []);
        if (addresses.length < left.size) break;
        const { target } = await firstToAnswer(addresses, this.deps.clock, signal);
        try {
          return await this.node.dial(target, { signal });
        } catch (cause) {
          signal.throwIfAborted();
          failures.push(cause);
          left.delete(target.toString());
        }
      }
      return await this.node.dial(left.size > 0 ? [...left.values()] : peerIdFromString(peer), { signal });
    } catch (cause) {
      throw failures.length === 0 ? cause : new AggregateError([...failures, cause]);
    }
  }

  async disconnect(peer: string): Promise<void> {
    // Not graceful: whoever hangs up has nothing more to say, and a graceful close waits for the other side.
    for (const connection of this.node.getConnections(peerIdFromString(peer))) {
      connection.abort(new Error('disconnected'));
    }
  }

  connectedPeers(): string[] {
    return this.node.getPeers().map(String);
  }

  isConnected(peer: string): boolean {
    return this.connectionTo(peer) !== undefined;
  }

  remoteAddress(peer: string): string | undefined {
    return this.connectionTo(peer)?.remoteAddr.toString();
  }

  async openStream(peer: string, protocol: string, signal: AbortSignal): Promise<ByteStream> {
    const connection = this.connectionTo(peer);
    if (connection === undefined) throw hostErrors('not-connected', { peer });
    try {
      const since = this.clock.monotonic();
      const stream = await connection.newStream(protocol, { signal, maxOutboundStreams: OUTBOUND_STREAMS_MAX });
      const ms = this.clock.monotonic() - since;
      this.roundTrips.set(connection, Math.min(ms, this.roundTrips.get(connection) ?? ms));
      return this.wrap(stream, connection);
    } catch (cause) {
      if (signal.aborted && !isTimeout(signal.reason)) throw signal.reason;
      if ((cause as Error).name === 'UnsupportedProtocolError') {
        throw hostErrors('not-supported', { peer, protocol }, { cause });
      }
      throw hostErrors('stream-failed', { peer, protocol, reason: reasonOf(cause) }, { cause });
    }
  }

  async handle(protocol: string, limits: StreamLimits, handler: StreamHandler): Promise<void> {
    await this.node.handle(
      protocol,
      (stream, connection) => {
        const ended = new AbortController();
        const wrapped = this.wrap(stream, connection, () => ended.abort(new Error('stream over')));
        const handled = this.handleOne(wrapped, (given) => handler(given, ended.signal));
        const run: Promise<void> = handled.finally(() => this.handling.delete(run));
        this.handling.add(run);
      },
      { maxInboundStreams: limits.inboundStreamsMax, maxOutboundStreams: limits.outboundStreamsMax, force: true },
    );
  }

  private async handleOne(stream: MuxedStream, handler: (stream: ByteStream) => Promise<void>): Promise<void> {
    const { protocol, remotePeer: peer } = stream;
    try {
      await handler(stream);
      if (stream.closed) return;
      await this.inTime(
        LINGER_MS,
        stream.closeWrite().then(() => stream.discardRest()),
      );
    } catch (error) {
      this.deps.log.debug({ protocol, peer, reason: reasonOf(error) }, 'a stream ended with an error');
      stream.abort(asError(error));
    }
  }

  onPeer(listener: (event: { peer: string; connected: boolean }) => void): () => void {
    return this.peerListeners.add(listener);
  }

  subscribe(
    topic: string,
    validate: (from: string, bytes: Uint8Array) => GossipVerdict,
    deliver: (from: string, bytes: Uint8Array) => void,
  ): void {
    const gossip = this.mustGossip();
    if (this.deliveries.has(topic)) throw new Error(`already subscribed to ${topic}`);
    this.deliveries.set(topic, deliver);
    scoreTopic(gossip, topic);
    const received = { accept: 0, ignore: 0, reject: 0 };
    this.topicCounts.set(topic, { published: 0, received });
    gossip.topicValidators.set(topic, (_source, message) => {
      const isWellFormed = message.type === 'signed' && message.data.byteLength <= GOSSIP_BYTES_MAX;
      const judged = isWellFormed ? validate(message.from.toString(), message.data) : 'reject';
      received[judged] += 1;
      return verdict(judged);
    });
    gossip.subscribe(topic);
  }

  async publish(topic: string, bytes: Uint8Array): Promise<void> {
    if (bytes.byteLength > GOSSIP_BYTES_MAX) throw new Error(`a gossip message has at most ${GOSSIP_BYTES_MAX} bytes`);
    await this.mustGossip().publish(topic, bytes);
    const counts = this.topicCounts.get(topic);
    if (counts !== undefined) counts.published += 1;
  }

  async provide(key: string, signal: AbortSignal): Promise<void> {
    if (this.node.services.dht === undefined) throw hostErrors('no-dht');
    try {
      for await (const _event of this.node.services.dht.provide(dhtKey(key), { signal })) {
        // The record is placed when the query has run to its end.
      }
      this.dhtCounts.provides.ok += 1;
    } catch (error) {
      this.dhtCounts.provides.failed += 1;
      throw error;
    }
  }

  async *findProviders(key: string, signal: AbortSignal): AsyncIterable<{ peer: string; addresses: string[] }> {
    if (this.node.services.dht === undefined) throw hostErrors('no-dht');
    const seen = new Set<string>();
    try {
      for await (const event of this.node.services.dht.findProviders(dhtKey(key), { signal })) {
        if (event.name !== 'PROVIDER' && event.name !== 'PEER_RESPONSE') continue;
        for (const provider of event.providers) {
          const peer = provider.id.toString();
          if (seen.has(peer)) continue;
          seen.add(peer);
          yield { peer, addresses: provider.multiaddrs.map(String) };
        }
      }
    } finally {
      this.dhtCounts.lookups[seen.size > 0 ? 'found' : 'none'] += 1;
    }
  }

  figures(): HostFigures {
    const { dht } = this.node.services;
    const topics: HostFigures['topics'] = {};
    for (const [topic, counts] of this.topicCounts) {
      topics[topic] = { ...counts, subscribers: this.mustGossip().getSubscribers(topic).length };
    }
    const peers = this.node.getPeers().length;
    const lanes = this.lanes && { ...this.lanes.counts, open: this.lanes.open };
    const table = dht && { ...this.dhtCounts, peers: routingTableSize(dht) };
    return { peers, streams: this.open.size, topics, dht: table, lanes };
  }

  private inTime<T>(ms: number, work: Promise<T>): Promise<T> {
    return within(this.deps.clock, ms, undefined, (limit) => orAborted(work, limit));
  }

  private get gossip(): Services['gossip'] {
    return this.node.services.gossip;
  }

  private mustGossip(): NonNullable<Services['gossip']> {
    if (this.gossip === undefined) throw new Error('this host was made without gossip');
    return this.gossip;
  }

  private connectionTo(peer: string): Connection | undefined {
    // Reading a PeerId costs far more than looking it up, and every list of holders asks this of every member.
    let id = this.peerIds.get(peer);
    if (id === undefined) {
      if (this.peerIds.size >= PEER_IDS_MAX) this.peerIds.clear();
      id = peerIdFromString(peer);
      this.peerIds.set(peer, id);
    }
    return this.node.getConnections(id).find(isUsable);
  }

  private wrap(stream: Stream, connection: Connection, onClosed?: () => void): MuxedStream {
    const yamux = stream as unknown as YamuxStream;
    const release = this.windows.manage(yamux, () => this.roundTrips.get(connection) ?? yamux.getRTT());
    // yamux stops all streams when one fills the connection, and resumes the oldest first. Here only the sender waits.
    yamux.onMuxerNeedsDrain = () => {};
    const wrapped = new MuxedStream(stream, {
      peer: connection.remotePeer.toString(),
      onClosed: (closed) => {
        release();
        this.open.delete(closed);
        onClosed?.();
      },
    });
    if (!wrapped.closed) this.open.add(wrapped);
    return wrapped;
  }

  private tellPeer(peer: string, connected: boolean): void {
    this.deps.log.debug({ peer, connected }, 'peer connection changed');
    this.peerListeners.tell({ peer, connected });
  }

  private unreachable(peer: string, cause: unknown, signal: AbortSignal): unknown {
    if (signal.aborted && !isTimeout(signal.reason)) return signal.reason;
    const reason = signal.aborted ? 'no answer in time' : reasonOf(cause);
    return hostErrors('unreachable', { peer, reason }, { cause });
  }
}

/** For a while after the remote hung up, a connection says that it is open although its muxer is closed. */
function isUsable(connection: Connection): boolean {
  const { muxer } = connection as unknown as { muxer?: { status: string } };
  return connection.status === 'open' && muxer?.status === 'open';
}

function addressOf(peer: string, address: string): Multiaddr {
  try {
    const parsed = multiaddr(address);
    const named = parsed.getComponents().findLast((component) => component.name === 'p2p')?.value;
    if (named === undefined) return parsed.encapsulate(`/p2p/${peer}`);
    if (named === peer) return parsed;
  } catch (cause) {
    throw hostErrors('bad-address', { address, peer }, { cause });
  }
  throw hostErrors('bad-address', { address, peer });
}

/** Undefined for one whose name has to be resolved by libp2p first. */
function tcpAddressOf(target: Multiaddr): (TcpAddress & { target: Multiaddr }) | undefined {
  const [name, tcp] = target.getComponents();
  if (name?.value === undefined || tcp?.name !== 'tcp' || !/^(ip4|ip6|dns|dns4|dns6)$/.test(name.name))
    return undefined;
  return { host: name.value, port: Number(tcp.value), target };
}

function isTimeout(reason: unknown): boolean {
  return reason instanceof Error && reason.name === 'TimeoutError';
}

function reasonOf(cause: unknown): string {
  if (cause instanceof AggregateError) {
    const reasons = cause.errors.map((error: unknown) => reasonOf(error));
    return printable([...new Set(reasons)].join('; '));
  }
  return printable(reasonText(cause));
}
