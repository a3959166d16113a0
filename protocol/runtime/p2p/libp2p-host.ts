/**
 * Implements `P2pHost` on js-libp2p: connections, streams, gossip and provider records. libp2p-node.ts configures the
 * node. A libp2p dial succeeds even if the peer then rejects this node, so `connect` also waits for a response.
 */

import { createHash } from 'node:crypto';
import type { IncomingMessage } from 'node:http';
import type { Duplex } from 'node:stream';
import type { Connection, Libp2p, Stream } from '@libp2p/interface';
import { CID } from 'multiformats/cid';
import { create as createDigest } from 'multiformats/hashes/digest';
import type { Clock } from '../clock.js';
import { asError, type DomainError, getErrorMessage, isDomainError, sanitiseForDisplay } from '../errors.js';
import { refuseUpgrade } from '../http/web-sockets.js';
import { raceWithAbortSignal, runWithTimeout } from '../waiting/deadline.js';
import { withPatience } from '../waiting/loop-lag.js';
import { TlsFastChannelTransport } from './channel-sockets.js';
import { CircuitRelay } from './circuit-relay.js';
import { DIAL_MS } from './first-route.js';
import type {
  ConcurrentP2pStreamLimits,
  DhtOperationCounts,
  GossipTopicCounters,
  GossipValidationResult,
  InboundP2pStreamHandler,
  P2pByteStream,
  P2pConnection,
  P2pHost,
  P2pHostStats,
} from './host.js';
import { p2pHostErrors } from './host-errors.js';
import { Libp2pAdmission } from './libp2p-admission.js';
import { Libp2pCircuits } from './libp2p-circuits.js';
import { isUsable, Libp2pConnections } from './libp2p-connections.js';
import { Libp2pDialler } from './libp2p-dialler.js';
import {
  createLibp2pNode,
  enableTopicScoring,
  GOSSIP_BYTES_MAX,
  type Libp2pHostDeps,
  type Libp2pHostOptions,
  type Libp2pServices,
  routingTableSize,
  toGossipsubResult,
} from './libp2p-node.js';
import { completeWebSocketUpgrade } from './libp2p-web-socket.js';
import { toP2pListenError } from './listen.js';
import { MuxedStream } from './muxed-stream.js';
import { type ResizableYamuxStream, YamuxReceiveWindowSizer } from './receive-windows.js';
import { getRouteKind, getRouteTo, isBetterRoute } from './routes.js';
import { SharedDials } from './shared-dials.js';

/** Multicodec codes for raw binary and SHA-256. */
const RAW_CODEC = 0x55;
const SHA2_256 = 0x12;
/** The protocol opened after a dial to confirm that the peer's connection gate admitted this node. */
const ADMITTED_PROBE = '/ipfs/ping/1.0.0';
const OUTBOUND_STREAMS_MAX = 4096;
const STOP_WAIT_MS = 5000;
/** Time allowed for a peer to close its side of a stream after the handler has finished. */
const LINGER_MS = 30_000;

/**
 * Returns a SHA-256 CID of the key. Blob ids cannot be used directly: kad-dht sends only the multihash and parses it as
 * a CID, which works only for SHA-256 (CIDv0).
 */
function dhtKey(text: string): CID {
  return CID.createV1(RAW_CODEC, createDigest(SHA2_256, createHash('sha256').update(text).digest()));
}

/** The fastest stream opening on each connection, as an estimate of its round-trip time without queueing. */
type RoundTrips = WeakMap<Connection, number>;

interface YamuxStream extends ResizableYamuxStream {
  getRTT(): number;
  onMuxerNeedsDrain(): void;
}

