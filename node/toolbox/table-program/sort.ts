/** Sort (`sort1`): header lines and comments come first, and blank lines are dropped. */
import { LineSorter } from './line-sorter.js';
import { getTabularCell, isBlankOrComment, LineReader, type LineWriter, readLineChunks } from './lines.js';
import type { SortKey } from './sort-keys.js';
import { TableWorkspace } from './workspace.js';

/** `args`: the number of header lines, then the keys as `sort -k` takes them, such as `2,2nr` or `3,3g`. */
export function runSortTool(
  input: string,
  out: LineWriter,
  args: readonly string[],
  workspace = new TableWorkspace(),
): string {
  const [headerLines, ...keys] = args;
  const data = readDataChunks(input, Number(headerLines), out);
  const order = { keys: keys.map(parseKey), isStable: false };
  assertColumnExists(input, order.keys[0]?.column ?? 1);
  for (const chunk of new LineSorter(workspace).sort(data, order)) out.write(chunk, '');
  return '';
}

/** Without the column, the lines would be ordered by their whole text, and look sorted. */
function assertColumnExists(input: string, column: number): void {
  const reader = new LineReader(input);
  let hasData = false;
  for (let line = reader.read(); line !== undefined; line = reader.read()) {
    if (getTabularCell(line, column) !== undefined) return;
    hasData ||= !isBlankOrComment(line);
  }
  if (hasData)
    throw new Error(
      `No line has column ${column}. Choose another column, or check that the columns are separated by tabs.`,
    );
}

function parseKey(text: string): SortKey {
  const [, column, numeric, reversed] = /^0*([1-9]\d*),\d+([ng]?)(r?)$/.exec(text) ?? [];
  if (column === undefined)
    throw new Error(`Cannot sort on column "${text.split(',')[0]}". Columns are numbered from 1.`);
  // Galaxy passes -f, which `sort` applies only to keys that have no flag of their own.
  const textType = reversed ? 'text' : 'caseless';
  const type = numeric === 'n' ? 'number' : numeric === 'g' ? 'general' : textType;
  return { column: Number(column), type, isDescending: Boolean(reversed) };
}

/** Yields the lines to sort, and writes the header lines and comments to `top`. */
function* readDataChunks(path: string, headerLines: number, top: LineWriter): Generator<string, void> {
  let headersLeft = headerLines;
  for (const chunk of readLineChunks(path)) {
    let dataStart = 0;
    for (let start = 0, next = 0; start < chunk.length; start = next) {
      const lineFeed = chunk.indexOf('\n', start);
      const end = lineFeed < 0 ? chunk.length : lineFeed;
      next = end + 1;
      if (headersLeft-- > 0 || chunk[start] === '#') top.write(chunk.slice(start, end));
      else if (end > start) continue;
      yield chunk.slice(dataStart, start);
      dataStart = next;
    }
    yield chunk.slice(dataStart);
  }
}
