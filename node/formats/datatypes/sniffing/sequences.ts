/** Sniffers for sequences, reads and quality scores. */
import type { SniffedFileSample } from './sample.js';
import { isDigits, isIntegerText, isNumber, splitOnWhitespace } from './values.js';

/** Returns the first three lines of the first `>` record, optionally skipping leading comments. */
function firstRecord(sample: SniffedFileSample, comments = false): readonly string[] {
  const isData = (line: string) => line.trim() !== '' && !(comments && line.startsWith('#'));
  const start = sample.lines.findIndex(isData);
  return start >= 0 && sample.lines[start]?.trimStart().startsWith('>') ? sample.lines.slice(start, start + 3) : [];
}

const isBody = (line: string | undefined): line is string => {
  const text = line?.trim() ?? '';
  return text !== '' && !text.startsWith('>');
};

export function isFasta(sample: SniffedFileSample): boolean {
  const [, sequence, third] = firstRecord(sample);
  if (!isBody(sequence)) return false;
  // Brackets or dots below the sequence indicate a secondary structure (dot-bracket format), not FASTA.
  return third === undefined || third.startsWith('>') || !/[()[\].]/.test(third);
}

/** Whether the file is FASTA with a blank line after a header, or with a header that has no sequence. */
export function isLooseFasta(sample: SniffedFileSample): boolean {
  const lines = sample.filledLines(LOOSE_LINES_MAX);
  const sequence = lines.findIndex((line) => !/^>\S/.test(line));
  return sequence > 0 && /^[A-Za-z*.?-]+$/.test(lines[sequence] ?? '');
}

const LOOSE_LINES_MAX = 20;

export function isColourFasta(sample: SniffedFileSample): boolean {
  const [, sequence] = firstRecord(sample, true);
  return isBody(sequence) && /^[A-Z][\d.]*$/.test(sequence.trim());
}

export function isFastg(sample: SniffedFileSample): boolean {
  if (!sample.startsWith('#FASTG:begin')) return false;
  return isBody(firstRecord(sample, true)[1]);
}

export function isPeff(sample: SniffedFileSample): boolean {
  return /^# PEFF \d+.\d+/.test(sample.lines[0] ?? '');
}

/** Whether the file contains SOLiD quality scores, in which all reads have the same length. */
export function isAbiSolidQualityFile(sample: SniffedFileSample): boolean {
  const start = sample.lines.findIndex((line) => !line.startsWith('#'));
  const lines = start < 0 ? [] : sample.lines.slice(start, start + 24);
  let length: number | undefined;
  for (let at = 0; at < lines.length; at += 2) {
    if (!lines[at]?.startsWith('>') || !isBody(lines[at + 1])) return false;
    const scores = splitOnWhitespace(lines[at + 1]);
    length ??= scores.length;
    if (scores.length !== length || !scores.every(isIntegerText)) return false;
  }
  return length !== undefined;
}

export function is454Quality(sample: SniffedFileSample): boolean {
  const [, scores] = firstRecord(sample, true);
  return isBody(scores) && splitOnWhitespace(scores).every(isIntegerText);
}

const READ_LINES_MAX = 1000;

/** Whether the file starts with a FASTQ record whose sequence matches `bases`. */
function isFirstRead({ wholeLines }: SniffedFileSample, bases: RegExp): boolean {
  const [name = '', sequence = '', plus = ''] = wholeLines;
  return wholeLines.length >= 4 && name[0] === '@' && plus[0] === '+' && sequence !== '' && bases.test(sequence);
}

function qualities({ wholeLines }: SniffedFileSample): string[] {
  return wholeLines.slice(0, READ_LINES_MAX).filter((_, index) => index % 4 === 3);
}

export function isColourFastq(sample: SniffedFileSample): boolean {
  return isFirstRead(sample, /^[NGTAC][0123.]*$/i);
}

export function isSangerFastq(sample: SniffedFileSample): boolean {
  return isFirstRead(sample, /^[NGTAC]*$/i) && qualities(sample).every((line) => /^[!-S]*$/.test(line));
}

