/**
 * The js-libp2p node behind a `Host`: TCP, Noise, yamux, and for members gossipsub and a Kademlia DHT of our own, all set
 * up alike on every host of the network. What is built on it is libp2p-host.ts; these two alone import libp2p.
 *
 * What was measured and is avoided here: yamux windows above libp2p's read buffer reset a paused reader, and initial windows
 * that differ between nodes reset streams, so every host uses the same ones. Gating single protocols by middleware
 * leaves gossip dead after a reconnect, so who may connect is decided by PeerId before there is a muxer.
 */
import '../polyfill.js';
import type { Server, Socket } from 'node:net';
import { noise } from '@chainsafe/libp2p-noise';
import { type GossipSub, gossipsub } from '@libp2p/gossipsub';
import type { PeerScoreParams, TopicScoreParams } from '@libp2p/gossipsub/score';
import { identify } from '@libp2p/identify';
import type { ComponentLogger, Libp2p, PrivateKey, ServiceMap } from '@libp2p/interface';
import { type KadDHT, kadDHT, passthroughMapper } from '@libp2p/kad-dht';
import { ping } from '@libp2p/ping';
import { tcp } from '@libp2p/tcp';
import { MovingAverage } from '@libp2p/utils';
import { yamux } from '@libp2p/yamux';
import { createLibp2p, type ServiceFactoryMap } from 'libp2p';
import { type Clock, systemClock } from '../clock.js';
import type { Logger } from '../logging/logger.js';
import { DHT_PROTOCOL, type Gate, type GossipVerdict } from './host.js';
import { joinWrites, type TcpConnection } from './joined-writes.js';
import { WINDOW_BYTES_MIN, WINDOW_BYTES_OWN } from './receive-windows.js';

export interface Libp2pHostDeps {
  /** Structural, because a key is the business of protocol/trust, which stands above. */
  key: { readonly peerId: string; readonly privateKey: PrivateKey };
  gate: Gate;
  log: Logger;
  clock: Clock;
}

export interface Libp2pHostOptions {
  /** Multiaddrs. */
  listen: readonly string[];
  /** Told to peers in place of those listened on; empty: those listened on. */
  announce: readonly string[];
  gossip: boolean;
  dht: boolean;
  /** Peers that may be connected at the same time; more are refused. */
  peersMax?: number;
  /** Whether large blobs may take a fast lane, on the same ports. */
  fastLane?: boolean;
}

/** Each of two peers may dial the other at the same moment, and a broken connection is noticed late. */
const CONNECTIONS_PER_PEER = 2;
const PEERS_MAX = 1000;

const KiB = 1024;
/** libp2p's own streams keep these windows. Ours are sized by receive-windows.ts. */
const YAMUX_STREAMS = { initialStreamWindowSize: WINDOW_BYTES_MIN, maxStreamWindowSize: WINDOW_BYTES_OWN };
export const GOSSIP_BYTES_MAX = 16 * KiB;
/**
 * What gossipsub sends at once: new messages, and all those of the last seconds that a peer has missed and asks for. More
 * than that breaks the stream for good, so the bound is that of other implementations, and what waits to be sent has the same.
 */
const GOSSIP_BATCH_BYTES_MAX = 1024 * KiB;

/**
 * libp2p weighs its averages of round trips by the time between two of them, on the clock that an operator or NTP may set.
 * Set back, the weight is infinite, the average NaN from then on, and every wait that is made from it fails: pings, so that
 * all connections are cut, and the DHT's questions.
 */
const push = MovingAverage.prototype.push;
MovingAverage.prototype.push = function (value, time = systemClock.monotonic()) {
  push.call(this, value, time);
};

/** Rates are nobody's promise in a small network, so only invalid messages and protocol abuse count against a peer. */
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

/** libp2p's own log is far too chatty and prints what peers send; problems reach us as errors. */
const silent = Object.assign(() => {}, { error: () => {}, trace: () => {}, enabled: false, newScope: () => silent });
const silentComponents: ComponentLogger = { forComponent: () => silent };

export interface Services extends ServiceMap {
  gossip?: GossipSub;
  dht?: KadDHT;
}

/** Sees each connection that comes in before libp2p does, and hands on those that are not its own. */
export type SortSocket = (socket: Socket, toLibp2p: (socket: Socket) => void) => void;

