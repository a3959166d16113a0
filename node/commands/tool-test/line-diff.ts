/**
 * Line diff for tool tests, using Myers' algorithm. As in Galaxy, a changed line counts as one removal and one
 * addition. Very different texts get an approximate count that is never too low.
 */
import { diffArrays } from 'diff';

export interface LineDiff {
  /** Number of added and removed lines. */
  changed: number;
  /** The added and removed lines, without a + or - prefix. */
  edits: string[];
  /** The first few edits in diff format. */
  excerpt: string[];
}

/** Maximum number of edits for an exact diff. Beyond it, the count is approximated. */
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

/** Approximates a diff by treating every line as removed or added. */
function rough(left: readonly string[], right: readonly string[]): Edit[] {
  return [...left.map((line): Edit => ({ sign: '-', line })), ...right.map((line): Edit => ({ sign: '+', line }))];
}

function cut(line: string): string {
  return line.length > LINE_CHARS ? `${line.slice(0, LINE_CHARS)}…` : line;
}
