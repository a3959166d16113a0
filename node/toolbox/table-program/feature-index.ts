/** Writes Galaxy's feature location index, whose lines have equal length so that a reader can bisect them. */
import { eachInterval } from './interval-lines.js';
import { decodeByteString, encodeTextAsByteString, type LineWriter } from './lines.js';

export function bedToFeatureIndex(input: string, out: LineWriter): string {
  const locations = new Map<string, Set<string>>();
  eachInterval(input, ({ cells: [chrom, , , name], start, end }) => {
    if (name) locations.set(name, (locations.get(name) ?? new Set<string>()).add(`${chrom}:${start}-${end}`));
  });
  const rows = [...locations.keys()].sort().flatMap((name) => {
    const key = decodeByteString(name).toLowerCase();
    return Array.from(locations.get(name) ?? [], (location) => `${key}\t${decodeByteString(`${name}\t${location}`)}`);
  });
  const width = rows.reduce((widest, row) => Math.max(widest, row.length), 0);
  // The first line states the length of every line, including its line feed.
  for (const row of [String(width + 1), ...rows]) out.write(encodeTextAsByteString(row.padEnd(width)));
  return '';
}