/** Not started. */
export function createNode(
  deps: Pick<Libp2pHostDeps, 'key' | 'gate'>,
  options: Libp2pHostOptions,
  sort?: SortSocket,
): Promise<Libp2p<Services>> {
  const denied = (peer: { toString(): string }) => !deps.gate.admits(peer.toString());
  return createLibp2p<Services>({
    start: false,
    privateKey: deps.key.privateKey,
    logger: silentComponents,
    addresses: { listen: [...options.listen], announce: [...options.announce] },
    transports: [sort === undefined ? tcp() : sharedTcp(sort)],
    connectionEncrypters: [noiseWithJoinedWrites],
    streamMuxers: [yamux({ streamOptions: YAMUX_STREAMS })],
    connectionGater: {
      denyDialPeer: denied,
      denyDialMultiaddr: () => false,
      denyInboundEncryptedConnection: denied,
      denyOutboundEncryptedConnection: denied,
    },
    connectionManager: {
      maxConnections: CONNECTIONS_PER_PEER * (options.peersMax ?? PEERS_MAX),
      maxIncomingPendingConnections: 200,
      // Whole institutions stand behind one address; libp2p's default of 5 a second would refuse them after a restart.
      inboundConnectionThreshold: 200,
      reconnectRetries: 0,
    },
    // Addresses would be forgotten an hour after they were first heard, also those of connected peers, and with them what
    // the DHT knows of who provides. Who connects says anew where it is, and the member list bounds how many there are.
    peerStore: { maxAddressAge: Number.POSITIVE_INFINITY },
    // A busy event loop must not cut connections that work; liveness is decided elsewhere, with the loop's lag in mind.
    connectionMonitor: { pingInterval: 15_000, pingTimeout: { minTimeout: 15_000 } },
    services: servicesFor(options),
  });
}

/** The listener has its server, and leaves it out of its public type. */
function sharedTcp(sort: SortSocket): ReturnType<typeof tcp> {
  return (components) => {
    const transport = tcp()(components);
    const createListener = transport.createListener.bind(transport);
    transport.createListener = (options) => {
      const listener = createListener(options);
      const { server } = listener as unknown as { server: Server };
      const [toLibp2p] = server.listeners('connection') as [(socket: Socket) => void];
      // The first byte may come after the listener has closed, and libp2p would then throw where nobody catches it.
      const handOn = (socket: Socket) => (server.listening ? toLibp2p(socket) : socket.destroy());
      server.off('connection', toLibp2p).on('connection', (socket) => sort(socket, handOn));
      return listener;
    };
    return transport;
  };
}

function servicesFor(options: Libp2pHostOptions): ServiceFactoryMap<Services> {
  const services = {
    identify: identify(),
    ping: ping({ maxInboundStreams: 16, maxOutboundStreams: 16 }),
    ...(options.gossip ? { gossip: gossipsub(gossipOptions()) } : {}),
    ...(options.dht
      ? {
          dht: kadDHT({
            protocol: DHT_PROTOCOL,
            clientMode: false,
            // Loopback and private addresses are real ones here.
            peerInfoMapper: passthroughMapper,
            allowQueryWithZeroPeers: true,
          }),
        }
      : {}),
  };
  // What a service needs of the others is known to libp2p, not to the type of an optional one.
  return services as unknown as ServiceFactoryMap<Services>;
}

function gossipOptions() {
  return {
    globalSignaturePolicy: 'StrictSign' as const,
    emitSelf: false,
    // A network of one publishes to nobody; that is no error.
    allowPublishToZeroTopicPeers: true,
    ignoreDuplicatePublishError: true,
    fallbackToFloodsub: false,
    floodPublish: true,
    doPX: false,
    maxInboundDataLength: GOSSIP_BATCH_BYTES_MAX,
    maxOutboundBufferSize: GOSSIP_BATCH_BYTES_MAX,
    maxTopicBytesPerPeer: 16 * KiB,
    scoreParams: {
      // Members are known by key: many behind one address are normal.
      IPColocationFactorWeight: 0,
      behaviourPenaltyThreshold: 6,
      behaviourPenaltyWeight: -1,
      retainScore: 10 * 60 * 1000,
    } satisfies Partial<PeerScoreParams>,
    scoreThresholds: { gossipThreshold: -10, publishThreshold: -30, graylistThreshold: -60 },
  };
}

/** The encrypter is the first part of ours that gets a connection into its hands, whichever end has dialled. */
const noiseWithJoinedWrites: ReturnType<typeof noise> = (components) => {
  const encrypter = noise()(components);
  for (const way of ['secureInbound', 'secureOutbound'] as const) {
    const secure = encrypter[way].bind(encrypter);
    encrypter[way] = (connection, options) => {
      joinWrites(connection as unknown as TcpConnection);
      return secure(connection, options);
    };
  }
  return encrypter;
};

/** Scoring knows only topics it was told of, and they come after the service is made; its table is one live object. */
export function scoreTopic(gossip: GossipSub, topic: string): void {
  const { opts } = gossip as unknown as { opts: { scoreParams: PeerScoreParams } };
  opts.scoreParams.topics[topic] = TOPIC_SCORE;
}

/** kad-dht has the table, and leaves it out of its public type. */
export function routingTableSize(dht: KadDHT): number {
  return (dht as unknown as { routingTable: { size: number } }).routingTable.size;
}

/** gossipsub's enum has the same texts; importing it as a value would need the enum in our own types. */
export function verdict(of: GossipVerdict) {
  return of as Awaited<ReturnType<NonNullable<ReturnType<GossipSub['topicValidators']['get']>>>>;
}
