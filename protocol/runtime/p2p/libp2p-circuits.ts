/** The two ends of a relayed connection: finds relays, opens circuits through them, and accepts circuits. */
import { hash } from 'node:crypto';
import type { Libp2p, MultiaddrConnection } from '@libp2p/interface';
import { AbstractMultiaddrConnection, type SendResult } from '@libp2p/utils';
import { multiaddr } from '@multiformats/multiaddr';
import type { Uint8ArrayList } from 'uint8arraylist';
import { asError, isDomainError } from '../errors.js';
import { runWithTimeout } from '../waiting/deadline.js';
import {
  CIRCUIT_HOP,
  CIRCUIT_OPEN_MS,
  CIRCUIT_STATUS,
  CIRCUIT_STOP,
  CIRCUIT_STREAM_LIMITS,
  CircuitStream,
} from './circuit-messages.js';
import { P2P_STREAM_WRITE_BUFFER_BYTES_MAX, type P2pHost, type PeerConnectionGate } from './host.js';
import { silentLibp2pLogger } from './libp2p-node.js';
import { getRouteTo } from './routes.js';

/** How many relays are tried before the last resort. */
const OTHER_RELAYS_MAX = 2;

const REJECTIONS: Record<number, string> = {
  [CIRCUIT_STATUS.limitExceeded]: 'the relay has too many connections',
  [CIRCUIT_STATUS.denied]: 'the relay does not admit both peers',
  [CIRCUIT_STATUS.connectionFailed]: 'the peer did not accept the relayed connection',
  [CIRCUIT_STATUS.notConnected]: 'the peer is not connected to the relay',
};

export class Libp2pCircuits {
  /** The connected peers that listed the relay protocol when they identified themselves. */
  private readonly relays = new Set<string>();

  constructor(
    node: Pick<Libp2p, 'addEventListener'>,
    private readonly host: Pick<P2pHost, 'peerId' | 'clock' | 'handle' | 'openStream' | 'remoteAddress'>,
    private readonly options: { gate: PeerConnectionGate; lastResort: string },
  ) {
    node.addEventListener('peer:identify', ({ detail: { peerId, protocols } }) => {
      if (protocols.includes(CIRCUIT_HOP.protocol)) this.relays.add(peerId.toString());
    });
    node.addEventListener('peer:disconnect', ({ detail }) => this.relays.delete(detail.toString()));
  }

  /** Returns the relays to try for a peer. A hash of both ends spreads the pairs of peers over the relays. */
  chooseRelays(peer: string): string[] {
    const { lastResort } = this.options;
    const isUsable = (relay: string) => relay !== peer && (getRouteTo(this.host, relay) ?? 'relay') !== 'relay';
    const pair = [this.host.peerId, peer].sort().join();
    const others = [...this.relays]
      .filter((relay) => relay !== lastResort && isUsable(relay))
      .map((relay) => ({ relay, rank: hash('sha256', pair + relay) }))
      .sort((a, b) => (a.rank < b.rank ? -1 : 1))
      .slice(0, OTHER_RELAYS_MAX);
    // The last resort is asked without waiting for it to identify itself, because it has often just been dialled.
    return [...others.map(({ relay }) => relay), ...[lastResort].filter(isUsable)];
  }

  async dial(relay: string, peer: string, signal: AbortSignal): Promise<MultiaddrConnection> {
    const stream = await this.host.openStream(relay, CIRCUIT_HOP.protocol, signal).catch((error: unknown) => {
      throw isDomainError(error, 'host/not-supported') ? new Error('no relay is available') : error;
    });
    try {
      const circuit = new CircuitStream(stream, CIRCUIT_HOP);
      const status = await circuit.request(peer, signal);
      if (status !== CIRCUIT_STATUS.ok) throw new Error(REJECTIONS[status] ?? `the relay responded with ${status}`);
      return new CircuitConnection(circuit, peer, 'outbound');
    } catch (error) {
      stream.abort(asError(error));
      throw error;
    }
  }

  /** Accepts circuits. The relay only claims who is calling; the handshake that `accept` runs proves it. */
  serve(accept: (connection: MultiaddrConnection) => void): Promise<void> {
    const { host, options } = this;
    return host.handle(CIRCUIT_STOP.protocol, CIRCUIT_STREAM_LIMITS, async (stream, ended) => {
      const circuit = new CircuitStream(stream, CIRCUIT_STOP);
      const peer = await runWithTimeout(host.clock, CIRCUIT_OPEN_MS, ended, (limit) => circuit.readRequest(limit));
      if (peer === undefined) return circuit.respond(CIRCUIT_STATUS.unexpectedMessage);
      if (!options.gate.admits(peer)) return circuit.respond(CIRCUIT_STATUS.denied);
      await circuit.respond(CIRCUIT_STATUS.ok);
      const connection = new CircuitConnection(circuit, peer, 'inbound');
      accept(connection);
      await connection.ended;
    });
  }
}

class CircuitConnection extends AbstractMultiaddrConnection {
  readonly ended: Promise<void>;
  private unsentBytes = 0;

  constructor(
    private readonly circuit: CircuitStream,
    peer: string,
    direction: 'inbound' | 'outbound',
  ) {
    const remoteAddr = multiaddr(`/p2p/${circuit.stream.remotePeer}/p2p-circuit/p2p/${peer}`);
    super({ remoteAddr, direction, log: silentLibp2pLogger });
    this.ended = this.read();
  }

  sendData(data: Uint8ArrayList): SendResult {
    const sentBytes = data.byteLength;
    this.unsentBytes += sentBytes;
    this.circuit.stream.write(data.subarray()).then(
      () => {
        this.unsentBytes -= sentBytes;
        if (this.unsentBytes === 0 && this.writableNeedsDrain) this.safeDispatchEvent('drain');
      },
      (error: unknown) => this.abort(asError(error)),
    );
    return { sentBytes, canSendMore: this.unsentBytes < P2P_STREAM_WRITE_BUFFER_BYTES_MAX };
  }

  sendClose(): Promise<void> {
    return this.circuit.stream.closeWrite();
  }

  sendReset(error: Error): void {
    this.circuit.stream.abort(error);
  }

  // The muxer above reads everything at once, and its streams' windows hold the sender back.
  sendPause(): void {}

  sendResume(): void {}

  private async read(): Promise<void> {
    try {
      for await (const bytes of this.circuit.data()) this.onData(bytes);
      this.onTransportClosed();
      await this.circuit.stream.closeWrite();
    } catch (error) {
      this.abort(asError(error));
    }
  }
}
