/** Frames and calls: "Framing" of docs/design/protocol/README.md. */
import type { Connection, Stream } from '@libp2p/interface';
import { type ByteStream, byteStream } from '@libp2p/utils';
import { z } from 'zod';

const FRAME_BYTES_MAX = 8 * 2 ** 20;
const LENGTH_BYTES_MAX = 4;
const DEADLINE_MS = 60_000;

/** What the other side says when it will not. */
export const refusalSchema = z.object({ code: z.string(), message: z.string() });
const answerSchema = z.object({ ok: z.unknown().optional(), error: refusalSchema.optional() });

/** The other side said no, with this code. */
export class Refusal extends Error {
  readonly code: string;

  constructor({ code, message }: z.infer<typeof refusalSchema>) {
    super(`${code}: ${message}`);
    this.code = code;
  }
}

/** The options that end one wait for the other side. */
export function inTime(): { signal: AbortSignal } {
  return { signal: AbortSignal.timeout(DEADLINE_MS) };
}

/** Unsigned LEB128, without shifts: sizes go beyond 32 bits. */
export function varint(value: number): Buffer {
  const bytes: number[] = [];
  let rest = value;
  for (; rest >= 128; rest = Math.floor(rest / 128)) bytes.push(128 + (rest % 128));
  return Buffer.from([...bytes, rest]);
}

/** The body behind its length. */
export function frame(body: Uint8Array): Buffer {
  return Buffer.concat([varint(body.length), body]);
}

/** One stream, read as frames or as raw bytes. */
export class Frames {
  readonly #stream: Stream;
  readonly #bytes: ByteStream<Stream>;

  constructor(stream: Stream) {
    this.#stream = stream;
    this.#bytes = byteStream(stream, { maxBufferSize: FRAME_BYTES_MAX });
  }

  static async open(connection: Connection, protocol: string): Promise<Frames> {
    return new Frames(await connection.newStream(protocol, inTime()));
  }

  async readRaw(bytes: number): Promise<Buffer> {
    if (bytes === 0) return Buffer.alloc(0);
    return Buffer.from((await this.#bytes.read({ bytes, ...inTime() })).subarray());
  }

  async read(): Promise<Buffer> {
    let length = 0;
    for (let place = 0; place < LENGTH_BYTES_MAX; place++) {
      const byte = (await this.readRaw(1)).readUInt8();
      length += (byte % 128) * 128 ** place;
      if (byte < 128 && length <= FRAME_BYTES_MAX) return this.readRaw(length);
    }
    throw new Error('A frame is longer than any protocol allows.');
  }

  async readJson(): Promise<unknown> {
    return JSON.parse((await this.read()).toString());
  }

  write(body: Uint8Array): Promise<void> {
    return this.#bytes.write(frame(body), inTime());
  }

  writeJson(message: object): Promise<void> {
    return this.write(Buffer.from(JSON.stringify(message)));
  }

  close(): Promise<void> {
    return this.#stream.close(inTime());
  }
}

/** Makes one call on a stream of its own, and gives what is under `ok`. */
export async function call(
  connection: Connection,
  protocol: string,
  request: { call: string; body: object },
): Promise<unknown> {
  const frames = await Frames.open(connection, protocol);
  try {
    await frames.writeJson(request);
    const { ok, error } = answerSchema.parse(await frames.readJson());
    if (error) throw new Refusal(error);
    return ok;
  } finally {
    await frames.close();
  }
}
