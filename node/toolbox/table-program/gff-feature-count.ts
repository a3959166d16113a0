/**
 * Filter GFF data by feature count (`gff_filter_by_feature_count`): keeps the groups of lines, such as transcripts, that
 * have a certain number of lines of one feature type. The file is read twice, so its order does not matter.
 */
import { unescapeCondition } from './filter.js';
import { GFF_ATTRIBUTES_COLUMN, parseGffAttributes } from './gff-attributes.js';
import { detach, eachFeature } from './interval-lines.js';
import { describeKeptLines, encodeTextAsByteString, type LineWriter } from './lines.js';
import { parseFloatCell } from './numbers.js';

/** A transcript of GTF, a feature of GFF3 that has an `ID` or no parent, or a run of older GFF with one ninth column. */
interface Group {
  /** How many of its own lines or direct children have the counted type. */
  count: number;
  parents: Group[];
  /** Whether the count of a descendant decides on it, as that of a transcript does on its gene. */
  isAboveCounted?: boolean;
  hasKeptDescendant?: boolean;
}

/** The line's own group, if it has one, and the groups of its parents. */
type LineVisitor = (line: { text: string; type: string }, own: Group | undefined, parents: Group[]) => void;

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
  const groups = new Map<string, Group>();
  eachGroupedLine(input, groups, ({ type }, own, parents) => {
    if (own?.parents.length === 0) own.parents = parents;
    if (type === countedType) for (const group of own && parents.length === 0 ? [own] : parents) group.count += 1;
  });
  for (const group of groups.values()) {
    if (group.count === 0) continue;
    for (const ancestor of listAncestors(group.parents)) {
      ancestor.isAboveCounted = true;
      ancestor.hasKeptDescendant ||= isWanted(group.count);
    }
  }
  let kept = 0;
  const total = eachGroupedLine(input, groups, ({ text }, own, parents) => {
    if (!isKept(own, parents, isWanted)) return;
    out.write(text);
    kept += 1;
  });
  return describeKeptLines(kept, total);
}

/** A line follows the counted groups that it belongs to, or else those below it. With neither, its count is 0. */
function isKept(own: Group | undefined, parents: Group[], isWanted: (count: number) => boolean): boolean {
  if (own?.hasKeptDescendant) return true;
  if (own?.count) return isWanted(own.count);
  const counted = [...listAncestors(parents)].filter(({ count }) => count > 0);
  if (counted.length > 0) return counted.some(({ count }) => isWanted(count));
  return !own?.isAboveCounted && isWanted(0);
}

function listAncestors(parents: readonly Group[]): Set<Group> {
  const ancestors = new Set(parents);
  for (const group of ancestors) for (const parent of group.parents) ancestors.add(parent);
  return ancestors;
}

function parseCountCondition(condition: string): (count: number) => boolean {
  const [, operator = '', number = ''] = /^([<>=!]=?)(.*)$/.exec(condition.trim()) ?? [];
  const [compare, limit] = [COMPARISONS[operator], parseFloatCell(number)];
  if (compare && limit !== undefined && Number.isFinite(limit)) return (count) => compare(count, limit);
  throw new Error(`The condition must be one of ${Object.keys(COMPARISONS).join(' ')} and a number, such as >=2.`);
}

function eachGroupedLine(input: string, groups: Map<string, Group>, visit: LineVisitor): number {
  let run = { label: '', firstLine: 0 };
  return eachFeature(input, ({ text, cells, number }) => {
    const [chrom, , type = ''] = cells;
    const getGroup = (name: string) => {
      const key = `${chrom}\t${name}`;
      if (!groups.has(key)) groups.set(detach(key), { count: 0, parents: [] });
      return groups.get(key) as Group;
    };
    const column = cells[GFF_ATTRIBUTES_COLUMN - 1] ?? '';
    const attributes = parseGffAttributes(column);
    // The first version of GFF has a group's name in place of attributes.
    const label = (/[="]/.test(column) ? attributes.get('group') : column) ?? '';
    if (label === '' || label !== run.label) run = { label, firstLine: number };
    const parents = attributes.get('Parent')?.split(',') ?? [];
    const id = attributes.get('ID');
    const name = parents.length > 0 ? id : id || attributes.get('transcript_id') || `\t${run.firstLine}`;
    visit({ text, type }, name ? getGroup(name) : undefined, parents.map(getGroup));
  });
}
