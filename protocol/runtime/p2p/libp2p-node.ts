/**
 * Configures the js-libp2p node behind a `Host`: TCP, Noise and yamux, plus gossipsub and a private Kademlia DHT for
 * members. Only the files named libp2p-* import libp2p.
 * All hosts use the same yamux windows, because differing initial windows reset streams, as do windows larger than
 * libp2p's read buffer. Peers are admitted by PeerId before multiplexing, so that a stranger can open no stream.
 */
import type { Server, Socket } from 'node:net';
import { noise } from '@chainsafe/libp2p-noise';
import { type GossipSub, gossipsub } from '@libp2p/gossipsub';
import type { PeerScoreParams, TopicScoreParams } from '@libp2p/gossipsub/score';
import { identify } from '@libp2p/identify';
import type {
  ComponentLogger,
  Connection,
  Libp2p,
  Logger as Libp2pLogger,
  PrivateKey,
  ServiceMap,
  StreamMiddleware,
  Upgrader,
} from '@libp2p/interface';
import { type KadDHT, kadDHT, passthroughMapper } from '@libp2p/kad-dht';
import { ping } from '@libp2p/ping';
import { tcp } from '@libp2p/tcp';
import { MovingAverage } from '@libp2p/utils';
import { yamux } from '@libp2p/yamux';
import { createLibp2p, type ServiceFactoryMap } from 'libp2p';
import { type Clock, systemClock } from '../clock.js';
import type { Logger } from '../logging/logger.js';
import { runWithTimeout } from '../waiting/deadline.js';
import {
  type CircuitRelayPolicy,
  DHT_PROTOCOL,
  type GossipValidationResult,
  type ListenPortMemory,
  type PeerConnectionCheck,
  type PeerConnectionGate,
} from './host.js';
import { coalesceSocketWrites, type Libp2pTcpConnectionInternals } from './joined-writes.js';
import { withKeptPorts } from './libp2p-kept-ports.js';
import { RECEIVE_WINDOW_BYTES_MAX, RECEIVE_WINDOW_BYTES_MIN } from './receive-windows.js';

export interface Libp2pHostDeps {
  /** The host's identity key. Typed structurally, because this layer cannot import protocol/trust. */
  key: { readonly peerId: string; readonly privateKey: PrivateKey };
  gate: PeerConnectionGate;
  /** If given, a connection that has passed the gate must also pass this check. */
  check: PeerConnectionCheck | undefined;
  log: Logger;
  clock: Clock;
  /** If given, the host relays connections between its peers. */
  relay?: CircuitRelayPolicy | undefined;
}

export interface Libp2pHostOptions {
  /** Multiaddrs to listen on. */
  listen: readonly string[];
  /** If given, port 0 means the port of the last start, as long as that is free. */
  keptPorts: ListenPortMemory | undefined;
  /** Multiaddrs to advertise to peers. If empty, the listen addresses are advertised. */
  announce: readonly string[];
  gossip: boolean;
  dht: boolean;
  /** Maximum number of connected peers. */
  peersMax?: number;
  /** Whether to enable fast transfer channels for large blobs, on the same ports. */
  fastLane?: boolean;
  /** If given, the host dials and accepts relayed connections. It tries the relay `lastResort` after others. */
  circuits?: { lastResort: string } | undefined;
}

/**
 * Connections allowed per peer. Two peers may dial each other simultaneously, and broken connections are detected late.
 */
const CONNECTIONS_PER_PEER = 2;
const PEERS_MAX = 1000;

/**
 * libp2p's own limits on the steps of a handshake, which are a few seconds by default. A handshake that is given up
 * must be repeated, which adds to the load that delayed it. Callers have shorter deadlines.
 */
const HANDSHAKE_MS = 60_000;
/** Time for a machine to accept a TCP connection, which it does even while its process is busy. */
const TCP_CONNECT_MS = 6000;
const HOUR_MS = 3_600_000;
/** The first search for neighbours in the DHT dials dozens of peers, so it keeps clear of a start. */
const FIRST_DHT_SEARCH_MS = 600_000;

const KiB = 1024;
/**
 * Application streams are sized by receive-windows.ts. yamux closes a connection for any frame above this maximum, and
 * keeps the windows of libp2p's internal streams within their read buffers.
 */
