/** Formats tables for a terminal, with aligned columns and without control characters. */
import { sanitiseForDisplay } from '../../protocol/runtime/errors.js';

/** Returns one aligned line per row. Every row must have as many cells as the first, which may be a header. */
export function formatColumns(rows: readonly (readonly string[])[]): string[] {
  const shown = rows.map((row) => row.map((cell) => sanitiseForDisplay(cell)));
  const widths = (shown[0] ?? []).map((_, column) => Math.max(...shown.map((row) => (row[column] ?? '').length)));
  return shown.map((row) =>
    row
      .map((cell, column) => cell.padEnd(widths[column] ?? 0))
      .join('  ')
      .trimEnd(),
  );
}
