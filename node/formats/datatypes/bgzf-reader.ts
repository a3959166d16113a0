/** Reads and compresses the blocks of a BGZF file (SAM specification, section 4.1), and tracks virtual file offsets. */
import { promisify } from 'node:util';
import { constants, gunzip, gzipSync } from 'node:zlib';
import { EventLoopYielder } from '../../../protocol/runtime/event-loop-yielder.js';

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
const inflate = promisify(gunzip);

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

/** Compresses the parts as a whole BGZF file. */
export async function compressBgzfFile(parts: readonly Buffer[]): Promise<Buffer> {
  const bytes = Buffer.concat(parts);
  const blocks: Buffer[] = [];
  // One more block than the data needs gives the end-of-file marker.
  const numbers = Array(Math.ceil(bytes.length / BGZF_BLOCK_INPUT_BYTES) + 1).keys();
  await new EventLoopYielder('compressing an index').each(numbers, (number) => {
    const at = number * BGZF_BLOCK_INPUT_BYTES;
    blocks.push(compressBgzfBlock(bytes.subarray(at, at + BGZF_BLOCK_INPUT_BYTES)));
  });
  return Buffer.concat(blocks);
}

/** @param batchBlocks How many blocks may be inflated at once, before the first of them is needed */
export async function* readBgzfBlocks(
  file: AsyncIterable<Uint8Array>,
  inflationMax = INFLATION_MAX,
  batchBlocks = 1,
): AsyncGenerator<Block, void> {
  let rest: Buffer = Buffer.alloc(0);
  let start = 0;
  let inflated = 0;
  for await (const chunk of file) {
    rest = Buffer.concat([rest, chunk]);
    for (let batch = measureBlocks(rest, batchBlocks); batch.length > 0; batch = measureBlocks(rest, batchBlocks)) {
      let all = await inflateBlocks(rest, batch);
      for (const { size, dataBytes } of batch) {
        if (start > 0 && inflated > INFLATION_FREE_BYTES + inflationMax * start) throw new UnreadableBamError();
        yield { data: all.subarray(0, dataBytes), start, end: start + size };
        inflated += dataBytes;
        start += size;
        all = all.subarray(dataBytes);
        rest = rest.subarray(size);
      }
    }
  }
  if (rest.length > 0) throw new UnreadableBamError();
}

interface BlockSizes {
  size: number;
  dataBytes: number;
}

/** Returns the sizes that the whole blocks at the start of `bytes` state. */
function measureBlocks(bytes: Buffer, countMax: number): BlockSizes[] {
  const blocks: BlockSizes[] = [];
  for (let at = 0; blocks.length < countMax && at + BLOCK_HEADER_BYTES <= bytes.length;) {
    const size = bytes.readUInt16LE(at + 16) + 1;
    if (bytes.toString('latin1', at + 12, at + 14) !== 'BC' || size < BLOCK_HEADER_BYTES)
      throw new UnreadableBamError();
    at += size;
    if (at > bytes.length) break;
    const dataBytes = bytes.readUInt32LE(at - 4);
    if (dataBytes > BGZF_BLOCK_BYTES) throw new UnreadableBamError();
    blocks.push({ size, dataBytes });
  }
  return blocks;
}

async function inflateBlocks(bytes: Buffer, blocks: readonly BlockSizes[]): Promise<Buffer> {
  const sum = (field: keyof BlockSizes) => blocks.reduce((total, block) => total + block[field], 0);
  // With space to spare, zlib finishes in one turn of the thread pool.
  const space = sum('dataBytes') + constants.Z_MIN_CHUNK;
  const limits = { maxOutputLength: space, chunkSize: space };
  const data = await inflate(bytes.subarray(0, sum('size')), limits).catch(() => undefined);
  if (data?.length !== sum('dataBytes')) throw new UnreadableBamError();
  return data;
}

/** Records that begin with their length. */
export interface RecordLayout {
  /** The least that a record has, which `measure` may read. */
  headBytes: number;
  /** The most that is read of a record's start. */
  readBytesMax: number;
  measure(data: Buffer, at: number): number;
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

  /**
   * Visits all remaining records, each at `at` in `data` and between the virtual file offsets `from` and `to`. Only a
   * record that crosses a block's end is awaited and copied, since either takes longer than parsing it.
   */
  async visitRecords(
    { headBytes, readBytesMax, measure }: RecordLayout,
    visit: (data: Buffer, at: number, from: number, to: number) => void,
  ): Promise<void> {
    while (await this.hasMore()) {
      const { data } = this.block;
      while (this.at + headBytes <= data.length) {
        const { at, offset } = this;
        const size = measure(data, at);
        if (size < headBytes || at + size > data.length) break;
        this.at += size;
        visit(data, at, offset, this.offset);
      }
      if (this.at === data.length) continue;
      const from = this.offset;
      const head = await this.read(headBytes);
      const size = measure(head, 0);
      const start = Buffer.concat([head, await this.read(Math.min(size, readBytesMax) - headBytes)]);
      await this.skip(size - start.length);
      visit(start, 0, from, this.offset);
    }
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