const YAMUX_STREAMS = {
  initialStreamWindowSize: RECEIVE_WINDOW_BYTES_MIN,
  maxStreamWindowSize: RECEIVE_WINDOW_BYTES_MAX,
};
const YAMUX = {
  streamOptions: YAMUX_STREAMS,
  // Only the first ping, which measures the round trip, is needed; see libp2p-keep-alive.ts.
  keepAliveInterval: HOUR_MS,
  // A quick peer opens many streams before a busy one has finished its side of the handshake.
  maxEarlyStreams: 100,
};
/** Each waiting page has a stream from the coordinator to its node. Hosts that admit strangers keep yamux's limits. */
const MEMBER_YAMUX = { ...YAMUX, maxInboundStreams: 4096, maxOutboundStreams: 4096 };
export const GOSSIP_BYTES_MAX = 16 * KiB;
/**
 * Size limit for a gossipsub batch and the outbound buffer. A batch may include all recent messages that a peer missed,
 * and exceeding the limit breaks the stream permanently, so it matches other implementations.
 */
const GOSSIP_BATCH_BYTES_MAX = 1024 * KiB;

/**
 * Patches libp2p's moving average to use the monotonic clock. If the wall clock is set back, the average becomes NaN,
 * and all timeouts derived from it fail: pings, which closes every connection, and DHT queries.
 */
const push = MovingAverage.prototype.push;
MovingAverage.prototype.push = function (value, time = systemClock.monotonic()) {
  push.call(this, value, time);
};

/**
 * Gossip topic scoring. Message rates are unpredictable in a small network, so only invalid messages and protocol abuse
 * are penalised.
 */
const TOPIC_SCORE: TopicScoreParams = {
  topicWeight: 1,
  timeInMeshWeight: 0,
  timeInMeshQuantum: 1000,
  timeInMeshCap: 1,
  firstMessageDeliveriesWeight: 0,
  firstMessageDeliveriesDecay: 0.5,
  firstMessageDeliveriesCap: 1,
  meshMessageDeliveriesWeight: 0,
  meshMessageDeliveriesDecay: 0.5,
  meshMessageDeliveriesCap: 1,
  meshMessageDeliveriesThreshold: 1,
  meshMessageDeliveriesWindow: 10,
  meshMessageDeliveriesActivation: 5000,
  meshFailurePenaltyWeight: 0,
  meshFailurePenaltyDecay: 0.5,
  invalidMessageDeliveriesWeight: -1,
  invalidMessageDeliveriesDecay: 0.9,
};

/** A no-op logger for libp2p, whose output is verbose and includes peers' data. Problems still surface as errors. */
const silent = Object.assign(() => {}, { error: () => {}, trace: () => {}, enabled: false, newScope: () => silent });
export const silentLibp2pLogger: Libp2pLogger = silent;
const silentComponents: ComponentLogger = { forComponent: () => silent };

interface Libp2pInternals {
  upgrader: Upgrader;
  registrar: { getMiddleware(protocol: string): StreamMiddleware[] };
}

export interface Libp2pServices extends ServiceMap {
  /** Gives access to the upgrader, which adds encryption and multiplexing to a connection, and to the registrar. */
  internals: Libp2pInternals;
  gossip?: GossipSub;
  dht?: KadDHT;
}

/** Intercepts each inbound socket, and either handles it or passes it to libp2p. */
export type InboundSocketRouter = (socket: Socket, toLibp2p: (socket: Socket) => void) => void;

