/**
 * A long-lived, bidirectional stream of typed messages with backpressure, as used for registration. Messages are framed
 * JSON as in rpc.ts, but are not paired as requests and responses.
 */

import type { z } from 'zod';
import { type Clock, systemClock } from '../runtime/clock.js';
import { asError } from '../runtime/errors.js';
import type { P2pByteStream, P2pHost } from '../runtime/p2p/host.js';
import { startDeadline } from '../runtime/waiting/deadline.js';
import { Semaphore } from '../runtime/waiting/semaphore.js';
import { abortStreamOnSignal, FrameReader, writeFrame } from './bulk.js';
import { wireErrors } from './errors.js';
import { LIBP2P_PROTOCOL_LIMITS, LIBP2P_PROTOCOLS, PEER_MESSAGE_SEND_QUEUE_MAX, type ProtocolName } from './limits.js';
import { PeerRateLimiter } from './quota.js';
import { decodeJsonMessage, encodeJsonMessage, validateWireMessage } from './rpc.js';

export interface ChannelDef<Up extends z.ZodType = z.ZodType, Down extends z.ZodType = z.ZodType> {
  protocol: ProtocolName;
  /** Schema of the messages that the client sends. */
  up: Up;
  /** Schema of the messages that the server sends. */
  down: Down;
}

export function defineChannel<Up extends z.ZodType, Down extends z.ZodType>(
  def: ChannelDef<Up, Down>,
): ChannelDef<Up, Down> {
  return def;
}

export class MessageChannel<Out extends z.ZodType, In extends z.ZodType> {
  private readonly reader: FrameReader;
  private readonly sending = new Semaphore(1);
  private waiting = 0;

  constructor(
    private readonly stream: P2pByteStream,
    private readonly options: { protocol: ProtocolName; sends: Out; receives: In; clock: Clock },
  ) {
    this.reader = new FrameReader(stream);
  }

  get peer(): string {
    return this.stream.remotePeer;
  }

  get closed(): boolean {
    return this.stream.closed;
  }

  /**
   * Sends a message, in call order. Resolves once it is written or buffered. The channel is aborted if the peer does
   * not read within the protocol's deadline.
   * @throws `wire/too-many` (over 256 queued), `wire/too-large`, `wire/malformed`, `stream/closed`
   */
  send(message: z.input<Out>): Promise<void> {
    const { protocol, sends } = this.options;
    const limits = LIBP2P_PROTOCOL_LIMITS[protocol];
    if (this.waiting >= PEER_MESSAGE_SEND_QUEUE_MAX) {
      return Promise.reject(wireErrors('too-many', { protocol, limit: PEER_MESSAGE_SEND_QUEUE_MAX, unit: 'waiting' }));
    }
    let bytes: Uint8Array;
    try {
      bytes = encodeJsonMessage(validateWireMessage(protocol, sends, message));
    } catch (error) {
      return Promise.reject(error);
    }
    if (bytes.byteLength > limits.messageBytesMax) {
      const data = { protocol, bytes: bytes.byteLength, limit: limits.messageBytesMax };
      return Promise.reject(wireErrors('too-large', data));
    }
    this.waiting++;
    return this.sending.run(() => this.write(bytes)).finally(() => this.waiting--);
  }

  /**
   * Receives the next message, or undefined after a clean close. Calls must not overlap. There is no default timeout,
   * and aborting `signal` aborts the channel.
   * @throws `wire/too-large`, `wire/malformed`, `wire/truncated`, `stream/closed`, or the signal's reason
   */
  async receive(signal?: AbortSignal): Promise<z.output<In> | undefined> {
    const { protocol, receives } = this.options;
    const unwatch = abortStreamOnSignal(this.stream, signal);
    try {
      const frame = await this.reader.readFrame(LIBP2P_PROTOCOL_LIMITS[protocol].messageBytesMax);
      return frame === undefined
        ? undefined
        : validateWireMessage(protocol, receives, decodeJsonMessage(protocol, frame));
    } catch (error) {
      this.abort(asError(error));
      throw signal?.aborted ? signal.reason : error;
    } finally {
      unwatch();
    }
  }

  /** Yields messages until the peer closes its side. */
  async *messages(signal?: AbortSignal): AsyncGenerator<z.output<In>> {
    for (let message = await this.receive(signal); message !== undefined; message = await this.receive(signal)) {
      yield message;
    }
  }

  /** Closes the sending side. Messages can still be received. */
  async close(): Promise<void> {
    await this.sending.run(() => this.limited(() => this.stream.closeWrite()));
  }

  abort(error: Error): void {
    this.stream.abort(error);
  }

  private write(bytes: Uint8Array): Promise<void> {
    return this.limited(() => writeFrame(this.stream, bytes));
  }

  private async limited(work: () => Promise<void>): Promise<void> {
    const { deadlineMs } = LIBP2P_PROTOCOL_LIMITS[this.options.protocol];
    const cancel = this.options.clock.after(deadlineMs, () =>
      this.abort(new Error(`the peer did not read any data for ${deadlineMs} ms`)),
    );
    try {
      await work();
    } finally {
      cancel();
    }
  }
}

/** Opens a channel to a connected peer. The caller must either `close` it and read to the end, or `abort` it. */
export async function openChannel<Up extends z.ZodType, Down extends z.ZodType>(
  host: Pick<P2pHost, 'openStream'> & Partial<Pick<P2pHost, 'clock'>>,
  peer: string,
  def: ChannelDef<Up, Down>,
  signal?: AbortSignal,
  clock: Clock = host.clock ?? systemClock,
): Promise<MessageChannel<Up, Down>> {
  const limit = startDeadline(clock, LIBP2P_PROTOCOL_LIMITS[def.protocol].deadlineMs, signal);
  try {
    const stream = await host.openStream(peer, LIBP2P_PROTOCOLS[def.protocol], limit.signal);
    return new MessageChannel(stream, { protocol: def.protocol, sends: def.up, receives: def.down, clock });
  } finally {
    limit.cancel();
  }
}

/**
 * Serves inbound channels. Each is closed when its handler resolves and aborted if it throws. Opening one counts
 * against the peer's rate limit.
 */
export async function serveChannel<Up extends z.ZodType, Down extends z.ZodType>(
  deps: { host: Pick<P2pHost, 'handle'>; clock: Clock },
  def: ChannelDef<Up, Down>,
  handleChannel: (channel: MessageChannel<Down, Up>) => Promise<void>,
): Promise<void> {
  const limits = LIBP2P_PROTOCOL_LIMITS[def.protocol];
  const quota = new PeerRateLimiter({ perMinute: limits.callsPerMinuteMax });
  await deps.host.handle(LIBP2P_PROTOCOLS[def.protocol], limits, async (stream) => {
    if (!quota.take(stream.remotePeer, deps.clock.monotonic())) {
      throw wireErrors('too-many', { protocol: def.protocol, limit: limits.callsPerMinuteMax, unit: 'a minute' });
    }
    const { protocol, up, down } = def;
    await handleChannel(new MessageChannel(stream, { protocol, sends: down, receives: up, clock: deps.clock }));
  });
}
