/**
 * This folder defines how peers communicate: framing, RPC, the HTTP tunnel, ids and limits. This file implements RPC
 * with deadlines, size limits and per-peer rate limits. Bodies are framed JSON, validated with zod on both sides, with
 * binary fields in base64. A stream carries one call at a time and is reused. Calls are never retried here, since only
 * the caller knows whether that is safe.
 * Rejected alternatives: interleaving calls on a stream (a second multiplexer on top of yamux), and protobuf (every
 * shape would be declared twice).
 */

import { z } from 'zod';
import { type Cancel, type Clock, systemClock } from '../runtime/clock.js';
import { DomainError, type ErrorData, errorFromCode } from '../runtime/errors.js';
import { isWithinJsonLimits } from '../runtime/json-bounds.js';
import type { Logger } from '../runtime/logging/logger.js';
import type { P2pByteStream, P2pConnection, P2pHost } from '../runtime/p2p/host.js';
import { formatSchemaProblem, validateWithSchema } from '../runtime/text/schema-messages.js';
import { raceWithAbortSignal, startDeadline } from '../runtime/waiting/deadline.js';
import { withPatience } from '../runtime/waiting/loop-lag.js';
import { Semaphore } from '../runtime/waiting/semaphore.js';
import { markTaskForEventLoopMonitor } from '../runtime/work-marks.js';
import { abortStreamOnSignal, FrameReader, writeFrame } from './bulk.js';
import { wireErrors } from './errors.js';
import {
  LIBP2P_PROTOCOL_LIMITS,
  LIBP2P_PROTOCOLS,
  LONG_REQUEST_BYTES_PER_MS_MIN,
  LONG_REQUEST_OBJECT_FIELDS_MAX,
  PEER_MESSAGE_NESTING_DEPTH_MAX,
  PEER_MESSAGE_OBJECT_FIELDS_MAX,
  type ProtocolName,
  QUEUED_RPC_CALLS_PER_PEER_MAX,
  RPC_STREAM_IDLE_TIMEOUT_MS,
} from './limits.js';
import { PeerRateLimiter } from './quota.js';

export interface RpcMethodDefinition<Req extends z.ZodType = z.ZodType, Res extends z.ZodType = z.ZodType> {
  protocol: ProtocolName;
  /** The method name, unique within its protocol. */
  name: string;
  request: Req;
  response: Res;
}

export function defineCall<Req extends z.ZodType, Res extends z.ZodType>(
  def: RpcMethodDefinition<Req, Res>,
): RpcMethodDefinition<Req, Res> {
  return def;
}

export interface RpcCallContext {
  /** The authenticated PeerId of the caller. */
  peer: string;
  /** Aborts when the call's deadline passes or the caller disconnects. */
  signal: AbortSignal;
  /** The connection that carried the call, if the host tells them apart. */
  connection?: P2pConnection | undefined;
}

/** An RPC method with its handler. Create it with `defineRpcHandler`, which checks that their types match. */
export interface RpcHandler {
  def: RpcMethodDefinition;
  handle(request: unknown, context: RpcCallContext): Promise<unknown>;
}

export function defineRpcHandler<Req extends z.ZodType, Res extends z.ZodType>(
  def: RpcMethodDefinition<Req, Res>,
  handle: (request: z.output<Req>, context: RpcCallContext) => Promise<z.input<Res>>,
): RpcHandler {
  return { def, handle: (request, context) => handle(request as z.output<Req>, context) };
}

/** Wraps RPC handlers so that each call is rejected if `checkCaller` throws. */
export function withCallerCheck(calls: readonly RpcHandler[], checkCaller: (peer: string) => void): RpcHandler[] {
  return calls.map(({ def, handle }) => ({
    def,
    async handle(request, context) {
      checkCaller(context.peer);
      return handle(request, context);
    },
  }));
}

const requestFrame = z.object({ call: z.string().max(100), body: z.unknown() });
const responseFrame = z.union([
  z.object({ ok: z.unknown() }).refine((frame) => 'ok' in frame),
  z.object({
    error: z.object({
      code: z.string().max(200),
      message: z.string().max(2000),
      data: z.record(z.string().max(100), z.union([z.string().max(4000), z.number(), z.boolean()])),
    }),
  }),
]);

