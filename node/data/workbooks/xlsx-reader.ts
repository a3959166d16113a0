/**
 * Reads the first sheet of an .xlsx file as rows of values, skipping cells beyond the row and column limits. Existing
 * libraries allocate a table up to the outermost cell, so one stray character in a sheet's last row would crash the
 * process.
 */
import { formatExcelDate, isExcelDateFormat } from './xlsx-dates.js';
import { XlsxZipPartReader } from './xlsx-parts.js';

/** Excel's length limit for a number format string. */
const FORMAT_CHARS_MAX = 255;

interface Limits {
  rowsMax: number;
  columnsMax: number;
}

interface Book {
  sheet: string;
  strings: readonly string[];
  /** Whether each cell style, by index, formats numbers as dates. */
  dates: readonly boolean[];
  since1904: boolean;
}

/**
 * Reads the rows of the first sheet; an empty row is an empty array.
 * @throws Errors from yauzl and sax if the file is damaged
 */
export async function readXlsx(bytes: Buffer, limits: Limits): Promise<SpreadsheetCell[][]> {
  const parts = await XlsxZipPartReader.open(bytes);
  return sheetRows(parts, await bookOf(parts), limits);
}

async function bookOf(parts: XlsxZipPartReader): Promise<Book> {
  const whole = [...(await parts.relations('')).values()];
  const path = whole.find(({ type }) => type === 'officeDocument')?.path ?? 'xl/workbook.xml';
  let first: string | undefined;
  let since1904 = false;
  await parts.read(path, {
    open(name, { id, date1904 }) {
      if (name === 'sheet') first ??= id;
      if (name === 'workbookPr') since1904 = date1904 === '1' || date1904 === 'true';
    },
  });
  const relations = await parts.relations(path);
  const all = [...relations.values()];
  const partOf = (type: string) => all.find((one) => one.type === type)?.path ?? '';
  const sheet = relations.get(first ?? '')?.path;
  if (sheet === undefined) throw new Error('the workbook has no sheet');
  return {
    sheet,
    strings: await sharedStrings(parts, partOf('sharedStrings')),
    dates: await dateStyles(parts, partOf('styles')),
    since1904,
  };
}

async function sharedStrings(parts: XlsxZipPartReader, path: string): Promise<string[]> {
  const strings: string[] = [];
  const collector = new TextCollector();
  await parts.read(path, {
    open: (name) => collector.open(name),
    text: (text) => collector.add(text),
    close(name) {
      collector.close(name);
      if (name === 'si') strings.push(collector.take());
    },
  });
  return strings;
}

async function dateStyles(parts: XlsxZipPartReader, path: string): Promise<boolean[]> {
  const own = new Map<string, boolean>();
  const dates: boolean[] = [];
  let isInCells = false;
  await parts.read(path, {
    open(name, { numFmtId = '', formatCode = '' }) {
      if (name === 'numFmt')
        own.set(numFmtId, isExcelDateFormat(Number(numFmtId), formatCode.slice(0, FORMAT_CHARS_MAX)));
      if (name === 'cellXfs') isInCells = true;
      if (name === 'xf' && isInCells) dates.push(own.get(numFmtId) ?? isExcelDateFormat(Number(numFmtId), undefined));
    },
    close(name) {
      if (name === 'cellXfs') isInCells = false;
    },
  });
  return dates;
}

async function sheetRows(
  parts: XlsxZipPartReader,
  book: Book,
  { rowsMax, columnsMax }: Limits,
): Promise<SpreadsheetCell[][]> {
  const rows: SpreadsheetCell[][] = [];
  const collector = new TextCollector();
  let row = -1;
  let column = -1;
  let kind: { type: string; style: number } = { type: 'n', style: 0 };
  await parts.read(book.sheet, {
    isDone: () => row >= rowsMax,
    open(name, { r: reference, t: type = 'n', s: style }) {
      collector.open(name);
      if (name === 'row') {
        row = reference === undefined ? row + 1 : Number(reference) - 1;
        column = -1;
      } else if (name === 'c') {
        column = reference === undefined ? column + 1 : columnOf(reference);
        kind = { type, style: Number(style ?? 0) };
      }
    },
    text: (text) => collector.add(text),
    close(name) {
      collector.close(name);
      if (name !== 'c') return;
      const value = cellValue(collector.take(), kind, book);
      if (value === null || !(row >= 0 && row < rowsMax && column >= 0 && column < columnsMax)) return;
      while (rows.length <= row) rows.push([]);
      const cells = rows[row] as SpreadsheetCell[];
      while (cells.length < column) cells.push(null);
      cells[column] = value;
    },
  });
  return rows;
}

function cellValue(text: string, { type, style }: { type: string; style: number }, book: Book): SpreadsheetCell {
  if (text === '') return null;
  if (type === 's') return book.strings[Number(text)] || null;
  if (type === 'b') return text === '1' || text === 'true';
  if (type !== 'n') return text;
  const number = Number(text);
  if (!Number.isFinite(number)) return text;
  return book.dates[style] ? formatExcelDate(number, book.since1904) : number;
}

/** Returns the zero-based column index of a cell reference: `AB12` gives 27. */
function columnOf(reference: string): number {
  let column = 0;
  for (const letter of /^[A-Z]{0,3}/.exec(reference)?.[0] ?? '') column = column * 26 + letter.charCodeAt(0) - 64;
  return column - 1;
}

/** Collects the text of `<v>` and `<t>` elements, skipping Japanese phonetic hints (`<rPh>`). */
class TextCollector {
  private text = '';
  private isInText = false;
  private isPhonetic = false;

  open(name: string): void {
    if (name === 'rPh') this.isPhonetic = true;
    this.isInText = (name === 'v' || name === 't') && !this.isPhonetic;
  }

  add(text: string): void {
    if (this.isInText) this.text += text;
  }

  close(name: string): void {
    if (name === 'rPh') this.isPhonetic = false;
    this.isInText = false;
  }

  take(): string {
    const { text } = this;
    this.text = '';
    return text;
  }
}

export type SpreadsheetCell = string | number | boolean | null;
