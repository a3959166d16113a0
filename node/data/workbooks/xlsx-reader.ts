/**
 * The first sheet of an .xlsx file as rows of values. Libraries that read such files hold a table as wide and as long as
 * its outermost cell, and one forgotten sign in the last row of a sheet ends the process; here what lies outside the bounds
 * is passed over.
 */
import { isDateFormat, timeText } from './xlsx-dates.js';
import { XlsxParts } from './xlsx-parts.js';

/** Excel's own limit for a number format. */
const FORMAT_CHARS_MAX = 255;

interface Bounds {
  rowsMax: number;
  columnsMax: number;
}

interface Book {
  sheet: string;
  strings: readonly string[];
  /** By the number of a style: whether its numbers are dates. */
  dates: readonly boolean[];
  since1904: boolean;
}

/** Rows that are empty stand as empty lists. Throws what yauzl and sax say of a damaged file. */
export async function readXlsx(bytes: Buffer, bounds: Bounds): Promise<Cell[][]> {
  const parts = await XlsxParts.open(bytes);
  return sheetRows(parts, await bookOf(parts), bounds);
}

async function bookOf(parts: XlsxParts): Promise<Book> {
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
  if (sheet === undefined) throw new Error('it has no sheet');
  return {
    sheet,
    strings: await sharedStrings(parts, partOf('sharedStrings')),
    dates: await dateStyles(parts, partOf('styles')),
    since1904,
  };
}

async function sharedStrings(parts: XlsxParts, path: string): Promise<string[]> {
  const strings: string[] = [];
  const said = new SaidText();
  await parts.read(path, {
    open: (name) => said.open(name),
    text: (text) => said.add(text),
    close(name) {
      said.close(name);
      if (name === 'si') strings.push(said.take());
    },
  });
  return strings;
}

async function dateStyles(parts: XlsxParts, path: string): Promise<boolean[]> {
  const own = new Map<string, boolean>();
  const dates: boolean[] = [];
  let isInCells = false;
  await parts.read(path, {
    open(name, { numFmtId = '', formatCode = '' }) {
      if (name === 'numFmt') own.set(numFmtId, isDateFormat(Number(numFmtId), formatCode.slice(0, FORMAT_CHARS_MAX)));
      if (name === 'cellXfs') isInCells = true;
      if (name === 'xf' && isInCells) dates.push(own.get(numFmtId) ?? isDateFormat(Number(numFmtId), undefined));
    },
    close(name) {
      if (name === 'cellXfs') isInCells = false;
    },
  });
  return dates;
}

async function sheetRows(parts: XlsxParts, book: Book, { rowsMax, columnsMax }: Bounds): Promise<Cell[][]> {
  const rows: Cell[][] = [];
  const said = new SaidText();
  let row = -1;
  let column = -1;
  let kind: { type: string; style: number } = { type: 'n', style: 0 };
  await parts.read(book.sheet, {
    isDone: () => row >= rowsMax,
    open(name, { r: place, t: type = 'n', s: style }) {
      said.open(name);
      if (name === 'row') {
        row = place === undefined ? row + 1 : Number(place) - 1;
        column = -1;
      } else if (name === 'c') {
        column = place === undefined ? column + 1 : columnOf(place);
        kind = { type, style: Number(style ?? 0) };
      }
    },
    text: (text) => said.add(text),
    close(name) {
      said.close(name);
      if (name !== 'c') return;
      const value = cellValue(said.take(), kind, book);
      if (value === null || !(row >= 0 && row < rowsMax && column >= 0 && column < columnsMax)) return;
      while (rows.length <= row) rows.push([]);
      const cells = rows[row] as Cell[];
      while (cells.length < column) cells.push(null);
      cells[column] = value;
    },
  });
  return rows;
}

function cellValue(text: string, { type, style }: { type: string; style: number }, book: Book): Cell {
  if (text === '') return null;
  if (type === 's') return book.strings[Number(text)] || null;
  if (type === 'b') return text === '1' || text === 'true';
  if (type !== 'n') return text;
  const number = Number(text);
  if (!Number.isFinite(number)) return text;
  return book.dates[style] ? timeText(number, book.since1904) : number;
}

/** `AB12`: 27. */
function columnOf(place: string): number {
  let column = 0;
  for (const letter of /^[A-Z]{0,3}/.exec(place)?.[0] ?? '') column = column * 26 + letter.charCodeAt(0) - 64;
  return column - 1;
}

/** What stands in `<v>` and `<t>`, in however many pieces; how Japanese is pronounced is left out. */
class SaidText {
  private text = '';
  private isSaying = false;
  private isPhonetic = false;

  open(name: string): void {
    if (name === 'rPh') this.isPhonetic = true;
    this.isSaying = (name === 'v' || name === 't') && !this.isPhonetic;
  }

  add(text: string): void {
    if (this.isSaying) this.text += text;
  }

  close(name: string): void {
    if (name === 'rPh') this.isPhonetic = false;
    this.isSaying = false;
  }

  take(): string {
    const { text } = this;
    this.text = '';
    return text;
  }
}

export type Cell = string | number | boolean | null;
