/** Frames and calls: "Framing" of docs/design/protocol/README.md. */
import type { Connection, Stream } from '@libp2p/interface';
import { type ByteStream, byteStream } from '@libp2p/utils';
import { z } from 'zod';

const FRAME_BYTES_MAX = 8 * 2 ** 20;
const LENGTH_BYTES_MAX = 4;
const DEADLINE_MS = 60_000;

/** Schema of the error with which a peer rejects a request. */
export const peerRejectionSchema = z.object({ code: z.string(), message: z.string() });
const responseSchema = z.object({ ok: z.unknown().optional(), error: peerRejectionSchema.optional() });

/** Error thrown when the peer rejects a request. */
export class PeerRejectionError extends Error {
  readonly code: string;

  constructor({ code, message }: z.infer<typeof peerRejectionSchema>) {
    super(`${code}: ${message}`);
    this.code = code;
  }
}

/** Returns options with a timeout signal for one network operation. */
export function createTimeoutOptions(): { signal: AbortSignal } {
  return { signal: AbortSignal.timeout(DEADLINE_MS) };
}

/** Encodes an unsigned LEB128 integer. Avoids bit shifts, because sizes can exceed 32 bits. */
export function encodeLeb128(value: number): Buffer {
  const bytes: number[] = [];
  let rest = value;
  for (; rest >= 128; rest = Math.floor(rest / 128)) bytes.push(128 + (rest % 128));
  return Buffer.from([...bytes, rest]);
}

/** Prefixes a message body with its length. */
export function prefixWithLength(body: Uint8Array): Buffer {
  return Buffer.concat([encodeLeb128(body.length), body]);
}

/** One stream, read as frames or as raw bytes. */
export class LengthPrefixedStream {
  readonly #stream: Stream;
  readonly #bytes: ByteStream<Stream>;

  constructor(stream: Stream) {
    this.#stream = stream;
    this.#bytes = byteStream(stream, { maxBufferSize: FRAME_BYTES_MAX });
  }

  static async open(connection: Connection, protocol: string): Promise<LengthPrefixedStream> {
    return new LengthPrefixedStream(await connection.newStream(protocol, createTimeoutOptions()));
  }

  async readRaw(bytes: number): Promise<Buffer> {
    if (bytes === 0) return Buffer.alloc(0);
    return Buffer.from((await this.#bytes.read({ bytes, ...createTimeoutOptions() })).subarray());
  }

  async read(): Promise<Buffer> {
    let length = 0;
    for (let position = 0; position < LENGTH_BYTES_MAX; position++) {
      const byte = (await this.readRaw(1)).readUInt8();
      length += (byte % 128) * 128 ** position;
      if (byte < 128 && length <= FRAME_BYTES_MAX) return this.readRaw(length);
    }
    throw new Error('A frame is longer than any protocol allows.');
  }

  async readJson(): Promise<unknown> {
    return JSON.parse((await this.read()).toString());
  }

  write(body: Uint8Array): Promise<void> {
    return this.#bytes.write(prefixWithLength(body), createTimeoutOptions());
  }

  writeJson(message: object): Promise<void> {
    return this.write(Buffer.from(JSON.stringify(message)));
  }

  close(): Promise<void> {
    return this.#stream.close(createTimeoutOptions());
  }
}

/** Makes one call on a new stream, and returns the response's `ok` value. */
export async function callPeerMethod(
  connection: Connection,
  protocol: string,
  request: { call: string; body: object },
): Promise<unknown> {
  const frames = await LengthPrefixedStream.open(connection, protocol);
  try {
    await frames.writeJson(request);
    const { ok, error } = responseSchema.parse(await frames.readJson());
    if (error) throw new PeerRejectionError(error);
    return ok;
  } finally {
    await frames.close();
  }
}
