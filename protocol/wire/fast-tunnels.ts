/**
 * Moves a busy HTTP tunnel from its libp2p stream to a fast transfer channel, in the middle of a body. Every request
 * starts on libp2p, so none waits for a negotiation, and the proxy need not know which responses are large.
 */
import type { Clock } from '../runtime/clock.js';
import type { P2pByteStream } from '../runtime/p2p/host.js';
import { type Random, randomHex } from '../runtime/random.js';
import { createDeferred } from '../runtime/waiting/deferred.js';
import { abortStreamOnSignal } from './bulk.js';
import { FAST_CHANNEL_TRANSFER_BYTES_MIN } from './limits.js';
import { SwitchableStream } from './switchable-stream.js';

/**
 * A tunnel moves if it carries `FAST_CHANNEL_TRANSFER_BYTES_MIN` within this time. Without a time limit, long-lived
 * tunnels for small requests would occupy all channels.
 */
export const FAST_TUNNEL_WINDOW_MS = 10_000;
const TUNNEL_ID_BYTES = 16;

export interface TunnelStream extends P2pByteStream {
  /** Reports the id that a request on this stream carried. The first id names the tunnel at both ends. */
  identify?(id: string): void;
  /** Announces a response body, so that a large one moves without first being counted. */
  expect?(bytes: number): void;
}

export interface FastChannelRequest {
  peer: string;
  /** The id of the HTTP tunnel that is to continue on the channel. */
  tunnel: string | undefined;
  /** Resolves with the channel, or with undefined if the negotiation fails. */
  opened: Promise<P2pByteStream | undefined>;
}

export interface TunnelChannels {
  mayOpen(peer: string): boolean;
  open(
    peer: string,
    role: 'receiver' | 'sender',
    signal: AbortSignal,
    tunnel: string,
  ): Promise<P2pByteStream | undefined>;
  accept(use: (request: FastChannelRequest) => Promise<void>): Promise<void>;
}

export class FastTunnels {
  /** Inbound tunnels that are still on libp2p. The key includes the peer, so that no peer can take another's tunnel. */
  private readonly movable = new Map<string, { stream: SwitchableStream; ended: Promise<void> }>();

  constructor(private readonly deps: { channels: TunnelChannels; clock: Pick<Clock, 'monotonic'>; random: Random }) {}

  /** Starts accepting channels for the streams that were passed to `inbound`. */
  serve(): Promise<void> {
    return this.deps.channels.accept(({ peer, tunnel, opened }) => {
      const known = this.movable.get(`${peer}/${tunnel}`);
      if (known === undefined) throw new Error('the HTTP tunnel is unknown or has closed');
      this.movable.delete(`${peer}/${tunnel}`);
      known.stream.switchTo(opened);
      return known.ended;
    });
  }

  /** Returns an id for a request to the peer, or undefined if its tunnels cannot move at present. */
  createId(peer: string): string | undefined {
    return this.deps.channels.mayOpen(peer) ? randomHex(this.deps.random, TUNNEL_ID_BYTES) : undefined;
  }

  /** Wraps the serving end of a tunnel. */
  inbound(first: P2pByteStream): TunnelStream {
    const { ended, end } = createDeferred();
    const stream = new SwitchableStream(first, { onAbort: end });
    let isIdentified = false;
    const identify = (id: string) => {
      if (isIdentified) return;
      isIdentified = true;
      const key = `${first.remotePeer}/${id}`;
      this.movable.set(key, { stream, ended });
      void ended.then(() => this.movable.delete(key));
    };
    return Object.assign(stream, { identify });
  }

  /** Wraps the proxy's end of a tunnel, which measures the traffic and requests a channel at most once. */
  outbound(first: P2pByteStream): TunnelStream {
    const { channels, clock } = this.deps;
    let tunnel: string | undefined;
    let request: AbortController | undefined;
    let window = { start: clock.monotonic(), bytes: 0 };
    const onTraffic = (bytes: number, direction: 'read' | 'written') => {
      if (request !== undefined || tunnel === undefined) return;
      const now = clock.monotonic();
      if (now - window.start > FAST_TUNNEL_WINDOW_MS) window = { start: now, bytes: 0 };
      window.bytes += bytes;
      if (window.bytes < FAST_CHANNEL_TRANSFER_BYTES_MIN) return;
      request = new AbortController();
      const { signal } = request;
      const opened = channels.open(first.remotePeer, direction === 'read' ? 'receiver' : 'sender', signal, tunnel);
      void opened.then((channel) => channel && abortStreamOnSignal(channel, signal));
      stream.switchTo(opened);
    };
    const stream = new SwitchableStream(first, { onTraffic, onAbort: () => request?.abort() });
    const identify = (id: string) => {
      tunnel ??= id;
    };
    return Object.assign(stream, { identify, expect: (bytes: number) => onTraffic(bytes, 'read') });
  }
}
