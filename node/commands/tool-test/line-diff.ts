/**
 * What differs between two texts, line by line: how many lines, counted as Galaxy counts them (a changed line is one
 * that went and one that came), and the first of them to look at. Myers' algorithm; two texts that differ in more lines
 * than it is worth counting are compared roughly, which can only say too many, never too few.
 */
import { diffArrays } from 'diff';

export interface LineDiff {
  /** Lines with + or -. */
  changed: number;
  /** Those lines, without their sign. */
  edits: string[];
  /** The first of them, as a diff shows them. */
  excerpt: string[];
}

/** Edits beyond which the exact number does not matter to anybody. */
const EDITS_MAX = 1000;
const EXCERPT_LINES = 12;
const LINE_CHARS = 160;

export function diffLines(before: readonly string[], after: readonly string[]): LineDiff {
  let start = 0;
  const shorter = Math.min(before.length, after.length);
  while (start < shorter && before[start] === after[start]) start += 1;
  let end = 0;
  while (end < shorter - start && before[before.length - 1 - end] === after[after.length - 1 - end]) end += 1;
  const left = before.slice(start, before.length - end);
  const right = after.slice(start, after.length - end);
  const edits = script(left, right) ?? rough(left, right);
  const shown = edits.slice(0, EXCERPT_LINES).map(({ sign, line }) => `${sign}${cut(line)}`);
  if (edits.length > EXCERPT_LINES) shown.push(`… and ${edits.length - EXCERPT_LINES} more`);
  const lines = edits.map(({ line }) => line);
  return {
    changed: edits.length,
    edits: lines,
    excerpt: shown.length === 0 ? [] : [`@@ line ${start + 1} @@`, ...shown],
  };
}

interface Edit {
  sign: '+' | '-';
  line: string;
}

/** The shortest edit script, or undefined beyond `EDITS_MAX`: the search time grows with the square of its length. */
function script(left: string[], right: string[]): Edit[] | undefined {
  return diffArrays(left, right, { maxEditLength: EDITS_MAX })
    ?.filter(({ added, removed }) => added || removed)
    .flatMap(({ added, value }) => value.map((line): Edit => ({ sign: added ? '+' : '-', line })));
}

/** As if no line were kept. */
function rough(left: readonly string[], right: readonly string[]): Edit[] {
  return [...left.map((line): Edit => ({ sign: '-', line })), ...right.map((line): Edit => ({ sign: '+', line }))];
}

function cut(line: string): string {
  return line.length > LINE_CHARS ? `${line.slice(0, LINE_CHARS)}…` : line;
}
