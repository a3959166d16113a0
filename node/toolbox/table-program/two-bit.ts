/**
 * Writes FASTA in UCSC's 2bit format. The index and each sequence's runs of unknown and masked bases precede the bases,
 * so the input is read twice instead of being held in memory.
 */
import { eachLine, type LineWriter, quoteExcerptForMessage } from './lines.js';

const SIGNATURE = 0x1a412743;
const NAME_BYTES_MAX = 255;
const OFFSET_MAX = 2 ** 32 - 1;
const [UNKNOWN, MASKED, IGNORED] = [4, 8, 16];
/** For each byte, a base's two bits and its flags. An unknown base is stored as T. */
const CODES = Uint8Array.from({ length: 256 }, (_, byte) => {
  const character = String.fromCharCode(byte);
  if (!/[A-Za-z-]/.test(character)) return IGNORED;
  const base = 'TCAGU'.indexOf(character.toUpperCase());
  return (base < 0 ? UNKNOWN : base % 4) | (/[a-z]/.test(character) ? MASKED : 0);
});

interface Sequence {
  name: string;
  size: number;
  /** The positions at which runs of unknown and of masked bases start and end, alternately. */
  unknown: number[];
  masked: number[];
}

export function fastaToTwoBit(input: string, out: LineWriter): string {
  const sequences = measureSequences(input);
  const writeWords = (words: readonly number[]) => {
    const bytes = Buffer.alloc(4 * words.length);
    for (const [index, word] of words.entries()) bytes.writeUInt32LE(word, 4 * index);
    out.write(bytes.toString('latin1'), '');
  };
  writeWords([SIGNATURE, 0, sequences.length, 0]);
  let offset = sequences.reduce((sum, { name }) => sum + name.length + 5, 16);
  for (const { name, size, unknown, masked } of sequences) {
    if (Math.max(offset, size) > OFFSET_MAX)
      throw new Error('The sequences are too long for the 2bit format. Split the FASTA file and convert its parts.');
    out.write(String.fromCharCode(name.length) + name, '');
    writeWords([offset]);
    offset += 16 + 4 * (unknown.length + masked.length) + Math.ceil(size / 4);
  }
  let position = -1;
  let [written, total, byte] = [0, 0, 0];
  eachLine(input, (line) => {
    if (line.startsWith('>')) {
      const { size, unknown, masked } = sequences[++position] as Sequence;
      [written, total] = [0, size];
      writeWords([size, ...describeRuns(unknown), ...describeRuns(masked), 0]);
      return;
    }
    if (line.startsWith('#')) return;
    const packed = Buffer.allocUnsafe((line.length >> 2) + 2);
    let length = 0;
    for (let at = 0; at < line.length; at++) {
      const code = CODES[line.charCodeAt(at)] as number;
      if (code === IGNORED) continue;
      byte |= (code & 3) << (6 - 2 * (written++ & 3));
      if ((written & 3) !== 0 && written < total) continue;
      packed[length++] = byte;
      byte = 0;
    }
    out.write(packed.toString('latin1', 0, length), '');
  });
  return '';
}

function measureSequences(input: string): Sequence[] {
  const sequences = new Map<string, Sequence>();
  let current: Sequence | undefined;
  let flags = 0;
  const changeFlags = (sequence: Sequence, next: number) => {
    if ((flags ^ next) & UNKNOWN) sequence.unknown.push(sequence.size);
    if ((flags ^ next) & MASKED) sequence.masked.push(sequence.size);
    flags = next;
  };
  eachLine(input, (line, number) => {
    if (line.startsWith('>')) {
      if (current) changeFlags(current, 0);
      const name = Buffer.from(/^>[ \t]*([^ \t]*)/.exec(line)?.[1] ?? '', 'latin1').toString('latin1');
      if (name === '' || name.length > NAME_BYTES_MAX || sequences.has(name)) {
        const rule = `a unique name of 1 to ${NAME_BYTES_MAX} bytes`;
        throw new Error(`Each sequence needs ${rule}. Rename ${quoteExcerptForMessage(line)} in line ${number}.`);
      }
      current = { name, size: 0, unknown: [], masked: [] };
      sequences.set(name, current);
      return;
    }
    if (line.startsWith('#')) return;
    for (let at = 0; at < line.length; at++) {
      const code = CODES[line.charCodeAt(at)] as number;
      if (code === IGNORED) continue;
      if (current === undefined) throw new Error(`The file is not FASTA: line ${number} precedes the first title.`);
      if ((code & ~3) !== flags) changeFlags(current, code & ~3);
      current.size += 1;
    }
  });
  if (current) changeFlags(current, 0);
  return [...sequences.values()];
}

/** Returns the number of runs, their starts and their lengths. */
function describeRuns(edges: readonly number[]): number[] {
  const starts = edges.filter((_, index) => index % 2 === 0);
  return [starts.length, ...starts, ...starts.map((start, index) => (edges[2 * index + 1] as number) - start)];
}