/**
 * Serves the RPC methods of one protocol. Errors other than `DomainError` are logged and not exposed to the caller.
 * `maySendLong` selects the peers whose requests may have the protocol's `longRequestBytesMax`.
 */
export async function serveCalls(
  deps: { host: Pick<P2pHost, 'handle'>; clock: Clock; log: Logger },
  protocol: ProtocolName,
  calls: readonly RpcHandler[],
  maySendLong: (peer: string) => boolean = () => false,
): Promise<void> {
  const limits = LIBP2P_PROTOCOL_LIMITS[protocol];
  const { messageBytesMax, longRequestBytesMax = messageBytesMax } = limits;
  const byName = new Map(calls.map((call) => [call.def.name, call]));
  if (byName.size !== calls.length) throw new Error(`duplicate RPC handler for protocol ${protocol}`);
  for (const { def } of calls)
    if (def.protocol !== protocol) throw new Error(`${def.name} does not belong to protocol ${protocol}`);
  const quota = new PeerRateLimiter({ perMinute: limits.callsPerMinuteMax });

  const respond = async (frame: Uint8Array, peer: string, ended: AbortSignal, connection?: P2pConnection) => {
    let method = '?';
    try {
      if (!quota.take(peer, deps.clock.monotonic())) {
        throw wireErrors('too-many', { protocol, limit: limits.callsPerMinuteMax, unit: 'a minute' });
      }
      const request = validateWireMessage(protocol, requestFrame, decodeJsonMessage(protocol, frame));
      method = request.call;
      const call = byName.get(method);
      if (call === undefined) throw wireErrors('unknown-method', { protocol, method });
      const work = `call ${protocol}/${call.def.name}`;
      markTaskForEventLoopMonitor(work, 'runs');
      const body = validateWireMessage(protocol, call.def.request, request.body);
      const deadlineMs = getCallDeadlineMs(protocol, frame);
      const gone = () =>
        ended.aborted
          ? wireErrors('closed', { protocol, peer })
          : wireErrors('timeout', { protocol, method, ms: deadlineMs });
      const limit = startDeadline(withPatience(deps.clock), deadlineMs, ended);
      let result: unknown;
      try {
        result = await raceWithAbortSignal(
          call.handle(body, { peer, signal: limit.signal, connection }),
          limit.signal,
          gone,
        );
      } finally {
        limit.cancel();
        markTaskForEventLoopMonitor(work, 'ends');
      }
      const bytes = encodeJsonMessage({ ok: validateWireMessage(protocol, call.def.response, result) ?? null });
      if (bytes.byteLength > limits.messageBytesMax) {
        throw wireErrors('too-large', { protocol, bytes: bytes.byteLength, limit: limits.messageBytesMax });
      }
      return bytes;
    } catch (error) {
      if (!(error instanceof DomainError)) deps.log.error({ protocol, method, err: error }, 'RPC handler failed');
      const known = error instanceof DomainError ? error : wireErrors('internal', { protocol, method });
      return encodeJsonMessage({
        error: { code: known.code, message: known.message, data: withoutUndefined(known.data) },
      });
    }
  };

  await deps.host.handle(LIBP2P_PROTOCOLS[protocol], limits, async (stream, ended, connection) => {
    const reader = new FrameReader(stream);
    while (true) {
      // Wait twice as long as the client, so that it never sends a call on a stream that the server is closing.
      const cancelIdle = deps.clock.after(2 * RPC_STREAM_IDLE_TIMEOUT_MS, () => stream.abort(new Error('idle')));
      let frame: Uint8Array | undefined;
      try {
        frame = await reader.readFrame(() => (maySendLong(stream.remotePeer) ? longRequestBytesMax : messageBytesMax));
      } catch (error) {
        // Report the framing error to the caller, then stop, since the next frame boundary is unknown.
        if (!(error instanceof DomainError) || stream.closed) throw error;
        await writeFrame(
          stream,
          encodeJsonMessage({
            error: { code: error.code, message: error.message, data: withoutUndefined(error.data) },
          }),
        );
        return;
      } finally {
        cancelIdle();
      }
      if (frame === undefined) return;
      const reply = await respond(frame, stream.remotePeer, ended, connection);
      const cancelWrite = deps.clock.after(limits.deadlineMs, () =>
        stream.abort(new Error('the caller did not read the response')),
      );
      try {
        await writeFrame(stream, reply);
      } finally {
        cancelWrite();
      }
    }
  });
}

