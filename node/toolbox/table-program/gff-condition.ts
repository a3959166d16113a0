/** Filter GFF data by attribute (`gff_filter_by_attribute`): keeps the lines whose attributes meet a condition. */
import { PythonError } from '../cheetah/errors.js';
import { isTruthy } from '../cheetah/values.js';
import { isMostlyText } from './cells.js';
import { unescapeCondition } from './filter.js';
import { GFF_ATTRIBUTES_COLUMN, parseGffAttributes } from './gff-attributes.js';
import { eachFeature } from './interval-lines.js';
import {
  describeKeptLines,
  encodeTextAsByteString,
  getTabularCell,
  isBlankOrComment,
  LineReader,
  type LineWriter,
  TableToolFailedLineCounter,
} from './lines.js';
import { parseFloatCell } from './numbers.js';
import { TabularRowExpression } from './row-expression.js';

/** The attributes that GFF3 defines. They are always text, and a condition may name them even if no line has them. */
const STANDARD_ATTRIBUTES = new Set(
  'ID Name Alias Parent Target Gap Derives_from Note Dbxref Ontology_term Is_circular'.split(' '),
);
/** As in Galaxy, the start of a file decides the types of its attributes. */
const SAMPLE_LINES = 200;

export function filterByAttributes(input: string, out: LineWriter, parameters: { cond: string }): string {
  // Each attribute in the condition becomes a column of the row that is evaluated.
  const names: string[] = [];
  const condition = new TabularRowExpression(unescapeCondition(parameters.cond), [], (name) =>
    /^(?:True|False|None)$/.test(name) ? undefined : names.indexOf(name) + 1 || names.push(name),
  );
  const keys = names.map(encodeTextAsByteString);
  const types = detectAttributeTypes(input, keys);
  condition.setColumns((column) => ({
    type: types[column - 1],
    holdsText: () => types[column - 1] === 'str' && isMostlyText(readSample(input, keys[column - 1] as string)),
  }));
  const invalid = new TableToolFailedLineCounter();
  let kept = 0;

  const total = eachFeature(input, ({ text: line, cells, number }) => {
    const attributes = parseGffAttributes(cells[GFF_ATTRIBUTES_COLUMN - 1] ?? '');
    // An attribute that only other lines have is None. One that no line has is probably misspelt, and stays undefined.
    const row = keys.map((key, at) => attributes.get(key) ?? (types[at] === undefined ? undefined : null));
    const result = condition.evaluateLine(row);
    if (result instanceof PythonError) return invalid.add(number, line, result.reason);
    if (!isTruthy(result)) return;
    out.write(line);
    kept += 1;
  });
  const unknown = names.filter((_, at) => types[at] === undefined);
  if (unknown.length > 0 && invalid.count > 0)
    throw new Error(`No line has the attribute ${unknown.join(' or ')}. Check the spelling, and put text in quotes.`);
  if (total > 0 && invalid.count === total)
    throw new Error(`The condition could not be computed on any line. Correct it.${invalid.report()}`);
  return `${describeKeptLines(kept, total)}${invalid.report()}`;
}

function readAttributes(line: string): Map<string, string> | undefined {
  const cell = isBlankOrComment(line) ? undefined : getTabularCell(line, GFF_ATTRIBUTES_COLUMN);
  return cell === undefined ? undefined : parseGffAttributes(cell);
}

function* readSample(input: string, name: string): Generator<string | undefined> {
  const reader = new LineReader(input);
  for (let line = reader.read(); line !== undefined; line = reader.read()) yield readAttributes(line)?.get(name);
}

/**
 * Returns the column type of each attribute, or undefined if no line has it. The sample of an attribute extends to its
 * first occurrence. The type `int` also accepts fractions.
 */
function detectAttributeTypes(input: string, names: string[]): (string | undefined)[] {
  const types = names.map((name): string | undefined => (STANDARD_ATTRIBUTES.has(name) ? 'str' : undefined));
  const reader = new LineReader(input);
  while (reader.number < SAMPLE_LINES || types.includes(undefined)) {
    const line = reader.read();
    if (line === undefined) break;
    const attributes = readAttributes(line);
    for (const [at, name] of names.entries()) {
      const value = attributes?.get(name);
      const isDecided = types[at] === 'str' || (types[at] !== undefined && reader.number > SAMPLE_LINES);
      if (value !== undefined && !isDecided) types[at] = parseFloatCell(value) === undefined ? 'str' : 'int';
    }
  }
  return types;
}
