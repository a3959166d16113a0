/** The tools that keep the lines of a GFF file which have one of the given values. Both keep all comments. */
import { GFF_ATTRIBUTES_COLUMN, parseGffAttributes } from './gff-attributes.js';
import {
  describeKeptLines,
  eachLine,
  encodeTextAsByteString,
  getTabularCell,
  type LineWriter,
  quoteExcerptForMessage,
  stripCell,
  TableToolFailedLineCounter,
} from './lines.js';

/** Extract features (`Extract_features1`). The parameter `col` counts from 0. */
export function selectByColumn(
  input: string,
  out: LineWriter,
  { column_choice: choice }: { column_choice: { col: string; feature: string[] } },
): string {
  const column = Number(choice.col) + 1;
  const wanted = new Set(choice.feature.map(encodeTextAsByteString));
  const invalid = new TableToolFailedLineCounter();
  const report = selectLines(input, out, (line, number) => {
    const cell = getTabularCell(line, column);
    if (cell === undefined) invalid.add(number, line, `there is no column ${column}`);
    return cell !== undefined && wanted.has(cell);
  });
  return `Column ${column} features: ${choice.feature.join()}\n${report}${invalid.report()}`;
}

/** Filter GTF data by attribute values_list (`gtf_filter_by_attribute_values_list`). */
export function selectByAttribute(input: string, out: LineWriter, name: string, listPath: string): string {
  const wanted = new Set<string | undefined>();
  eachLine(listPath, (line) => wanted.add(stripCell(getTabularCell(line, 1) ?? '')));
  // A blank line in the list must not select the genes of NCBI's files, whose `transcript_id` is empty.
  wanted.delete('');
  let hasAttribute = false;
  const report = selectLines(input, out, (line, number) => {
    const attributes = getTabularCell(line, GFF_ATTRIBUTES_COLUMN);
    if (attributes === undefined) {
      throw new Error(`Line ${number}, ${quoteExcerptForMessage(line)}, lacks the nine columns of GTF. Remove it.`);
    }
    const value = parseGffAttributes(attributes).get(name);
    hasAttribute ||= value !== undefined;
    return wanted.has(value);
  });
  return hasAttribute ? report : `No line has the attribute ${name}.\n${report}`;
}

function selectLines(input: string, out: LineWriter, isWanted: (line: string, number: number) => boolean): string {
  let total = 0;
  let kept = 0;
  eachLine(input, (line, number) => {
    if (line[0] === '#') return out.write(line);
    if (line === '') return;
    total += 1;
    if (!isWanted(line, number)) return;
    out.write(line);
    kept += 1;
  });
  return describeKeptLines(kept, total);
}
