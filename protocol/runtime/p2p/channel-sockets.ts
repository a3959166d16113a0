/**
 * The sockets of fast transfer channels: TLS 1.3 with a pre-shared key and no certificate, on libp2p's ports. The first
 * byte of a connection distinguishes the protocols, so no extra firewall or NAT rule is needed (decision 047).
 * The port is public. TLS handshakes are rejected unless a channel is expected, and unauthenticated connections are
 * limited in number and duration.
 */
import type { Socket } from 'node:net';
import { connect, createSecureContext, createServer, type SecureContext, type Server, type TLSSocket } from 'node:tls';
import type { Cancel, Clock } from '../clock.js';
import { asError } from '../errors.js';
import { raceWithAbortSignal } from '../waiting/deadline.js';
import { readIntoOwnBuffers } from './accepted-socket-reads.js';
import { type PeerConnectionAddressAndRtt, selectFastChannelAddress } from './channel-address.js';
import { TlsChannelStream } from './channel-stream.js';
import {
  type AwaitedInboundFastChannel,
  type BulkTransferTlsTransport,
  CONNECTIONS_PER_FAST_CHANNEL_MAX,
  type FastChannelCounters,
  type FastChannelPreSharedKey,
  type FastChannelStream,
} from './host.js';
import { getRouteKind } from './routes.js';
import { StripedChannelStream } from './striped-channel.js';

/** The first byte of a TLS handshake. A libp2p connection starts with 0x13, the length of its greeting. */
const TLS_FIRST_BYTE = 0x16;
/** TLS settings. Node ties pre-shared keys to SHA-256, which rules out the AES-256 suite. */
const TLS = { minVersion: 'TLSv1.3', ciphers: 'TLS_AES_128_GCM_SHA256:TLS_CHACHA20_POLY1305_SHA256' } as const;
/**
 * Maximum number of unauthenticated sockets. The oldest is closed first, so that silent clients cannot block others.
 */
export const FAST_CHANNEL_PRE_AUTH_SOCKETS_MAX = 256;
export const FAST_CHANNEL_AUTH_TIMEOUT_MS = 10_000;
/** The round-trip time above which default kernel buffers limit one connection to less than 1 Gbit/s. */
const HIGH_LATENCY_MS = 40;

export interface TlsFastChannelTransportDeps {
  clock: Pick<Clock, 'after'>;
  connectionsTo(peer: string): PeerConnectionAddressAndRtt[];
}

interface Expected {
  key: Uint8Array;
  admit(socket: TLSSocket): void;
}

export class TlsFastChannelTransport implements BulkTransferTlsTransport {
  readonly counts: FastChannelCounters = {
    opened: { dialled: 0, accepted: 0 },
    missed: 0,
    refused: 0,
    bytes: { sent: 0, received: 0 },
  };
  private readonly expected = new Map<string, Expected>();
  /**
   * Unauthenticated sockets, oldest first. Keyed by address pair, because a TLS socket does not expose its underlying
   * socket.
   */
  private readonly unauthenticated = new Map<string, { socket: Socket; cancel: Cancel }>();
  private readonly names = new WeakMap<TLSSocket, string>();
  private readonly lanes = new Set<FastChannelStream>();
  private server: Server | undefined;
  private context: SecureContext | undefined;
  private isStopped = false;

  constructor(private readonly deps: TlsFastChannelTransportDeps) {}

  get open(): number {
    return this.lanes.size;
  }

