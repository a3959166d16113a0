/** Reads the attributes in the ninth column of GFF, GFF3 and GTF. Pure. */
import { stripCell } from './lines.js';

export const GFF_ATTRIBUTES_COLUMN = 9;

/** Reads `name=value`, `name "value"` and `name value`. A repeated name has its last value. */
export function parseGffAttributes(text: string): Map<string, string> {
  const attributes = new Map<string, string>();
  // A spreadsheet quotes the whole cell, and doubles the quotes inside it.
  const unquoted = /^".*"$/.test(text) ? text.slice(1, -1).replaceAll('""', '"') : text;
  for (const part of unquoted.split(';')) {
    const pair = stripCell(part);
    const nameEnd = pair.search(/[ =]/);
    if (nameEnd > 0) attributes.set(pair.slice(0, nameEnd), stripQuotes(pair.slice(nameEnd + 1)));
  }
  return attributes;
}

function stripQuotes(value: string): string {
  const isPadding = (at: number) => value[at] === '"' || value[at] === ' ';
  let [start, end] = [0, value.length];
  while (isPadding(start)) start += 1;
  while (end > start && isPadding(end - 1)) end -= 1;
  return value.slice(start, end);
}
