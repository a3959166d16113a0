/** Finds the columns of a sample sheet in a workbook by their titles. Pure. */
import type { SheetColumn } from '../collections/sample-sheet-columns.js';
import { targetOf } from './column-titles.js';
import type { Spreadsheet } from './spreadsheet.js';
import { findHeader, type Header, unfit } from './table.js';

/** A column with an address (`url`, `url_1`) or the element identifier (`list_identifiers`). */
export interface FileTitle {
  key: string;
  title: string;
}

const ABSENT = -1;
const plain = (title: string) => title.toLowerCase().replace(/[\s_\-?*:.]/g, '');
/** Ways to compare titles, strictest first. The last ignores a unit or remark, as in `dose (mg)`. */
const SPELLINGS = [(title: string) => title, plain, (title: string) => plain(title.replace(/[([].*/s, ''))];

/**
 * `places` has an index for each file column and then for each sheet column; it is negative for an absent optional column.
 * Errors: `workbooks/unfit`.
 */
export function sheetLayout(
  sheet: Spreadsheet,
  files: readonly FileTitle[],
  columns: readonly SheetColumn[],
): { header: Header; places: number[]; notes: string[] } {
  const wanted = [...files.map(({ title }) => title), ...columns.map(({ name }) => name)];
  const header = findHeader(sheet, (titles) => placesOf(wanted, titles).filter((at) => at !== ABSENT).length);
  const { titles } = header;
  const places = placesOf(wanted, titles);
  // Without rows nothing can be misread, whatever the titles are.
  if (sheet.rows.length <= 1) return { header, places, notes: ['The sheet has no rows below its titles.'] };
  const isFree = (at: number) => Boolean(titles[at]) && !places.includes(at);
  const missing = (title: string) =>
    unfit(
      `it has no column titled "${title}". The titles in line ${header.index + 1} are: ${titles.filter(Boolean).join(', ')}`,
    );
  const twice = titles.find(
    (title, at) => isFree(at) && places.some((other) => plain(titles[other] ?? '') === plain(title)),
  );
  if (twice !== undefined) throw unfit(`two columns are titled "${twice}". Rename or delete one`);
  const notes: string[] = [];
  for (const [index, file] of files.entries()) {
    if (places[index] !== ABSENT) continue;
    // People retitle these columns freely ("Sample"), so an unknown title counts at its place in the template.
    const usual = titles.findIndex(Boolean) + index;
    const fitting = titles.findIndex((title, at) => isFree(at) && keyOfTitle(title) === file.key);
    const isUnknown = isFree(usual) && [undefined, 'url'].includes(keyOfTitle(titles[usual] ?? ''));
    if (fitting === ABSENT && !isUnknown) throw missing(file.title);
    const at = fitting === ABSENT ? usual : fitting;
    places[index] = at;
    notes.push(`The column "${titles[at]}" was read as "${file.title}".`);
  }
  const end = titles.indexOf('', Math.max(...places));
  const unread = titles.filter((title, at) => isFree(at) && (end < 0 || at < end) && targetOf(title) === undefined);
  for (const [index, { name, optional }] of columns.entries()) {
    if (places[files.length + index] !== ABSENT) continue;
    // An unread column may be this one, misspelled.
    if (!optional || unread.length > 0) throw missing(name);
    notes.push(`The optional column "${name}" is absent.`);
  }
  return { header, places, notes: [...notes, ...unread.map((title) => `The column "${title}" was not read.`)] };
}

function placesOf(wanted: readonly string[], titles: readonly string[]): number[] {
  const places = wanted.map(() => ABSENT);
  for (const spell of SPELLINGS) {
    const spelled = titles.map(spell);
    for (const [index, title] of wanted.map(spell).entries()) {
      if (places[index] !== ABSENT || title === '') continue;
      places[index] = spelled.findIndex((one, at) => one === title && !places.includes(at));
    }
  }
  return places;
}

function keyOfTitle(title: string): string | undefined {
  if (/^(?:(?:element|list|sample)(?:id|identifier|name)?|id|identifier)$/.test(plain(title)))
    return 'list_identifiers';
  if (/reverse|^(?:r|read|fastq|file|ur[il])2$/.test(plain(title))) return 'url_1';
  return /forward|^(?:r|read|fastq|file)1$/.test(plain(title)) || targetOf(title) === 'url' ? 'url' : undefined;
}
