/** A block of consecutive lines of a table, indexed by one column. Flat buffers keep its memory fixed and small. */
import { getMatchingKey } from './keys.js';
import type { LineReader } from './lines.js';

const SHORT_LINE_BYTES = 24;

export class HashJoinBlock {
  private bytes: Buffer;
  private readonly linesMax: number;
  /**
   * End offset of each line: line n spans `ends[n - 1]` to `ends[n]`. Numbering starts at 1, so that 0 ends a hash
   * chain.
   */
  private readonly ends: Int32Array;
  private readonly hashes: Int32Array;
  private readonly nextInChain: Int32Array;
  private chains = new Int32Array(1);

  constructor(
    private readonly column: number,
    bytesMax: number,
  ) {
    const linesMax = Math.ceil(bytesMax / SHORT_LINE_BYTES);
    this.linesMax = linesMax;
    this.bytes = Buffer.allocUnsafe(bytesMax);
    this.ends = new Int32Array(linesMax + 1);
    this.hashes = new Int32Array(linesMax + 1);
    this.nextInChain = new Int32Array(linesMax + 1);
  }

  /** Refills this in-memory join block with as many of the reader's next lines as fit. */
  load(reader: LineReader): void {
    let count = 0;
    let size = 0;
    for (let line = reader.peek(); line !== undefined && count < this.linesMax; line = reader.peek()) {
      if (size + line.length > this.bytes.length) {
        if (count > 0) break;
        this.bytes = Buffer.allocUnsafe(line.length);
      }
      reader.read();
      const key = getMatchingKey(line, this.column);
      if (!key) continue;
      size += this.bytes.write(line, size, 'latin1');
      count += 1;
      this.ends[count] = size;
      this.hashes[count] = hashOf(key);
    }
    if (this.chains.length < count) this.chains = new Int32Array(2 ** Math.ceil(Math.log2(count * 2)));
    else this.chains.fill(0);
    // Insert lines from last to first, so that each hash bucket's chain is in file order.
    for (let number = count; number > 0; number--) {
      const chain = (this.hashes[number] as number) & (this.chains.length - 1);
      this.nextInChain[number] = this.chains[chain] as number;
      this.chains[chain] = number;
    }
  }

  eachMatch(key: string, visit: (line: string) => void): void {
    const hash = hashOf(key);
    for (let number = this.chains[hash & (this.chains.length - 1)]; number; number = this.nextInChain[number]) {
      if (this.hashes[number] !== hash) continue;
      const line = this.bytes.toString('latin1', this.ends[number - 1], this.ends[number]);
      if (getMatchingKey(line, this.column) === key) visit(line);
    }
  }
}

/** Assigns a key to one of `count` partitions. The hash is mixed again, so that each partition uses all chains. */
export function getJoinPartition(key: string, count: number): number {
  return (Math.imul(hashOf(key), 0x9e3779b1) >>> 16) % count;
}

/** FNV-1a, with the high bits folded into the low bits that choose the chain. */
function hashOf(key: string): number {
  let hash = 0x811c9dc5 | 0;
  for (let at = 0; at < key.length; at++) hash = Math.imul(hash ^ key.charCodeAt(at), 0x01000193);
  return hash ^ (hash >>> 15);
}