export async function createLibp2pHost(deps: Libp2pHostDeps, options: Libp2pHostOptions): Promise<P2pHost> {
  const roundTrips: RoundTrips = new WeakMap();
  const connectionsTo = (peer: string) =>
    host.connections
      .all(peer)
      .filter(isUsable)
      .map((connection) => ({
        address: connection.remoteAddr.toString(),
        isOutbound: connection.direction === 'outbound',
        roundTripMs: roundTrips.get(connection),
      }));
  const lanes = options.fastLane ? new TlsFastChannelTransport({ clock: deps.clock, connectionsTo }) : undefined;
  const node: Libp2p<Libp2pServices> = await createLibp2pNode(deps, options, lanes?.sort.bind(lanes));
  const host: Libp2pHost = new Libp2pHost(node, lanes, roundTrips, deps, options);
  return host;
}

class Libp2pHost implements P2pHost {
  readonly peerId: string;
  readonly clock: Clock;
  readonly connections: Libp2pConnections;
  private readonly admission: Libp2pAdmission;
  private readonly open = new Set<MuxedStream>();
  private readonly wrappedConnections = new WeakMap<Connection, P2pConnection>();
  /** Reads the time of a connection's ping, which is known even if this host has opened no stream. Negative until then. */
  private readonly pingTimes = new WeakMap<Connection, () => number>();
  private readonly handling = new Set<Promise<void>>();
  private readonly dials = new SharedDials((peer, addresses) =>
    runWithTimeout(this.clock, DIAL_MS, undefined, (limit) => this.dial(peer, addresses, limit)),
  );
  private readonly deliveries = new Map<string, (from: string, bytes: Uint8Array) => void>();
  private readonly topicCounts = new Map<string, GossipTopicCounters>();
  private readonly dhtCounts: DhtOperationCounts = { provides: { ok: 0, failed: 0 }, lookups: { found: 0, none: 0 } };
  private readonly windows: YamuxReceiveWindowSizer;
  private readonly dialler: Libp2pDialler;
  private readonly circuits: Libp2pCircuits | undefined;
  private readonly relay: CircuitRelay | undefined;
  private running = false;
  private stopping: Promise<void> | undefined;

  constructor(
    private readonly node: Libp2p<Libp2pServices>,
    readonly lanes: TlsFastChannelTransport | undefined,
    private readonly roundTrips: RoundTrips,
    private readonly deps: Libp2pHostDeps,
    private readonly options: Libp2pHostOptions,
  ) {
    this.peerId = deps.key.peerId;
    this.clock = withPatience(deps.clock);
    const { gate, check } = deps;
    this.admission = new Libp2pAdmission({
      node,
      gate,
      check: check && ((connection) => check.run(connection.remotePeer.toString(), this.wrapConnection(connection))),
    });
    const connections = new Libp2pConnections(node, this.admission, deps.clock);
    this.connections = connections;
    this.windows = new YamuxReceiveWindowSizer(deps.clock);
    this.relay = deps.relay && new CircuitRelay(this, deps.relay);
    this.circuits = options.circuits && new Libp2pCircuits(node, this, { gate: deps.gate, ...options.circuits });
    this.dialler = new Libp2pDialler({ node, connections, circuits: this.circuits, clock: this.clock });
    this.onPeer((change) => deps.log.debug(change, 'peer connection changed'));
    this.gossip?.addEventListener('message', (event) => {
      const message = event.detail;
      if (message.type === 'signed') this.deliveries.get(message.topic)?.(message.from.toString(), message.data);
    });
  }

  async start(): Promise<void> {
    if (this.running) return;
    if (this.stopping !== undefined) throw p2pHostErrors('stopped');
    try {
      await this.relay?.serve();
      await this.circuits?.serve((raw) => this.dialler.accept(raw));
      await this.node.start();
      // Add this node to its own peer store. kad-dht looks up providers there, and would otherwise omit this node from
      // responses.
      await this.node.peerStore.merge(this.node.peerId, { multiaddrs: this.node.getMultiaddrs() });
      this.running = true;
    } catch (cause) {
      await this.node.stop();
      throw toP2pListenError(cause, this.options.listen);
    }
  }

  stop(): Promise<void> {
    this.stopping ??= this.stopNow();
    return this.stopping;
  }

