/**
 * The sockets of fast lanes: TLS 1.3 with a pre-shared key and no certificate, on the ports that libp2p listens on. The
 * first byte of a connection tells the two apart, so no firewall and no NAT needs another rule (decision 047).
 *
 * Strangers reach this port. While no lane is expected they get no handshake at all; those who have yet to prove a key, or
 * to say anything, are bounded in number and in time.
 */
import type { Socket } from 'node:net';
import { connect, createSecureContext, createServer, type SecureContext, type Server, type TLSSocket } from 'node:tls';
import type { Cancel, Clock } from '../clock.js';
import { asError } from '../errors.js';
import { orAborted } from '../waiting/deadline.js';
import { type ExpectedLane, type Lane, type LaneCounts, type LanePass, type Lanes, STRIPES_MAX } from './host.js';
import { laneAddress, type OpenConnection } from './lane-address.js';
import { LaneStream } from './lane-stream.js';
import { StripedLane } from './striped-lane.js';

/** A TLS connection begins with a record of the handshake; one of libp2p with 0x13, the length of its greeting. */
const TLS_FIRST_BYTE = 0x16;
/** The hash of a key that Node is handed is SHA-256, which rules out the suite with AES-256. */
const TLS = { minVersion: 'TLSv1.3', ciphers: 'TLS_AES_128_GCM_SHA256:TLS_CHACHA20_POLY1305_SHA256' } as const;
/** Past this number the oldest goes, so that those who stay silent cannot keep anybody out. */
export const UNPROVEN_MAX = 256;
export const UNPROVEN_MS = 10_000;
/** From this round trip on, the kernel's default buffers limit one connection to less than a gigabit line. */
const LONG_LINE_MS = 40;

export interface LaneSocketsDeps {
  clock: Pick<Clock, 'after'>;
  connectionsTo(peer: string): OpenConnection[];
}

interface Expected {
  key: Uint8Array;
  admit(socket: TLSSocket): void;
}

export class LaneSockets implements Lanes {
  readonly counts: LaneCounts = {
    opened: { dialled: 0, accepted: 0 },
    missed: 0,
    refused: 0,
    bytes: { sent: 0, received: 0 },
  };
  private readonly expected = new Map<string, Expected>();
  /** By the two ends of the connection: TLS does not say which socket is under its own. The oldest comes first. */
  private readonly unproven = new Map<string, { socket: Socket; cancel: Cancel }>();
  private readonly names = new WeakMap<TLSSocket, string>();
  private readonly lanes = new Set<Lane>();
  private server: Server | undefined;
  private context: SecureContext | undefined;
  private isStopped = false;

  constructor(private readonly deps: LaneSocketsDeps) {}

  get open(): number {
    return this.lanes.size;
  }

  /** Takes a connection that has just come in, and passes it to `other` unless it is one of TLS. */
  sort(socket: Socket, other: (socket: Socket) => void): void {
    socket.on('error', () => socket.destroy());
    if (this.isStopped) {
      socket.destroy();
      return;
    }
    const ends = endsOf(socket);
    const [oldest] = this.unproven.keys();
    if (oldest !== undefined && this.unproven.size >= UNPROVEN_MAX) this.forget(oldest)?.destroy();
    this.forget(ends)?.destroy();
    this.unproven.set(ends, { socket, cancel: this.deps.clock.after(UNPROVEN_MS, () => socket.destroy()) });
    socket.once('close', () => this.unproven.get(ends)?.socket === socket && this.forget(ends));
    socket.once('data', (first: Buffer) => {
      socket.pause().unshift(first);
      if (first[0] !== TLS_FIRST_BYTE) {
        this.forget(ends);
        other(socket);
        socket.resume();
      } else if (this.expected.size === 0) this.refuse(socket);
      else {
        // TLS takes this over from the socket under it.
        socket.allowHalfOpen = true;
        this.tlsServer().emit('connection', socket);
      }
    });
  }

  stripesFor(peer: string): number {
    const times = this.deps.connectionsTo(peer).flatMap(({ roundTripMs }) => roundTripMs ?? []);
    return times.length > 0 && Math.min(...times) >= LONG_LINE_MS ? STRIPES_MAX : 1;
  }

