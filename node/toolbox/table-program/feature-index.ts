/** Writes Galaxy's feature location index, whose lines have equal length so that a reader can bisect them. */
import {
  decodeByteString,
  eachLine,
  encodeTextAsByteString,
  type LineWriter,
  quoteExcerptForMessage,
} from './lines.js';

export function bedToFeatureIndex(input: string, out: LineWriter): string {
  // If features share a name, the last one counts.
  const locations = new Map<string, string>();
  eachLine(input, (line, number) => {
    const [chrom, start, end, name] = line.match(/[^\t ]+/g) ?? [];
    if (name === undefined || /^(#|track|browser\s)/.test(line)) return;
    if (!/^\d+ \d+$/.test(`${start} ${end}`)) {
      throw new Error(`Line ${number}, ${quoteExcerptForMessage(line)}: The start and end must be whole numbers.`);
    }
    locations.set(name, `${chrom}:${Number(start)}-${Number(end)}`);
  });
  const rows = [...locations.keys()]
    .sort()
    .map((name) => `${decodeByteString(name).toLowerCase()}\t${decodeByteString(`${name}\t${locations.get(name)}`)}`);
  const width = rows.reduce((widest, row) => Math.max(widest, row.length), 0);
  // The first line states the length of every line, including its line feed.
  for (const row of [String(width + 1), ...rows]) out.write(encodeTextAsByteString(row.padEnd(width)));
  return '';
}