  /** Routes a new inbound connection: handles TLS itself, and passes anything else to `other`. */
  sort(socket: Socket, other: (socket: Socket) => void): void {
    socket.on('error', () => socket.destroy());
    if (this.isStopped) {
      socket.destroy();
      return;
    }
    const ends = getAddressPair(socket);
    const [oldest] = this.unauthenticated.keys();
    if (oldest !== undefined && this.unauthenticated.size >= FAST_CHANNEL_PRE_AUTH_SOCKETS_MAX)
      this.forget(oldest)?.destroy();
    this.forget(ends)?.destroy();
    this.unauthenticated.set(ends, {
      socket,
      cancel: this.deps.clock.after(FAST_CHANNEL_AUTH_TIMEOUT_MS, () => socket.destroy()),
    });
    socket.once('close', () => this.unauthenticated.get(ends)?.socket === socket && this.forget(ends));
    socket.once('data', (first: Buffer) => {
      socket.pause().unshift(first);
      if (first[0] !== TLS_FIRST_BYTE) {
        this.forget(ends);
        other(socket);
        socket.resume();
      } else if (this.expected.size === 0) this.refuse(socket);
      else {
        // The TLS socket inherits this setting from the underlying socket.
        socket.allowHalfOpen = true;
        this.tlsServer().emit('connection', socket);
      }
    });
  }

  isIndirect(peer: string): boolean {
    const connections = this.deps.connectionsTo(peer);
    return connections.length > 0 && connections.every(({ address }) => getRouteKind(address) !== 'tcp');
  }

  stripesFor(peer: string): number {
    const times = this.deps.connectionsTo(peer).flatMap(({ roundTripMs }) => roundTripMs ?? []);
    return times.length > 0 && Math.min(...times) >= HIGH_LATENCY_MS ? CONNECTIONS_PER_FAST_CHANNEL_MAX : 1;
  }

  expect(peer: string, protocol: string, credentials: FastChannelPreSharedKey): AwaitedInboundFastChannel {
    const stripes = getKeyIdentities(credentials).map((name) =>
      this.expectOne(peer, protocol, { ...credentials, name }),
    );
    const narrow = (count: number) => {
      for (const stripe of stripes.splice(count)) stripe.withdraw();
    };
    void stripes[0]?.arrived.then(() => {
      this.counts.opened.accepted += 1;
    });
    let arrived: Promise<FastChannelStream> | undefined;
    return {
      get arrived() {
        arrived ??= Promise.all(stripes.map((stripe) => stripe.arrived)).then(combineStripes);
        return arrived;
      },
      narrow,
      withdraw: () => {
        for (const stripe of stripes) stripe.withdraw();
      },
    };
  }

  async dial(
    peer: string,
    protocol: string,
    credentials: FastChannelPreSharedKey & { addresses: readonly string[] },
    signal: AbortSignal,
  ): Promise<FastChannelStream> {
    const dials = await Promise.allSettled(
      getKeyIdentities(credentials).map((name) => this.dialOne(peer, protocol, { ...credentials, name }, signal)),
    );
    const lanes = dials.flatMap((dial) => (dial.status === 'fulfilled' ? [dial.value] : []));
    const failed = dials.find((dial) => dial.status === 'rejected');
    if (failed !== undefined) {
      for (const lane of lanes) lane.abort(asError(failed.reason));
      throw failed.reason;
    }
    this.counts.opened.dialled += 1;
    return combineStripes(lanes);
  }

  private expectOne(peer: string, protocol: string, { name, key }: FastChannelPreSharedKey): AwaitedInboundFastChannel {
    let lane: TlsChannelStream | undefined;
    const arrived = new Promise<FastChannelStream>((resolve) => {
      const admit = (socket: TLSSocket) => {
        const stream = new TlsChannelStream(() => socket, { peer, protocol, counts: this.counts.bytes });
        if (readIntoOwnBuffers(socket, stream.onread)) socket.resume();
        else socket.on('data', (bytes: Buffer) => stream.take(bytes));
        lane = stream;
        resolve(this.track(stream));
      };
      this.expected.set(name, { key, admit });
    });
    const withdraw = () => {
      this.expected.delete(name);
      lane?.abort(new Error('the fast channel is no longer needed'));
    };
    return { arrived, withdraw };
  }

