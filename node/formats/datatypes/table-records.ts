/** Splits the lines of a table into records, whose quoted cells may span lines. No I/O. */
import { readCsvRow } from './sniffing/csv.js';

export type TableDelimiter = '\t' | ',' | ';' | ' ';

export interface TableRecord {
  cells: string[];
  /** The indexes of the cells that were in quotes. */
  quoted: readonly number[];
  /** The number of the record's first line, from 1. */
  line: number;
  /** `unclosed`: a quote has no end. `stray`: a quote is where no program that quotes cells would put one. */
  fault?: 'unclosed' | 'stray';
}

/** A stray quote would otherwise make one cell of the rest of the file. */
const RECORD_LINES_MAX = 10_000;
const NONE: readonly number[] = [];

/** Yields a record for each line, or for several if a quoted cell has line breaks. `next` returns the next line. */
export function* readTableRecords(
  next: () => string | undefined,
  delimiter: TableDelimiter,
  hasQuotes: boolean,
): Generator<TableRecord, void> {
  // In CSV, a backslash is an ordinary character. R's `write.table` escapes quotes with it.
  const isCsv = delimiter === ',' || delimiter === ';';
  const doubleQuotes = (text: string) =>
    isCsv ? text : text.replace(delimiter === '\t' ? /\\"(?=[^\t])/g : /\\"(?=.)/g, '""');
  const parse = (text: string) => readCsvRow(text, 0, { delimiter, quote: '"' });
  for (let text = next(), line = 1; text !== undefined; text = next(), line++) {
    if (!hasQuotes || !text.includes('"') || (!isCsv && text.startsWith('#'))) {
      yield { cells: text.split(delimiter), quoted: NONE, line };
      continue;
    }
    const first = line;
    const lines = [doubleQuotes(text)];
    let row = parse(lines[0] as string);
    for (let isOpen = row.isOpen; isOpen && lines.length < RECORD_LINES_MAX; line++) {
      const more = next();
      if (more === undefined) break;
      lines.push(doubleQuotes(more));
      // The line continues a quoted cell, so it is parsed as if that cell began here.
      isOpen = parse(`"${lines.at(-1)}`).isOpen;
    }
    if (lines.length > 1) row = parse(lines.join('\n'));
    const record = { cells: row.fields, quoted: row.quoted, line: first };
    // Two ditto marks look like one cell that holds the rows between them.
    const holdsRows = lines.length > 1 && row.fields.some((cell) => cell.includes('\n') && cell.includes('\t'));
    if (row.isOpen) yield { ...record, fault: 'unclosed' };
    else yield !isCsv && (row.hasStrayQuote || holdsRows) ? { ...record, fault: 'stray' } : record;
  }
}

export function isEmptyRecord({ cells }: TableRecord): boolean {
  return cells.every(isEmptyCell);
}

export function isEmptyCell(cell: string): boolean {
  return cell === '' || /^[ \t]+$/.test(cell);
}
