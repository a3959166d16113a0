/** Rows of cells as lines for a terminal: columns as wide as they need to be, and nothing in them that moves the cursor. */
import { printable } from '../../protocol/runtime/errors.js';

/** All rows have as many cells as the first, which may be the titles. */
export function columns(rows: readonly (readonly string[])[]): string[] {
  const shown = rows.map((row) => row.map((cell) => printable(cell)));
  const widths = (shown[0] ?? []).map((_, column) => Math.max(...shown.map((row) => (row[column] ?? '').length)));
  return shown.map((row) =>
    row
      .map((cell, column) => cell.padEnd(widths[column] ?? 0))
      .join('  ')
      .trimEnd(),
  );
}