  private async stopNow(): Promise<void> {
    this.running = false;
    this.dialler.stop();
    this.lanes?.stop();
    for (const stream of [...this.open]) stream.abort(new Error('the host is stopping'));
    await this.node.stop();
    this.connections.stop();
    await this.awaitWithLimit(STOP_WAIT_MS, Promise.allSettled([...this.handling])).catch(() => {
      this.deps.log.warn({ handlers: this.handling.size }, 'stream handlers did not finish before shutdown');
    });
  }

  addresses(): string[] {
    return this.node.getMultiaddrs().map(String);
  }

  connect(peer: string, addresses: readonly string[], signal: AbortSignal): Promise<void> {
    // Concurrent callers share one dial, but each has its own deadline.
    const dial = this.dials.connect(peer, addresses, signal);
    return raceWithAbortSignal(dial, signal, () => this.unreachable(peer, signal.reason, signal));
  }

  private async dial(peer: string, addresses: readonly string[], signal: AbortSignal): Promise<void> {
    if (!this.running) throw p2pHostErrors('stopped');
    if (this.isConnected(peer)) return;
    await this.dialAndProbe(peer, addresses, signal);
  }

  private async dialAndProbe(peer: string, addresses: readonly string[], signal: AbortSignal): Promise<void> {
    if (!this.deps.gate.admits(peer)) throw p2pHostErrors('not-admitted', { peer });
    const routes = this.dialler.listRoutes(peer, addresses);
    // Abort half-closed connections, which libp2p would otherwise reuse.
    for (const connection of this.connections.all(peer)) {
      if (!isUsable(connection)) connection.abort(new Error('half closed'));
    }
    // A second connection would be checked like the one that is still being checked, or that was refused.
    let connection = this.isConnected(peer) ? undefined : this.connections.all(peer).find(isUsable);
    try {
      connection ??= await raceWithAbortSignal(this.dialler.dial(routes), signal);
    } catch (cause) {
      throw this.unreachable(peer, cause, signal);
    }
    let refusal: DomainError | undefined;
    try {
      const probe = await connection.newStream(ADMITTED_PROBE, { signal });
      await probe.close();
      refusal = await raceWithAbortSignal(this.admission.findRefusal(connection), signal);
      // The probe's answer can still be read after the peer has closed the connection.
      if (refusal === undefined && !this.isConnected(peer)) throw new Error('the peer closed the connection');
    } catch (cause) {
      // A peer that is only slow keeps its connection, which took a handshake.
      if (signal.aborted) throw this.unreachable(peer, cause, signal);
      connection.abort(new Error('not admitted'));
      if (this.isConnected(peer)) return;
      if (isDomainError(cause) && cause.code.startsWith('release/')) throw cause;
      throw p2pHostErrors('refused', { peer }, { cause });
    }
    if (refusal !== undefined) throw refusal;
  }

  async improveRoute(peer: string, addresses: readonly string[], signal: AbortSignal): Promise<void> {
    const current = getRouteTo(this, peer);
    const better = addresses.filter((address) => current && isBetterRoute(getRouteKind(address), current));
    if (better.length > 0) await this.dialAndProbe(peer, better, signal);
  }

  async ping(peer: string, signal: AbortSignal): Promise<void> {
    const connection = this.connections.best(peer);
    if (connection === undefined) throw p2pHostErrors('not-connected', { peer });
    await raceWithAbortSignal(this.connections.keepAlive.ping(connection), signal);
  }

  carriesCircuits(peer: string): boolean {
    return this.connections.carriesCircuits(peer);
  }

  acceptWebSocket(request: IncomingMessage, socket: Duplex, head: Buffer, clientAddress?: string): void {
    if (!this.running) refuseUpgrade(socket, 503);
    else completeWebSocketUpgrade({ request, socket, head }, clientAddress, (raw) => this.dialler.accept(raw));
  }

  async disconnect(peer: string): Promise<void> {
    // Abort instead of closing gracefully, which would wait for the peer.
    for (const connection of this.connections.all(peer)) {
      connection.abort(new Error('disconnected'));
    }
  }

  connectedPeers(): string[] {
    return this.admission.peers();
  }

