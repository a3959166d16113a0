/**
 * Filter GFF data by feature count (`gff_filter_by_feature_count`): keeps the groups of neighbouring lines, such as
 * transcripts, that have a certain number of lines of one feature type.
 */
import { unescapeCondition } from './filter.js';
import { GFF_ATTRIBUTES_COLUMN, parseGffAttributes } from './gff-attributes.js';
import {
  encodeTextAsByteString,
  isBlankOrComment,
  LineReader,
  type LineWriter,
  prependNotes,
  stripCell,
  TableToolFailedLineCounter,
} from './lines.js';
import { parseFloatCell, parseIntegerCell } from './numbers.js';

interface FeatureLine {
  text: string;
  chrom: string;
  type: string;
  id: string | undefined;
  parent: string | undefined;
  transcript: string | undefined;
  /** The ninth column in the first version of GFF, which has no attributes. */
  group: string | undefined;
}

const COMPARISONS: Record<string, (count: number, limit: number) => boolean> = {
  '<': (count, limit) => count < limit,
  '<=': (count, limit) => count <= limit,
  '==': (count, limit) => count === limit,
  '!=': (count, limit) => count !== limit,
  '>=': (count, limit) => count >= limit,
  '>': (count, limit) => count > limit,
};

export function filterByFeatureCount(
  input: string,
  out: LineWriter,
  parameters: { feature_name: string; cond: string },
): string {
  const isWanted = parseCountCondition(unescapeCondition(parameters.cond));
  const countedType = encodeTextAsByteString(parameters.feature_name);
  const invalid = new TableToolFailedLineCounter();
  const countedTranscripts = new Set<string>();
  let total = 0;
  let kept = 0;
  let separated = 0;
  for (const group of readGroups(input, invalid)) {
    const count = group.filter(({ type }) => type === countedType).length;
    const [{ type, parent, transcript }] = group;
    if (count > 0 && (transcript ? countedTranscripts.has(transcript) : parent && type === countedType)) separated += 1;
    // The id is copied, because a slice would keep its whole chunk of the file in memory.
    if (count > 0 && transcript) countedTranscripts.add(Buffer.from(transcript, 'latin1').toString('latin1'));
    total += 1;
    if (!isWanted(count)) continue;
    for (const { text } of group) out.write(text);
    kept += 1;
  }
  if (total === 0 && invalid.count > 0) throw new Error(`No line is a complete GFF feature.${invalid.report()}`);
  const note = `${separated} group(s) of ${parameters.feature_name} lines were counted apart from their transcript or parent. The tool's help says which lines form a group.`;
  const report = `Kept ${kept} of ${total} ${total === 1 ? 'group' : 'groups'} of lines.${invalid.report()}`;
  return prependNotes(separated > 0 ? [note] : [], report);
}

function parseCountCondition(condition: string): (count: number) => boolean {
  const [, operator = '', number = ''] = /^([<>=!]=?)(.*)$/.exec(condition.trim()) ?? [];
  const [compare, limit] = [COMPARISONS[operator], parseFloatCell(number)];
  if (compare && limit !== undefined && Number.isFinite(limit)) return (count) => compare(count, limit);
  throw new Error(`The condition must be one of ${Object.keys(COMPARISONS).join(' ')} and a number, such as >=2.`);
}

function* readGroups(input: string, invalid: TableToolFailedLineCounter): Generator<[FeatureLine, ...FeatureLine[]]> {
  const reader = new LineReader(input);
  let group: [FeatureLine, ...FeatureLine[]] | undefined;
  for (let line = reader.read(); line !== undefined && line.trimEnd() !== '##FASTA'; line = reader.read()) {
    if (isBlankOrComment(line) || line.startsWith('track ')) continue;
    const feature = parseFeatureLine(line);
    if (typeof feature === 'string') invalid.add(reader.number, line, feature);
    else if (group && belongsTo(feature, group[0])) group.push(feature);
    else {
      if (group) yield group;
      group = [feature];
    }
  }
  if (group) yield group;
}

/** Returns the feature, or the reason why the line is invalid. */
function parseFeatureLine(line: string): FeatureLine | string {
  const cells = line.split('\t');
  const [name = '', source, type = '', from = '', to = '', , strand = ''] = cells;
  const column = cells[GFF_ATTRIBUTES_COLUMN - 1];
  if (column === undefined) return 'it has fewer than 9 columns';
  const [start, end] = [parseIntegerCell(from), parseIntegerCell(to)];
  if (start === undefined || end === undefined || start > end) return 'its start and end are no interval';
  if (!/^[-+.]$/.test(strand)) return 'its strand is not +, - or a dot';
  const chrom = stripCell(name);
  const attributes = parseGffAttributes(column);
  return {
    text: [chrom, source, type, start, end, ...cells.slice(5)].join('\t'),
    chrom,
    type,
    id: attributes.get('ID'),
    parent: attributes.get('Parent'),
    transcript: attributes.get('transcript_id'),
    group: /[="]/.test(column) ? attributes.get('group') : column,
  };
}

function belongsTo(line: FeatureLine, first: FeatureLine): boolean {
  const isSame = (one: string | undefined, other: string | undefined) => Boolean(one) && one === other;
  return (
    line.chrom === first.chrom &&
    (isSame(line.transcript, first.transcript) ||
      isSame(line.parent, first.id) ||
      isSame(line.id, first.id) ||
      isSame(line.group, first.group))
  );
}
