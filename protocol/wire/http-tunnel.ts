/**
 * Tunnels HTTP/1.1 over `/galaxy/http/1` streams, by wrapping each in a socket-like Duplex for Node's HTTP client and
 * server. Bodies stream with end-to-end backpressure, and keep-alive reuses streams.
 * Requests must first acquire a slot from `KeyedSemaphore`. `http.Agent` counts only connections that are already open,
 * so a burst would otherwise exceed the muxer's stream limit.
 */
import http from 'node:http';
import { Duplex } from 'node:stream';
import type { Cancel, Clock } from '../runtime/clock.js';
import { asError, defineErrors } from '../runtime/errors.js';
import { getSubmissionSlots } from '../runtime/http/submission-queue.js';
import type { P2pHost } from '../runtime/p2p/host.js';
import { runWithTimeout } from '../runtime/waiting/deadline.js';
import { Semaphore } from '../runtime/waiting/semaphore.js';
import type { FastTunnels, TunnelStream } from './fast-tunnels.js';
import { LIBP2P_PROTOCOL_LIMITS, LIBP2P_PROTOCOLS } from './limits.js';

export const tunnelErrors = defineErrors('tunnel', {
  busy: {
    kind: 'too-many',
    say: 'Too many requests to this node are in progress (the limit is {max}).',
    mend: 'Try again in a few seconds.',
  },
});

/** The request header with which a proxy names a tunnel, so that it can move that tunnel to a fast channel. */
export const TUNNEL_ID_HEADER = 'x-galaxy-tunnel';

/** The socket members, beyond those of Duplex, that Node's HTTP module uses. */
interface SocketLike {
  setTimeout(ms: number, listener?: () => void): Duplex;
  setNoDelay(): Duplex;
  setKeepAlive(): Duplex;
  ref(): Duplex;
  unref(): Duplex;
  /** The idle timeout in milliseconds, which `http.Agent` reads. */
  timeout: number;
  remoteAddress: string;
  /** The authenticated PeerId of the remote peer. */
  remotePeer: string;
  encrypted: boolean;
}

interface TunnelControls extends Pick<TunnelStream, 'identify' | 'expect' | 'giveBack'> {
  /** If set, receives all further data in place of the socket's reader. Reading waits for the returned promise. */
  divert?: (bytes: Buffer) => Promise<void>;
}

export type TunnelSocket = Duplex & SocketLike & TunnelControls;

export function toTunnelSocket(stream: TunnelStream, deps: { clock: Clock }): TunnelSocket {
  const source = stream.source();
  let reading = false;
  let idle: Cancel | undefined;
  let lastActivity = deps.clock.monotonic();
  const touch = () => {
    lastActivity = deps.clock.monotonic();
  };

  const pull = async (duplex: Duplex) => {
    if (reading) return;
    reading = true;
    try {
      for (;;) {
        const { value, done } = await source.next();
        touch();
        if (done) {
          duplex.push(null);
          return;
        }
        const bytes = Buffer.from(value.buffer, value.byteOffset, value.byteLength);
        if (socket.divert !== undefined) await socket.divert(bytes);
        else if (bytes.length > 0 && !duplex.push(bytes)) return;
      }
    } catch (error) {
      duplex.destroy(error as Error);
    } finally {
      reading = false;
    }
  };

  const duplex = new Duplex({
    allowHalfOpen: true,
    read() {
      void pull(this);
    },
    write(chunk: Buffer, _encoding, callback) {
      touch();
      stream.write(chunk).then(() => callback(), callback);
    },
    // Combine headers and body into one write, since each write becomes a separately encrypted frame.
    writev(pieces, callback) {
      touch();
      stream.write(Buffer.concat(pieces.map(({ chunk }) => chunk as Buffer))).then(() => callback(), callback);
    },
    final(callback) {
      stream.closeWrite().then(() => callback(), callback);
    },
    destroy(error, callback) {
      idle?.();
      // If both directions have already closed, `abort` does nothing.
      stream.abort(error ?? new Error('the HTTP tunnel was closed'));
      callback(error);
    },
  });

  const watch = (ms: number) => {
    idle?.();
    idle = undefined;
    socket.timeout = ms;
    if (ms <= 0) return;
    const wait = (delayMs: number) => {
      idle = deps.clock.after(delayMs, () => {
        const leftMs = lastActivity + ms - deps.clock.monotonic();
        if (leftMs > 0) return wait(leftMs);
        idle = undefined;
        socket.emit('timeout');
      });
    };
    touch();
    wait(ms);
  };

  const same = () => socket;
  const socket: TunnelSocket = Object.assign(duplex, {
    setTimeout: (ms: number, listener?: () => void) => {
      // As on a real socket, 0 removes the listener. Node's client relies on this when it reuses a connection.
      if (listener && ms > 0) socket.once('timeout', listener);
      else if (listener) socket.off('timeout', listener);
      watch(ms);
      return socket;
    },
    setNoDelay: same,
    setKeepAlive: same,
    ref: same,
    unref: same,
    timeout: 0,
    remoteAddress: stream.remotePeer,
    remotePeer: stream.remotePeer,
    encrypted: true,
    giveBack: (bytes: Uint8Array) => stream.giveBack?.(bytes),
    expect: (bytes: number) => stream.expect?.(bytes),
    identify: (id: string) => stream.identify?.(id),
  });
  return socket;
}

