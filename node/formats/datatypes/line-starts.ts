/** Splits bytes into lines, of which it keeps only the start, so that a long line costs no memory. */
export class LineStartSplitter {
  private line = '';

  constructor(private readonly bytesMax: number) {}

  /** Yields each line that ends in `bytes`, as Latin-1, with the position after its line feed. */
  *split(bytes: Buffer): Generator<[line: string, next: number]> {
    for (let at = 0; at < bytes.length;) {
      const found = bytes.indexOf(10, at);
      const end = found < 0 ? bytes.length : found;
      this.line += bytes.toString('latin1', at, Math.min(end, at + this.bytesMax - this.line.length));
      at = end + 1;
      if (found >= 0) yield [this.end(), at];
    }
  }

  /** Returns the line that has not ended yet. */
  end(): string {
    const { line } = this;
    this.line = '';
    return line.endsWith('\r') ? line.slice(0, -1) : line;
  }
}
