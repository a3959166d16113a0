/** Dates in spreadsheets are numbers of days; only the format of a cell says that it is one. Pure. */

const DAY_MS = 86_400_000;
/** 1970-01-01 counted from the last day of 1899, and from the first of 1904. */
const UNIX_DAY = { since1900: 25_569, since1904: 24_107 };

/** `code`: of a format that the file brings itself. */
export function isDateFormat(id: number, code: string | undefined): boolean {
  if (code === undefined)
    return (id >= 14 && id <= 22) || (id >= 27 && id <= 36) || (id >= 45 && id <= 58 && id !== 48 && id !== 49);
  // Quoted words, escaped signs and colours say nothing of the value.
  return /[dmyhs]/i.test(code.replace(/"[^"]*"|\\.|\[(?!h|m|s)[^\]]*\]|general/gi, ''));
}

/** `2026-03-01`, `2026-03-01T09:30:00`, or a time alone. */
export function timeText(days: number, since1904: boolean): string | number {
  const ms = Math.round((days - (since1904 ? UNIX_DAY.since1904 : UNIX_DAY.since1900)) * 86_400) * 1000;
  if (!(Math.abs(ms) < 8.64e15)) return days;
  const text = new Date(ms).toISOString().slice(0, 19);
  if (days >= 0 && days < 1) return text.slice(11);
  return ms % DAY_MS === 0 ? text.slice(0, 10) : text;
}