/** Serves one inbound stream with a Node HTTP server; resolves when the stream has ended. */
export function serveHttpTunnelStream(
  server: http.Server,
  stream: TunnelStream,
  deps: { clock: Clock },
): Promise<void> {
  const socket = toTunnelSocket(stream, deps);
  if (!server.listeners('request').includes(identifyTunnel)) server.prependListener('request', identifyTunnel);
  return new Promise((resolve) => {
    socket.once('close', () => resolve());
    socket.on('error', () => socket.destroy());
    server.emit('connection', socket);
  });
}

/** Passes a request's tunnel id to the stream that carries the request. */
export function identifyTunnel({ socket, headers }: { socket: Duplex; headers: http.OutgoingHttpHeaders }): void {
  const id = headers[TUNNEL_ID_HEADER];
  if (typeof id === 'string') (socket as TunnelSocket).identify?.(id);
}

/** An agent for `http.request({ agent, host: peerId, … })`. Streams are kept alive and used again, per peer. */
export class TunnelAgent extends http.Agent {
  constructor(
    private readonly deps: { host: Pick<P2pHost, 'openStream'>; clock: Clock; fastTunnels?: FastTunnels | undefined },
    options: { streamsPerPeerMax: number; idleMs?: number },
  ) {
    super({
      keepAlive: true,
      maxSockets: options.streamsPerPeerMax,
      // Keep all idle streams: responses arrive in bursts, one per commit, and the streams are needed again right away.
      maxFreeSockets: options.streamsPerPeerMax,
      // Shorter than the server's keep-alive timeout, so that requests rarely reuse a closing connection.
      timeout: options.idleMs ?? 4000,
    });
  }

  createTunnelId(peer: string): string | undefined {
    return this.deps.fastTunnels?.createId(peer);
  }

  override createConnection(
    options: http.ClientRequestArgs,
    callback?: (error: Error | null, socket: Duplex) => void,
  ): undefined {
    const done = callback as (error: Error | null, socket?: Duplex) => void;
    const { host, clock, fastTunnels } = this.deps;
    runWithTimeout(clock, LIBP2P_PROTOCOL_LIMITS.http.deadlineMs / 4, undefined, (limit) =>
      host.openStream(String(options.host), LIBP2P_PROTOCOLS.http, limit),
    ).then(
      (stream) => done(null, toTunnelSocket(fastTunnels?.outbound(stream) ?? stream, this.deps)),
      (error: unknown) => done(asError(error)),
    );
    return undefined;
  }
}

/** A semaphore per key, each with a bounded wait queue. */
export class KeyedSemaphore {
  private readonly keys = new Map<string, Semaphore>();

  constructor(private readonly options: { placesMax: number; waitingMax: number }) {}

  /**
   * Acquires a slot and returns an idempotent release function.
   * @throws `tunnel/busy`, or the signal's reason
   */
  take(key: string, signal?: AbortSignal): Promise<() => void> {
    return this.enter(key, this.options.placesMax, signal);
  }

  /** Like `take`, for a job submission. Submissions queue among themselves first, so other requests overtake them. */
  async takeForSubmission(key: string, signal?: AbortSignal): Promise<() => void> {
    const releaseShare = await this.enter(`${key} submissions`, getSubmissionSlots(this.options.placesMax), signal);
    try {
      const release = await this.take(key, signal);
      return () => {
        release();
        releaseShare();
      };
    } catch (error) {
      releaseShare();
      throw error;
    }
  }

  private async enter(key: string, places: number, signal?: AbortSignal): Promise<() => void> {
    signal?.throwIfAborted();
    const { placesMax, waitingMax } = this.options;
    const full = () => tunnelErrors('busy', { max: placesMax });
    const limit = this.keys.get(key) ?? new Semaphore(places, { max: waitingMax + placesMax - places, full });
    this.keys.set(key, limit);
    await limit.enter(signal);
    let isReleased = false;
    return () => {
      if (isReleased) return;
      isReleased = true;
      limit.leave();
      if (limit.taken === 0) this.keys.delete(key);
    };
  }

  /** Whether `take` would acquire a slot without waiting. */
  hasRoom(key: string): boolean {
    return this.taken(key) < this.options.placesMax;
  }

  taken(key: string): number {
    return this.keys.get(key)?.taken ?? 0;
  }
}
