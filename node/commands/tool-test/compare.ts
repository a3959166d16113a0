/**
 * Compares a tool's output with the expected file, using the test's `compare` method. A mismatch yields a message with
 * an excerpt.
 */

import { createHash, getHashes } from 'node:crypto';
import { pluralise } from '../../../protocol/runtime/text/amounts.js';
import type { ToolTestDatasetChecks } from '../../toolbox/wrapper/test-case.js';
import { diffLines } from './line-diff.js';
import { ToolTestRegex, ToolTestRegexError } from './pattern.js';
import { type ToolTestFile, UnreadableToolTestFileError } from './test-file.js';

export type FileComparisonOptions = Pick<
  ToolTestDatasetChecks,
  'compare' | 'linesDiff' | 'delta' | 'deltaFrac' | 'sort' | 'decompress'
>;

export interface FileComparisonResult {
  problem?: string;
  /** Describes a missing dependency that prevented comparing the tool's output with the expected file. */
  needs?: string;
}

export function compareFiles(
  expected: ToolTestFile,
  produced: ToolTestFile,
  options: FileComparisonOptions,
): FileComparisonResult {
  try {
    const problem = COMPARE[options.compare]?.(expected, produced, options);
    if (options.compare === 'image_diff') return { needs: 'compare="image_diff" needs an image library' };
    return problem === undefined ? {} : { problem };
  } catch (error) {
    if (error instanceof UnreadableToolTestFileError || error instanceof ToolTestRegexError)
      return { problem: error.message };
    throw error;
  }
}

type Compare = (expected: ToolTestFile, produced: ToolTestFile, options: FileComparisonOptions) => string | undefined;

const COMPARE: Record<string, Compare> = {
  diff,
  sim_size: similarSize,
  contains,
  re_match: matchLines,
  re_match_multiline: matchWhole,
};

function diff(expected: ToolTestFile, produced: ToolTestFile, options: FileComparisonOptions): string | undefined {
  if (expected.bytes.equals(produced.bytes)) return undefined;
  const [left, right] = decompressIfRequested(expected, produced, options);
  if (left.bytes.equals(right.bytes)) return undefined;
  if (/\.pdf$/i.test(expected.name)) return pdf(left, right, options);
  if (!left.isText || !right.isText) {
    return `${produced.name} is not text and differs from ${expected.name} (${produced.size} bytes, ${expected.size} expected)`;
  }
  const { changed, excerpt } = diffLines(sorted(left.lines, options), sorted(right.lines, options));
  if (changed <= options.linesDiff) return undefined;
  const allowed = options.linesDiff > 0 ? ` (${options.linesDiff} allowed)` : '';
  return [`${produced.name} differs from ${expected.name} in ${pluralise(changed, 'line')}${allowed}`, ...excerpt].join(
    '\n',
  );
}

/** Keywords of PDF metadata lines, which may differ between runs that draw the same page. */
const PDF_MAY_DIFFER = ['description', 'createdate', 'creationdate', 'moddate', 'id', 'producer', 'creator'];

function pdf(expected: ToolTestFile, produced: ToolTestFile, options: FileComparisonOptions): string | undefined {
  const { edits, excerpt } = diffLines(sorted(expected.lines, options), sorted(produced.lines, options));
  const wrong = edits.filter((line) => !PDF_MAY_DIFFER.some((word) => line.toLowerCase().includes(word)));
  if (edits.length <= options.linesDiff || wrong.length <= options.linesDiff) return undefined;
  return [
    `${produced.name} differs from ${expected.name} in ${pluralise(wrong.length, 'line')} other than PDF metadata`,
    ...excerpt,
  ].join('\n');
}

function similarSize(expected: ToolTestFile, produced: ToolTestFile, { delta, deltaFrac }: FileComparisonOptions) {
  const difference = Math.abs(expected.size - produced.size);
  const sizes = `${produced.name} has ${produced.size} bytes, ${expected.name} ${expected.size}`;
  if (difference > delta) return `${sizes}: they differ by more than ${delta}`;
  if (deltaFrac !== undefined && difference > expected.size * deltaFrac) {
    return `${sizes}: they differ by more than a fraction of ${deltaFrac}`;
  }
  return undefined;
}

