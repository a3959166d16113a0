/**
 * This folder provides peer-to-peer connections. This file declares the host and stream interfaces that all higher
 * layers use. libp2p-host.ts implements them, and tests may use an in-memory host.
 * A `P2pByteStream` has backpressure in both directions, which libp2p's own helpers lack for receiving.
 */
import type { IncomingMessage } from 'node:http';
import type { Duplex } from 'node:stream';
import type { Clock } from '../clock.js';
import type { DomainError } from '../errors.js';

/** A custom DHT protocol id, so that nodes never join other libp2p networks. */
export const DHT_PROTOCOL = '/galaxy/kad/1.0.0';
/** A write waits while this many bytes are buffered on its stream. */
export const P2P_STREAM_WRITE_BUFFER_BYTES_MAX = 1024 * 1024;
/** Maximum number of parallel TCP connections in one fast transfer channel. */
export const CONNECTIONS_PER_FAST_CHANNEL_MAX = 4;

export interface P2pByteStream {
  readonly remotePeer: string;
  readonly protocol: string;
  /**
   * Yields incoming data with backpressure, buffering about twice the receive window. Finishes when the peer
   * half-closes, and throws on abort or connection loss. Only one reader is allowed. Leaving the loop early aborts the
   * stream, so that the sender does not hang.
   */
  source(): AsyncGenerator<Uint8Array>;
  /**
   * Writes data and resolves when more may be written. Rejects if the stream is closed. The caller must not modify
   * `bytes` afterwards.
   */
  write(bytes: Uint8Array): Promise<void>;
  /** Half-closes the stream: the peer sees the end of the data, and reading can continue. Idempotent. */
  closeWrite(): Promise<void>;
  /** Closes both directions immediately, which makes the peer's reader throw. Idempotent. */
  abort(error: Error): void;
  readonly closed: boolean;
  /** Whether the caller may reuse a buffer as soon as its `write` has resolved. */
  readonly copiesWrites?: boolean;
  /** Returns a buffer from `source` for reuse. Call at most once per buffer, when it is no longer referenced. */
  giveBack?(bytes: Uint8Array): void;
}

/**
 * A fast transfer channel: a dedicated TLS connection outside libp2p, for large blobs. See
 * protocol/blobs/fast-channel.ts.
 */
export interface FastChannelStream extends P2pByteStream {
  /** Resolves when the channel closes, with its error or undefined after a clean close. */
  readonly ended: Promise<Error | undefined>;
}

/** One-time credentials for a fast transfer channel: a TLS pre-shared key and its identity. */
export interface FastChannelPreSharedKey {
  name: string;
  key: Uint8Array;
  /** The number of parallel TCP connections. Defaults to one. */
  stripes?: number | undefined;
}

export interface AwaitedInboundFastChannel {
  readonly arrived: Promise<FastChannelStream>;
  /**
   * Reduces the number of parallel TCP connections that the channel expects to the number that the peer agreed to. Call
   * before reading `arrived`.
   */
  narrow?(stripes: number): void;
  /** Revokes the pre-shared key and aborts any fast transfer channel that was opened with it. */
  withdraw(): void;
}

/** Fast transfer channel counters since the host was created. */
export interface FastChannelCounters {
  opened: { dialled: number; accepted: number };
  /** Channels requested by this node that failed to open or broke. */
  missed: number;
  /** TLS connections that were rejected for lack of a valid key. */
  refused: number;
  bytes: { sent: number; received: number };
}

export interface BulkTransferTlsTransport {
  readonly counts: FastChannelCounters;
  /** Whether the peer is connected only by WebSocket or relay, whose addresses do not lead to its own port. */
  isIndirect?(peer: string): boolean;
  /** Returns the recommended number of parallel connections for a fast channel to the peer. */
  stripesFor?(peer: string): number;
  /** Accepts the first inbound connection that has the key, and attributes it to `peer`. */
  expect(peer: string, protocol: string, credentials: FastChannelPreSharedKey): AwaitedInboundFastChannel;
  /**
   * Dials a fast channel to the host of the peer's existing connection. Announced addresses can supply only the port.
   */
  dial(
    peer: string,
    protocol: string,
    credentials: FastChannelPreSharedKey & { addresses: readonly string[] },
    signal: AbortSignal,
  ): Promise<FastChannelStream>;
}

/** One connection to a peer. A peer has several if a broken one still looks open, or if two machines share its key. */
export interface P2pConnection extends Pick<P2pHost, 'openStream'> {
  isOpen(): boolean;
  close(): void;
}

/**
 * Handles an inbound stream. When it resolves, the stream is half-closed and remaining input is discarded; if it
 * throws, the stream is aborted. `ended` aborts when the stream has fully closed. `connection` is the same object for
 * all streams of a connection, and absent in hosts that have only one per peer.
 */
export type InboundP2pStreamHandler = (
  stream: P2pByteStream,
  ended: AbortSignal,
  connection?: P2pConnection,
) => Promise<void>;

export interface ConcurrentP2pStreamLimits {
  /** Maximum number of inbound streams of this protocol per connection. */
  inboundStreamsMax: number;
  outboundStreamsMax: number;
}

export type GossipValidationResult = 'accept' | 'ignore' | 'reject';

/** Gossip message counters for one topic since the host was created. */
export interface GossipTopicCounters {
  published: number;
  received: Record<GossipValidationResult, number>;
}

