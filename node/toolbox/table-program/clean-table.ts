/** Writes a table in any dialect as tab-separated plain cells. */
import { closeSync, openSync, readSync } from 'node:fs';
import { DIALECT_CHARS, detectTableDialect, formatCleanRow } from '../../formats/datatypes/table-dialect.js';
import { readTableRecords } from '../../formats/datatypes/table-records.js';
import { LineReader, type LineWriter } from './lines.js';

const BYTE_ORDER_MARK = /^\xef\xbb\xbf/;
/** A spreadsheet's error value, or a numbered sample. */
const COMMENT_LIKE_VALUE = /^#(?:\d+|N\/A|[A-Z/0]+[!?])$/;

/** With `isAligned`, an empty row keeps its place unless only empty rows follow it. */
export function writeCleanTable(input: string, out: LineWriter, isCsv: boolean, isAligned = false): string {
  const start = readStart(input);
  const dialect = detectTableDialect(start.replace(BYTE_ORDER_MARK, ''), start.length === DIALECT_CHARS, isCsv);
  if (dialect.ambiguous) {
    const { line, cell } = dialect.ambiguous;
    throw new Error(
      `In a table with semicolons or decimal commas, the point of ${cell} in line ${line} may be a decimal mark or a thousands separator. Save the table with one decimal mark and without thousands separators, and upload it again.`,
    );
  }
  let emptyRows = 0;
  const reader = new LineReader(input);
  const next = () => (reader.number === 0 ? reader.read()?.replace(BYTE_ORDER_MARK, '') : reader.read());
  for (const record of readTableRecords(next, dialect.delimiter, dialect.hasQuotes)) {
    if (record.fault !== undefined) {
      const problem = record.fault === 'unclosed' ? 'a quoted cell that has no end' : 'a quote that encloses no cell';
      throw new Error(`Line ${record.line} has ${problem}. Correct that line, and upload the file again.`);
    }
    if (record.cells.length > 1 && COMMENT_LIKE_VALUE.test(record.cells[0] ?? '')) {
      throw new Error(
        `Line ${record.line} begins with ${record.cells[0]}, so tools would skip it as a comment. Change that cell, and upload the file again.`,
      );
    }
    const line = formatCleanRow(record, dialect);
    if (line === undefined) emptyRows += Number(isAligned);
    else {
      for (; emptyRows > 0; emptyRows--) out.write('\t'.repeat(record.cells.length - 1));
      out.write(line);
    }
  }
  return '';
}

function readStart(path: string): string {
  const file = openSync(path, 'r');
  try {
    const buffer = Buffer.allocUnsafe(DIALECT_CHARS);
    return buffer.toString('latin1', 0, readSync(file, buffer));
  } finally {
    closeSync(file);
  }
}