/** Whether the file is FASTQ with scores so high that the Sanger encoding is assumed. */
export function isFastqWithSangerOnlyScores(sample: SniffedFileSample): boolean {
  const scores = qualities(sample);
  const isSanger = scores.every((line) => /^[!-~]*$/.test(line)) && scores.some((line) => /[j-~]/.test(line));
  return isFirstRead(sample, /^[NGTAC]*$/i) && isSanger;
}

export function isFastq(sample: SniffedFileSample): boolean {
  return isFirstRead(sample, /^[NGTAC 0123.]*$/i);
}

/** Whether the file is FASTQ whose reads may contain U or IUPAC ambiguity codes. */
export function isIupacFastq(sample: SniffedFileSample): boolean {
  if (!isFirstRead(sample, /^[ACGTUNRYKMSWBDHV.*-]*$/i)) return false;
  const lines = sample.wholeLines.slice(0, READ_LINES_MAX);
  return qualities(sample).every(
    (line, index) => /^[!-~]*$/.test(line) && line.length === lines[index * 4 + 1]?.length,
  );
}

export function isGenbank(sample: SniffedFileSample): boolean {
  return sample.startsWith('LOCUS ');
}

/** Whether the file contains MEME position-specific priors. */
export function isMemePriors(sample: SniffedFileSample): boolean {
  const hasFraction = (line: string) => {
    const values = splitOnWhitespace(line);
    const first = values.findIndex((value) => !isIntegerText(value));
    return first >= 0 && isNumber(values[first]);
  };
  const { lines } = sample;
  let found = false;
  for (let at = 0; at < Math.min(lines.length, 100); at++) {
    if (!lines[at]?.startsWith('>')) continue;
    const priors = lines[at + 1] ?? '';
    if (!isBody(priors) || !hasFraction(priors)) return false;
    const more = lines[at + 2]?.trim() ?? '';
    if (more !== '' && !hasFraction(more)) return false;
    at += 2;
    found = true;
  }
  return found;
}

/** Whether the file has a sequence followed by its secondary structure in dot-bracket notation. */
export function isDotBracket(sample: SniffedFileSample): boolean {
  const [name, sequence = '', structure = ''] = sample.filledLines(3);
  if (!name?.startsWith('>') || !/^[ACGTURYKMSWBDHVN]+$/i.test(sequence)) return false;
  const count = (char: string) => structure.split(char).length;
  const isPaired = ['()', '[]', '{}'].every(([open = '', close = '']) => count(open) === count(close));
  return structure.length === sequence.length && /^[().[\]{}]+$/.test(structure) && isPaired;
}

export function isPhylip(sample: SniffedFileSample): boolean {
  const head = (sample.lines[0] ?? '').length < 100 ? splitOnWhitespace(sample.lines[0]) : [];
  const [sequences, length] = head.map(Number);
  if (head.length !== 2 || !head.every(isDigits) || !sequences || !length) return false;
  const rows = sample.lines.slice(1, sequences + 1);
  if (rows.length < sequences) return false;
  // In strict PHYLIP, names have ten characters. In relaxed PHYLIP, they end at a space and blank lines separate
  // blocks.
  if (
    rows.every((row) => row.length >= 11) &&
    isBlock(
      rows.map((row) => row.slice(10)),
      length,
    )
  )
    return true;
  const parts = rows.map((row) => /^\s*\S+\s+(\S.*)$/.exec(row)?.[1] ?? '');
  return parts.every((part) => part !== '') && isBlock(parts, length) && !sample.lines[sequences + 1]?.trim();
}

function isBlock(parts: readonly string[], length: number): boolean {
  const sequences = parts.map((part) => part.replaceAll(' ', ''));
  const found = sequences[0]?.length ?? 0;
  return found <= length && sequences.every((one) => one.length === found && /^[^\d\u0080-\uffff]*$/.test(one));
}

/** Whether the file contains AMOS assembly messages: reads, contigs or their layout. */
export function isAmos(sample: SniffedFileSample): boolean {
  return ['{RED', '{CTG', '{TLE'].some((message) => sample.mentions(message) && sample.lines.includes(message));
}
