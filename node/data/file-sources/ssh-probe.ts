/**
 * Asks an SSH server for its host key, by starting a key exchange (RFC 4253) and hanging up after the first reply. The
 * signature is left to rclone, which later requires exactly this key. `ssh-keyscan` is not used, because it would be
 * another program to install, and cannot use a checked connection or a proxy.
 */
import { createECDH } from 'node:crypto';
import type { Socket } from 'node:net';

const RECEIVED_BYTES_MAX = 256 * 1024;
const MESSAGE = { disconnect: 1, proposal: 20, exchange: 30, reply: 31 };
const PROPOSAL_LISTS = 10;
const COOKIE_BYTES = 16;
/** The client's public value for each method. No session follows, so the values need not be secret. */
const EXCHANGE_VALUES: Record<string, () => Buffer> = {
  'curve25519-sha256': () => Buffer.alloc(32, 9),
  'curve25519-sha256@libssh.org': () => Buffer.alloc(32, 9),
  'ecdh-sha2-nistp256': () => createECDH('prime256v1').generateKeys(),
  'diffie-hellman-group14-sha256': () => Buffer.alloc(255, 9),
  'diffie-hellman-group14-sha1': () => Buffer.alloc(255, 9),
};

/**
 * Returns the key as `TYPE BASE64`, or undefined if the server supports none of the host key algorithms.
 * @throws A plain `Error` whose message can follow a colon
 */
export async function probeHostKey(socket: Socket, algorithms: readonly string[]): Promise<string | undefined> {
  const reader = new PacketReader(socket[Symbol.asyncIterator]());
  socket.write('SSH-2.0-distributed_galaxy\r\n');
  await reader.skipGreeting();
  const lists = readStrings((await reader.find(MESSAGE.proposal)).subarray(COOKIE_BYTES), PROPOSAL_LISTS);
  const [methods = [], keyAlgorithms = []] = lists.map((list) => list.toString().split(','));
  const algorithm = algorithms.find((one) => keyAlgorithms.includes(one));
  if (algorithm === undefined) return undefined;
  const exchange = Object.entries(EXCHANGE_VALUES).find(([method]) => methods.includes(method));
  if (exchange === undefined) throw new Error('it supports no common key exchange; configure its host key');
  const proposal = [Buffer.from(exchange[0]), Buffer.from(algorithm), ...lists.slice(2)].map(encodeString);
  socket.write(encodePacket(MESSAGE.proposal, [Buffer.alloc(COOKIE_BYTES), ...proposal, Buffer.alloc(5)]));
  socket.write(encodePacket(MESSAGE.exchange, [encodeString(exchange[1]())]));
  const [key = Buffer.alloc(0)] = readStrings(await reader.find(MESSAGE.reply), 1);
  return `${readStrings(key, 1)[0]} ${key.toString('base64')}`;
}

class PacketReader {
  private buffered = Buffer.alloc(0);
  private received = 0;

  constructor(private readonly chunks: AsyncIterator<Buffer>) {}

  async skipGreeting(): Promise<void> {
    for (;;) {
      const greeting = /(?:^|\n)SSH-[^\n]*\n/.exec(this.buffered.toString('latin1'));
      if (greeting) return void (await this.take(greeting.index + greeting[0].length));
      await this.receive();
    }
  }

  /** Returns the payload of the next message of a type. */
  async find(type: number): Promise<Buffer> {
    for (;;) {
      const packet = await this.take((await this.take(4)).readUInt32BE());
      if (packet[1] === type) return packet.subarray(2);
      if (packet[1] === MESSAGE.disconnect) throw new Error('it ended the SSH key exchange');
    }
  }

  private async take(length: number): Promise<Buffer> {
    while (this.buffered.length < length) await this.receive();
    const taken = this.buffered.subarray(0, length);
    this.buffered = this.buffered.subarray(length);
    return taken;
  }

  private async receive(): Promise<void> {
    const next = await this.chunks.next();
    this.received += next.done ? 0 : next.value.length;
    if (next.done || this.received > RECEIVED_BYTES_MAX) throw new Error('it did not respond like an SSH server');
    this.buffered = Buffer.concat([this.buffered, next.value]);
  }
}

function readStrings(bytes: Buffer, count: number): Buffer[] {
  let end = 0;
  return Array.from({ length: count }, () => {
    const start = end + 4;
    end = start + (start > bytes.length ? 0 : bytes.readUInt32BE(end));
    if (end > bytes.length) throw new Error('it sent a malformed SSH message');
    return bytes.subarray(start, end);
  });
}

function encodeString(bytes: Buffer): Buffer {
  const length = Buffer.alloc(4);
  length.writeUInt32BE(bytes.length);
  return Buffer.concat([length, bytes]);
}

/** A packet has at least 4 bytes of padding, and a length that is a multiple of 8. */
function encodePacket(type: number, fields: Buffer[]): Buffer {
  const payload = Buffer.concat(fields);
  const padding = 11 - ((payload.length + 9) % 8);
  return encodeString(Buffer.concat([Buffer.of(padding, type), payload, Buffer.alloc(padding)]));
}
