/** The tools that keep the lines of a GFF file which have one of the given values. Both keep all comments. */
import { GFF_ATTRIBUTES_COLUMN, parseGffAttributes } from './gff-attributes.js';
import { eachFeature } from './interval-lines.js';
import {
  describeKeptLines,
  eachLine,
  encodeTextAsByteString,
  getTabularCell,
  type LineWriter,
  stripCell,
} from './lines.js';

/** Extract features (`Extract_features1`). The parameter `col` counts from 0. */
export function selectByColumn(
  input: string,
  out: LineWriter,
  { column_choice: choice }: { column_choice: { col: string; feature: string[] } },
): string {
  const column = Number(choice.col) + 1;
  const wanted = new Set(choice.feature.map(encodeTextAsByteString));
  const report = selectFeatures(input, out, (cells) => wanted.has(cells[column - 1] as string));
  return `Column ${column} features: ${choice.feature.join()}\n${report}`;
}

/** Filter GTF data by attribute values_list (`gtf_filter_by_attribute_values_list`). */
export function selectByAttribute(input: string, out: LineWriter, name: string, listPath: string): string {
  const wanted = new Set<string | undefined>();
  // Attribute values have no quotes, so a list's quotes come from the program that saved it.
  eachLine(listPath, (line) => wanted.add(stripCell(getTabularCell(line, 1) ?? '').replace(/^"(.*)"$/, '$1')));
  // A blank line in the list must not select the genes of NCBI's files, whose `transcript_id` is empty.
  wanted.delete('');
  let hasAttribute: boolean | undefined;
  const report = selectFeatures(input, out, (cells) => {
    const value = parseGffAttributes(cells[GFF_ATTRIBUTES_COLUMN - 1] ?? '').get(name);
    hasAttribute ||= value !== undefined;
    return wanted.has(value);
  });
  if (hasAttribute === false) throw new Error(`No line has the attribute ${name}. Choose one that the dataset has.`);
  return report;
}

function selectFeatures(input: string, out: LineWriter, isWanted: (cells: string[]) => boolean): string {
  let kept = 0;
  const total = eachFeature(
    input,
    ({ text, cells }) => {
      if (!isWanted(cells)) return;
      out.write(text);
      kept += 1;
    },
    (comment) => out.write(comment),
  );
  return describeKeptLines(kept, total);
}
