/**
 * Builds the parse log that the client shows for an uploaded workbook: its file type, and how its columns were
 * interpreted.
 */
import type { components } from '@galaxyproject/galaxy-api-client';
import { keyOf, parsedColumn, type TitledColumn } from './column-titles.js';
import type { Spreadsheet } from './spreadsheet.js';
import type { Cell } from './xlsx-reader.js';

type Schemas = components['schemas'];
export type ParseLog = (
  | Schemas['ContentTypeMessage']
  | Schemas['CsvDialectInferenceMessage']
  | Schemas['InferredColumnMapping']
)[];

export function parseLog(
  { contentType, delimiter }: Spreadsheet,
  columns: readonly TitledColumn[],
  notes: readonly string[] = [],
): ParseLog {
  const isText = delimiter !== undefined;
  const log: ParseLog = [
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
    log.push({ column_index: column.index, column_title: column.title, parsed_column: parsedColumn(column) });
  }
  return log.concat(notes.map((message) => ({ message, content_type: contentType })));
}

export const valuesByKey = (row: readonly Cell[], columns: readonly TitledColumn[]) =>
  Object.fromEntries(columns.map((column) => [keyOf(column), row[column.index] ?? null]));