/** Creates a libp2p node without starting it. */
export function createLibp2pNode(
  deps: Pick<Libp2pHostDeps, 'key' | 'gate'>,
  options: Libp2pHostOptions,
  sort?: InboundSocketRouter,
): Promise<Libp2p<Libp2pServices>> {
  const denied = (peer: { toString(): string }) => !deps.gate.admits(peer.toString());
  const transport = withConnectLimit(sort === undefined ? tcp() : sharedTcp(sort));
  return createLibp2p<Libp2pServices>({
    start: false,
    privateKey: deps.key.privateKey,
    logger: silentComponents,
    addresses: { listen: [...options.listen], announce: [...options.announce] },
    transports: [options.keptPorts ? withKeptPorts(transport, options.keptPorts) : transport],
    connectionEncrypters: [noiseWithJoinedWrites],
    streamMuxers: [yamux(options.gossip ? MEMBER_YAMUX : YAMUX)],
    connectionGater: {
      denyDialPeer: denied,
      denyDialMultiaddr: () => false,
      denyInboundEncryptedConnection: denied,
      denyOutboundEncryptedConnection: denied,
    },
    connectionManager: {
      maxConnections: CONNECTIONS_PER_PEER * (options.peersMax ?? PEERS_MAX),
      maxIncomingPendingConnections: 200,
      // A whole institution may share one address, and libp2p's default of 5 connections a second would reject it after
      // a restart.
      inboundConnectionThreshold: 200,
      reconnectRetries: 0,
      addressDialTimeout: HANDSHAKE_MS,
      inboundUpgradeTimeout: HANDSHAKE_MS,
      inboundStreamProtocolNegotiationTimeout: HANDSHAKE_MS,
    },
    // By default addresses expire after an hour, even for connected peers, which breaks DHT provider lookups. Peers
    // refresh their addresses when they connect, and the member list limits their number.
    peerStore: { maxAddressAge: Number.POSITIVE_INFINITY },
    connectionMonitor: { enabled: false },
    services: servicesFor(options),
  });
}

/** Gives up on a silent address long before the handshake's limit. Relies on the transport's non-public `_connect`. */
function withConnectLimit(createTransport: ReturnType<typeof tcp>): ReturnType<typeof tcp> {
  type Internals = { _connect(address: unknown, options: { signal: AbortSignal }): Promise<Socket> };
  return (components) => {
    const transport = createTransport(components);
    const internals = transport as unknown as Internals;
    const connect = internals._connect.bind(transport);
    internals._connect = (address, options) =>
      runWithTimeout(systemClock, TCP_CONNECT_MS, options.signal, (signal) => connect(address, { ...options, signal }));
    return transport;
  };
}

/**
 * Returns a TCP transport whose inbound sockets go through `sort` first. Relies on the listener's non-public `server`.
 */
function sharedTcp(sort: InboundSocketRouter): ReturnType<typeof tcp> {
  return (components) => {
    const transport = tcp()(components);
    const createListener = transport.createListener.bind(transport);
    transport.createListener = (options) => {
      const listener = createListener(options);
      const { server } = listener as unknown as { server: Server };
      const [toLibp2p] = server.listeners('connection') as [(socket: Socket) => void];
      // The first byte may arrive after the listener has closed, and libp2p would then throw an uncaught error.
      const handOn = (socket: Socket) => (server.listening ? toLibp2p(socket) : socket.destroy());
      server.off('connection', toLibp2p).on('connection', (socket) => sort(socket, handOn));
      return listener;
    };
    return transport;
  };
}

function servicesFor(options: Libp2pHostOptions): ServiceFactoryMap<Libp2pServices> {
  const services = {
    internals: ({ upgrader, registrar }: Libp2pInternals) => ({ upgrader, registrar }),
    // Gossip and the DHT never use a connection on which this exchange has failed.
    identify: identify({ timeout: HANDSHAKE_MS }),
    ping: ping({ maxInboundStreams: 16, maxOutboundStreams: 16 }),
    ...(options.gossip ? { gossip: gossipsub(gossipOptions()) } : {}),
    ...(options.dht ? { dht: quietKadDht } : {}),
  };
  // The cast is needed because the types cannot express dependencies between optional services.
  return services as unknown as ServiceFactoryMap<Libp2pServices>;
}

/** A DHT with little upkeep. Connections to contacts keep its routing table filled, and each lookup asks 20 peers. */
const quietKadDht: ReturnType<typeof kadDHT> = (components) => {
  const dht = kadDHT({
    protocol: DHT_PROTOCOL,
    clientMode: false,
    // Do not filter out loopback and private addresses, which members may use.
    peerInfoMapper: passthroughMapper,
    allowQueryWithZeroPeers: true,
    initialQuerySelfInterval: FIRST_DHT_SEARCH_MS,
    querySelfInterval: HOUR_MS,
  })(components);
  // kad-dht has no options for these two intervals.
  type Timed = { refreshInterval: number };
  const parts = dht as unknown as { routingTableRefresh: Timed; routingTable: { closestPeerTagger: Timed } };
  parts.routingTableRefresh.refreshInterval = HOUR_MS;
  parts.routingTable.closestPeerTagger.refreshInterval = HOUR_MS;
  return dht;
};

