/**
 * The messages that open a circuit in libp2p's circuit relay v2. The dialler sends CONNECT to the relay (`hop`), which
 * sends CONNECT to the target (`stop`). After a STATUS of OK on both streams, they carry the connection's bytes.
 * Reservations are not used: a relay serves every admitted peer that is connected to it.
 */
import { base58btc } from 'multiformats/bases/base58';
import { reader, writer } from 'protons-runtime';
import { raceWithAbortSignal } from '../waiting/deadline.js';
import type { P2pByteStream } from './host.js';

/** The two protocols have the same messages with different numbers. */
export const CIRCUIT_HOP = { protocol: '/libp2p/circuit/relay/0.2.0/hop', connect: 1, status: 2, statusField: 5 };
export const CIRCUIT_STOP = { protocol: '/libp2p/circuit/relay/0.2.0/stop', connect: 0, status: 1, statusField: 4 };
type CircuitProtocol = typeof CIRCUIT_HOP;

export const CIRCUIT_STATUS = {
  ok: 100,
  limitExceeded: 201,
  denied: 202,
  connectionFailed: 203,
  notConnected: 204,
  unexpectedMessage: 401,
} as const;

/** Circuits on one connection: a node's hundred contacts in both directions, and some that are dialled on demand. */
export const CIRCUIT_STREAM_LIMITS = { inboundStreamsMax: 512, outboundStreamsMax: 512 };
export const CIRCUIT_OPEN_MS = 10_000;

const MESSAGE_BYTES_MAX = 4096;
const PEER_ID_BYTES_MAX = 64;
const [VARINT, BYTES] = [0, 2];
const [TYPE_FIELD, PEER_FIELD, PEER_ID_FIELD] = [1, 2, 1];
const tag = (field: number, wireType: number) => (field << 3) | wireType;

/** One end of a `hop` or `stop` stream. */
export class CircuitStream {
  private readonly source: AsyncGenerator<Uint8Array>;
  private unread: Uint8Array = new Uint8Array();

  constructor(
    readonly stream: P2pByteStream,
    private readonly kind: CircuitProtocol,
  ) {
    this.source = stream.source();
  }

  /** Sends CONNECT, and returns the response's status. `peer` is the circuit's other end. */
  async request(peer: string, signal: AbortSignal): Promise<number> {
    const id = writer().uint32(tag(PEER_ID_FIELD, BYTES)).bytes(base58btc.baseDecode(peer)).finish();
    await this.send(this.begin(this.kind.connect).uint32(tag(PEER_FIELD, BYTES)).bytes(id).finish());
    const { numbers } = await this.receive(signal);
    return (numbers.get(TYPE_FIELD) === this.kind.status && numbers.get(this.kind.statusField)) || 0;
  }

  /** Returns the peer that a CONNECT names, or undefined for any other message. */
  async readRequest(signal: AbortSignal): Promise<string | undefined> {
    const { numbers, bytes } = await this.receive(signal);
    const peer = numbers.get(TYPE_FIELD) === this.kind.connect ? bytes.get(PEER_FIELD) : undefined;
    const id = peer && decodeFields(peer).bytes.get(PEER_ID_FIELD);
    return id && id.length <= PEER_ID_BYTES_MAX ? base58btc.baseEncode(id) : undefined;
  }

  respond(status: number): Promise<void> {
    return this.send(this.begin(this.kind.status).uint32(tag(this.kind.statusField, VARINT)).uint32(status).finish());
  }

  /** Yields the bytes that follow the message. */
  async *data(): AsyncGenerator<Uint8Array> {
    if (this.unread.length > 0) yield this.unread;
    yield* this.source;
  }

  private begin(type: number) {
    return writer().uint32(tag(TYPE_FIELD, VARINT)).uint32(type);
  }

  private send(message: Uint8Array): Promise<void> {
    return this.stream.write(writer().bytes(message).finish());
  }

  private async receive(signal: AbortSignal): Promise<ReturnType<typeof decodeFields>> {
    for (;;) {
      // The length is a varint, of at most two bytes within the limit.
      const [low = 0x80, high] = this.unread;
      const [start, length] = low < 0x80 ? [1, low] : [2, (low & 0x7f) + ((high ?? 0) << 7)];
      if (length > MESSAGE_BYTES_MAX) throw new Error('a circuit message is too long');
      if (this.unread.length >= start + length) {
        const message = this.unread.subarray(start, start + length);
        this.unread = this.unread.subarray(start + length);
        return decodeFields(message);
      }
      const next = await raceWithAbortSignal(this.source.next(), signal);
      if (next.done) throw new Error('the circuit was closed before it had opened');
      this.unread = Buffer.concat([this.unread, next.value]);
    }
  }
}

function decodeFields(message: Uint8Array): { numbers: Map<number, number>; bytes: Map<number, Uint8Array> } {
  const fields = { numbers: new Map<number, number>(), bytes: new Map<number, Uint8Array>() };
  for (const input = reader(message); input.pos < input.len;) {
    const key = input.uint32();
    if ((key & 7) === VARINT) fields.numbers.set(key >>> 3, input.uint32());
    else if ((key & 7) === BYTES) fields.bytes.set(key >>> 3, input.bytes());
    else throw new Error('a circuit message is malformed');
  }
  return fields;
}
