/** Counts total, comment, blank and FASTA header lines in one pass, with constant memory. */

export interface LineCounts {
  lines: number;
  comments: number;
  /** Number of lines that are empty or contain only whitespace. */
  blanks: number;
  /** Lines that begin with `>`. */
  headers: number;
  /** Whether the last line ends with a line feed. A scan of an earlier release does not say. */
  isEnded?: boolean;
}

/** The counts of a whole file that was read as UTF-8 without a byte-order mark, before its datatype was known. */
export interface CountedText {
  packing?: 'gzip';
  /** The size after decompression. */
  size: number;
  counts: LineCounts;
  /** Lines that begin with `@`, which are the comments of SAM. */
  samComments: number;
}

const NEWLINE = 10;

export class LineCounter {
  /** The number of lines by their first byte. */
  private readonly starts = new Float64Array(256);
  private blanks = 0;
  /** Position in the current line. `blank` means that only whitespace has been seen so far. */
  private within: 'start' | 'blank' | 'line' = 'start';

  constructor(private readonly comment = '#') {}

  /** The number of the line to which the next byte belongs, counted from 1. */
  get nextLine(): number {
    return this.lines + (this.within === 'start' ? 1 : 0);
  }

  add(bytes: Uint8Array): void {
    let at = 0;
    while (at < bytes.length) {
      if (this.within === 'start') {
        const first = bytes[at] as number;
        this.starts[first] = (this.starts[first] as number) + 1;
        this.within = 'blank';
      }
      if (this.within === 'blank') {
        while (at < bytes.length && isBlank(bytes[at] as number)) at += 1;
        if (at === bytes.length) return;
        if (bytes[at] === NEWLINE) this.blanks += 1;
      }
      const end = findNewline(bytes, at);
      this.within = end < 0 ? 'line' : 'start';
      if (end < 0) return;
      at = end + 1;
    }
  }

  countStartingWith(character: string): number {
    return this.starts[character.charCodeAt(0)] ?? 0;
  }

  end(): LineCounts {
    return {
      lines: this.lines,
      comments: this.countStartingWith(this.comment),
      blanks: this.blanks + (this.within === 'blank' ? 1 : 0),
      headers: this.countStartingWith('>'),
      isEnded: this.within === 'start',
    };
  }

  private get lines(): number {
    return this.starts.reduce((sum, count) => sum + count, 0);
  }
}

/** Avoids the cost of calling `indexOf` for empty lines and for the `+` lines of FASTQ. */
function findNewline(bytes: Uint8Array, from: number): number {
  if (bytes[from] === NEWLINE) return from;
  return bytes[from + 1] === NEWLINE ? from + 1 : bytes.indexOf(NEWLINE, from);
}

/** Whether a byte is a space, tab, vertical tab, form feed or carriage return. */
function isBlank(byte: number): boolean {
  return byte === 32 || byte === 9 || (byte > 10 && byte < 14);
}
