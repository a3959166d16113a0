/** Reads and compresses the blocks of a BGZF file (SAM specification, section 4.1), and tracks virtual file offsets. */
import { promisify } from 'node:util';
import { gunzip, gzipSync } from 'node:zlib';

export const BGZF_BLOCK_BYTES = 2 ** 16;
/** Uncompressed bytes per block. Even incompressible data of this size fits the 64 KiB limit. */
export const BGZF_BLOCK_INPUT_BYTES = 0xff00;
/** A gzip header with the extra field `BC`. Its last two bytes are for the block's size. */
const BLOCK_HEADER = Buffer.from('1f8b08040000000000ff0600424302000000', 'hex');
const BLOCK_HEADER_BYTES = BLOCK_HEADER.length;
const GZIP_HEADER_BYTES = 10;
/** Limits on the compression ratio, and so on the time that a small file can take. */
const INFLATION_MAX = 100;
const INFLATION_FREE_BYTES = 2 ** 20;

/** The file is corrupt, or exceeds a limit of its reader. */
export class UnreadableBamError extends Error {}

export interface Block {
  data: Buffer;
  /** The position of the compressed block in the file, and of the next one. */
  start: number;
  end: number;
}

/** Compresses one block. An empty block is the format's end-of-file marker. */
export function compressBgzfBlock(data: Buffer): Buffer {
  const block = Buffer.concat([BLOCK_HEADER, gzipSync(data).subarray(GZIP_HEADER_BYTES)]);
  block.writeUInt16LE(block.length - 1, BLOCK_HEADER_BYTES - 2);
  return block;
}

export async function* readBgzfBlocks(
  file: AsyncIterable<Uint8Array>,
  inflationMax = INFLATION_MAX,
): AsyncGenerator<Block, void> {
  const inflate = promisify(gunzip);
  let rest: Buffer = Buffer.alloc(0);
  let start = 0;
  let inflated = 0;
  for await (const chunk of file) {
    rest = Buffer.concat([rest, chunk]);
    while (rest.length >= BLOCK_HEADER_BYTES) {
      if (rest.toString('latin1', 12, 14) !== 'BC') throw new UnreadableBamError();
      const size = rest.readUInt16LE(16) + 1;
      if (rest.length < size) break;
      const limits = { maxOutputLength: BGZF_BLOCK_BYTES, chunkSize: BGZF_BLOCK_BYTES };
      const data = await inflate(rest.subarray(0, size), limits).catch(() => undefined);
      if (data === undefined || inflated > INFLATION_FREE_BYTES + inflationMax * start) throw new UnreadableBamError();
      yield { data, start, end: start + size };
      inflated += data.length;
      start += size;
      rest = rest.subarray(size);
    }
  }
  if (rest.length > 0) throw new UnreadableBamError();
}

export class BgzfReader {
  private block: Block = { data: Buffer.alloc(0), start: 0, end: 0 };
  private at = 0;

  constructor(
    private readonly blocks: AsyncIterator<Block, void>,
    private blocksLeft = Number.POSITIVE_INFINITY,
  ) {}

  /** The virtual file offset of the next byte. */
  get offset(): number {
    const { data, start, end } = this.block;
    return this.at < data.length ? start * BGZF_BLOCK_BYTES + this.at : end * BGZF_BLOCK_BYTES;
  }

  async hasMore(): Promise<boolean> {
    while (this.at === this.block.data.length) {
      const next = await this.blocks.next();
      if (next.done) return false;
      if (this.blocksLeft-- <= 0) throw new UnreadableBamError();
      this.block = next.value;
      this.at = 0;
    }
    return true;
  }

  async read(length: number): Promise<Buffer> {
    const parts: Buffer[] = [];
    await this.skip(length, parts);
    return parts.length === 1 ? (parts[0] as Buffer) : Buffer.concat(parts);
  }

  async skip(length: number, into?: Buffer[]): Promise<void> {
    if (length < 0) throw new UnreadableBamError();
    for (let left = length; left > 0;) {
      if (this.at === this.block.data.length && !(await this.hasMore())) throw new UnreadableBamError();
      const taken = Math.min(left, this.block.data.length - this.at);
      into?.push(this.block.data.subarray(this.at, this.at + taken));
      this.at += taken;
      left -= taken;
    }
  }
}
