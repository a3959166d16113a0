/** The type that a sample speaks for: the first rule that fits. A pure function. */
import { type Content, ORDER, type Rule } from './order.js';
import { OURS } from './ours.js';
import { Sample } from './sample.js';
import { isTabular } from './tables.js';

const RULES: readonly Rule[] = [
  ...ORDER.flatMap((rule) => [...OURS.filter(({ ahead }) => ahead === rule[0]).map((own) => own.rule), rule]),
  ...OURS.filter(({ ahead }) => ahead === undefined).map(({ rule }) => rule),
];

/**
 * The type of a file that is not packed, or of what is in one that is. Spreadsheets leave rows with nothing but separators
 * below a table, and editors lines of blanks: a text that speaks for no type with them is looked at without.
 */
export function sniffSample(sample: Sample): string {
  const found = firstFit(sample);
  const filled = found === 'txt' ? withoutHollowLines(sample) : undefined;
  return filled === undefined ? found : firstFit(filled);
}

/** Undefined: it has none. */
function withoutHollowLines({ lines, text, truncated, size }: Sample): Sample | undefined {
  const filled = lines.filter((line) => !/^[ \t,;]+$/.test(line));
  if (filled.length === lines.length || filled.length === 0) return undefined;
  const end = /[\r\n]$/.test(text.slice(-1)) ? '\n' : '';
  return new Sample({ bytes: Buffer.from(filled.join('\n') + end), truncated, size });
}

function firstFit(sample: Sample): string {
  if (sample.bytes.length === 0) return 'txt';
  const found = RULES.find(([, content, test]) => isTried(content, sample) && test(sample))?.[0];
  // Tables whose lines have the same width are `tabular` to tools; `tsv` has tabs in its quotes.
  if (found !== undefined && found !== 'tsv') return found;
  if (sample.isBinary) return 'data';
  if (isTabular(sample)) return 'tabular';
  return found ?? 'txt';
}

function isTried(content: Content, { isBinary }: Sample): boolean {
  return content === 'any' || content === 'archive' || content === (isBinary ? 'binary' : 'text');
}

/** The type of a packed file that is kept as it is; undefined when Galaxy would unpack it. */
export function sniffPacked(sample: Sample): string | undefined {
  const suffix = sample.packing === 'gzip' ? 'gz' : sample.packing === 'bzip2' ? 'bz2' : undefined;
  for (const [extension, content, test, packings = ''] of RULES) {
    const isKept = content === 'packed' || content === 'archive';
    const isVariant = suffix !== undefined && packings.split(' ').includes(suffix) && isTried(content, sample);
    if ((isKept || isVariant) && test(sample)) return isKept ? extension : `${extension}.${suffix}`;
  }
  return undefined;
}

const KEPT = new Set(
  RULES.flatMap(([extension, content, , packings = '']) => [
    ...(content === 'packed' || content === 'archive' ? [extension] : []),
    ...packings.split(' ').flatMap((packing) => (packing === '' ? [] : [`${extension}.${packing}`])),
  ]),
);

/** Whether an upload that was found to be of this type stays packed, as it does in Galaxy. */
export function staysPacked(extension: string): boolean {
  return KEPT.has(extension);
}
