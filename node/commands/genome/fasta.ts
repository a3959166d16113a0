/**
 * Checks a genome's FASTA text and rewrites it with Unix line ends and lines of equal length. The indexers disagree on
 * untidy files: samtools rejects what BWA accepts, and indexes of one genome must have the same sequences.
 */
import { createHash } from 'node:crypto';
import { genomeErrors } from './errors.js';

export interface FastaSummary {
  bases: number;
  sequences: number;
  /** Identifies the sequences and their names, whatever the layout and descriptions. */
  digest: string;
}

const LINE_BASES = 60;
const HEADER_BYTES_MAX = 65_536;
const SEQUENCES_MAX = 5_000_000;
const [LF, CR, HEADER_START, COMMENT_START] = Buffer.from('\n\r>;');
const BYTE_ORDER_MARK = Buffer.from('\uFEFF');
/** The reference names of https://samtools.github.io/hts-specs/SAMv1.pdf, section 1.2.1, with the brackets in use. */
const SEQUENCE_NAME = /^(?![*=])[!-~]+$/;
const IS_BASE = markBytes('ACGTURYSWKMBDHVNacgturyswkmbdhvn');
const IS_SPACE = markBytes(' \t');

function markBytes(characters: string): Uint8Array {
  const marks = new Uint8Array(256);
  for (const byte of Buffer.from(characters)) marks[byte] = 1;
  return marks;
}

/** Each method throws `genome/bad-fasta`. */
export class FastaTidier {
  private readonly names = new Set<string>();
  private readonly hash = createHash('sha256');
  private state: 'line start' | 'header' | 'comment' | 'bases' = 'line start';
  private header = '';
  private name: string | undefined;
  private line = 1;
  private isAfterCr = false;
  private isFirstChunk = true;
  private bases = 0;
  private basesOfSequence = 0;

  constructor(private readonly source: string) {}

  /** Returns the tidy form of the next piece of the file. */
  push(given: Buffer): Buffer {
    const hasMark = this.isFirstChunk && given.subarray(0, BYTE_ORDER_MARK.length).equals(BYTE_ORDER_MARK);
    this.isFirstChunk = false;
    const chunk = hasMark ? given.subarray(BYTE_ORDER_MARK.length) : given;
    const output: Buffer[] = [];
    const bases = Buffer.allocUnsafe(chunk.length);
    let [written, count] = [0, 0];
    const flush = () => {
      if (count > written) output.push(this.wrap(bases.subarray(written, count)));
      written = count;
    };
    for (let at = 0; at < chunk.length; at++) {
      const byte = chunk[at] as number;
      if (this.state === 'bases' && IS_BASE[byte]) {
        bases[count++] = byte;
        continue;
      }
      if (byte === LF || byte === CR) {
        if (this.state === 'header') {
          flush();
          output.push(this.startSequence());
        }
        if (byte === CR || !this.isAfterCr) this.line++;
        this.state = 'line start';
      } else if (this.takeByte(byte)) bases[count++] = byte;
      this.isAfterCr = byte === CR;
    }
    flush();
    return Buffer.concat(output);
  }

  /** Returns the end of the tidy file, and what it contains. */
  finish(): { rest: Buffer; summary: FastaSummary } {
    if (this.state === 'header') this.startSequence();
    if (this.name === undefined) throw this.reject('it has no sequence');
    const rest = Buffer.from(this.endSequence());
    return { rest, summary: { bases: this.bases, sequences: this.names.size, digest: this.hash.digest('hex') } };
  }

  /** Handles a byte that is no line end. Returns whether it is a base. */
  private takeByte(byte: number): boolean {
    if (this.state === 'header') {
      if (this.header.length >= HEADER_BYTES_MAX) throw this.reject(`the header in line ${this.line} is too long`);
      this.header += String.fromCharCode(byte);
      return false;
    }
    if (this.state === 'comment' || IS_SPACE[byte]) return false;
    if (this.state === 'line start' && (byte === HEADER_START || byte === COMMENT_START)) {
      this.state = byte === HEADER_START ? 'header' : 'comment';
      return false;
    }
    if (this.name === undefined) throw this.reject('it does not begin with a ">" line');
    if (!IS_BASE[byte]) {
      const shown = byte > 32 && byte < 127 ? `"${String.fromCharCode(byte)}"` : `the byte ${byte}`;
      throw this.reject(`line ${this.line} contains ${shown}, which is no nucleotide code`);
    }
    this.state = 'bases';
    return true;
  }

  private startSequence(): Buffer {
    const end = this.endSequence();
    const header = this.header.replace(/^[ \t]+/, '');
    const [name = ''] = header.split(/[ \t]/, 1);
    if (!SEQUENCE_NAME.test(name))
      throw this.reject(`the sequence in line ${this.line} has no name, or one that SAM files cannot contain`);
    if (this.names.has(name)) throw this.reject(`the name ${name} in line ${this.line} is used twice`);
    if (this.names.size >= SEQUENCES_MAX) throw this.reject(`it has more than ${SEQUENCES_MAX} sequences`);
    this.names.add(name);
    this.hash.update(`>${name}\n`);
    this.name = name;
    this.header = '';
    this.basesOfSequence = 0;
    // Data managers read the file as text, and fail on a description that is not valid in their encoding.
    return Buffer.from(`${end}>${header.replace(/[^\t -~]/g, '?').trimEnd()}\n`);
  }

  private endSequence(): string {
    if (this.name !== undefined && this.basesOfSequence === 0) throw this.reject(`the sequence ${this.name} is empty`);
    return this.basesOfSequence % LINE_BASES === 0 ? '' : '\n';
  }

  private wrap(bases: Buffer): Buffer {
    this.hash.update(bases);
    const lines = Buffer.allocUnsafe(bases.length + Math.ceil(bases.length / LINE_BASES));
    let length = 0;
    let column = this.basesOfSequence % LINE_BASES;
    for (let at = 0; at < bases.length; at++) {
      lines[length++] = bases[at] as number;
      if (++column < LINE_BASES) continue;
      lines[length++] = LF as number;
      column = 0;
    }
    this.bases += bases.length;
    this.basesOfSequence += bases.length;
    return lines.subarray(0, length);
  }

  private reject(reason: string): Error {
    return genomeErrors('bad-fasta', { source: this.source, reason });
  }
}