export interface DhtOperationCounts {
  provides: { ok: number; failed: number };
  lookups: { found: number; none: number };
}

export interface CircuitRelayCounters {
  /** The connections that are being relayed. */
  circuits: number;
  /** Bytes forwarded since the host was created. */
  bytes: number;
}

export interface P2pHostStats {
  peers: number;
  streams: number;
  topics: Record<string, GossipTopicCounters & { subscribers: number }>;
  dht: (DhtOperationCounts & { peers: number }) | undefined;
  lanes?: (FastChannelCounters & { open: number }) | undefined;
  relay?: CircuitRelayCounters | undefined;
}

export interface P2pHost {
  readonly peerId: string;
  /** The clock used for peer request timeouts. */
  readonly clock: Clock;
  /** Returns this host's multiaddrs, including the /p2p/ suffix. */
  addresses(): string[];
  /**
   * Connects to a peer if necessary. `addresses` may be empty for a known peer. TCP addresses are preferred to those
   * from `toWebSocketAddress`, and those to `ANY_RELAY_ADDRESS`. Resolves only after the peer has admitted this node.
   * @throws `host/unreachable`, `host/refused`, `host/stopped`, or the refusal of the `PeerConnectionCheck`
   */
  connect(peer: string, addresses: readonly string[], signal: AbortSignal): Promise<void>;
  /**
   * Dials those of a connected peer's addresses that are of a better kind than its connection. New streams then use the
   * new connection, and the old one closes when it is idle.
   * @throws The errors of `connect`
   */
  improveRoute?(peer: string, addresses: readonly string[], signal: AbortSignal): Promise<void>;
  /**
   * Resolves when a connected peer's process has responded. It is much cheaper than opening a stream.
   * @throws `host/not-connected`, or the signal's reason
   */
  ping?(peer: string, signal: AbortSignal): Promise<void>;
  /** Whether relayed connections run over the connection to this peer, and would end with it. */
  carriesCircuits?(peer: string): boolean;
  /**
   * Takes over a WebSocket upgrade from a web server, as an inbound connection that must pass the gate like any other.
   * Responds with status 503 unless the host is running. `clientAddress` is the IP address behind a trusted proxy.
   */
  acceptWebSocket?(request: IncomingMessage, socket: Duplex, head: Buffer, clientAddress?: string): void;
  disconnect(peer: string): Promise<void>;
  connectedPeers(): string[];
  isConnected(peer: string): boolean;
  /** The remote's address on the best open connection, as a multiaddr. */
  remoteAddress(peer: string): string | undefined;
  /** The round-trip time of the best open connection, once it has carried a stream. */
  roundTripMs?(peer: string): number | undefined;
  /**
   * Opens a stream to a connected peer. The signal cancels only the opening.
   * @throws `host/not-connected`, `host/not-supported`, `host/stream-failed`
   */
  openStream(peer: string, protocol: string, signal: AbortSignal): Promise<P2pByteStream>;
  handle(protocol: string, limits: ConcurrentP2pStreamLimits, handler: InboundP2pStreamHandler): Promise<void>;
  /** Subscribes to connect and disconnect events. The peer may still reject a connection that is reported. */
  onPeer(listener: (event: { peer: string; connected: boolean }) => void): () => void;
  /** Subscribes to a gossip topic. Messages are signed, at most 16 KiB, and validated before they are forwarded. */
  subscribe(
    topic: string,
    validate: (from: string, bytes: Uint8Array) => GossipValidationResult,
    deliver: (from: string, bytes: Uint8Array) => void,
  ): void;
  publish(topic: string, bytes: Uint8Array): Promise<void>;
  /**
   * Publishes a DHT provider record for a key. Records last 48 hours and are held in memory, so republish after a
   * restart.
   */
  provide(key: string, signal: AbortSignal): Promise<void>;
  findProviders(key: string, signal: AbortSignal): AsyncIterable<{ peer: string; addresses: string[] }>;
  /** The fast transfer channel transport. Absent if disabled, and in in-memory hosts. */
  readonly lanes?: BulkTransferTlsTransport | undefined;
  /** Returns statistics for metrics. In-memory hosts have none. */
  figures?(): P2pHostStats | undefined;
  start(): Promise<void>;
  stop(): Promise<void>;
}

/** Decides whether a peer may connect, before any stream can be opened. See docs/design/trust.md. */
export interface PeerConnectionGate {
  admits(peer: string): boolean;
}

/**
 * Checks each new connection before it is used. Until it has passed, the peer does not count as connected, and no stream
 * of any other protocol is served or opened, gossip and the DHT included.
 */
export interface PeerConnectionCheck {
  /** The protocol that is served while the check runs. */
  readonly protocol: string;
  /** Resolves with the reason why the peer is refused, or with undefined. If it rejects, the connection is closed. */
  run(peer: string, connection: P2pConnection): Promise<DomainError | undefined>;
  /** Responds to a stream of a refused peer with the reason. */
  explain(stream: P2pByteStream, refusal: DomainError): Promise<void>;
}

export interface CircuitRelayPolicy {
  /** Whether the peer may be an end of a relayed connection. */
  admits(peer: string): boolean;
  /** Returns the limit for all relayed traffic together, or null if there is none. */
  bytesPerSecond(): number | null;
}

/** Stores the port that was chosen for each listen address with port 0, so that the next start can use it again. */
export interface ListenPortMemory {
  get(address: string): number | undefined;
  set(address: string, port: number): void;
}
