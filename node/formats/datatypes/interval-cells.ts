/** Reads the cells of an interval as R, pandas and spreadsheets save them. Pure. */

/** R writes 100000 as 1e+05, and pandas as 100000.0. A spreadsheet's 1.23E+08 has lost digits, and is not accepted. */
const POSITION = /^ *[-+]?\d+(?:\.\d+)?(?:e\+\d+)? *$/;

/** Returns NaN if the cell is not a whole number. */
export function parseSavedPosition(cell = ''): number {
  const position = POSITION.test(cell) ? Number(cell) : Number.NaN;
  return Number.isSafeInteger(position) ? position : Number.NaN;
}

/** Splits a line at tabs or, if it has none, at spaces, which BED also allows. Blanks at its end are no data. */
export function splitIntervalLine(text: string): string[] {
  let end = text.length;
  while (text[end - 1] === ' ' || text[end - 1] === '\t') end -= 1;
  const line = text.slice(0, end);
  const cells = line.includes('\t') ? line.split('\t') : line.split(' ').filter((cell) => cell !== '');
  if (!line.includes('"')) return cells;
  // R quotes all text, and spreadsheets quote the cells with a comma. Other quotes are part of the data.
  const isAllQuoted = line.startsWith('"');
  return cells.map((cell) =>
    /^".*"$/.test(cell) && (isAllQuoted || cell.includes(',')) ? cell.slice(1, -1).replaceAll('""', '"') : cell,
  );
}