/**
 * Calls an RPC method on a connected peer.
 * @throws The remote error, `wire/timeout`, `wire/closed`, `wire/too-large`, `wire/malformed`, `wire/too-many`, host
 * errors, or the signal's reason
 */
export async function callPeer<Req extends z.ZodType, Res extends z.ZodType>(
  host: Pick<P2pHost, 'openStream'> & Partial<Pick<P2pHost, 'clock'>>,
  peer: string,
  def: RpcMethodDefinition<Req, Res>,
  request: z.input<Req>,
  signal?: AbortSignal,
  clock: Clock = host.clock ?? systemClock,
): Promise<z.output<Res>> {
  const { protocol, name: method } = def;
  const limits = LIBP2P_PROTOCOL_LIMITS[protocol];
  const frame = encodeJsonMessage({ call: method, body: validateWireMessage(protocol, def.request, request) });
  const bytesMax = limits.longRequestBytesMax ?? limits.messageBytesMax;
  if (frame.byteLength > bytesMax)
    throw wireErrors('too-large', { protocol, bytes: frame.byteLength, limit: bytesMax });
  const deadlineMs = getCallDeadlineMs(protocol, frame);
  const limit = startDeadline(clock, deadlineMs, signal);
  const ended = (cause?: unknown) =>
    signal?.aborted ? signal.reason : wireErrors('timeout', { protocol, method, ms: deadlineMs }, { cause });
  let bytes: Uint8Array | undefined;
  try {
    const pool = getPool(host, peer, protocol, clock);
    const pooled = await pool.take(limit.signal);
    const unwatch = abortStreamOnSignal(pooled.stream, limit.signal);
    try {
      await writeFrame(pooled.stream, frame);
      bytes = await pooled.reader.readFrame(limits.messageBytesMax);
    } finally {
      unwatch();
      pool.give(pooled, bytes !== undefined && pooled.reader.buffered === 0);
    }
  } catch (error) {
    throw limit.signal.aborted ? ended(error) : error;
  } finally {
    limit.cancel();
  }
  if (bytes === undefined) throw wireErrors('closed', { protocol, peer });
  const reply = validateWireMessage(protocol, responseFrame, decodeJsonMessage(protocol, bytes));
  if ('error' in reply) throw errorFromCode(reply.error.code, reply.error.data as ErrorData, reply.error.message);
  return validateWireMessage(protocol, def.response, reply.ok);
}

function getCallDeadlineMs(protocol: ProtocolName, request: Uint8Array): number {
  const { deadlineMs, messageBytesMax } = LIBP2P_PROTOCOL_LIMITS[protocol];
  return deadlineMs + Math.ceil(Math.max(0, request.byteLength - messageBytesMax) / LONG_REQUEST_BYTES_PER_MS_MIN);
}

interface PooledStream {
  stream: P2pByteStream;
  reader: FrameReader;
  cancelIdle?: Cancel;
}

/** A size-limited pool of reusable streams to one peer for one protocol. */
class StreamPool {
  private readonly idle: PooledStream[] = [];
  private readonly permits: Semaphore;

  constructor(
    private readonly host: Pick<P2pHost, 'openStream'>,
    private readonly peer: string,
    private readonly protocol: ProtocolName,
    private readonly clock: Clock,
    private readonly onEmpty: () => void,
  ) {
    const full = () => wireErrors('too-many', { protocol, limit: QUEUED_RPC_CALLS_PER_PEER_MAX, unit: 'waiting' });
    this.permits = new Semaphore(LIBP2P_PROTOCOL_LIMITS[protocol].outboundStreamsMax, {
      max: QUEUED_RPC_CALLS_PER_PEER_MAX,
      full,
    });
  }

