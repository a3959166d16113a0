/** Reads wiggle and bedGraph text, and checks it against the lengths of the chromosomes. */
import { existsSync } from 'node:fs';
import { parseSavedPosition } from '../../formats/datatypes/interval-cells.js';
import { formatPythonFloat } from '../cheetah/decimal.js';
import { createLineError } from './interval-lines.js';
import {
  eachLine,
  isBlankOrComment,
  type LineWriter,
  quoteExcerptForMessage,
  TableToolFailedLineCounter,
} from './lines.js';
import { parseFloatCell } from './numbers.js';

/** BigWig stores positions in 32 bits. */
const POSITION_MAX = 2 ** 32 - 1;
/** The notice at the end of a download that UCSC's Table Browser cut short, and the dashes above it. */
const TABLE_BROWSER_NOTICE = /^(?:-{10,}$|Reached output limit)/;

type Item = [chrom: string, start: number, end: number, value: string];
/** What a value covers if its section has no span: the whole step for wigToBigWig, one base for Galaxy's intervals. */
type DefaultSpan = 'step' | 'base';

interface Section {
  chrom: string;
  span: number;
  /** The next start position and the step. Only set for a `fixedStep` section. */
  fixed?: { next: number; step: number };
}

export function readChromosomeLengths(path: string): Map<string, number> {
  const lengths = new Map<string, number>();
  if (existsSync(path)) {
    eachLine(path, (line) => {
      const [, chrom, length] = /^([^\t ]+)[\t ]+(\d+)/.exec(line) ?? [];
      if (chrom !== undefined) lengths.set(chrom, Number(length));
    });
  }
  if (lengths.size > 0) return lengths;
  throw new Error(
    "This node has no chromosome lengths for the dataset's genome build. Add a build with its lengths under " +
      'User > Preferences > Manage Custom Builds and set it on the dataset, or ask the administrator to add the build ' +
      'to the data table __dbkeys__.',
  );
}

/** Rejects features on chromosomes that the genome build lacks, which bedtools would leave out of its result. */
export function checkChromosomes(input: string, lengths: ReadonlyMap<string, number>): string {
  eachLine(input, (line) => {
    const [chrom = ''] = line.split('\t', 1);
    if (lengths.has(chrom)) return;
    throw new Error(
      `The genome build has no chromosome ${quoteExcerptForMessage(chrom)}. Check the build of the dataset.`,
    );
  });
  return '';
}

/**
 * Converts wiggle to bedGraph. With `clips`, items that extend past their chromosome are dropped, as by UCSC's
 * wigToBigWig.
 */
export function wiggleToBedGraph(
  input: string,
  out: LineWriter,
  lengths: ReadonlyMap<string, number>,
  clips: boolean,
): string {
  const clipped = new TableToolFailedLineCounter();
  eachItem(input, 'step', ([chrom, start, end, value], line, number) => {
    const length = lengths.get(chrom);
    if (length === undefined)
      throw new Error('The genome build has no such chromosome. Check the build of the dataset.');
    const parsed = parseValue(value);
    if (end <= length) out.write(`${chrom}\t${start}\t${end}\t${parsed}`);
    else if (clips) clipped.add(number, line, `the chromosome ends at ${length}`);
    else throw new Error(`The chromosome ends at ${length}. Check the build of the dataset, or turn clipping on.`);
  });
  return clipped.report().trim();
}

export function wiggleToIntervals(input: string, out: LineWriter): string {
  eachItem(input, 'base', ([chrom, start, end, value], line) => {
    const strand = line.match(/[^\t ]+/g)?.[5] ?? '+';
    out.write([chrom, start, end, strand, formatPythonFloat(parseValue(value))].join('\t'));
  });
  return '';
}

function eachItem(input: string, covers: DefaultSpan, take: (item: Item, line: string, number: number) => void): void {
  let section: Section | undefined;
  eachLine(input, (line, number) => {
    const words = line.match(/[^\t ]+/g) ?? [];
    const [first = ''] = words;
    if (isBlankOrComment(first) || first === 'track' || first === 'browser') return;
    try {
      if (TABLE_BROWSER_NOTICE.test(line))
        throw new Error(
          "The data is incomplete, because UCSC's Table Browser reached its output limit. Download it again with a higher limit.",
        );
      if (first === 'fixedStep' || first === 'variableStep') section = sectionOf(words, covers);
      else take(itemOf(words, section), line, number);
    } catch (cause) {
      throw Object.assign(createLineError({ number, text: line }, (cause as Error).message), { cause });
    }
  });
}

function parseValue(text: string): number {
  const value = parseFloatCell(text);
  if (value === undefined) throw new Error('The value is not a number.');
  return value;
}

function sectionOf([kind, ...words]: string[], covers: DefaultSpan): Section {
  const known = kind === 'fixedStep' ? ['chrom', 'span', 'start', 'step'] : ['chrom', 'span'];
  const settings: Record<string, string> = {};
  for (const word of words) {
    const name = known.find((one) => word.startsWith(`${one}=`));
    if (name === undefined) throw new Error(`${kind} has only the settings ${known.join(', ')}.`);
    settings[name] = word.slice(name.length + 1);
  }
  const { chrom, start, step = '1', span = covers === 'step' ? step : '1' } = settings;
  if (chrom === undefined) throw new Error('The setting chrom is missing.');
  const section = { chrom, span: whole('span', span, 1) };
  if (kind === 'variableStep') return section;
  return { ...section, fixed: { next: whole('start', start, 1) - 1, step: whole('step', step, 1) } };
}

function itemOf(words: string[], section: Section | undefined): Item {
  const [first = '', second = '', third, fourth] = words;
  if (fourth !== undefined) {
    const start = whole('start', second, 0);
    return [first, start, whole('end', third, start), fourth];
  }
  if (section === undefined || words.length !== (section.fixed ? 1 : 2)) {
    throw new Error('This is neither a bedGraph line nor a value of a fixedStep or variableStep section.');
  }
  const { chrom, span, fixed } = section;
  const start = fixed ? fixed.next : whole('position', first, 1) - 1;
  if (fixed) fixed.next += fixed.step;
  return [chrom, start, start + span, fixed ? first : second];
}

function whole(name: string, word: string | undefined, min: number): number {
  const value = parseSavedPosition(word);
  if (value >= min && value <= POSITION_MAX) return value;
  throw new Error(`The ${name} must be a whole number from ${min} to ${POSITION_MAX}.`);
}
