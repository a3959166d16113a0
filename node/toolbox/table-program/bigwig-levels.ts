/** The levels of a bigWig file: the items themselves, and summaries of them for each zoom factor. */
import { deflateSync } from 'node:zlib';
import { type BigWigBlock, encodeUintsLE, findLastEnd, type GenomicRegion } from './bigwig-trees.js';
import { LineWriter } from './lines.js';

export interface BigWigItem extends GenomicRegion {
  value: number;
}

export interface BigWigSettings {
  blockSize: number;
  itemsPerSlot: number;
  compresses: boolean;
}

const BEDGRAPH_SECTION = 1;
const ITEM_BYTES = 12;
const SUMMARY_BYTES = 32;

export class BigWigStatistics {
  bases = 0;
  private min = Number.POSITIVE_INFINITY;
  private max = Number.NEGATIVE_INFINITY;
  private sum = 0;
  private squares = 0;

  add(value: number, bases: number): void {
    this.bases += bases;
    if (value < this.min) this.min = value;
    if (value > this.max) this.max = value;
    this.sum += value * bases;
    this.squares += value * value * bases;
  }

  /** Returns min, max, sum and sum of squares, in the order that bigWig stores them. */
  figures(): number[] {
    return [this.min, this.max, this.sum, this.squares];
  }
}

/** Packs records into blocks, which go to a temporary file. Only the list of blocks stays in memory. */
export abstract class BigWigLevel<T extends GenomicRegion> {
  readonly blocks: BigWigBlock[] = [];
  recordCount = 0;
  bytes = 0;
  /** Largest uncompressed block size, which bigWig readers use to size their buffer. */
  blockBytesMax = 0;
  private pending: T[] = [];
  private readonly out: LineWriter;

  constructor(
    readonly path: string,
    private readonly settings: BigWigSettings,
  ) {
    this.out = new LineWriter(path);
  }

  push(record: T): void {
    if (this.pending.length === this.settings.itemsPerSlot || this.pending[0]?.chrom !== record.chrom) this.flush();
    this.pending.push(record);
    this.recordCount += 1;
  }

  close(): void {
    this.flush();
    this.out.close();
  }

  protected abstract encode(records: T[], region: GenomicRegion): Buffer;

  private flush(): void {
    const [first] = this.pending;
    if (first === undefined) return;
    const region = { chrom: first.chrom, start: first.start, end: findLastEnd(this.pending) };
    const plain = this.encode(this.pending, region);
    const stored = this.settings.compresses ? deflateSync(plain) : plain;
    this.out.write(stored.toString('latin1'), '');
    this.blocks.push({ ...region, offset: this.bytes, size: stored.length });
    this.bytes += stored.length;
    this.blockBytesMax = Math.max(this.blockBytesMax, plain.length);
    this.pending = [];
  }
}

export class BigWigDataLevel extends BigWigLevel<BigWigItem> {
  protected encode(items: BigWigItem[], { chrom, start, end }: GenomicRegion): Buffer {
    const body = Buffer.alloc(items.length * ITEM_BYTES);
    let at = 0;
    for (const item of items) {
      at = body.writeUInt32LE(item.start, at);
      at = body.writeUInt32LE(item.end, at);
      at = body.writeFloatLE(item.value, at);
    }
    return Buffer.concat([
      encodeUintsLE(4, chrom, start, end, 0, 0),
      encodeUintsLE(2, BEDGRAPH_SECTION, items.length),
      body,
    ]);
  }
}

type Summary = GenomicRegion & { statistics: BigWigStatistics };

export class BigWigZoomLevel extends BigWigLevel<Summary> {
  private current: Summary | undefined;

  /** One summary covers at most `reduction` bases. */
  constructor(
    path: string,
    settings: BigWigSettings,
    readonly reduction: number,
  ) {
    super(path, settings);
  }

  add({ chrom, start, end, value }: BigWigItem): void {
    for (let from = start; from < end;) {
      if (this.current?.chrom !== chrom || from >= this.current.start + this.reduction) {
        this.current = { chrom, start: from, end: from, statistics: new BigWigStatistics() };
        this.push(this.current);
      }
      this.current.end = Math.min(end, this.current.start + this.reduction);
      this.current.statistics.add(value, this.current.end - from);
      from = this.current.end;
    }
  }

  protected encode(summaries: Summary[]): Buffer {
    const body = Buffer.alloc(summaries.length * SUMMARY_BYTES);
    let at = 0;
    for (const { chrom, start, end, statistics } of summaries) {
      for (const integer of [chrom, start, end, statistics.bases]) at = body.writeUInt32LE(integer, at);
      for (const figure of statistics.figures()) at = body.writeFloatLE(figure, at);
    }
    return body;
  }
}
