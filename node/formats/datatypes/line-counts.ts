/** Counts total, comment, blank and FASTA header lines in one pass, with constant memory. */

export interface LineCounts {
  lines: number;
  comments: number;
  /** Number of lines that are empty or contain only whitespace. */
  blanks: number;
  /** Lines that begin with `>`. */
  headers: number;
}

const NEWLINE = 10;
const GREATER = 62;

export class LineCounter {
  private readonly counts: LineCounts = { lines: 0, comments: 0, blanks: 0, headers: 0 };
  /** Position in the current line. `blank` means that only whitespace has been seen so far. */
  private within: 'start' | 'blank' | 'line' = 'start';
  private readonly comment: number;

  constructor(comment = '#') {
    this.comment = comment.charCodeAt(0);
  }

  add(bytes: Uint8Array): void {
    let at = 0;
    while (at < bytes.length) {
      if (this.within === 'start') this.begin(bytes[at] as number);
      if (this.within === 'blank') {
        while (at < bytes.length && isBlank(bytes[at] as number)) at += 1;
        if (at === bytes.length) return;
        if (bytes[at] === NEWLINE) this.counts.blanks += 1;
      }
      const end = bytes.indexOf(NEWLINE, at);
      this.within = end < 0 ? 'line' : 'start';
      if (end < 0) return;
      at = end + 1;
    }
  }

  private begin(first: number): void {
    this.counts.lines += 1;
    this.within = isBlank(first) || first === NEWLINE ? 'blank' : 'line';
    if (first === this.comment) this.counts.comments += 1;
    else if (first === GREATER) this.counts.headers += 1;
  }

  end(): LineCounts {
    if (this.within === 'blank') this.counts.blanks += 1;
    return this.counts;
  }
}

/** Whether a byte is a space, tab, vertical tab, form feed or carriage return. */
function isBlank(byte: number): boolean {
  return byte === 32 || byte === 9 || (byte > 10 && byte < 14);
}
