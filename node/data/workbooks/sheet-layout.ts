/** Finds the columns of a sample sheet in a workbook by their titles. Pure. */
import type { SampleSheetColumn } from '../collections/sample-sheet-columns.js';
import { inferColumnTypeFromTitle } from './column-titles.js';
import type { Spreadsheet } from './spreadsheet.js';
import { createInvalidWorkbookError, findHeader, type SheetHeaderRow } from './table.js';

/** A workbook column that holds a file URL (`url`, `url_1`) or the element identifier (`list_identifiers`). */
export interface WorkbookUrlOrIdentifierColumn {
  key: string;
  title: string;
}

const ABSENT = -1;
const plain = (title: string) => title.toLowerCase().replace(/[\s_\-?*:.()[\]]/g, '');
const withoutRemark = (title: string) => plain(title.replace(/[([].*/s, ''));
const exact = (title: string) => title;
/**
 * Normalisers for comparing an expected title with an actual one, strictest first. Either may have a unit or remark, as
 * in `dose (mg)`; if both have one, it must be the same.
 */
const SPELLINGS = [
  [exact, exact],
  [plain, plain],
  [plain, withoutRemark],
  [withoutRemark, plain],
] as const;

/**
 * Locates the expected columns in a sheet. `places` has the index of each file column, then of each sample sheet
 * column, or -1 for an absent optional column.
 * @throws `workbooks/unfit`
 */
export function locateSheetColumns(
  sheet: Spreadsheet,
  files: readonly WorkbookUrlOrIdentifierColumn[],
  columns: readonly SampleSheetColumn[],
): { header: SheetHeaderRow; places: number[]; notes: string[] } {
  const wanted = [...files.map(({ title }) => title), ...columns.map(({ name }) => name)];
  const header = findHeader(sheet, (titles) => matchTitles(wanted, titles).filter((at) => at !== ABSENT).length);
  const { titles } = header;
  const places = matchTitles(wanted, titles);
  // A sheet without data rows cannot be misread, so its titles are not checked.
  if (sheet.rows.length <= 1) return { header, places, notes: ['The sheet has no rows below its titles.'] };
  const isFree = (at: number) => Boolean(titles[at]) && !places.includes(at);
  const missing = (title: string) =>
    createInvalidWorkbookError(
      `it has no column titled "${title}". The titles in line ${header.index + 1} are: ${titles.filter(Boolean).join(', ')}`,
    );
  const twice = titles.find(
    (title, at) => isFree(at) && places.some((other) => plain(titles[other] ?? '') === plain(title)),
  );
  if (twice !== undefined) throw createInvalidWorkbookError(`two columns are titled "${twice}". Rename or delete one`);
  const notes: string[] = [];
  for (const [index, file] of files.entries()) {
    if (places[index] !== ABSENT) continue;
    // Users often rename the URL and identifier columns (to "Sample", say), so accept an unknown title at the position
    // that the column has in the template.
    const usual = titles.findIndex(Boolean) + index;
    const fitting = titles.findIndex((title, at) => isFree(at) && keyOfTitle(title) === file.key);
    const isUnknown = isFree(usual) && [undefined, 'url'].includes(keyOfTitle(titles[usual] ?? ''));
    if (fitting === ABSENT && !isUnknown) throw missing(file.title);
    const at = fitting === ABSENT ? usual : fitting;
    places[index] = at;
    notes.push(`The column "${titles[at]}" was read as "${file.title}".`);
  }
  const end = titles.indexOf('', Math.max(...places));
  const unread = titles.filter(
    (title, at) => isFree(at) && (end < 0 || at < end) && inferColumnTypeFromTitle(title) === undefined,
  );
  for (const [index, { name, optional }] of columns.entries()) {
    if (places[files.length + index] !== ABSENT) continue;
    // An unrecognised column may be a misspelling of this optional column.
    if (!optional || unread.length > 0) throw missing(name);
    const others = titles.filter((_, at) => isFree(at)).map((title) => `"${title}"`);
    notes.push(
      `The optional column "${name}" is missing.${others.length > 0 ? ` These columns were not used for it: ${others.join(', ')}.` : ''}`,
    );
  }
  return { header, places, notes: [...notes, ...unread.map((title) => `The column "${title}" was ignored.`)] };
}

function matchTitles(wanted: readonly string[], titles: readonly string[]): number[] {
  const places = wanted.map(() => ABSENT);
  for (const [spellWanted, spellGiven] of SPELLINGS) {
    const given = titles.map((title, at) => (places.includes(at) ? '' : spellGiven(title)));
    const open = wanted.map((title, index) => (places[index] === ABSENT ? spellWanted(title) : ''));
    for (const [index, title] of open.entries()) {
      const isAmbiguous = [given, open].some((all) => all.indexOf(title) !== all.lastIndexOf(title));
      if (title === '' || (spellWanted !== spellGiven && isAmbiguous)) continue;
      places[index] = given.findIndex((one, at) => one === title && !places.includes(at));
    }
  }
  return places;
}

function keyOfTitle(title: string): string | undefined {
  if (/^(?:(?:element|list|sample)(?:id|identifier|name)?|id|identifier)$/.test(plain(title)))
    return 'list_identifiers';
  const mate = /(?:^|[^a-z])(?:r|read|fastq|file|ur[il])[\s_.-]?([12])(?!\d)/i.exec(title)?.[1];
  if (/forward/i.test(title)) return 'url';
  if (/reverse/i.test(title) || mate === '2') return 'url_1';
  return mate === '1' || inferColumnTypeFromTitle(title) === 'url' ? 'url' : undefined;
}
