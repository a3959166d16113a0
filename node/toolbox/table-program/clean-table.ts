/** Writes a table in any dialect as tab-separated plain cells. */
import { closeSync, openSync, readSync } from 'node:fs';
import { DIALECT_CHARS, detectTableDialect, formatCleanRow } from '../../formats/datatypes/table-dialect.js';
import { readTableRecords } from '../../formats/datatypes/table-records.js';
import { LineReader, type LineWriter } from './lines.js';

const BYTE_ORDER_MARK = /^\xef\xbb\xbf/;

export function writeCleanTable(input: string, out: LineWriter, isCsv: boolean): string {
  const start = readStart(input);
  const dialect = detectTableDialect(start.replace(BYTE_ORDER_MARK, ''), start.length === DIALECT_CHARS, isCsv);
  const reader = new LineReader(input);
  const next = () => (reader.number === 0 ? reader.read()?.replace(BYTE_ORDER_MARK, '') : reader.read());
  for (const record of readTableRecords(next, dialect.delimiter, dialect.hasQuotes)) {
    if (record.fault !== undefined) {
      const problem = record.fault === 'unclosed' ? 'a quoted cell that has no end' : 'a quote that encloses no cell';
      throw new Error(`Line ${record.line} has ${problem}. Correct that line, and upload the file again.`);
    }
    const line = formatCleanRow(record, dialect);
    if (line !== undefined) out.write(line);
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
