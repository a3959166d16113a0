/**
 * This folder contains the rules that detect datatypes from content. This file applies them in order and returns the
 * first match. No I/O.
 */
import { GALAXY_SNIFF_ORDER, type SniffRule, type SniffRuleFileKind } from './order.js';
import { SNIFF_OVERRIDES } from './overrides.js';
import { SniffedFileSample } from './sample.js';
import { isTabular } from './tables.js';

const RULES: readonly SniffRule[] = [
  ...GALAXY_SNIFF_ORDER.flatMap((rule) => [
    ...SNIFF_OVERRIDES.filter(({ ahead }) => ahead === rule[0]).map((own) => own.rule),
    rule,
  ]),
  ...SNIFF_OVERRIDES.filter(({ ahead }) => ahead === undefined).map(({ rule }) => rule),
];

/** Returns the datatypes that can be detected, in the order in which they are tried. */
export function listSniffedExtensions(): string[] {
  return RULES.map(([extension]) => extension);
}

/**
 * Detects the datatype of uncompressed content. If it is only `txt`, retries without the separator-only lines that
 * spreadsheets and editors leave behind.
 */
export function sniffSample(sample: SniffedFileSample): string {
  const found = firstMatch(sample);
  const filled = found === 'txt' ? dropSeparatorLines(sample) : undefined;
  return filled === undefined ? found : firstMatch(filled);
}

/** Removes lines that contain only separators or whitespace. Undefined if there are none, or nothing else. */
function dropSeparatorLines({ lines, text, truncated, size }: SniffedFileSample): SniffedFileSample | undefined {
  const filled = lines.filter((line) => !/^[ \t,;]+$/.test(line));
  if (filled.length === lines.length || filled.length === 0) return undefined;
  const end = /[\r\n]$/.test(text.slice(-1)) ? '\n' : '';
  return new SniffedFileSample({ bytes: Buffer.from(filled.join('\n') + end), truncated, size });
}

function firstMatch(sample: SniffedFileSample): string {
  if (sample.bytes.length === 0) return 'txt';
  const found = RULES.find(([, content, test]) => appliesTo(content, sample) && test(sample))?.[0];
  // Prefer `tabular` to `tsv`, which is only used if quoted tabs make the line widths differ.
  if (found !== undefined && found !== 'tsv') return found;
  if (sample.isBinary) return 'data';
  if (isTabular(sample)) return 'tabular';
  return found ?? 'txt';
}

function appliesTo(content: SniffRuleFileKind, { isBinary }: SniffedFileSample): boolean {
  return content === 'any' || content === 'archive' || content === (isBinary ? 'binary' : 'text');
}

/** Detects the datatype of a file that stays compressed. Undefined if Galaxy would decompress it. */
export function sniffCompressed(sample: SniffedFileSample): string | undefined {
  const suffix = sample.packing === 'gzip' ? 'gz' : sample.packing === 'bzip2' ? 'bz2' : undefined;
  for (const [extension, content, test, packings = ''] of RULES) {
    const isKept = content === 'packed' || content === 'archive';
    const isVariant = suffix !== undefined && packings.split(' ').includes(suffix) && appliesTo(content, sample);
    if ((isKept || isVariant) && test(sample)) return isKept ? extension : `${extension}.${suffix}`;
  }
  return undefined;
}

const COMPRESSED_TYPES = new Set(
  RULES.flatMap(([extension, content, , packings = '']) => [
    ...(content === 'packed' || content === 'archive' ? [extension] : []),
    ...packings.split(' ').flatMap((packing) => (packing === '' ? [] : [`${extension}.${packing}`])),
  ]),
);

/** Whether an upload of this datatype stays compressed, as in Galaxy. */
export function isKeptCompressed(extension: string): boolean {
  return COMPRESSED_TYPES.has(extension);
}