  isConnected(peer: string): boolean {
    return this.connections.best(peer) !== undefined;
  }

  remoteAddress(peer: string): string | undefined {
    return this.connections.best(peer)?.remoteAddr.toString();
  }

  roundTripMs(peer: string): number | undefined {
    const connection = this.connections.best(peer);
    const ms = connection && (this.roundTrips.get(connection) ?? this.pingTimes.get(connection)?.());
    return ms !== undefined && ms >= 0 ? ms : undefined;
  }

  async openStream(peer: string, protocol: string, signal: AbortSignal): Promise<P2pByteStream> {
    return this.openStreamOn(this.connections.best(peer), peer, protocol, signal);
  }

  private async openStreamOn(connection: Connection | undefined, peer: string, protocol: string, signal: AbortSignal) {
    if (connection === undefined) throw p2pHostErrors('not-connected', { peer });
    try {
      const since = this.clock.monotonic();
      const stream = await connection.newStream(protocol, { signal, maxOutboundStreams: OUTBOUND_STREAMS_MAX });
      const ms = this.clock.monotonic() - since;
      this.roundTrips.set(connection, Math.min(ms, this.roundTrips.get(connection) ?? ms));
      return this.wrap(stream, connection);
    } catch (cause) {
      if (signal.aborted && !isTimeout(signal.reason)) throw signal.reason;
      if ((cause as Error).name === 'UnsupportedProtocolError') {
        throw p2pHostErrors('not-supported', { peer, protocol }, { cause });
      }
      throw p2pHostErrors('stream-failed', { peer, protocol, reason: describeCause(cause) }, { cause });
    }
  }

  async handle(protocol: string, limits: ConcurrentP2pStreamLimits, handler: InboundP2pStreamHandler): Promise<void> {
    await this.node.handle(
      protocol,
      (stream, connection) => {
        const ended = new AbortController();
        const wrapped = this.wrap(stream, connection, () => ended.abort(new Error('the stream was closed')));
        const handled = this.handleOne(wrapped, async (given) => {
          const { check } = this.deps;
          if (check !== undefined && protocol !== check.protocol && !this.admission.has(connection)) {
            const refusal = await this.admission.findRefusal(connection);
            if (refusal !== undefined) return check.explain(given, refusal);
          }
          return handler(given, ended.signal, this.wrapConnection(connection));
        });
        const run: Promise<void> = handled.finally(() => this.handling.delete(run));
        this.handling.add(run);
      },
      { maxInboundStreams: limits.inboundStreamsMax, maxOutboundStreams: limits.outboundStreamsMax, force: true },
    );
  }

  private async handleOne(stream: MuxedStream, handler: (stream: P2pByteStream) => Promise<void>): Promise<void> {
    const { protocol, remotePeer: peer } = stream;
    try {
      await handler(stream);
      if (stream.closed) return;
      await this.awaitWithLimit(
        LINGER_MS,
        stream.closeWrite().then(() => stream.discardRest()),
      );
    } catch (error) {
      this.deps.log.debug({ protocol, peer, reason: describeCause(error) }, 'a stream ended with an error');
      stream.abort(asError(error));
    }
  }

  onPeer(listener: (event: { peer: string; connected: boolean }) => void): () => void {
    return this.admission.peerChanges.add(listener);
  }

  subscribe(
    topic: string,
    validate: (from: string, bytes: Uint8Array) => GossipValidationResult,
    deliver: (from: string, bytes: Uint8Array) => void,
  ): void {
    const gossip = this.requireGossip();
    if (this.deliveries.has(topic)) throw new Error(`already subscribed to ${topic}`);
    this.deliveries.set(topic, deliver);
    enableTopicScoring(gossip, topic);
    const received = { accept: 0, ignore: 0, reject: 0 };
    this.topicCounts.set(topic, { published: 0, received });
    gossip.topicValidators.set(topic, (_source, message) => {
      const isWellFormed = message.type === 'signed' && message.data.byteLength <= GOSSIP_BYTES_MAX;
      const result = isWellFormed ? validate(message.from.toString(), message.data) : 'reject';
      received[result] += 1;
      return toGossipsubResult(result);
    });
    gossip.subscribe(topic);
  }

