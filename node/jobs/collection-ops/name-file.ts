/** Reads the files that name a collection's elements, for Filter, Relabel, Tag and Sort. */
import { UNTRUSTED_INPUT_LIMITS, UntrustedInputLimitTracker } from '../../../protocol/runtime/input/limits.js';
import { type CollectionOpElement, type CollectionOpInputs, invalidCollectionOpError } from './elements.js';

export interface NameFileRow {
  /** The number of the row's line in the file, from 1. */
  line: number;
  /** The tab-separated cells, up to the last that is not empty. */
  cells: string[];
}

/** Spreadsheets save an empty row as its separators. */
const BLANK_ROW = /^[\s,;"]*$/;
const FIRST_CSV_CELL = /^(?:"[^"]*"|[^,;]*)/;

/** Returns the rows of an input that is listed in the operation's `files`, without the blank ones. */
export function readNameRows(inputs: CollectionOpInputs, path: string): NameFileRow[] {
  const lines = inputs.bytesOf(inputs.needed(path)).split(/\r\n?|\n/, UNTRUSTED_INPUT_LIMITS.rules.max.lines + 1);
  new UntrustedInputLimitTracker('rules', 'The file').check('lines', lines.length);
  return lines.flatMap((text, index) =>
    BLANK_ROW.test(text) ? [] : [{ line: index + 1, cells: text.trimEnd().split('\t').map(toComparableName) }],
  );
}

/** Returns the name on each line of a file. In a table that is the first column, since a whole row equals no identifier. */
export function readNameList(
  inputs: CollectionOpInputs,
  path: string,
  elements: readonly CollectionOpElement[],
): string[] {
  const names = readNameRows(inputs, path).map((row) => {
    const [name = ''] = getCells(row, [row.cells.findIndex((cell) => cell !== '') + 1]);
    return name;
  });
  if (inputs.needed(path).extension !== 'csv') return names;
  // A CSV file is text, so it is not converted. An identifier may contain a comma.
  const identifiers = new Set(elements.map(({ identifier }) => toComparableName(identifier)));
  return names.map((name) => (identifiers.has(name) ? name : toComparableName(FIRST_CSV_CELL.exec(name)?.[0] ?? '')));
}

/**
 * Returns a row's cells, or only those in the given columns, counted from 1.
 * @throws `operations/impossible` if one of them is not UTF-8, and so could equal no identifier
 */
export function getCells({ line, cells }: NameFileRow, columns?: readonly number[]): string[] {
  const chosen = columns?.map((column) => cells[column - 1] ?? '') ?? cells;
  if (chosen.some((cell) => cell.includes('\ufffd') || cell.includes('\0')))
    throw invalidCollectionOpError(`line ${line} of the file is not UTF-8 text. Save the file with that encoding`);
  return chosen;
}

/**
 * Returns the form in which cells and identifiers are compared: in Unicode NFC, and without the quotes that R writes.
 * Trimming also removes a byte-order mark.
 */
export function toComparableName(text: string): string {
  return text
    .trim()
    .replace(/^"([^"]*)"$/, '$1')
    .trim()
    .normalize();
}
