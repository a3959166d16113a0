/**
 * Builds the parse log that the client shows for an uploaded workbook: its file type, and how its columns were
 * interpreted.
 */
import type { components } from '@galaxyproject/galaxy-api-client';
import { getColumnRowKey, type RecognizedWorkbookColumn, toParsedColumn } from './column-titles.js';
import type { Spreadsheet } from './spreadsheet.js';
import type { SpreadsheetCell } from './xlsx-reader.js';

type Schemas = components['schemas'];
export type WorkbookParseLog = (
  | Schemas['ContentTypeMessage']
  | Schemas['CsvDialectInferenceMessage']
  | Schemas['InferredColumnMapping']
)[];

export function buildWorkbookParseLog(
  { contentType, delimiter }: Spreadsheet,
  columns: readonly RecognizedWorkbookColumn[],
  notes: readonly string[] = [],
): WorkbookParseLog {
  const isText = delimiter !== undefined;
  const log: WorkbookParseLog = [
    {
      message: `The file was read as ${isText ? 'text' : 'an Excel workbook'} (${contentType}).`,
      content_type: contentType,
    },
  ];
  if (isText) {
    const dialect = {
      delimiter,
      quote_character: '"',
      double_quote: true,
      skip_initial_space: false,
      line_terminator: '\r\n',
      escape_character: null,
    };
    log.push({ message: 'The field delimiter was detected from the first rows.', dialect });
  }
  for (const column of columns) {
    log.push({ column_index: column.index, column_title: column.title, parsed_column: toParsedColumn(column) });
  }
  return log.concat(notes.map((message) => ({ message, content_type: contentType })));
}

export const getWorkbookRowValuesByColumn = (
  row: readonly SpreadsheetCell[],
  columns: readonly RecognizedWorkbookColumn[],
) => Object.fromEntries(columns.map((column) => [getColumnRowKey(column), row[column.index] ?? null]));
