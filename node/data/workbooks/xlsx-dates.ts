/**
 * Converts spreadsheet dates. They are stored as day counts, and only a cell's number format marks it as a date. No
 * I/O.
 */

const DAY_MS = 86_400_000;
/** Serial day number of 1970-01-01 in Excel's 1900 and 1904 date systems. */
const UNIX_DAY = { since1900: 25_569, since1904: 24_107 };

/** Whether a number format displays a date or time. `code` is the format string of a custom format. */
export function isExcelDateFormat(id: number, code: string | undefined): boolean {
  if (code === undefined)
    return (id >= 14 && id <= 22) || (id >= 27 && id <= 36) || (id >= 45 && id <= 58 && id !== 48 && id !== 49);
  // Ignore quoted text, escaped characters and colours, whose letters are not date placeholders.
  return /[dmyhs]/i.test(code.replace(/"[^"]*"|\\.|\[(?!h|m|s)[^\]]*\]|general/gi, ''));
}

/** Formats an Excel serial date as `2026-03-01`, `2026-03-01T09:30:00`, or a time only. */
export function formatExcelDate(days: number, since1904: boolean): string | number {
  const ms = Math.round((days - (since1904 ? UNIX_DAY.since1904 : UNIX_DAY.since1900)) * 86_400) * 1000;
  if (!(Math.abs(ms) < 8.64e15)) return days;
  const text = new Date(ms).toISOString().slice(0, 19);
  if (days >= 0 && days < 1) return text.slice(11);
  return ms % DAY_MS === 0 ? text.slice(0, 10) : text;
}
