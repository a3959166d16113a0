/** Builds a dataset's summary, which Galaxy calls its blurb, such as `2 lines 8 columns, 3 comments`. */
import type { JsonObject } from '../../../protocol/account/entry.js';
import { getCountsBelowHeader } from './metadata/line-readers.js';
import { getDatatypeLineage, stripCompressionSuffix } from './metadata-names.js';

/** The metadata fields that replace the number of lines, with what they count. */
const COUNTED_ITEMS: readonly [datatypes: string[], field: string, noun: string][] = [
  [['maf'], 'blocks', 'block'],
  [['sdf', 'mol', 'mol2', 'cml', 'smi', 'inchi'], 'number_of_molecules', 'molecule'],
  [['stockholm', 'xmfa'], 'number_of_models', 'alignment'],
  [['cm'], 'number_of_models', 'model'],
];
/** Galaxy counts the optional fields of SAM as one column. */
const SAM_COLUMNS = 12;
const TRACK_HEADER = /^(?:track|browser|variableStep|fixedStep)(?: |\r?$)/;
/** The summaries of releases up to 0.4.0 that may count comments as lines, or lack the columns. */
const FORMER_BLURB = /^[\d,]+ (?:line|region)s?(?:, [\d,]+ comments)?$/;

export interface BlurbSource {
  extension: string;
  /** The detected metadata, without the user's edits. */
  metadata: JsonObject;
  peek: string;
  /** The number of blank lines, which Galaxy counts among a table's comments. */
  blanks?: number | undefined;
}

/** Returns undefined if the metadata lacks the counts. */
export function buildBlurb({ extension, metadata, peek, blanks = 0 }: BlurbSource): string | undefined {
  const lineage = getDatatypeLineage(stripCompressionSuffix(extension.toLowerCase()));
  const is = (type: string) => lineage.includes(type);
  // Galaxy's blurb says "sequences", "columns" and "comments" even for one.
  if (typeof metadata.sequences === 'number') return `${groupDigits(metadata.sequences)} sequences`;
  for (const [datatypes, field, noun] of COUNTED_ITEMS) {
    const count = metadata[field];
    if (datatypes.some(is) && typeof count === 'number') return formatCount(count, noun);
  }
  if (is('html')) return 'HTML file';
  if (is('json')) return 'JavaScript Object Notation (JSON)';
  if (is('xml')) return 'XML data';
  const hasHeader = is('csv') || is('tsv');
  const counts = hasHeader ? getCountsBelowHeader(metadata) : metadata;
  const { data_lines: lines, comment_lines: marked } = counts;
  if (typeof lines !== 'number') return undefined;
  if (!is('tabular') && !hasHeader) return formatCount(lines, 'line');
  const columns = is('sam') ? SAM_COLUMNS : metadata.columns;
  if (typeof columns !== 'number') return undefined;
  // The metadata counts the genome browser's lines as data.
  const leading = is('bed') || is('gff') || is('wig') ? listLeadingLines(peek) : [];
  const headers = Math.min(leading.filter((line) => TRACK_HEADER.test(line)).length, lines);
  const comments = Number(marked ?? 0) + headers + (hasHeader || is('sam') ? 0 : blanks);
  const table = `${formatCount(lines - headers, is('interval') ? 'region' : 'line')} ${columns} columns`;
  return comments > 0 ? `${table}, ${groupDigits(comments)} comments` : table;
}

/** Returns a stored summary, or rebuilds it from the metadata if an earlier release wrote it. */
export function correctBlurb(content: BlurbSource & { blurb: string }): string {
  if (!FORMER_BLURB.test(content.blurb)) return content.blurb;
  // The metadata of a dataset from Galaxy already counts the genome browser's lines as comments.
  const isCounted = Number(content.metadata.comment_lines) >= listLeadingLines(content.peek).length;
  return buildBlurb(isCounted ? { ...content, peek: '' } : content) ?? content.blurb;
}

/** Lists the comments and the genome browser's lines before the first record. */
function listLeadingLines(peek: string): string[] {
  const lines = peek.split('\n').filter((line) => line.trim() !== '');
  const first = lines.findIndex((line) => !line.startsWith('#') && !TRACK_HEADER.test(line));
  return first < 0 ? lines : lines.slice(0, first);
}

function groupDigits(count: number): string {
  return String(count).replace(/\B(?=(\d{3})+$)/g, ',');
}

function formatCount(count: number, noun: string): string {
  return `${groupDigits(count)} ${noun}${count === 1 ? '' : 's'}`;
}