  expect(peer: string, protocol: string, pass: LanePass): ExpectedLane {
    const stripes = namesOf(pass).map((name) => this.expectOne(peer, protocol, { ...pass, name }));
    const narrow = (count: number) => {
      for (const stripe of stripes.splice(count)) stripe.withdraw();
    };
    void stripes[0]?.arrived.then(() => {
      this.counts.opened.accepted += 1;
    });
    let arrived: Promise<Lane> | undefined;
    return {
      get arrived() {
        arrived ??= Promise.all(stripes.map((stripe) => stripe.arrived)).then(joined);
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
    pass: LanePass & { addresses: readonly string[] },
    signal: AbortSignal,
  ): Promise<Lane> {
    const dials = await Promise.allSettled(
      namesOf(pass).map((name) => this.dialOne(peer, protocol, { ...pass, name }, signal)),
    );
    const lanes = dials.flatMap((dial) => (dial.status === 'fulfilled' ? [dial.value] : []));
    const failed = dials.find((dial) => dial.status === 'rejected');
    if (failed !== undefined) {
      for (const lane of lanes) lane.abort(asError(failed.reason));
      throw failed.reason;
    }
    this.counts.opened.dialled += 1;
    return joined(lanes);
  }

  private expectOne(peer: string, protocol: string, { name, key }: LanePass): ExpectedLane {
    let lane: LaneStream | undefined;
    const arrived = new Promise<Lane>((resolve) => {
      const admit = (socket: TLSSocket) => {
        const stream = new LaneStream(() => socket, { peer, protocol, counts: this.counts.bytes });
        socket.on('data', (bytes: Buffer) => stream.take(bytes));
        lane = stream;
        resolve(this.keep(stream));
      };
      this.expected.set(name, { key, admit });
    });
    const withdraw = () => {
      this.expected.delete(name);
      lane?.abort(new Error('the lane is not wanted any more'));
    };
    return { arrived, withdraw };
  }

  private async dialOne(
    peer: string,
    protocol: string,
    { name, key, addresses }: LanePass & { addresses: readonly string[] },
    signal: AbortSignal,
  ): Promise<Lane> {
    signal.throwIfAborted();
    const address = this.isStopped ? undefined : laneAddress(this.deps.connectionsTo(peer), addresses);
    if (address === undefined) throw new Error('it announces no address with the IP that it connects from');
    // Without authorities no certificate is good: only who has the key can answer.
    this.context ??= createSecureContext({ ...TLS, ca: [] });
    const options = {
      ...address,
      secureContext: this.context,
      allowHalfOpen: true,
      rejectUnauthorized: true,
      pskCallback: () => ({ identity: name, psk: key }),
      checkServerIdentity: () => new Error('it answers with a certificate and not with the key'),
    };
    let secured: Promise<undefined> | undefined;
    const socketOf = ({ onread }: LaneStream) => {
      const socket = connect({ ...options, ...{ onread } }).setNoDelay(true);
      secured = new Promise((resolve) => socket.once('secureConnect', () => resolve(undefined)));
      return socket;
    };
    const lane = this.keep(new LaneStream(socketOf, { peer, protocol, counts: this.counts.bytes }));
    const ended = lane.ended.then((failure) => Promise.reject(failure?.cause ?? failure ?? new Error('it hung up')));
    try {
      await orAborted(Promise.race([secured, ended]), signal);
    } catch (error) {
      lane.abort(asError(error));
      throw error;
    }
    return lane;
  }

  stop(): void {
    this.isStopped = true;
    this.expected.clear();
    for (const ends of [...this.unproven.keys()]) this.forget(ends)?.destroy();
    for (const lane of this.lanes) lane.abort(new Error('the host stops'));
  }

  /** It never listens itself. Made when it is first needed. */
  private tlsServer(): Server {
    const pskCallback = (socket: TLSSocket, name: string) => {
      this.names.set(socket, name);
      return this.expected.get(name)?.key ?? null;
    };
    this.server ??= createServer({ ...TLS, ca: [], pskCallback }, (socket) => this.proven(socket)).on(
      'tlsClientError',
      (_error, socket) => this.refuse(socket),
    );
    return this.server;
  }

  /** A key is spent here and not when it is named: the name travels in the clear, and proves nothing. */
  private proven(socket: TLSSocket): void {
    const name = this.names.get(socket) ?? '';
    const expected = this.expected.get(name);
    if (expected === undefined) {
      this.refuse(socket);
      return;
    }
    this.expected.delete(name);
    this.forget(endsOf(socket));
    expected.admit(socket);
  }

  private refuse(socket: Socket): void {
    this.counts.refused += 1;
    socket.destroy();
  }

  private forget(ends: string): Socket | undefined {
    const known = this.unproven.get(ends);
    this.unproven.delete(ends);
    known?.cancel();
    return known?.socket;
  }

  private keep(lane: Lane): Lane {
    this.lanes.add(lane);
    void lane.ended.then(() => this.lanes.delete(lane));
    return lane;
  }
}

function endsOf({ remoteAddress, remotePort, localAddress, localPort }: Socket): string {
  return `${remoteAddress} ${remotePort} ${localAddress} ${localPort}`;
}

/** Each connection of a lane has its own identity, which admits it once. */
function namesOf({ name, stripes = 1 }: LanePass): string[] {
  return Array.from({ length: stripes }, (_, index) => (index === 0 ? name : `${name}.${index}`));
}

function joined(stripes: Lane[]): Lane {
  return stripes.length === 1 ? (stripes[0] as Lane) : new StripedLane(stripes);
}
