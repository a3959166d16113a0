/** Tracks which chunks of a blob are present. The lowest bit of byte 0 is chunk 0; padding bits are zero. */

export class BlobChunkBitmap {
  private constructor(
    readonly length: number,
    /** The bits as they are stored and sent. */
    readonly bytes: Uint8Array,
    private set: number,
  ) {}

  static empty(length: number): BlobChunkBitmap {
    return new BlobChunkBitmap(length, new Uint8Array(getBitmapByteLength(length)), 0);
  }

  static of(length: number, present: Iterable<number>): BlobChunkBitmap {
    const bitmap = BlobChunkBitmap.empty(length);
    for (const index of present) bitmap.add(index);
    return bitmap;
  }

  /** Parses a serialised bitmap. Returns undefined if the bytes are not valid for that length. */
  static parse(length: number, bytes: Uint8Array): BlobChunkBitmap | undefined {
    if (bytes.length !== getBitmapByteLength(length)) return undefined;
    const spare = bytes.length * 8 - length;
    if (spare > 0 && (bytes[bytes.length - 1] as number) >>> (8 - spare) !== 0) return undefined;
    let set = 0;
    for (const byte of bytes) for (let rest = byte; rest !== 0; rest &= rest - 1) set += 1;
    return new BlobChunkBitmap(length, Uint8Array.from(bytes), set);
  }

  get count(): number {
    return this.set;
  }

  get isFull(): boolean {
    return this.set === this.length;
  }

  has(index: number): boolean {
    if (index < 0 || index >= this.length) return false;
    return ((this.bytes[index >>> 3] as number) & (1 << (index & 7))) !== 0;
  }

  add(index: number): void {
    if (!(index >= 0 && index < this.length))
      throw new RangeError(`bit ${index} is out of range for a bitmap of length ${this.length}`);
    if (this.has(index)) return;
    this.bytes[index >>> 3] = (this.bytes[index >>> 3] as number) | (1 << (index & 7));
    this.set += 1;
  }

  delete(index: number): void {
    if (!this.has(index)) return;
    this.bytes[index >>> 3] = (this.bytes[index >>> 3] as number) & ~(1 << (index & 7));
    this.set -= 1;
  }

  *missing(): Generator<number> {
    for (let index = 0; index < this.length; index++) if (!this.has(index)) yield index;
  }

  *present(): Generator<number> {
    for (let index = 0; index < this.length; index++) if (this.has(index)) yield index;
  }

  /** Returns a copy with every bit flipped. */
  inverted(): BlobChunkBitmap {
    return BlobChunkBitmap.of(this.length, this.missing());
  }

  copy(): BlobChunkBitmap {
    return new BlobChunkBitmap(this.length, Uint8Array.from(this.bytes), this.set);
  }
}

export function getBitmapByteLength(length: number): number {
  return Math.ceil(length / 8);
}