function gossipOptions() {
  return {
    globalSignaturePolicy: 'StrictSign' as const,
    emitSelf: false,
    // Publishing with no peers is normal in a single-member network.
    allowPublishToZeroTopicPeers: true,
    ignoreDuplicatePublishError: true,
    fallbackToFloodsub: false,
    floodPublish: true,
    // The author sends a message to all its contacts, and members compare their state regularly. So a small mesh and
    // few reminders suffice; with the defaults, one message costs each member about fifty packets.
    D: 4,
    Dlo: 3,
    Dhi: 8,
    Dscore: 3,
    Dout: 1,
    Dlazy: 2,
    gossipFactor: 0,
    mcacheGossip: 2,
    idontwantMinDataSize: GOSSIP_BATCH_BYTES_MAX,
    doPX: false,
    maxInboundDataLength: GOSSIP_BATCH_BYTES_MAX,
    maxOutboundBufferSize: GOSSIP_BATCH_BYTES_MAX,
    maxTopicBytesPerPeer: 16 * KiB,
    scoreParams: {
      // Members are authenticated by key, and many may share an IP address.
      IPColocationFactorWeight: 0,
      behaviourPenaltyThreshold: 6,
      behaviourPenaltyWeight: -1,
      retainScore: 10 * 60 * 1000,
    } satisfies Partial<PeerScoreParams>,
    scoreThresholds: { gossipThreshold: -10, publishThreshold: -30, graylistThreshold: -60 },
  };
}

/**
 * Noise encryption that also coalesces writes. The encrypter is the earliest hook that sees connections in both
 * directions.
 */
const noiseWithJoinedWrites: ReturnType<typeof noise> = (components) => {
  const encrypter = noise()(components);
  for (const method of ['secureInbound', 'secureOutbound'] as const) {
    const secure = encrypter[method].bind(encrypter);
    encrypter[method] = (connection, options) => {
      // A relayed connection has no socket.
      if ('socket' in connection) coalesceSocketWrites(connection as unknown as Libp2pTcpConnectionInternals);
      return secure(connection, options);
    };
  }
  return encrypter;
};

/**
 * Enables peer scoring for a topic by updating gossipsub's live parameters, since topics are added after its creation.
 */
export function enableTopicScoring(gossip: GossipSub, topic: string): void {
  const { opts } = gossip as unknown as { opts: { scoreParams: PeerScoreParams } };
  opts.scoreParams.topics[topic] = TOPIC_SCORE;
}

/**
 * Lets gossip to a peer continue on `connection`. Gossipsub uses only one of a peer's connections, and does not move to
 * another when that one closes.
 */
export function resumeGossip(gossip: GossipSub, connection: Connection): void {
  type Internals = { onPeerConnected(peer: Connection['remotePeer'], connection: Connection): void };
  (gossip as unknown as Internals).onPeerConnected(connection.remotePeer, connection);
}

/** Whether the peer takes part in gossip, but this node failed to open its stream to it. Gossipsub does not retry. */
export function lacksGossipStream(gossip: GossipSub, peer: string): boolean {
  const { peers, streamsOutbound } = gossip as unknown as Record<'peers' | 'streamsOutbound', Map<string, unknown>>;
  return peers.has(peer) && !streamsOutbound.has(peer);
}

/** Returns the number of peers in the DHT routing table, which kad-dht's public type omits. */
export function routingTableSize(dht: KadDHT): number {
  return (dht as unknown as { routingTable: { size: number } }).routingTable.size;
}

/** Casts a validation result to gossipsub's enum, which has the same string values. */
export function toGossipsubResult(of: GossipValidationResult) {
  return of as Awaited<ReturnType<NonNullable<ReturnType<GossipSub['topicValidators']['get']>>>>;
}
