/** Helpers for parsing the indented blocks of reStructuredText. */

export interface RstIndentedBlock {
  /** The block's lines, without their common indentation and without surrounding blank lines. */
  lines: string[];
  used: number;
  /** Whether blank lines precede the block. */
  gap: boolean;
}

/** Reads the block of indented lines that starts at index `at`, including blank lines within it. */
export function readIndentedBlock(lines: readonly string[], at: number): RstIndentedBlock {
  let used = countWhile(lines, at, (one) => one.trim() === '' || one.startsWith(' '));
  while (used > 0 && (lines[at + used - 1] as string).trim() === '') used--;
  const cut = dedent(lines.slice(at, at + used));
  const gap = cut[0] === '';
  return { lines: gap ? cut.slice(cut.findIndex((line) => line !== '')) : cut, used, gap };
}

/** Removes the lines' common indentation and trailing whitespace. */
export function dedent(lines: readonly string[]): string[] {
  let indent = Number.POSITIVE_INFINITY;
  for (const line of lines) if (line.trim() !== '') indent = Math.min(indent, line.length - line.trimStart().length);
  return lines.map((line) => line.slice(Number.isFinite(indent) ? indent : 0).trimEnd());
}

/** Joins an item's first line with the indented block below it. */
export function joinWithIndentedBlock(own: string, { lines, gap }: RstIndentedBlock): string[] {
  if (own.trim() === '') return lines;
  return gap ? [own, '', ...lines] : [own, ...lines];
}

export function countWhile(
  lines: readonly string[],
  at: number,
  belongs: (line: string, index: number) => boolean,
): number {
  let count = 0;
  while (at + count < lines.length && belongs(lines[at + count] as string, count)) count++;
  return count;
}

/** Splits a directive into its arguments, its `:options:` and its content. */
export function parseRstDirective(
  first: string,
  { lines, gap }: RstIndentedBlock,
): { args: string; options: Map<string, string>; content: string[] } {
  const args = [first.trim()];
  const options = new Map<string, string>();
  let at = 0;
  for (; !gap && at < lines.length; at++) {
    const line = lines[at] as string;
    if (line.trim() === '') {
      at++;
      break;
    }
    const option = /^:([\w-]+):\s*(.*)$/.exec(line);
    if (option) options.set((option[1] ?? '').toLowerCase(), option[2] ?? '');
    else if (options.size > 0) break;
    else args.push(line.trim());
  }
  return { args: args.join(' ').trim(), options, content: lines.slice(at) };
}