/** Checks that every line of the expected file occurs in the output. */
function contains(expected: ToolTestFile, produced: ToolTestFile, options: FileComparisonOptions): string | undefined {
  const [left, right] = decompressIfRequested(expected, produced, options);
  const missing = left.lines.filter((line) => !right.text.includes(line));
  if (missing.length <= options.linesDiff) return undefined;
  return [`${produced.name} lacks ${pluralise(missing.length, 'line')} of ${expected.name}`, ...excerpt(missing)].join(
    '\n',
  );
}

/** Matches each output line against the regular expression on the same line of the expected file. */
function matchLines(
  expected: ToolTestFile,
  produced: ToolTestFile,
  options: FileComparisonOptions,
): string | undefined {
  const [left, right] = decompressIfRequested(expected, produced, options);
  const patterns = sorted(left.lines, options);
  const lines = sorted(right.lines, options);
  if (patterns.length !== lines.length) {
    return `${produced.name} has ${pluralise(lines.length, 'line')}, ${expected.name} has ${pluralise(patterns.length, 'pattern')}`;
  }
  const wrong = patterns.flatMap((pattern, index) => {
    const line = lines[index] ?? '';
    return pattern === line || new ToolTestRegex(pattern).matches(line) ? [] : [pattern, `${line} (line ${index + 1})`];
  });
  if (wrong.length / 2 <= options.linesDiff) return undefined;
  const signed = wrong.map((line, index) => `${index % 2 === 0 ? '-' : '+'}${line}`);
  return [
    `${pluralise(wrong.length / 2, 'line')} of ${produced.name} did not match ${expected.name}`,
    ...signed.slice(0, 12).map((line) => line.slice(0, 160)),
  ].join('\n');
}

/** Matches the output against the whole expected file as one regular expression. */
function matchWhole(
  expected: ToolTestFile,
  produced: ToolTestFile,
  options: FileComparisonOptions,
): string | undefined {
  const [left, right] = decompressIfRequested(expected, produced, options);
  const text = options.sort
    ? right.lines
        .toSorted()
        .map((line) => `${line}\n`)
        .join('')
    : right.text;
  if (new ToolTestRegex(left.text, { multiline: true }).matches(text)) return undefined;
  return `${produced.name} does not match the pattern in ${expected.name}`;
}

/** Verifies the `md5` and `checksum="sha256$…"` attributes. Returns a message on a mismatch. */
export function verifyOutputChecksums(
  produced: ToolTestFile,
  { md5, checksum }: Pick<ToolTestDatasetChecks, 'md5' | 'checksum'>,
): string | undefined {
  const wanted: [string, string][] = [];
  if (md5 !== undefined) wanted.push(['md5', md5]);
  if (checksum !== undefined) {
    const [algorithm = '', value = ''] = checksum.split(/[$:]/);
    wanted.push([algorithm.toLowerCase().replace('-', ''), value]);
  }
  for (const [algorithm, value] of wanted) {
    if (!getHashes().includes(algorithm)) return `the checksum "${algorithm}" is not known`;
    const found = createHash(algorithm).update(produced.bytes).digest('hex');
    if (found !== value.trim().toLowerCase()) return `the ${algorithm} of ${produced.name} is ${found}, not ${value}`;
  }
  return undefined;
}

/** Returns both files, decompressed if the test sets `decompress`. */
function decompressIfRequested(expected: ToolTestFile, produced: ToolTestFile, { decompress }: FileComparisonOptions) {
  return decompress ? ([expected.decompressed(), produced.decompressed()] as const) : ([expected, produced] as const);
}

function sorted(lines: string[], { sort }: FileComparisonOptions): string[] {
  return sort ? [...lines].sort() : lines;
}

function excerpt(lines: readonly string[]): string[] {
  const shown = lines.slice(0, 6).map((line) => `-${line.slice(0, 160)}`);
  return lines.length > 6 ? [...shown, `… and ${lines.length - 6} more`] : shown;
}