  async publish(topic: string, bytes: Uint8Array): Promise<void> {
    if (bytes.byteLength > GOSSIP_BYTES_MAX)
      throw new Error(`a gossip message must not exceed ${GOSSIP_BYTES_MAX} bytes`);
    await this.requireGossip().publish(topic, bytes);
    const counts = this.topicCounts.get(topic);
    if (counts !== undefined) counts.published += 1;
  }

  async provide(key: string, signal: AbortSignal): Promise<void> {
    if (this.node.services.dht === undefined) throw p2pHostErrors('no-dht');
    try {
      for await (const _event of this.node.services.dht.provide(dhtKey(key), { signal })) {
        // Read all events, because the DHT publishes the provider record only when the query finishes.
      }
      this.dhtCounts.provides.ok += 1;
    } catch (error) {
      this.dhtCounts.provides.failed += 1;
      throw error;
    }
  }

  async *findProviders(key: string, signal: AbortSignal): AsyncIterable<{ peer: string; addresses: string[] }> {
    if (this.node.services.dht === undefined) throw p2pHostErrors('no-dht');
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

  figures(): P2pHostStats {
    const { dht } = this.node.services;
    const topics: P2pHostStats['topics'] = {};
    for (const [topic, counts] of this.topicCounts) {
      topics[topic] = { ...counts, subscribers: this.requireGossip().getSubscribers(topic).length };
    }
    const peers = this.connectedPeers().length;
    const lanes = this.lanes && { ...this.lanes.counts, open: this.lanes.open };
    const table = dht && { ...this.dhtCounts, peers: routingTableSize(dht) };
    return { peers, streams: this.open.size, topics, dht: table, lanes, relay: this.relay && { ...this.relay.counts } };
  }

  private awaitWithLimit<T>(ms: number, work: Promise<T>): Promise<T> {
    return runWithTimeout(this.deps.clock, ms, undefined, (limit) => raceWithAbortSignal(work, limit));
  }

  private get gossip(): Libp2pServices['gossip'] {
    return this.node.services.gossip;
  }

  private requireGossip(): NonNullable<Libp2pServices['gossip']> {
    if (this.gossip === undefined) throw new Error('gossip is not enabled on this host');
    return this.gossip;
  }

  private wrapConnection(connection: Connection): P2pConnection {
    const wrapped: P2pConnection = this.wrappedConnections.get(connection) ?? {
      openStream: (...request) => this.openStreamOn(connection, ...request),
      isOpen: () => isUsable(connection),
      close: () => connection.abort(new Error('disconnected')),
    };
    this.wrappedConnections.set(connection, wrapped);
    return wrapped;
  }

  private wrap(stream: Stream, connection: Connection, onClosed?: () => void): MuxedStream {
    const yamux = stream as unknown as YamuxStream;
    this.pingTimes.set(connection, yamux.getRTT);
    const release = this.windows.manage(yamux, () => this.roundTrips.get(connection) ?? yamux.getRTT());
    // By default yamux pauses all streams when one fills the connection, and resumes the oldest first. Pause only the
    // sender instead.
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

  private unreachable(peer: string, cause: unknown, signal: AbortSignal): unknown {
    if (signal.aborted && !isTimeout(signal.reason)) return signal.reason;
    const reason = signal.aborted ? 'the connection timed out' : describeCause(cause);
    return p2pHostErrors('unreachable', { peer, reason }, { cause });
  }
}

function isTimeout(reason: unknown): boolean {
  return reason instanceof Error && reason.name === 'TimeoutError';
}

function describeCause(cause: unknown): string {
  if (cause instanceof AggregateError) {
    const reasons = cause.errors.map((error: unknown) => describeCause(error));
    return sanitiseForDisplay([...new Set(reasons)].join('; '));
  }
  return sanitiseForDisplay(getErrorMessage(cause));
}