  private async dialOne(
    peer: string,
    protocol: string,
    { name, key, addresses }: FastChannelPreSharedKey & { addresses: readonly string[] },
    signal: AbortSignal,
  ): Promise<FastChannelStream> {
    signal.throwIfAborted();
    const address = this.isStopped ? undefined : selectFastChannelAddress(this.deps.connectionsTo(peer), addresses);
    if (address === undefined) throw new Error('the peer announces no address with the IP that it connects from');
    // With no trusted CAs, every certificate fails, so only a server with the key can complete the handshake.
    this.context ??= createSecureContext({ ...TLS, ca: [] });
    const options = {
      ...address,
      secureContext: this.context,
      allowHalfOpen: true,
      rejectUnauthorized: true,
      pskCallback: () => ({ identity: name, psk: key }),
      checkServerIdentity: () => new Error('the server presented a certificate instead of using the pre-shared key'),
    };
    let secured: Promise<undefined> | undefined;
    const createSocket = ({ onread }: TlsChannelStream) => {
      // `tls.connect` supports `onread`, but its types omit it. The spread avoids the excess property check.
      const socket = connect({ ...options, ...{ onread } }).setNoDelay(true);
      secured = new Promise((resolve) => socket.once('secureConnect', () => resolve(undefined)));
      return socket;
    };
    const lane = this.track(new TlsChannelStream(createSocket, { peer, protocol, counts: this.counts.bytes }));
    const ended = lane.ended.then((failure) =>
      Promise.reject(failure?.cause ?? failure ?? new Error('the peer closed the connection')),
    );
    try {
      await raceWithAbortSignal(Promise.race([secured, ended]), signal);
    } catch (error) {
      lane.abort(asError(error));
      throw error;
    }
    return lane;
  }

  stop(): void {
    this.isStopped = true;
    this.expected.clear();
    for (const ends of [...this.unauthenticated.keys()]) this.forget(ends)?.destroy();
    for (const lane of this.lanes) lane.abort(new Error('the host is stopping'));
  }

  /** Returns the lazily created TLS server, which is handed sockets and never listens itself. */
  private tlsServer(): Server {
    const pskCallback = (socket: TLSSocket, name: string) => {
      this.names.set(socket, name);
      return this.expected.get(name)?.key ?? null;
    };
    this.server ??= createServer({ ...TLS, ca: [], pskCallback }, (socket) => this.onAuthenticated(socket)).on(
      'tlsClientError',
      (_error, socket) => this.refuse(socket),
    );
    return this.server;
  }

  /**
   * Admits a socket after its handshake, and consumes the key. Doing so earlier would be unsafe, since the key's
   * identity is sent unencrypted.
   */
  private onAuthenticated(socket: TLSSocket): void {
    const name = this.names.get(socket) ?? '';
    const expected = this.expected.get(name);
    if (expected === undefined) {
      this.refuse(socket);
      return;
    }
    this.expected.delete(name);
    this.forget(getAddressPair(socket));
    expected.admit(socket);
  }

  private refuse(socket: Socket): void {
    this.counts.refused += 1;
    socket.destroy();
  }

  private forget(ends: string): Socket | undefined {
    const known = this.unauthenticated.get(ends);
    this.unauthenticated.delete(ends);
    known?.cancel();
    return known?.socket;
  }

  private track(lane: FastChannelStream): FastChannelStream {
    this.lanes.add(lane);
    void lane.ended.then(() => this.lanes.delete(lane));
    return lane;
  }
}

function getAddressPair({ remoteAddress, remotePort, localAddress, localPort }: Socket): string {
  return `${remoteAddress} ${remotePort} ${localAddress} ${localPort}`;
}

/** Returns a separate single-use key identity for each connection of a channel. */
function getKeyIdentities({ name, stripes = 1 }: FastChannelPreSharedKey): string[] {
  return Array.from({ length: stripes }, (_, index) => (index === 0 ? name : `${name}.${index}`));
}

function combineStripes(stripes: FastChannelStream[]): FastChannelStream {
  return stripes.length === 1 ? (stripes[0] as FastChannelStream) : new StripedChannelStream(stripes);
}
