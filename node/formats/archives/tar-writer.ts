/**
 * A tar archive written as it is sent. Names and sizes that the old header has no room for stand in pax records before it.
 * https://pubs.opengroup.org/onlinepubs/9699919799/utilities/pax.html
 */

export interface TarMember {
  path: string;
  size: number;
  open(): AsyncIterable<Uint8Array> | Promise<AsyncIterable<Uint8Array>>;
}

const BLOCK = 512;
const NAME_BYTES_MAX = 100;
const SIZE_MAX = 8 ** 11 - 1;

export async function* tarOf(members: Iterable<TarMember>): AsyncGenerator<Uint8Array, void, undefined> {
  for (const { path, size, open } of members) {
    const isLong = Buffer.byteLength(path) > NAME_BYTES_MAX;
    const records = [...(isLong ? [['path', path]] : []), ...(size > SIZE_MAX ? [['size', String(size)]] : [])];
    if (records.length > 0) {
      const bytes = Buffer.concat(records.map(([key = '', value = '']) => paxRecord(key, value)));
      yield header('pax', bytes.length, 'x');
      yield* padded(bytes);
    }
    yield header(path, size, '0');
    let sent = 0;
    for await (const chunk of await open()) {
      sent += chunk.length;
      yield chunk;
    }
    if (sent !== size) throw new Error('a file of an archive is not as long as it was said to be');
    yield Buffer.alloc((BLOCK - (size % BLOCK)) % BLOCK);
  }
  yield Buffer.alloc(2 * BLOCK);
}

function* padded(bytes: Buffer): Generator<Uint8Array> {
  yield bytes;
  yield Buffer.alloc((BLOCK - (bytes.length % BLOCK)) % BLOCK);
}

function header(path: string, size: number, type: '0' | 'x'): Buffer {
  const block = Buffer.alloc(BLOCK);
  block.write(Buffer.from(path).subarray(0, NAME_BYTES_MAX).toString('latin1'), 0, 'latin1');
  block.write('0000644\u00000000000\u00000000000\u0000', 100, 'latin1');
  block.write(`${Math.min(size, SIZE_MAX).toString(8).padStart(11, '0')}\u0000`, 124, 'latin1');
  block.write('00000000000\u0000', 136, 'latin1');
  block.write('        ', 148, 'latin1');
  block.write(type, 156, 'latin1');
  block.write('ustar\u000000', 257, 'latin1');
  const sum = block.reduce((total, byte) => total + byte, 0);
  block.write(`${sum.toString(8).padStart(6, '0')}\u0000 `, 148, 'latin1');
  return block;
}

/** Its length counts itself. */
function paxRecord(key: string, value: string): Buffer {
  const rest = Buffer.byteLength(` ${key}=${value}\n`);
  let length = rest + String(rest).length;
  length = rest + String(length).length;
  return Buffer.from(`${length} ${key}=${value}\n`);
}