  async take(signal: AbortSignal): Promise<PooledStream> {
    await this.permits.enter(signal);
    for (let pooled = this.idle.pop(); pooled !== undefined; pooled = this.idle.pop()) {
      pooled.cancelIdle?.();
      if (!pooled.stream.closed) return pooled;
    }
    try {
      const stream = await this.host.openStream(this.peer, LIBP2P_PROTOCOLS[this.protocol], signal);
      return { stream, reader: new FrameReader(stream) };
    } catch (error) {
      this.free();
      throw error;
    }
  }

  give(pooled: PooledStream, reusable: boolean): void {
    if (!reusable || pooled.stream.closed) {
      pooled.stream.abort(new Error('the call did not complete cleanly'));
    } else {
      pooled.cancelIdle = this.clock.after(RPC_STREAM_IDLE_TIMEOUT_MS, () => {
        this.idle.splice(this.idle.indexOf(pooled), 1);
        pooled.stream.abort(new Error('idle'));
        this.forgetIfEmpty();
      });
      this.idle.push(pooled);
    }
    this.free();
  }

  private free(): void {
    this.permits.leave();
    this.forgetIfEmpty();
  }

  private forgetIfEmpty(): void {
    if (this.permits.taken === 0 && this.idle.length === 0) this.onEmpty();
  }
}

const pools = new WeakMap<object, Map<string, StreamPool>>();

function getPool(host: Pick<P2pHost, 'openStream'>, peer: string, protocol: ProtocolName, clock: Clock): StreamPool {
  let ofHost = pools.get(host);
  if (ofHost === undefined) {
    ofHost = new Map();
    pools.set(host, ofHost);
  }
  const key = `${protocol} ${peer}`;
  let pool = ofHost.get(key);
  if (pool === undefined) {
    const created: StreamPool = new StreamPool(host, peer, protocol, clock, () => {
      if (ofHost.get(key) === created) ofHost.delete(key);
    });
    ofHost.set(key, created);
    pool = created;
  }
  return pool;
}

/** Serialises a message as UTF-8 JSON. */
export function encodeJsonMessage(value: unknown): Uint8Array {
  return Buffer.from(JSON.stringify(value));
}

/**
 * Parses a JSON message and checks its depth and width.
 * @throws `wire/malformed`
 */
export function decodeJsonMessage(protocol: ProtocolName, bytes: Uint8Array): unknown {
  let value: unknown;
  try {
    value = JSON.parse(utf8.decode(bytes));
  } catch (cause) {
    throw wireErrors('malformed', { protocol, reason: 'it is not JSON' }, { cause });
  }
  const isLong = bytes.byteLength > LIBP2P_PROTOCOL_LIMITS[protocol].messageBytesMax;
  const fieldsMax = isLong ? LONG_REQUEST_OBJECT_FIELDS_MAX : PEER_MESSAGE_OBJECT_FIELDS_MAX;
  if (isWithinJsonLimits(value, { depthMax: PEER_MESSAGE_NESTING_DEPTH_MAX, fieldsMax })) return value;
  throw wireErrors('malformed', { protocol, reason: 'it is nested too deeply, or has too many fields' });
}

/**
 * Validates a message against a schema.
 * @throws `wire/malformed`, naming the invalid field
 */
export function validateWireMessage<S extends z.ZodType>(
  protocol: ProtocolName,
  schema: S,
  value: unknown,
): z.output<S> {
  const { data, problem } = validateWithSchema(schema, value);
  if (problem === undefined) return data;
  throw wireErrors('malformed', { protocol, reason: formatSchemaProblem(problem) });
}

const utf8 = new TextDecoder('utf-8', { fatal: true });

function withoutUndefined(data: ErrorData): ErrorData {
  return Object.fromEntries(Object.entries(data).filter(([, value]) => value !== undefined));
}
